"""Where to look for the cause of a symptom: the services that have a part in it, and their errors."""

from collections.abc import Sequence
from dataclasses import dataclass
from http import HTTPStatus

from nanny_ops.diagnosis.sources import decisive_line, error_causes
from nanny_ops.machine.procedure.health import shell, updater_suspects
from nanny_ops.machine.procedure.health.container import CONTAINER
from nanny_ops.machine.procedure.health.look import Look
from nanny_ops.machine.procedure.health.unit import SUPERVISED
from nanny_ops.machine.procedure.regressions import neighbours
from nanny_ops.machine.procedure.regressions.period import ObservedPatch
from nanny_ops.machine.procedure.regressions.readings import Readings
from nanny_ops.machine.procedure.regressions.seen import Seen
from nanny_ops.machine.procedure.regressions.symptom import Symptom, seconds
from nanny_ops.machine.procedure.target_query import Query
from nanny_ops.protocol.patch_report import SavedEvidence
from nanny_ops.protocol.regression import COUNTED, OF_THE_WEB, Regression

#: Before the command of a cron job.
CRON = "cron:"
NOT_FOUND = (HTTPStatus.NOT_FOUND, HTTPStatus.GONE)
#: Further services whose packages are looked up for one symptom.
MAX_OTHERS = 4
#: Seconds between the last failure and the last occurrence of an error that belongs to it.
AT_ONCE = 10


@dataclass(frozen=True, kw_only=True)
class Leads:
    """The leads of one symptom."""

    #: The services or jobs that fail, and the databases and proxies that they work with.
    services: list[str]
    servers: list[str]
    #: The line that tells most, within its log.
    clue: SavedEvidence | None
    #: The errors around the failure, and those of them that are known to belong to it.
    errors: list[str]
    own_errors: list[str]
    #: Whether the failure may be that of a server behind those services.
    may_be_relayed: bool


def of(readings: Readings, good: Look, patch: ObservedPatch, symptom: Symptom, seen: Seen) -> Leads:
    """Return the leads of a symptom, with the log of a service or job that has ended. Raises MachineError."""
    regression = symptom.regression
    # The packages of cron itself are not those of its jobs.
    service = regression.subject if regression.subject.startswith(CRON) else regression.service
    services = [service] if service else []
    servers = [] if service else neighbours.servers(good)
    if regression.signal in OF_THE_WEB:
        services = [*neighbours.backends(good, service)[:MAX_OTHERS], *services]
    beside = [one for name in services for one in seen.symptoms if _is_error_of(name, one.regression, regression)]
    if regression.signal in OF_THE_WEB and beside and beside[0].regression.service != service:
        services, servers = [beside[0].regression.service], [service]  # the proxy only passes it on
    elif symptom.status in NOT_FOUND and not updater_suspects.serve_only_themselves([service]):
        services, servers = services[:-1], [service]  # a web server has no pages of its own
    clue, last_errors = _own_log(readings, good, patch, regression) if seen.may_read_logs else (None, [])
    logged = _logged(symptom, beside)
    if regression.signal == "job" and last_errors:  # its journal tells which lines each good run has too
        logged = []
    own_errors = [clue.line, *last_errors] if clue else [*logged[:1], *last_errors]
    errors = list(dict.fromkeys([*own_errors, *logged]))
    names_database = any(map(error_causes.names_database, errors))
    if names_database:
        servers += neighbours.databases(good)
    clue = clue or _as_clue(services, logged, symptom.paths)
    if regression.signal in ("request", "error_line") and symptom.worked_at < patch.ended and seen.may_read_logs:
        at_start = _start_error(readings, good, patch, services)
        if at_start and (error_causes.is_defect(at_start.line) or not (symptom.errors or beside)):
            clue = at_start
    return Leads(
        services=services,
        servers=[name for name in dict.fromkeys(servers) if name and name not in services][:MAX_OTHERS],
        clue=clue,
        errors=errors,
        own_errors=own_errors,
        may_be_relayed=names_database or regression.signal in OF_THE_WEB,
    )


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


def _as_clue(services: Sequence[str], errors: Sequence[str], paths: Sequence[str]) -> SavedEvidence | None:
    if not errors:
        return None
    text = "\n".join([*errors, " ".join(paths)])
    return SavedEvidence(subject=services[0] if services else "", kind="log", text=text, line=errors[0])


def _own_log(
    readings: Readings, good: Look, patch: ObservedPatch, symptom: Regression
) -> tuple[SavedEvidence | None, list[str]]:
    """Return the decisive line in the journal of a service or job that has ended, and the errors of its last run."""
    service = symptom.service
    if symptom.signal not in ("service", "job", "process") or not service or service.startswith((SUPERVISED, CRON)):
        return None, []
    since = patch.began if patch.is_foreign else patch.ended  # no health check has read the log of that restart
    (answer,) = readings.ask("Its log", _log_query(good, service, patch.began, since))
    earlier, _, text = answer.output.partition("\n--\n")
    line = decisive_line.since_change(earlier.splitlines(), text.splitlines())
    clue = SavedEvidence(subject=service, kind="log", text=text, line=line) if line else None
    return clue, decisive_line.last_words(earlier.splitlines(), text.splitlines())


def _start_error(readings: Readings, good: Look, patch: ObservedPatch, services: Sequence[str]) -> SavedEvidence | None:
    """Return a new error that a service has logged when the patch restarted it; no count has those minutes."""
    if not services or services[0].startswith((SUPERVISED, CONTAINER)):
        return None
    queries = [_log_query(good, services[0], time) for time in (patch.began, patch.ended)]
    earlier, later = (one.output.partition("\n--\n")[0] for one in readings.ask("Its log", *queries))
    lines = decisive_line.new_since_start(earlier.splitlines(), later.splitlines()[1:])  # the first may be cut
    line = next(filter(error_causes.is_defect, lines), "") or decisive_line.since_change([], lines)
    return SavedEvidence(subject=services[0], kind="log", text="\n".join(lines), line=line) if line else None


def _log_query(good: Look, service: str, *times: int) -> Query:
    arguments = ("container" if service.startswith(CONTAINER) else "unit", service, *map(str, times))
    return shell.query("evidence", *arguments, seconds=15, max_output=17_000, has_systemd=good.has_systemd)
