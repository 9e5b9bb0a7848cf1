"""The services that have a part in a symptom, and the one log line that explains it best."""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from http import HTTPStatus

from nanny_ops.diagnosis.sources import decisive_line, error_causes
from nanny_ops.machine.procedure import shell
from nanny_ops.machine.procedure.health.container import CONTAINER
from nanny_ops.machine.procedure.health.evidence import UNREAD
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.health.unit import SUPERVISED
from nanny_ops.machine.procedure.regressions.period import ObservedPatch
from nanny_ops.machine.procedure.regressions.readings import Readings
from nanny_ops.machine.procedure.regressions.seen import Seen
from nanny_ops.machine.procedure.regressions.symptom import Symptom, seconds
from nanny_ops.machine.procedure.target_query import Query
from nanny_ops.protocol.regression import COUNTED, OF_THE_WEB, Regression

#: Before the command of a cron job.
CRON = "cron:"
NOT_FOUND = (HTTPStatus.NOT_FOUND, HTTPStatus.GONE)
#: Further services whose packages are looked up for one symptom.
MAX_OTHERS = 4
#: Seconds between the last failure and the last occurrence of an error that belongs to it.
AT_ONCE = 10
#: Services to which a web server passes requests over a Unix socket.
APPLICATION_SERVER = re.compile(r"php|fpm|wsgi|unicorn|uvicorn|fcgi|puma|daphne")
_FRAME = re.compile(r'\s*File "([^"]*)"')


@dataclass(frozen=True, kw_only=True)
class Leads:
    """The leads of one symptom."""

    #: The services or jobs that fail; an application comes before its proxy.
    services: list[str]
    #: The line that explains most; empty if no log has one.
    line: str
    #: Whether a log could not be read. A damaged journal stays so, and therefore no symptom waits for it.
    lacks_log: bool = False


def backends(look: Sample, service: str) -> list[str]:
    """Return the services to which a web server may pass its requests."""
    found = []
    for item in look.served.items:
        is_application = item.kind == "socket" and APPLICATION_SERVER.search(f"{item.unit} {item.program}")
        if (is_application or item.name in look.proxied_ports) and item.unit:
            found.append(item.unit)
    return [] if service in found else list(dict.fromkeys(found))


def of(readings: Readings, good: Sample, patch: ObservedPatch, symptom: Symptom, seen: Seen) -> Leads:
    """Return the leads of a symptom, with the log of a service or job that has ended. Raises MachineError."""
    regression = symptom.regression
    # The packages of cron itself are not those of its jobs.
    service = regression.subject if regression.subject.startswith(CRON) else regression.service
    services = [service] if service else []
    if regression.signal in OF_THE_WEB:
        services = [*backends(good, service)[:MAX_OTHERS], *services]
    beside = [one for name in services for one in seen.symptoms if _is_error_of(name, one.regression, regression)]
    if regression.signal in OF_THE_WEB and beside and beside[0].regression.service != service:
        services = [beside[0].regression.service]  # the proxy only passes it on
    own = _own_log(readings, good, patch, regression) if seen.may_read_logs else ""
    line, last_errors = _explanation(own)
    lacks_log = own.startswith(UNREAD)
    logged = _logged(symptom, beside)
    # A full disk explains a crash better than the crash itself does.
    of_machine = [one for one in last_errors if error_causes.says(error_causes.OF_MACHINE, one)]
    line = next(filter(None, [*of_machine, line, *logged]), "")
    has_never_worked = regression.count_since is not None and not regression.count_since.good
    if regression.signal == "request" and has_never_worked and seen.may_read_logs:
        at_start = _start_error(readings, good, patch, services)
        lacks_log = at_start is None
        if at_start and (error_causes.is_defect(at_start) or not (symptom.errors or beside)):
            line = at_start
    return Leads(services=services, line=line, lacks_log=lacks_log)


def _logged(symptom: Symptom, beside: Sequence[Symptom]) -> list[str]:
    """Return the errors that the counts have for a symptom, the most telling first."""
    regression = symptom.regression
    lines = list(symptom.errors)
    if symptom.status in NOT_FOUND:
        lines.sort(key=lambda line: not error_causes.says(error_causes.ABSENT, line))
    if regression.signal != "request" or not lines:  # a server's other errors belong to other requests
        lines += [one.regression.quote for one in beside]
    if regression.signal in ("error_line", "process"):
        lines.insert(0, regression.quote)
    elif regression.signal in COUNTED:  # the quote of a state is the answer to our own question
        lines.append(regression.quote)
    return list(filter(None, lines))


def _is_error_of(service: str, other: Regression, symptom: Regression) -> bool:
    if other.service != service or other.signal not in ("error_line", "process") or not other.quote:
        return False
    if symptom.signal not in COUNTED:  # a state is seen long after it was lost
        return seconds(other.last_at) > seconds(symptom.since) - decisive_line.LAST_SECONDS
    return abs(seconds(other.last_at) - seconds(symptom.last_at)) <= AT_ONCE


def _with_frame(line: str, lines: Sequence[str]) -> str:
    """Return a Python exception with the file in which it was raised, as ``events.awk`` does."""
    end = max((number for number, text in enumerate(lines) if text.strip() == line), default=0)
    frames = [match[1] for text in lines[max(0, end - 4) : end] if (match := _FRAME.match(text))]
    is_exception = re.match(r"[\w.]+(Error|Exception)\b", line)
    return f"{line} in {frames[-1]}" if is_exception and frames and frames[-1].startswith("/") else line


def _own_log(readings: Readings, good: Sample, patch: ObservedPatch, symptom: Regression) -> str:
    """Return the output of ``evidence.sh`` for a service or job that has ended; empty for other symptoms."""
    service = symptom.service
    if symptom.signal not in ("service", "job", "process") or not service or service.startswith((SUPERVISED, CRON)):
        return ""
    since = patch.began if patch.is_foreign else patch.ended  # no health check has read the log of that restart
    (answer,) = readings.ask("Its log", _log_query(good, service, patch.began, since))
    return answer.output


def _explanation(log: str) -> tuple[str, list[str]]:
    """Return the decisive line in the output of ``evidence.sh``, and the errors of the last run."""
    earlier, _, text = log.partition("\n--\n")
    line = decisive_line.since_change(earlier.splitlines(), text.splitlines())
    return _with_frame(line, text.splitlines()), decisive_line.last_words(earlier.splitlines(), text.splitlines())


def _start_error(readings: Readings, good: Sample, patch: ObservedPatch, services: Sequence[str]) -> str | None:
    """Return a new error that a service has logged when the patch restarted it; no count has those minutes.

    None if the log cannot be read, since an old error would then pass for a new one.
    """
    if not services or services[0].startswith((SUPERVISED, CONTAINER)):
        return ""
    queries = [_log_query(good, services[0], time) for time in (patch.began, patch.ended)]
    earlier, later = (one.output.partition("\n--\n")[0] for one in readings.ask("Its log", *queries))
    if earlier.startswith(UNREAD) or later.startswith(UNREAD):
        return None
    lines = decisive_line.new_since_start(earlier.splitlines(), later.splitlines()[1:])  # the first may be cut
    line = next(filter(error_causes.is_defect, lines), "") or decisive_line.since_change([], lines)
    return _with_frame(line, lines)


def _log_query(good: Sample, service: str, *times: int) -> Query:
    arguments = ("container" if service.startswith(CONTAINER) else "unit", service, *map(str, times))
    return shell.query("evidence", *arguments, seconds=15, max_output=17_000, has_systemd=good.has_systemd)
