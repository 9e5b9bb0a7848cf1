"""Request pages as their user would, and read what the logs gain at that moment."""

import re
from collections import Counter
from contextlib import suppress
from dataclasses import dataclass, field, replace
from posixpath import dirname

from nanny_ops.diagnosis.sources.counters import extract
from nanny_ops.diagnosis.sources.log_line import LogLine
from nanny_ops.diagnosis.sources.named_objects import is_plain, may_read
from nanny_ops.diagnosis.sources.own_pages import Page, pages
from nanny_ops.diagnosis.sources.recent_logs import recent_lines
from nanny_ops.diagnosis.sources.unit_trails import NO_LOGS, held_logs, message_of, trails
from nanny_ops.diagnosis.survey import Survey, Unchecked, optional, shared

MAX_FOLDERS = 10
_USUAL_LOGS = "/var/log/*.log /var/log/*/*.log /var/log/*/*_log /var/log/*/*.err /var/log/*/*/*.log /var/log/messages*"
_OTHER_LOGS = (
    "timeout 4 find /var/www /opt /srv /var/lib /usr/share/*/log* -xdev -maxdepth 5 '(' -name node_modules"
    " -o -name vendor -o -name docker -o -name lxc -o -name vz -o -name dpkg ')' -prune -o -type f -name '*.log'"
    " -mtime -35 -print | head -n 200"
)
#: What a server logs for every request, and what systemd and this investigation log themselves.
_ROUTINE = re.compile(
    r'"(?:GET|HEAD|POST) \S+ HTTP/[\d.]+\S*" +\d{3}\b|\bGET\b.{0,80}\b[1-5]\d\d\b(?!.*(?i:err))|pam_unix'
)


@dataclass(frozen=True)
class Answer:
    """The answer to a request; ``status`` is 0 without one."""

    status: int
    seconds: int
    size: int
    url: str
    type: str
    location: str
    sets_cookie: bool


@dataclass
class Window:
    """A page's answers, redirects first, those of its style sheet and script, and the lines logged meanwhile."""

    answers: list[Answer] = field(default_factory=list)
    parts: list[Answer] = field(default_factory=list)
    body: str = ""
    loops: bool = False
    lines: list[LogLine] = field(default_factory=list)


@dataclass(frozen=True)
class Visit:
    """A page that was requested, left alone, and requested ``again`` unless that could show nothing more."""

    page: Page
    first: Window
    quiet: Window
    again: Window
    #: Logs that grew during the visits, and whose mode keeps them from being read.
    unread: tuple[str, ...] = ()


@shared
def visits(survey: Survey) -> list[Visit]:
    """Return the visit of each page. Raises Unchecked."""
    if not (chosen := pages(survey)):
        return []
    found = survey.run(_OTHER_LOGS)
    # The other probes read the logs first, so that they do not take our own requests for a user's.
    optional(recent_lines, survey)
    with suppress(Unchecked):
        trails(survey)
    paths = [*found.lines, *(path for _, _, path in optional(held_logs, survey) or [])]
    paths = [path for path in paths if is_plain(path) and not re.search(NO_LOGS, path)]
    others = (f"{dirname(path)}/*.log" for path in paths if not path.startswith("/var/log/"))
    logs = [pattern for pattern in dict.fromkeys(others) if may_read(survey, pattern)][:MAX_FOLDERS]
    operands = {page.operand: page for page in chosen}
    # The size of a log is known even if its mode forbids reading it.
    sizes = [f"stat -L -c 'size %s %a %n' {' '.join(logs)}"] if logs else []
    output = survey.run("; ".join([*sizes, " ".join(["visit", *operands, _USUAL_LOGS, *logs]), *sizes]))
    if output.result.status == "refused" or not (output.ran or output.timed_out):
        raise Unchecked(f"no page was requested: {output.failure.partition(' Permitted: ')[0]}")
    parts = re.split(r"(?m)^page (\S+)$", output.text)
    seen = [_visit(operands[name], text) for name, text in zip(parts[1::2], parts[2::2], strict=True)]
    closed = Counter(path for _, path in set(output.findall(r"^size (\d+) \d*[0-3] (\S+)$")))
    unread = tuple(sorted(path for path, count in closed.items() if count > 1 and not re.search(NO_LOGS, path)))
    seen = [replace(visit, unread=unread) for visit in seen if visit.first.answers]
    if len(seen) < len(operands):
        survey.gaps.append(("web pages", "some were not requested; that needs time, a present agent, and curl for TLS"))
    return seen


def _visit(page: Page, text: str) -> Visit:
    windows = {name: Window() for name in ("first", "quiet", "again")}
    window = windows["first"]
    for line in text.split("\n"):
        word, _, rest = line.partition(" ")
        if word == "window":
            window = windows[rest]
        elif word == "answer":
            kind, status, seconds, size, url, media, location, *cookie = rest.split()
            where = "" if location == "-" else location
            answer = Answer(int(status), int(seconds), int(size), _short(url), media.lower(), where, bool(cookie))
            (window.answers if kind == "page" else window.parts).append(answer)
        elif word == "body":
            window.body = rest
        elif word == "loop":
            window.loops = True
        elif word == "log":
            source, _, message = rest.partition("\t")
            window.lines += [LogLine(source, one, 0) for one in _messages(message)]
    return Visit(page, windows["first"], windows["quiet"], windows["again"])


def _short(url: str) -> str:
    return re.sub(r"^(http://[^/]+):80/|^(https://[^/]+):443/", lambda found: f"{found[1] or found[2]}/", url)


def _messages(text: str) -> list[str]:
    """Return the messages of a line: a web server joins all of PHP's, and a record in JSON has other fields."""
    if _ROUTINE.search(text.partition(", client: ")[0]) or not text.strip():
        return []
    if "PHP message: " in text:
        text = re.sub(r"""(?:" while reading .*|'(?:, referer: .*)?)$""", "", text)
        return [one.strip("; ").removesuffix("\\n")[:400] for one in text.split("PHP message: ")[1:]]
    if text.startswith("{") and (fields := re.findall(r'(?i)"(?:message|msg|error|err)": ?"((?:[^"\\]|\\.)+)', text)):
        level = extract(r'(?i)"(?:level|severity)\w*": ?"(\w+)', text)
        return [": ".join(filter(None, (level, *dict.fromkeys(fields)))).replace("\\/", "/")[:400]]
    return [message_of(text)]
