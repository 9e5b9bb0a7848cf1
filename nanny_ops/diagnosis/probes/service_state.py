"""Services that fail or restart, and ports that they cannot bind."""

import re
import shlex
from collections.abc import Iterator
from dataclasses import dataclass

from nanny_ops.diagnosis.measure import Probe, Seconds
from nanny_ops.diagnosis.sources import error_causes, unit_table
from nanny_ops.diagnosis.sources.last_good_state import last_ran, unchanged_for
from nanny_ops.diagnosis.sources.log_line import LogLine
from nanny_ops.diagnosis.sources.process_table import Process, kernel_uptime, processes
from nanny_ops.diagnosis.sources.question_focus import concerns, focus, state_age, suspects
from nanny_ops.diagnosis.sources.recent_logs import logged, recent_lines
from nanny_ops.diagnosis.sources.socket_table import listening, owners, udp_owners
from nanny_ops.diagnosis.sources.unit_table import failure_reason, unit_lines
from nanny_ops.diagnosis.sources.unit_trails import trails
from nanny_ops.diagnosis.survey import Survey, Unchecked, optional
from nanny_ops.diagnosis.suspected_changes import broke_with_change, upgrade_behind

BOOT_SECONDS = 300


@dataclass(kw_only=True)
class Service:
    """A service that fails, has restarted or stopped, or is named in the question; ``age`` is that of its state."""

    unit: str
    state: str
    result: str
    exit_status: str
    restarts: int | None
    age: Seconds | None
    failing: bool | None
    starting: bool
    #: It ran, and was then stopped or ended long after the boot.
    interrupted: bool
    daemon: bool | None
    expected: bool
    incidental: bool
    named: bool
    #: It can explain the question: it is named, a named service needs it, or the question points to nothing else.
    concerned: bool
    #: The age of the first kept profile if it has failed in all of them, and of the last one in which it ran.
    failed_for: Seconds | None
    last_ran: Seconds | None
    error: str
    #: The log file that has the error, if that is not in the journal.
    file: str
    #: The state of what the error names.
    finding: str
    #: Where the rest of its log is.
    log: str
    upgrade: str
    upgrade_age: Seconds | None
    failed_before_upgrade: bool


@dataclass(kw_only=True)
class PortConflict:
    """A program that could not bind a port; the port is ``inferred`` if neither its log nor its command names it."""

    program: str
    unit: str
    port: int
    holder: str
    holder_unit: str
    inferred: bool
    resolved: bool
    concerned: bool
    error: str


def _was_interrupted(survey: Survey, changed: float, lines: list[LogLine]) -> bool:
    """Distinguish a service that has stopped from one that does its work at boot and exits."""
    init = (optional(processes, survey) or {}).get(1)
    late = init is not None and changed - init.started > BOOT_SECONDS
    return late or any(line.source == "systemd" and line.text.startswith("Stopped ") for line in lines[-3:])


def services(survey: Survey) -> Iterator[Service]:
    """Measure the suspicious services, with the decisive line of their logs."""
    if not unit_table.units(survey):
        raise Unchecked("neither systemd nor OpenRC runs")
    followed = trails(survey)
    needed = {trail.check.server for trail in followed.values()}
    for unit in suspects(survey):
        name, lines = unit["Id"], unit_lines(survey, unit["Id"])
        failures = [line.age or 0 for line in lines if "Failed with result" in line.text]
        is_described = unit_table.is_described(unit)
        upgrade, upgrade_age = upgrade_behind(survey, name)
        changed = int(unit.get("StateChangeTimestampMonotonic") or 0) / 1e6
        age, trail = state_age(survey, unit), followed.get(name)
        line = trail.line if trail else None
        file = line.source if line and "/" in line.source else ""
        named = name in focus(survey).units or name in needed
        failing = unit_table.failing_state(survey, unit)
        failed_for = unchanged_for(survey, "service", name) if failing else None
        if failed_for is not None and broke_with_change(survey, name):
            failed_for = None  # the journal knows a good state that the profiles have missed
        left_over = failed_for is not None and name not in needed and _is_dispensable(survey, name)
        interrupted = _was_interrupted(survey, changed, lines) or not name.endswith(".service")
        starting = unit_table.is_starting(unit)
        yield Service(
            unit=name,
            state=unit["ActiveState"],
            result=unit.get("Result", ""),
            exit_status=unit.get("ExecMainStatus", ""),
            restarts=int(unit.get("NRestarts") or 0) if is_described else None,
            age=age,
            failing=failing,
            starting=starting,
            interrupted=interrupted,
            daemon=unit.get("Type") != "oneshot" if is_described else None,
            expected=unit_table.is_expected(unit) and not (unit.get("Job") and not starting),
            incidental=unit_table.is_incidental(unit),
            named=named and not left_over,
            concerned=not left_over and (named or (concerns(survey, unit) and (failing or interrupted or starting))),
            failed_for=failed_for,
            last_ran=last_ran(survey, name),
            error=(line.text if line else failure_reason(lines)) or _result(unit),
            file=file,
            finding=(trail.check.fault or trail.check.facts) if trail else "",
            log=file or (f"journalctl -u {name}" if name.endswith(".service") else "/var/log/messages"),
            upgrade=upgrade,
            upgrade_age=upgrade_age,
            failed_before_upgrade=upgrade_age is not None
            and _failed_before(upgrade_age, max(age or 0, failed_for or 0), failures),
        )


def _is_dispensable(survey: Survey, name: str) -> bool:
    """Return whether the question may be about something else: it does not name a unit, and a like one runs if any."""
    asked, table = focus(survey), unit_table.installed(survey)
    is_only_one = name in asked.units and not any(table[other]["ActiveState"] == "active" for other in asked.units)
    return name not in asked.named and not is_only_one


def _result(unit: unit_table.Unit) -> str:
    status = f", status {unit['ExecMainStatus']}" if "ExecMainStatus" in unit else ""
    return f"result {unit.get('Result', 'unknown')}{status}"


def _failed_before(upgrade_age: float, age: float | None, failures: list[float]) -> bool:
    return (age or 0) > upgrade_age + 60 or any(60 < failure - upgrade_age < 3600 for failure in failures)


def port_conflicts(survey: Survey) -> Iterator[PortConflict]:
    """Measure who holds the port that a service or program reports as being in use."""
    seen = set()
    for unit in optional(suspects, survey) or []:
        name, lines = unit["Id"], unit_lines(survey, unit["Id"])[-30:]
        if errors := [line for line in lines if re.search(error_causes.IN_USE, line.text, re.IGNORECASE)]:
            seen |= {*(line.source for line in errors), unit_table.stem(name)}
            command = survey.run(f"systemctl show {shlex.quote(name)} -p ExecStart").text.partition("ignore_errors")[0]
            yield from _conflict(survey, name, errors[-1], " ".join([command, *(line.text for line in lines)]))
    for line in logged(survey, error_causes.IN_USE):
        if not any(source in line.source for source in seen):
            seen.add(line.source)
            context = [other.text for other in recent_lines(survey) if other.source == line.source][-10:]
            yield from _conflict(survey, "", line, " ".join(context))


def _conflict(survey: Survey, unit: str, error: LogLine, context: str) -> Iterator[PortConflict]:
    table, pids = processes(survey), owners(survey)
    holders = {
        socket.port: table[pids[socket.inode]] for socket in listening(survey) if pids.get(socket.inode) in table
    }
    named = [port for text in (error.text, context, survey.question) for port in _numbers(text)]
    if named and not holders.keys() & set(named):
        holders |= {port: table[pid] for port, pid in udp_owners(survey, named).items() if pid in table}
    ports = [port for port in named if port in holders]
    if not ports and any(port >= 1024 or port in {80, 443} for port in _numbers(error.text)):
        return  # the port that it names is free by now
    strays = [port for port, holder in holders.items() if _is_stray(holder, context)]
    for port in (ports or (list(holders) if len(holders) == 1 else strays))[:1]:
        holder = holders[port]
        started_later = error.age is not None and kernel_uptime(survey) - holder.started < error.age - 2
        yield PortConflict(
            program=unit or (f"The program that logs to {error.source}" if "/" in error.source else error.source),
            unit=unit,
            port=port,
            holder=holder.label,
            holder_unit=holder.unit,
            inferred=not ports,
            resolved=started_later or (bool(unit) and holder.unit == unit),
            concerned=not unit or port in focus(survey).ports or concerns(survey, unit_table.installed(survey)[unit]),
            error=str(error),
        )


def _numbers(text: str) -> list[int]:
    """Return the numbers that may be ports: not dates, times, PIDs, line numbers or parts of addresses."""
    text = re.sub(r"\d{4}[-/]\d\d[-/]\d\d|\d\d:\d\d:\d\d\S*|\[\d+\]|\d+#\d+|line \d+|(\d+\.){3}\d+", " ", text)
    return [int(number) for number in re.findall(r"\b\d{2,5}\b", text)]


def _is_stray(holder: Process, context: str) -> bool:
    return holder.pid != 1 and (not holder.unit or holder.program.split()[-1] in context)


PROBES = (
    Probe("service", "services", Service, services, absent="none is known to be failing"),
    Probe("port_conflict", "listening ports", PortConflict, port_conflicts),
)
