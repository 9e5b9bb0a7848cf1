"""What the target's own pages answer now, and what the programs on their way log at that moment.

Each page is requested twice, with a pause between the requests. A log line belongs to the response if both requests
caused the line and the pause did not, or if the line identifies the client. This separates the cause from background
errors. A database error ranks before an application error, which ranks before a proxy error. Without a working page
or a profile, an error that every request has always caused looks like a cause.
"""

import re
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from urllib.parse import urlsplit

from nanny_ops.diagnosis.catalogue.visit import REQUEST_SECONDS
from nanny_ops.diagnosis.measure import MAX_TEXT, Probe, Seconds
from nanny_ops.diagnosis.sources import decisive_line, local_servers, named_objects
from nanny_ops.diagnosis.sources.former_settings import differences
from nanny_ops.diagnosis.sources.log_line import LogLine
from nanny_ops.diagnosis.sources.named_objects import Check
from nanny_ops.diagnosis.sources.own_pages import upstream_ports
from nanny_ops.diagnosis.sources.unit_table import installed, is_failing, stem
from nanny_ops.diagnosis.sources.unit_trails import Trail, trails
from nanny_ops.diagnosis.sources.wrong_answers import Judged, judged
from nanny_ops.diagnosis.survey import Pending, Survey, optional

_FLAWS = {
    "empty": "an empty page",
    "error": "a page with a program's error",
    "source": "the source text of PHP",
    "welcome": "the web server's default page",
}


@dataclass(kw_only=True)
class PageAnswer:
    """A page that was requested; ``kind`` is empty unless something is wrong with its answer.

    The kinds are 5xx, a status such as 404, empty, error, source, welcome, loop, inward (a redirect to loopback), part
    and type (its style sheet or script is missing, or has the wrong type), and silent.
    """

    url: str
    kind: str
    answer: str
    #: The question is about this answer.
    concerned: bool
    #: The program that listens, and the file with its site.
    front: str
    site_file: str = ""
    root: str = ""
    #: The decisive line that the request caused, its log, and the service that wrote it.
    error: str = ""
    source: str = ""
    program: str = ""
    #: The line calls itself a warning, as a working page may cause too.
    warning: bool = False
    #: Further lines that the request caused.
    second_line: str = ""
    third_line: str = ""
    #: The text of an error page, unless it only repeats the status.
    says: str = ""
    #: What confirms a line: the state of the path, user or server that it names.
    fault: str = ""
    facts: str = ""
    server: str = ""
    #: The answer follows from a server that does not listen, or has failed; other rules say why.
    dead_end: bool = False
    server_failed: bool = False
    #: What the application answers without the proxy.
    direct: str = ""
    direct_works: bool = False
    #: A log that grew meanwhile, and that its mode keeps from being read.
    unread_log: str = ""
    #: Settings that the line names, in which a file differs from the one that an upgrade replaced or left.
    settings: str = ""
    settings_file: str = ""
    other_file: str = ""
    php_pools: str = ""
    #: The age of the last check at which the page was good.
    last_good: Seconds | None = None


def page_answers(survey: Survey) -> Iterator[PageAnswer]:
    """Measure each page, and leave out those that repeat another's answer and line."""
    with suppress(Pending):
        optional(differences, survey)  # so that these commands share the steps
    found = judged(survey)
    fronts = [one for one in found if not one.visit.page.listener.behind] or found
    fronts.sort(key=lambda one: not one.concerned)
    for one in fronts:
        with suppress(Pending):
            _checked(survey, one)
    told = set()
    for one in fronts:
        measure = _measure(survey, one, [other for other in found if other not in fronts])
        key = (measure.kind, measure.error.partition(", client: ")[0] or measure.says or measure.url)
        if key not in told:
            told.add(key)
            yield measure


def _measure(survey: Survey, one: Judged, behind: list[Judged]) -> PageAnswer:
    page, first = one.visit.page, one.visit.first.answers[0]
    measure = PageAnswer(
        url=first.url,
        kind=one.kind,
        answer=_described(one),
        concerned=one.concerned,
        front=page.listener.program or "the server",
        site_file=page.site.file if page.site else "",
        root=page.site.root if page.site else "",
        says=one.says,
        dead_end=one.dead_end is not None,
        last_good=one.last_good,
        unread_log=", ".join(one.visit.unread[:2]),
    )
    if not one.kind:
        return measure
    check = _checked(survey, one)
    measure.fault, measure.facts, measure.server = check.fault, check.facts, check.server
    measure.server_failed = bool(check.server) and is_failing(installed(survey)[check.server])
    if one.lines:
        line, trail = one.lines[0], _writer(survey, one.lines[0])
        measure.error, measure.source = (
            _text(one, line),
            line.source if "/" in line.source else f"the log of {line.source}",
        )
        measure.warning = decisive_line.gravity(line.text) == decisive_line.WARNING and not check.fault
        measure.program = trail.unit["Id"] if trail else ""
        measure.second_line, measure.third_line, *_ = *(f"{o.source}: {_text(one, o)}" for o in one.lines[1:]), "", ""
    for other in behind:
        if other.visit.page.listener.port in upstream_ports(survey, page) and other.visit.page.path == page.path:
            listener = other.visit.page.listener
            measure.direct = f"{listener.unit or listener.program} on port {listener.port} gives {_described(other)}"
            measure.direct_works = not other.kind and other.answer.status == 200
    text = " ".join([*(line.text.partition(", client: ")[0] for line in one.lines), one.says])
    for difference in optional(differences, survey) or []:
        if not measure.settings and (names := difference.about(text)):
            measure.settings = difference.told(names)
            measure.settings_file, measure.other_file = difference.file, difference.other
    measure.php_pools = local_servers.live_pools(survey)
    return measure


def _text(one: Judged, line: LogLine) -> str:
    """Return a line without our own request; another client, such as a proxy on the way, is part of the reason."""
    ours = re.escape(one.visit.page.listener.address)
    text = re.sub(rf', (?:server|host): [^,]*|, client: {ours}\b|, request: "[^"]*"', "", line.text)
    return text if text.startswith("PHP ") else decisive_line.shortened(LogLine(line.source, text), MAX_TEXT).text


def _described(one: Judged) -> str:
    answer, answers = one.answer, one.visit.first.answers
    if one.kind == "loop":
        return f"a redirect loop ({' to '.join([*(step.url for step in answers[-2:]), answer.location])})"
    if one.kind in {"part", "type"}:
        what = f"status {answer.status}" if answer.status != 200 else f"the type {answer.type}"
        return f"a page whose {urlsplit(answer.url).path} has {what}"
    if not answer.status:
        return f"no answer within {REQUEST_SECONDS} s" if answer.seconds >= REQUEST_SECONDS else "no answer"
    if answer.location and 300 <= answer.status < 400:
        return f"a redirect to {answer.location}"
    place = f" at {answer.url}" if answer.url != answers[0].url else ""
    return _FLAWS.get(one.kind, f"status {answer.status}") + place


def _writer(survey: Survey, line: LogLine) -> Trail | None:
    """Return the service whose line it is; a web server logs those of PHP-FPM as well."""
    followed = optional(trails, survey) or {}
    pools = [trail for name, trail in followed.items() if re.match(r"php.*fpm", name) and trail.processes]
    if line.text.startswith("PHP ") and pools:
        return pools[0] if len(pools) == 1 else None
    holders = (
        trail
        for name, trail in followed.items()
        if stem(name) in line.source.split("/") or any(other.source == line.source for other in trail.lines)
    )
    return followed.get(line.source) or next(holders, None)


def _checked(survey: Survey, one: Judged) -> Check:
    """Compare what the lines and the page name with the machine."""
    lines = [*one.lines[:3], *([LogLine("", one.says)] if one.says else [])]
    checks, waits = [], False
    for line in lines:
        trail = _writer(survey, line)
        try:
            unit = {"Id": trail.unit["Id"] if trail else "", "ActiveState": "active", "SubState": "running"}
            checks.append(named_objects.check(survey, unit, trail.user if trail else "", line.text, []))
        except Pending:
            waits = True
    if waits:
        raise Pending
    return next((check for check in checks if check.fault), next((check for check in checks if check.facts), Check()))


PROBES = (
    Probe(
        "page_answer",
        "web pages",
        PageAnswer,
        page_answers,
        normal="{url} gives {answer}",
        is_inconclusive=lambda row: row["kind"] == "silent",
        is_failure=lambda row: bool(row["kind"]),
    ),
)
