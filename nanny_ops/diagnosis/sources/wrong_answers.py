"""Decide whether a visited page answers wrongly, and which lines of the logs belong to that answer."""

import html
import re
from dataclasses import dataclass, replace
from urllib.parse import urlsplit

from nanny_ops.diagnosis.catalogue.visit import REQUEST_SECONDS
from nanny_ops.diagnosis.page_flaws import HEAD, flaw_of
from nanny_ops.diagnosis.sources import decisive_line, local_servers, proxy_routes
from nanny_ops.diagnosis.sources.decisive_line import ERROR, gravity
from nanny_ops.diagnosis.sources.last_good_state import comparison
from nanny_ops.diagnosis.sources.log_line import LogLine
from nanny_ops.diagnosis.sources.proxy_routes import Address
from nanny_ops.diagnosis.sources.question_focus import focus
from nanny_ops.diagnosis.sources.socket_table import is_loopback
from nanny_ops.diagnosis.sources.unit_trails import trails
from nanny_ops.diagnosis.sources.visits import Answer, Visit, Window, visits
from nanny_ops.diagnosis.survey import Survey, optional, shared

#: How a user describes each kind of wrong answer.
_COMPLAINTS = {
    "5xx": r"internal (?:server )?error|server error|gateway|unavailable|blank|white",
    "400": r"bad request|untrusted|trusted domain",
    "403": r"forbidden|denied|permission",
    "404": r"not found",
    "empty": r"blank|white|empty",
    "error": r"error",
    "source": r"source|code|program text|download",
    "welcome": r"default|welcome|it works|index of|listing",
    "loop": r"redirect|loop",
    "inward": r"redirect|localhost|127\.0\.0\.1",
    "part": r"css|styl|layout|theme|script|asset|static|blank|white|empty|plain|404",
    "type": r"css|styl|layout|theme|script|asset|static|blank|white|empty|plain|mime",
    "silent": r"hang|time.?out|timed out|reset|empty (?:reply|response)",
}
#: Kinds that no working site shows; the others may be intended.
_NEVER_INTENDED = {"5xx", "error", "source"}
_DATABASE = re.compile(r"postgres|mysql|maria|mongo|redis")
#: A proxy's report that the server behind it has failed.
_RELAYED = re.compile(r"(?:to|from) upstream|AH0(?:0957|0959|1079|1114|1102|0898|1067|1075|2454)|no live upstreams")
#: The words of a web server's own error pages, which add nothing to the status.
_STOCK = re.compile(
    r"(?i)\b[45]\d\d\b|(?:nginx|apache)\S*|internal server error|bad (?:gateway|request)|forbidden|not found|\berror\b"
    r"|service (?:temporarily )?unavailable|the server (?:encountered|is temporarily).*|you don't have permission.*"
    r"|the requested url was not.*|your browser sent.*|gateway time-?out|\((?:debian|ubuntu)\)|\bserver\b|\W"
)


@dataclass(frozen=True, kw_only=True)
class Judged:
    """A visit; ``kind`` is a key of the complaints or a status, and empty if nothing is seen to be wrong."""

    visit: Visit
    kind: str
    answer: Answer
    #: The answer is what the question is about.
    concerned: bool = False
    #: The decisive line of each log that belongs to the request, the most telling first, and the others of that log.
    lines: tuple[LogLine, ...] = ()
    #: What a faulty page says itself.
    says: str = ""
    #: The address behind the proxy on which nothing listens.
    dead_end: Address | None = None
    #: The age of the last check at which the page was good.
    last_good: float | None = None


@shared
def judged(survey: Survey) -> list[Judged]:
    """Return the judgement of each visit. Raises Unchecked."""
    found = [_judge(visit) for visit in visits(survey)]
    harmless = {_shape(line) for one in found if _is_good(one) for line in one.visit.first.lines}
    harmless |= {shape for one in found for shape in map(_shape, one.visit.quiet.lines) if _is_periodic(shape, found)}
    fronts = [one for one in found if not one.visit.page.listener.behind] or found
    # A page that only leads to another says nothing about whether a site works.
    alone = not any(one.answer.status == 200 and not one.kind for one in fronts)
    return [_explained(survey, one, harmless, alone=alone) if one.kind and one in fronts else one for one in found]


def _is_periodic(shape: tuple[str, str], found: list[Judged]) -> bool:
    """Return whether a line of a pause needs no visitor; those that name a client, and PHP's, may be another's."""
    lines = (line for one in found for line in one.visit.quiet.lines if _shape(line) == shape)
    return not shape[1].startswith("PHP") and not any("client" in line.text for line in lines)


def _is_good(one: Judged) -> bool:
    return not one.kind and one.answer.status < 400


def _judge(visit: Visit) -> Judged:
    kind, answer = _wrong(visit, visit.first)
    if visit.again.answers and not _wrong(visit, visit.again)[0]:  # as while a service starts
        return Judged(visit=visit, kind="", answer=visit.again.answers[-1])
    return Judged(visit=visit, kind=kind, answer=answer)


def _wrong(visit: Visit, window: Window) -> tuple[str, Answer]:
    last, page = window.answers[-1], visit.page
    if not last.status and len(window.answers) > 1 and last.seconds < REQUEST_SECONDS:
        return "", window.answers[-2]  # another machine may serve that port, as a proxy for TLS does
    if window.loops:
        return "loop", last
    if last.status in {0, 400} and page.scheme == "http" and "HTTPS" in window.body.upper().replace("SSL", "HTTPS"):
        return "", last  # the port expects TLS
    if last.status >= 400 or not last.status:
        return {0: "silent", 401: ""}.get(last.status, "5xx" if last.status >= 500 else str(last.status)), last
    target = urlsplit(last.location).hostname or ""
    if _is_inward(target) and not _is_inward(page.host):
        return "inward", last
    if flaw := flaw_of(last.status, window.body[:HEAD] or "." * min(last.size, 1)):
        return flaw, last
    broken = [("part", part) for part in window.parts if part.status >= 403]
    broken += [("type", part) for part in window.parts if part.status == 200 and _is_mistyped(part)]
    return next(iter(broken), ("", last))


def _is_inward(host: str) -> bool:
    return host == "localhost" or is_loopback(host)


def _is_mistyped(part: Answer) -> bool:
    """Return whether a browser refuses a style sheet or a script for its type."""
    return part.type != "text/css" if part.url.endswith(".css") else part.type == "text/html"


def _explained(survey: Survey, one: Judged, harmless: set[tuple[str, str]], *, alone: bool) -> Judged:
    page, asked = one.visit.page, focus(survey)
    last_good, as_ever = _checked_before(survey, one)
    if last_good is not None:
        earlier = (line for trail in (optional(trails, survey) or {}).values() for line in trail.lines)
        # Where a line was found differs between the two ways of reading the journal.
        harmless = harmless | {("", _shape(line)[1]) for line in earlier if (line.age or 0) > last_good + 2}
    lines = _own_lines(one.visit, harmless)
    has_status = one.answer.status >= 400 and bool(re.search(rf"\b{one.answer.status}\b", survey.question))
    has_words = bool(re.search(rf"\b(?:{_COMPLAINTS.get(one.kind, '(?!)')})", survey.question))
    described = has_status or (
        has_words and (asked.web or page.named or one.kind not in {"403", "404", "part", "type"})
    )
    is_fatal = one.kind == "empty" and any(gravity(line.text) >= decisive_line.FATAL for line in lines)
    loops = one.kind == "loop" and not any(answer.sets_cookie for answer in one.visit.first.answers)
    unwanted = one.kind in _NEVER_INTENDED or is_fatal or loops or last_good is not None
    meant = page.named or alone or has_status
    return replace(
        one,
        concerned=meant and (described or (unwanted and asked.outage and not as_ever)),
        lines=lines,
        says=_says(one),
        dead_end=_dead_end(survey, lines),
        last_good=last_good,
    )


def _checked_before(survey: Survey, one: Judged) -> tuple[float | None, bool]:
    """Return the age of the last check at which a page was good, and whether all checks got its present status."""
    known, page = optional(comparison, survey), one.visit.page
    if not known:
        return None, False
    hosts = {page.host, *(("localhost", "127.0.0.1") if not (page.site and page.site.names) else ())}
    entries = []
    for entry in (entry for entry in known.history.entries if entry.item.kind == "page"):
        url = urlsplit(entry.item.name)
        port = url.port or (443 if url.scheme == "https" else 80)
        if url.hostname in hosts and (port, url.path or "/") == (page.listener.port, page.path):
            entries.append(entry)
    status = str(one.visit.first.answers[0].status)
    good = [entry.last for entry in entries if entry.item.state[0] in "23" and entry.item.state[:3] != status]
    as_ever = bool(entries) and status[0] in "45" and all(entry.item.state[:3] == status for entry in entries)
    return known.age(max(good)) if good else None, as_ever


def _shape(line: LogLine) -> tuple[str, str]:
    """Return a line without what differs between two requests."""
    return line.source, re.sub(r"\b[\w-]*\d[\w-]*|\s+", "", line.text.partition(", client: ")[0])


def _own_lines(visit: Visit, harmless: set[tuple[str, str]]) -> tuple[LogLine, ...]:
    """Return what both requests caused, and the pause did not; a line that names us as the client needs no repeat."""
    again, quiet = ({_shape(line) for line in window.lines} for window in (visit.again, visit.quiet))
    client = re.compile(rf"client:? {re.escape(visit.page.listener.address)}\b")
    logs: dict[str, list[LogLine]] = {}
    for line in visit.first.lines:
        shape = _shape(line)
        is_ours = client.search(line.text) or (shape in again and (shape not in quiet or _is_more(visit, shape)))
        if is_ours and shape not in harmless and ("", shape[1]) not in harmless and not _is_noise(line):
            logs.setdefault(line.source, []).append(line)
    decisive = [decisive_line.first_error(lines) or lines[-1] for lines in logs.values()]
    decisive.sort(key=_telling, reverse=True)
    others = [line for lines in logs.values() for line in lines if gravity(line.text)]
    return tuple({_shape(line)[1]: line for line in [*decisive, *others]}.values())


def _is_more(visit: Visit, shape: tuple[str, str]) -> bool:
    """Return whether other visitors may have caused a line in the pause: PHP logs only during a request."""
    return shape[1].startswith("PHP") and not visit.page.listener.behind


def _is_noise(line: LogLine) -> bool:
    """Return whether a line explains nothing: a notice, a heading, or the status once more."""
    rest = re.sub(r"(?i)\[[^]]*\]|(?<!\S)/\S*|\d|\b(?:code|message|status|exception on|get)\b", " ", line.text)
    is_notice = re.search(r"(?i)deprecat|PHP Notice|^Traceback \(|^During handling|^The above exception", line.text)
    return bool(is_notice) or not _STOCK.sub("", rest)


def _telling(line: LogLine) -> tuple[bool, bool, bool, int]:
    """Rank the end of the way first: a database's error explains the application's, and that the proxy's."""
    level = gravity(line.text)
    is_error = level >= ERROR or "denied" in line.text
    is_database = bool(_DATABASE.search(line.source)) and is_error and "Aborted connection" not in line.text
    return is_error and not _RELAYED.search(line.text), is_database, level > 0, level


def _says(one: Judged) -> str:
    """Return the text of an error page, from its error on; empty if it only repeats the status."""
    if one.kind != "error" and (one.answer.status < 400 or one.kind == "part"):
        return ""
    text = re.sub(r"(?is)<(style|script|head)\b.*?(?:</\1>|$)|Stack trace:.*|<!--.*?-->", " ", one.visit.first.body)
    text = " ".join(html.unescape(re.sub(r"<[^>]*>?", " ", text)).split())
    if error := re.search(r"(?:Fatal|Parse) error|SQLSTATE", text):
        text = text[error.start() :]
    return text[:600] if len(_STOCK.sub("", text)) > 8 else ""


def _dead_end(survey: Survey, lines: tuple[LogLine, ...]) -> Address | None:
    """Return the server of a route that the proxy missed, if nothing listens there."""
    missed = [local_servers.server_in(line.text) for line in lines if _RELAYED.search(line.text)]
    places = {port or host for host, port in filter(None, missed)}
    servers = (server for route in proxy_routes.in_use(survey).routes for server in route.servers)
    local = (
        server for server in servers if (server[1] or server[0]) in places and local_servers.is_local(survey, server)
    )
    return next((server for server in local if not local_servers.listens(survey, server)), None)
