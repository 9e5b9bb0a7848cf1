"""Processor use: of the machine, of its busiest processes, and by jobs that overlap."""

import itertools
import re
import statistics
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass

from nanny_ops.diagnosis.measure import Probe, Seconds, Share, ratio
from nanny_ops.diagnosis.sources.activity import active, cpu_rate, logs_regularly, machine
from nanny_ops.diagnosis.sources.counters import extract
from nanny_ops.diagnosis.sources.log_line import FAILURE
from nanny_ops.diagnosis.sources.process_table import Process, guest_of, kernel_uptime, lasting, owns_kernel, processes
from nanny_ops.diagnosis.sources.recent_logs import recent_lines
from nanny_ops.diagnosis.sources.unit_table import unit_journal, unit_lines
from nanny_ops.diagnosis.survey import Survey, optional

MIN_COPIES = 3
MIN_REPEATS = 15
_CRON = {"cron", "crond", "anacron", "atd"}


@dataclass(kw_only=True)
class Cpu:
    """The target's processors; ``own`` is the number that its processes keep busy."""

    cores: int
    own: float | None
    load: float
    load_per_core: float
    steal: Share | None
    steal_since_boot: Share
    blocked: int


@dataclass(kw_only=True)
class BusyProcess:
    """A process that uses a processor; it makes ``progress`` if it reads, writes, allocates or logs regularly."""

    process: str
    name: str
    unit: str
    cpu: Share
    runnable: Share
    cpu_time: Seconds
    lifetime_cpu: Share
    nice: int
    progress: bool | None
    sleep_rate: float
    #: Processors that all processes of the target keep busy.
    target_cpu: float
    #: Evidence that it is disguised: its name, the location of its program, or its arguments.
    disguise: str
    #: An error that fills its log.
    error: str


@dataclass(kw_only=True)
class JobCopies:
    """Processes with one command line that are not workers of one server; ``spacing`` is between their starts."""

    program: str
    copies: int
    oldest_pid: int
    oldest_age: Seconds
    spacing: Seconds
    #: The youngest is no older than twice the spacing.
    continuing: bool
    script: bool
    cron_runs: int
    cron_file: str
    cpu: Share


def cpu(survey: Survey) -> Iterator[Cpu]:
    """Measure load and stolen time; in a container both are the node's."""
    readings, pairs = machine(survey), optional(lasting, survey) or []
    before, after = (files["/proc/stat"].split()[1:9] for files in (readings.before, readings.after))
    ticks = [int(new) - int(old) for old, new in zip(before, after, strict=True)]
    cores = max(1, readings.after["/proc/stat"].count("cpu") - 1)
    load = float(readings.after["/proc/loadavg"].split()[0])
    children = sum(ratio(new.child_cpu - old.child_cpu, new.read_at - old.read_at) for old, new in pairs)
    yield Cpu(
        cores=cores,
        own=sum(itertools.starmap(cpu_rate, pairs)) + children if pairs else None,
        load=load,
        load_per_core=load / cores,
        steal=ratio(ticks[7], sum(ticks)) if owns_kernel(survey) else None,
        steal_since_boot=ratio(int(after[7]), sum(map(int, after))),
        blocked=sum(old.state == new.state == "D" for old, new in pairs),
    )


def busy_processes(survey: Survey) -> Iterator[BusyProcess]:
    """Measure the processes that are runnable at least half of the time."""
    busy = [activity for activity in active(survey) if activity.runnable >= 0.5]
    writers = [activity.process.pid for activity in busy if activity.written]
    files = {pid: survey.run(f"ls -l /proc/{pid}/fd | tail -n 200") for pid in writers}
    programs = {activity.process.pid: survey.run(f"readlink /proc/{activity.process.pid}/exe") for activity in busy}
    for activity in busy:
        if activity.process.unit:
            unit_journal(survey, activity.process.unit)
    for activity in busy:
        process = activity.process
        outputs = files[process.pid].findall(r"^l.w.* (?!2 |0 )\d+ -> (.*)$") if process.pid in files else []
        writes = activity.written and set(outputs) != {"/dev/null"}
        progress = activity.read or writes or activity.memory_growth or logs_regularly(survey, process)
        # Its messages are the only sign of progress of a computation.
        is_unknown = activity.read is None or (
            not progress and process.unit and not unit_journal(survey, process.unit).ran
        )
        yield BusyProcess(
            process=process.label,
            name=process.name,
            unit=process.unit,
            cpu=activity.cpu,
            runnable=activity.runnable,
            cpu_time=process.cpu,
            lifetime_cpu=ratio(processes(survey)[process.pid].cpu, kernel_uptime(survey) - process.started),
            nice=process.nice,
            progress=None if is_unknown else bool(progress),
            sleep_rate=activity.sleeps,
            target_cpu=sum(itertools.starmap(cpu_rate, lasting(survey))),
            disguise=_disguise(process, extract(r"^(/.*)$", programs[process.pid].text)),
            error=_repeated_error(survey, process, outputs),
        )


def _disguise(process: Process, program: str) -> str:
    if re.match(r"\[[\w/:-]+\]", process.command):
        return f"it has the name of a kernel thread, but runs {program or 'a program'}"
    if re.search(r"stratum\+(tcp|ssl)://|--donate-level", process.command):
        return "its arguments are those of a cryptocurrency miner"
    hidden = re.match(r"/(tmp|var/tmp|dev/shm)/((.*/)?\.(?!mount_)|.* \(deleted\)$)", program)
    return f"its program {program} is hidden in a temporary directory" if hidden else ""


def _repeated_error(survey: Survey, process: Process, outputs: list[str]) -> str:
    """Return an error that the latest lines of a process keep repeating."""
    lines = [line for line in unit_lines(survey, process.unit) if (line.age or 0) <= 40] if process.unit else []
    lines += [line for line in optional(recent_lines, survey) or [] if line.source in outputs and (line.age or 0) <= 10]
    failures = [line for line in lines if re.search(f"(?i){FAILURE}", line.text)]
    shapes = Counter(re.sub(r"\d+", "", line.text) for line in failures)
    return str(failures[-1]) if max(shapes.values(), default=0) >= max(MIN_REPEATS, 0.3 * len(lines)) else ""


def _ancestors(survey: Survey, process: Process) -> list[Process]:
    table, chain = processes(survey), [process]
    while len(chain) < 12 and (parent := table.get(chain[-1].parent)):
        chain.append(parent)
    return chain[1:]


def job_copies(survey: Survey) -> Iterator[JobCopies]:
    """Measure each command that runs several times, but not its children."""
    crontabs = survey.run("grep -s -H -E '^[0-9*@]' /etc/crontab /etc/cron.d/*")
    by_command: dict[tuple[str, str], list[tuple[Process, Process]]] = {}
    for old, new in lasting(survey):
        parent = processes(survey).get(new.parent)
        wrapper = new.name.lower() in _CRON or re.match(r"\S*sh -c ", new.command)
        if new.command and not wrapper and not (parent and parent.command == new.command):
            by_command.setdefault((new.command, guest_of(new.group)), []).append((old, new))
    repeated = [pairs for pairs in by_command.values() if len(pairs) >= MIN_COPIES]
    pids = {new.pid for pairs in repeated for _, new in pairs}
    for pairs in repeated:
        copies = sorted((new for _, new in pairs), key=lambda process: process.started)
        if any(ancestor.pid in pids for ancestor in _ancestors(survey, copies[0])):
            continue
        program = copies[0].program
        path = program.split()[-1] if " " in program else copies[0].command
        starters = [next((a.pid for a in _ancestors(survey, c) if a.name.lower() in _CRON), 0) for c in copies]
        spacing = statistics.median_low(b.started - a.started for a, b in itertools.pairwise(copies))
        yield JobCopies(
            program=program,
            copies=len(copies),
            oldest_pid=copies[0].pid,
            oldest_age=kernel_uptime(survey) - copies[0].started,
            spacing=spacing,
            continuing=kernel_uptime(survey) - copies[-1].started <= 2 * spacing,
            script=" " in program,
            cron_runs=len({copy.session for copy, starter in zip(copies, starters, strict=True) if starter}),
            cron_file=next((name for name, text in crontabs.files().items() if "/" in path and path in text), ""),
            cpu=sum(itertools.starmap(cpu_rate, pairs)),
        )


PROBES = (
    Probe("cpu", "processor", Cpu, cpu, normal="{own} of {cores} cores busy"),
    Probe("busy_process", "processor", BusyProcess, busy_processes),
    Probe("job_copies", "scheduled jobs", JobCopies, job_copies, absent="none pile up"),
)
