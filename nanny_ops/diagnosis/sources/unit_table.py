"""Read systemd's services and the latest package upgrades."""

import re
import shlex

from nanny_ops.diagnosis.sources.counters import now
from nanny_ops.diagnosis.sources.recent_logs import DAY, FAILURE, JOURNAL, LogLine, age_of, journal_lines
from nanny_ops.diagnosis.survey import Output, Survey, shared

Unit = dict[str, str]
MAX_SUSPECTS = 8
#: systemd's generic failure messages; the reason is in another line.
_GENERIC = re.compile(r"Failed to start|Failed with result|process exited|^(Start|Stopp)(ing|ed) ")
#: Units that fail in most containers or on most hardware without consequence.
_INCIDENTAL = re.compile(
    r"systemd-(?!resolved|networkd\.|journald\.)|getty|console-|wait-online|openipmi|e2scrub|motd|fwupd|modprobe|kmod"
)
_PROPERTIES = (
    "Id,Type,ActiveState,SubState,Result,NRestarts,UnitFileState,ExecMainStatus,ConditionResult,TriggeredBy,"
    "StateChangeTimestampMonotonic"
)


@shared
def units(survey: Survey) -> list[Unit]:
    """Return the properties of the loaded services; none on a machine without systemd. Raises Unchecked."""
    output = survey.run(f"systemctl show --all '*.service' -p {_PROPERTIES}")
    if output.missing or "not been booted with systemd" in output.text:
        return []
    if output.result.truncated:
        survey.skip("there are too many services to read them all")
    blocks = [dict(re.findall(r"^(\w+)=(.*)$", block, re.MULTILINE)) for block in output.require().text.split("\n\n")]
    return [unit for unit in blocks if {"Id", "ActiveState", "SubState"} <= unit.keys()]


def is_failing(unit: Unit) -> bool:
    """Return whether a service has failed or is being restarted after a failure."""
    return unit["ActiveState"] == "failed" or (
        unit["SubState"].startswith("auto-restart") and unit.get("Result") != "success"
    )


def is_incidental(unit: Unit) -> bool:
    """Return whether a service fails on many working systems."""
    return bool(_INCIDENTAL.search(unit["Id"]))


def is_expected(unit: Unit) -> bool:
    """Return whether a service starts at boot; a generator enables PostgreSQL's clusters only at run time."""
    allowed = unit.get("ConditionResult") == "yes" or not int(unit.get("StateChangeTimestampMonotonic") or 0)
    return unit.get("UnitFileState") in {"enabled", "enabled-runtime"} and allowed and not unit.get("TriggeredBy")


def is_stopped(unit: Unit) -> bool:
    """Return whether a service that should keep running has ended without a failure."""
    daemon = unit.get("Type") not in {"oneshot", "idle"} and not is_incidental(unit)
    return unit["ActiveState"] == "inactive" and daemon and is_expected(unit)


def is_starting(unit: Unit) -> bool:
    """Return whether a service that should keep running has not finished its start."""
    return unit["SubState"].startswith("start") and unit.get("Type") != "oneshot"


@shared
def suspects(survey: Survey) -> list[Unit]:
    """Return the services that are named, fail, restart or do not run, and request their journals. Raises Unchecked."""

    def order(unit: Unit) -> tuple[bool, bool, int, bool]:
        idle = is_stopped(unit) or is_starting(unit)
        return is_named(survey, unit["Id"]), is_failing(unit), int(unit.get("NRestarts") or 0), idle

    candidates = sorted((unit for unit in units(survey) if any(order(unit))), key=order, reverse=True)[:MAX_SUSPECTS]
    for unit in candidates:
        unit_journal(survey, unit["Id"])
    return candidates


def failure_reason(lines: list[LogLine]) -> str:
    """Return the first error of the last attempt that logged anything specific."""
    attempts: list[list[LogLine]] = [[]]
    for line in lines:
        if line.source == "systemd" and "Failed with result" in line.text:
            attempts.append([])
        elif line.source != "systemd" or (
            re.search(f"(?i){FAILURE}|OOM", line.text) and not _GENERIC.search(line.text)
        ):
            attempts[-1].append(line)
    failed = [attempt for attempt in attempts[:-1] or attempts if attempt]
    texts = [line.text for line in failed[-1][-12:] if not line.text.startswith(" ")] if failed else []
    return next((text for text in texts if re.search(FAILURE, text, re.IGNORECASE)), texts[-1] if texts else "")


def stem(name: str) -> str:
    """Return the name of a unit, program or log file without directory, instance and suffix."""
    return re.split(r"[@.]", name.rpartition("/")[2])[0].lower()


def is_named(survey: Survey, name: str) -> bool:
    """Return whether the question names a unit or program, as "postgres" does postgresql@15-main.service."""
    own = stem(name)
    words = {word.removesuffix("ql") for word in re.findall(r"\w[\w-]*", survey.question)}
    return bool(words & {own.removesuffix(suffix) for suffix in ("ql", "-server", "d", "2")})


def unit_journal(survey: Survey, unit: str) -> Output:
    """Request the last lines that a service logged."""
    return survey.run(f"{JOURNAL} -u {shlex.quote(unit)} -n 60 | cut -c 1-400")


def unit_lines(survey: Survey, unit: str) -> list[LogLine]:
    """Return the last lines that a service logged, oldest first."""
    return journal_lines(unit_journal(survey, unit), now(survey))


@shared
def upgrades(survey: Survey) -> list[tuple[str, str, float]]:
    """Return package, description and age of dpkg's upgrades in the last week, latest first."""
    output = survey.run("grep -s -h ' upgrade ' /var/log/dpkg.log.1 /var/log/dpkg.log | tail -n 300")
    entries = reversed(output.findall(r"^(\S+ \S+) upgrade ([^\s:]+)\S* (\S+) (\S+)"))
    aged = [(name, f"{name} from {old} to {new}", age_of(survey, at)) for at, name, old, new in entries if old != new]
    return [(name, text, age) for name, text, age in aged if age is not None and age < 7 * DAY]


def upgrade_of(survey: Survey, name: str) -> tuple[str, float | None]:
    """Return description and age of the latest upgrade of the package that a unit or program is named after."""
    own = stem(name)
    related = (entry for entry in upgrades(survey) if len(own) > 2 and (own in entry[0] or own.startswith(entry[0])))
    return next(((text, age) for _, text, age in related), ("", None))
