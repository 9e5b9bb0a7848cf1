"""Follow services to their own last words: the journal and their log files, unfiltered."""

import re
import shlex
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import UTC, datetime

from nanny_ops.diagnosis.measure import MAX_TEXT
from nanny_ops.diagnosis.sources import decisive_line, local_servers, named_objects, proxy_routes
from nanny_ops.diagnosis.sources.counters import extract, known_time
from nanny_ops.diagnosis.sources.log_line import LogLine
from nanny_ops.diagnosis.sources.named_objects import Check
from nanny_ops.diagnosis.sources.process_table import list_open_files, open_files, processes
from nanny_ops.diagnosis.sources.question_focus import concerns, focus, question_words, state_age, suspects
from nanny_ops.diagnosis.sources.recent_logs import DAY, JOURNAL, journal_lines
from nanny_ops.diagnosis.sources.unit_table import (
    UNKNOWN,
    Unit,
    installed,
    is_failing,
    is_system,
    stem,
    unit_journal,
    unit_lines,
)
from nanny_ops.diagnosis.survey import Output, Pending, Survey, optional, shared

MAX_FOLLOWED = 8
MAX_FILES = 3
#: Seconds by which a line may precede the change of state that it belongs to.
SLACK = 120
#: Seconds by which the ages of a line and of a state may differ, since they are read at different times.
CLOCK_SLACK = 3
#: Rotated and binary files, databases' own journals, and logs that quote requests or statements.
NO_LOGS = (
    r"[.-](gz|xz|zst|bz2|old|[0-9]+|journal.?)$|/[0-9]+[.]log$|/(tc|ddl_recovery.*)[.]log$"
    r"|access|audit|slow|query|nanny"
)
_HELD = " /.*([.](log|err|out)$|/logs?/)"
_MONTHS = ("Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec")
_MONTH = f"(?P<month>{'|'.join(_MONTHS)})"
_CLOCK = r"(?P<clock>\d\d:\d\d:\d\d)"
_DATES = (
    rf"\d{{4}}[-/](?P<month>\d\d)[-/](?P<day>\d\d)[ T]+{_CLOCK}",
    rf"(?P<day>\d\d)[-/ ]{_MONTH}[-/ ]\d{{4}}[ :]{_CLOCK}",
    rf"{_MONTH} +(?P<day>\d\d?),? (?:\d{{4}} )?{_CLOCK}",
)
_PREFIX = re.compile(r"^\[[^]]{0,16}\d\d:\d\d:\d\d[^]]{0,16}\] +|^[\d/-]{10}[ T][\d:.,]{8,}(?:Z|[+-][\d:]+| UTC)?:? +")


@dataclass(frozen=True, kw_only=True)
class Trail:
    """What a service, or a program without one, last logged; ``line`` is the decisive one of ``lines``."""

    unit: Unit
    user: str
    lines: list[LogLine]
    line: LogLine | None
    check: Check
    processes: int


def held_logs(survey: Survey) -> list[tuple[int, int, str]]:
    """Return the log files that processes hold open."""
    return open_files(survey, _HELD)


def knows_held_logs(survey: Survey) -> bool:
    """Return whether a log that is not among them is known to be closed."""
    return all(output.whole for output in list_open_files(survey, _HELD))


@shared
def trails(survey: Survey) -> dict[str, Trail]:
    """Return the trail of each followed service, by its name."""
    followed = _followed(survey)
    # Each loop requests for all services before the next reads, so that they share the steps.
    sources = [(_find(survey, unit), _journal(survey, unit), _users(survey, unit)) for unit in followed]
    files = [_tails(survey, unit, found) for unit, (found, _, _) in zip(followed, sources, strict=True)]
    unchecked = []
    for unit, (_, journal, users), tails in zip(followed, sources, files, strict=True):
        logs = [_journal_lines(survey, unit, journal), *(_file_lines(survey, *item) for item in tails.items())]
        logs = [[line for line in log if not is_rerouted(survey, unit, line)] for log in logs]
        others = [name for name in (users.findall(r"^[\w.-]+$") if users else []) if name != "root"]
        user = unit.get("User") or next(iter(others), "")
        lines = sorted((line for log in logs for line in log), key=lambda line: -(line.age or 0))
        unchecked.append(
            Trail(
                unit=unit,
                user=user,
                lines=lines,
                line=_decisive(survey, unit, logs),
                check=Check(),
                processes=len(_pids(survey, unit)),
            )
        )
    for trail in unchecked:
        with suppress(Pending):
            _checked(survey, trail)
    return {trail.unit["Id"]: _checked(survey, trail) for trail in unchecked}


def _checked(survey: Survey, trail: Trail) -> Trail:
    journal = unit_lines(survey, trail.unit["Id"]) if is_failing(trail.unit) else []
    text = trail.line.text if trail.line else ""
    line = trail.line and decisive_line.shortened(trail.line, MAX_TEXT)
    return replace(trail, line=line, check=named_objects.check(survey, trail.unit, trail.user, text, journal))


def _followed(survey: Survey) -> list[Unit]:
    """Return the services in focus, those that fail, and the other applications, on which they may depend."""
    asked, table = focus(survey), installed(survey)
    chosen = [table[name] for name in asked.units]
    chosen += [unit for unit in optional(suspects, survey) or [] if is_failing(unit) and concerns(survey, unit)]
    # A program without a unit has only files.
    known = {word for name in table for word in (stem(name), stem(name).partition("-")[0])}
    loose = sorted(word for word in question_words(survey) & asked.programs if not any(word in k for k in known))
    chosen += [{"Id": word, "ActiveState": "", "SubState": ""} for word in loose if re.fullmatch(r"[\w-]{3,}", word)][
        :2
    ]
    chosen += [unit for name, unit in table.items() if unit["SubState"] == "running" and not is_system(name)]
    distinct = list({unit["Id"]: unit for unit in chosen}.values())
    if left := [unit["Id"] for unit in distinct[MAX_FOLLOWED:]]:
        survey.gaps.append(("logs of services", f"not read for {', '.join(left)}; name the one that is affected"))
    return distinct[:MAX_FOLLOWED]


@shared
def _members(survey: Survey) -> dict[str, list[int]]:
    """Return the PIDs of each service, and by its name those of each program outside a service."""
    members: dict[str, list[int]] = {}
    for process in (optional(processes, survey) or {}).values():
        members.setdefault(process.unit or process.name.lower(), []).append(process.pid)
    return members


def _pids(survey: Survey, unit: Unit) -> list[int]:
    return _members(survey).get(unit["Id"], [])


def _users(survey: Survey, unit: Unit) -> Output | None:
    """Request the users of a service's processes, since many servers start as root and then change."""
    pids = [] if unit.get("User") else _pids(survey, unit)[:4]
    return survey.run(f"stat -c %U {' '.join(f'/proc/{pid}' for pid in pids)}") if pids else None


def _journal(survey: Survey, unit: Unit) -> Output:
    if not unit["Id"].endswith(".service"):
        name = shlex.quote(f" {unit['Id']}(\\[[0-9]+\\])?: ")
        return survey.run(f"tail -q -n 2000 /var/log/messages /var/log/syslog | grep -a -E {name} | tail -n 60")
    unit_journal(survey, unit["Id"])
    # Without the frames of stack traces, which would push the exception out.
    frames = r"""grep -a -v -E ']: +(at |File "|[~^]+$)'"""
    return survey.run(f"{JOURNAL} -u {shlex.quote(unit['Id'])} -n 500 | {frames} | tail -n 150 | cut -c 1-400")


def _journal_lines(survey: Survey, unit: Unit, output: Output) -> list[LogLine]:
    if unit["Id"].endswith(".service"):
        if not output.ran and not unit_journal(survey, unit["Id"]).ran:
            survey.gaps.append(("logs of services", output.failure))
        return journal_lines(output, known_time(survey)) if output.ran else unit_lines(survey, unit["Id"])
    texts = [text for text in output.lines if not text.startswith("tail: ")]
    return [LogLine("syslog", text[:400]) for text in texts]


def _find(survey: Survey, unit: Unit) -> Output:
    """Request the recent log files in the usual places of a service, the newest first."""
    own = re.sub(r"[^\w.-]", "", re.sub(r"\.service$|@.*", "", unit["Id"]))
    names = dict.fromkeys([own, re.sub(r"-server$|d$", "", own), *(["mysql"] if own == "mariadb" else [])])
    roots = [f"/var/log/{name}*" for name in names if len(name) > 2]
    if not is_system(unit["Id"]):
        roots += [f"{folder}/{list(names)[-1]}" for folder in ("/opt", "/srv", "/var/lib", "/var/www")]
        roots += re.findall(r"^[!-]?((?:/\w[\w.-]*){2,})$", unit.get("WorkingDirectory", ""))
    roots += ["/var/www"] if re.match("php|apache2|httpd", own) else []
    kinds = r"'(' -path '/var/log/*' -o -name '*.log' -o -name '*.err' ')'"
    search = f"-xdev -maxdepth 4 -name node_modules -prune -o -type f {kinds} -size +0 -mtime -7 -exec ls -t '{{}}' +"
    return survey.run(f"timeout 4 find {' '.join(roots or ['/var/log/none'])} {search} | head -n 40")


def _tails(survey: Survey, unit: Unit, found: Output) -> dict[str, Output]:
    pids = _pids(survey, unit)
    paths = [*found.lines, *(path for pid, _, path in held_logs(survey) if pid in pids)]
    plain = [path for path in dict.fromkeys(paths) if named_objects.is_plain(path) and not re.search(NO_LOGS, path)]
    plain.sort(key=lambda path: "err" not in path)
    readable = [path for path in plain if named_objects.may_read(survey, path)][:MAX_FILES]
    return {path: survey.run(f"stat -L -c %Y {path}; tail -c 16000 {path} | tr '\\000' ' '") for path in readable}


def _file_lines(survey: Survey, path: str, output: Output) -> list[LogLine]:
    """Date the lines of a file backwards from its last change, which needs neither its time zone nor its year."""
    if not output.findall(r"\A\d+$") or output.result.status != "exited":
        survey.gaps.append(("logs of services", f"{path}: {output.failure}"))
        return []
    changed, *texts = output.lines
    texts = texts[1:] if len(output.text) > 16000 else texts  # the first line is cut
    stamps: list[float | None] = []
    for text in texts:
        stamps.append(_stamp(text) or (stamps[-1] if stamps else None))
    age, last = max(0, (known_time(survey) or 0) - int(changed)), (stamps[-1] if stamps else None) or 0
    known = next((stamp for stamp in stamps if stamp), last)
    # A line that seems later than the last is from the year before.
    ages = [age + (last - (stamp or known) + 60) % (366 * DAY) - 60 for stamp in stamps]
    return [LogLine(path, message_of(text), max(0, age)) for text, age in zip(texts, ages, strict=True)]


def message_of(text: str) -> str:
    """Return a line without its time and process, so that its end fits into an answer."""
    start = max(text.find("PHP Fatal error"), 0)  # a web server joins all of PHP's messages in one line
    return re.sub(r" \[(?:pid|client) [^]]*\]| \d+#\d+:(?: \*\d+)?", "", _PREFIX.sub("", text[start:]))[:400]


def _stamp(text: str) -> float | None:
    """Return the time at the beginning of a line, as seconds in a leap year."""
    if seconds := extract(r"^(1\d{9})\b", text):
        return float(seconds)
    if found := next(filter(None, (re.search(form, text[:60]) for form in _DATES)), None):
        month = _MONTHS.index(found["month"]) + 1 if found["month"] in _MONTHS else int(found["month"])
        with suppress(ValueError):
            time = datetime.fromisoformat(f"2000-{month:02}-{int(found['day']):02}T{found['clock']}")
            return time.replace(tzinfo=UTC).timestamp()
    return None


def _decisive(survey: Survey, unit: Unit, logs: list[list[LogLine]]) -> LogLine | None:
    """Return why a service ended, or else the gravest error since it started."""
    journal, *files = logs
    since = state_age(survey, unit)
    if unit["ActiveState"] in {"active", "", UNKNOWN} and not _restarted(journal):
        limit = min(3 * DAY, (since or 3 * DAY) + 5)
        current = [[line for line in log if (line.age or 0) <= limit] for log in logs]
        found = [decisive_line.latest_error([line for line in log if not _is_over(survey, line)]) for log in current]
    else:
        ended = [[line for line in log if (line.age or 0) <= (since or DAY) + SLACK] for log in files]
        found = [decisive_line.reason_of(journal), *map(decisive_line.first_error, ended)]
    return max(filter(None, found), key=_weight, default=None)


def _weight(line: LogLine) -> tuple[int, bool]:
    """Rank a signal above the errors in a file, which a crashing program seldom gets to write."""
    return (decisive_line.FATAL, True) if decisive_line.CRASH.search(line.text) else decisive_line.rank(line)


def _restarted(journal: list[LogLine]) -> bool:
    """Return whether a service that is active for the moment has just failed more than once."""
    return sum("Failed with result" in line.text and (line.age or 0) < 600 for line in journal) > 1


def is_rerouted(survey: Survey, unit: Unit, line: LogLine) -> bool:
    """Return whether a proxy missed a server before its last start, and passes nothing to it any more."""
    address = "upstream" in line.text and local_servers.server_in(line.text)
    since = state_age(survey, unit) if address and unit["SubState"] == "running" else None
    if not address or since is None or (line.age or 0) < since - CLOCK_SLACK:
        return False
    servers = [server for route in proxy_routes.configured(survey).routes for server in route.servers]
    return bool(servers) and all((port or host) != (address[1] or address[0]) for host, port in servers)


def _is_over(survey: Survey, line: LogLine) -> bool:
    """Return whether a line complains about a missing server that listens by now."""
    address = re.search("(?i)refused|no such file", line.text) and local_servers.server_in(line.text)
    if not address or not local_servers.is_local(survey, address):
        return False
    return bool(optional(lambda _: local_servers.listens(survey, address), survey))
