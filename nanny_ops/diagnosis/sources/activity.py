"""Watch the machine's counters and its most active processes for a few seconds."""

import itertools
import re
import statistics
from dataclasses import dataclass

from nanny_ops.diagnosis.measure import ratio
from nanny_ops.diagnosis.sources.counters import Interval, interval, numbers, sample
from nanny_ops.diagnosis.sources.log_line import FAILURE
from nanny_ops.diagnosis.sources.process_table import Process, lasting
from nanny_ops.diagnosis.sources.unit_table import unit_lines
from nanny_ops.diagnosis.survey import Survey, shared

MAX_WATCHED = 12
_MACHINE_FILES = ("stat", "loadavg", "meminfo", "vmstat", "pressure/*", "spl/kstat/zfs/arcstats")
_MACHINE_LINES = "^(cpu[0-9]* |Mem|Swap|Cached|Shmem:|pswp|pgmajfault|some|size )"


@dataclass(frozen=True, kw_only=True)
class Activity:
    """What a process did; rates are per second, and None where its I/O counters cannot be read."""

    process: Process
    #: The number of CPUs that it used, on average.
    cpu: float
    #: Share of the time in which its main thread ran or waited for a processor.
    runnable: float
    sleeps: float
    read: float | None
    written: float | None
    disk: float
    memory: int
    #: Zero unless it grew in both intervals.
    memory_growth: float


@shared
def machine(survey: Survey) -> Interval:
    """Return two readings of processor time, load, memory, paging and pressure. Raises Unchecked."""
    return interval(sample(survey, [f"/proc/{name}" for name in _MACHINE_FILES], _MACHINE_LINES))


def cpu_rate(old: Process, new: Process) -> float:
    """Return the average number of CPUs that a process used between its readings."""
    return ratio(new.cpu - old.cpu, new.read_at - old.read_at)


@shared
def active(survey: Survey) -> list[Activity]:
    """Return the processes that used a processor, waited for a disk or grew, busiest first. Raises Unchecked."""
    pairs = [(old, new) for old, new in lasting(survey) if not new.kernel and "nanny-agent" not in new.command]
    # On an overloaded machine a process can be runnable all the time and hardly run.
    busy = [(old, new) for old, new in pairs if cpu_rate(old, new) >= 0.01 or old.state == new.state == "R"]
    busy.sort(key=lambda pair: -cpu_rate(*pair))
    waiting = [(old, new) for old, new in pairs if "D" in old.state + new.state]
    growing = sorted(((old, new) for old, new in pairs if new.pages > old.pages + 256), key=lambda p: -p[1].pages)
    watched = list(dict.fromkeys(busy[:5] + waiting[:5] + growing[:2] + busy))[:MAX_WATCHED]
    if not watched:
        return []
    paths = [f"/proc/{new.pid}/{name}" for _, new in watched for name in ("io", "status", "schedstat")]
    readings = interval(sample(survey, paths, "^([rw]char|(read|write)_bytes|voluntary|RssAnon|[0-9]+ )"))
    alive = [_activity(old, new, readings) for old, new in watched if f"/proc/{new.pid}/status" in readings.after]
    return sorted(alive, key=lambda activity: -activity.cpu)


def logs_regularly(survey: Survey, process: Process) -> bool:
    """Return whether a process keeps logging new messages at its usual pace, however far apart they are."""
    if not process.unit or process.threads > 1:  # another thread could log while one is stuck
        return False
    lines = [line for line in unit_lines(survey, process.unit) if line.source.startswith(process.name)][-10:]
    ages = sorted({line.text: line.age or 0 for line in lines if not re.search(f"(?i){FAILURE}", line.text)}.values())
    gaps = [older - newer for newer, older in itertools.pairwise(ages)]
    # A process that was idle between its messages is not a computation that reports its progress.
    return len(gaps) >= 2 and ages[0] <= 2 * statistics.median_low(gaps) and process.cpu >= ages[-1] / 10


def _activity(old: Process, new: Process, readings: Interval) -> Activity:
    io, status, schedstat = (f"/proc/{new.pid}/{name}" for name in ("io", "status", "schedstat"))
    before, after = (sum(map(int, f.get(schedstat, "").split()[:2])) for f in (readings.before, readings.after))
    sleeps = readings.rate(status, "voluntary_ctxt_switches")
    never_slept = old.state == new.state == "R" and not sleeps
    return Activity(
        process=new,
        cpu=cpu_rate(old, new),
        runnable=min(1.0, max(cpu_rate(old, new), (after - before) / 1e9 / readings.seconds, float(never_slept))),
        sleeps=sleeps,
        read=readings.rate(io, "rchar") if io in readings.after else None,
        written=readings.rate(io, "wchar") if io in readings.after else None,
        disk=readings.rate(io, "read_bytes") + readings.rate(io, "write_bytes"),
        memory=numbers(readings.after[status]).get("RssAnon", 0) * 1024,
        memory_growth=readings.rate(status, "RssAnon") * 1024 if new.pages > old.pages else 0,
    )
