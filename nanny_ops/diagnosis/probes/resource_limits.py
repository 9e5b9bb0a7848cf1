"""Limits that the target runs into: CPU quota, memory, tasks and open files."""

import re
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass

from nanny_ops.diagnosis.measure import Probe, Share, ratio
from nanny_ops.diagnosis.sources import control_groups as groups
from nanny_ops.diagnosis.sources import error_causes
from nanny_ops.diagnosis.sources.activity import active, cpu_rate, logs_regularly
from nanny_ops.diagnosis.sources.counters import numbers
from nanny_ops.diagnosis.sources.process_table import ALL, Process, descriptor_counts, for_all, identify, lasting
from nanny_ops.diagnosis.sources.recent_logs import last_logged
from nanny_ops.diagnosis.sources.socket_table import CLOSE_WAIT, listening, owners, peers
from nanny_ops.diagnosis.survey import Survey, optional

MAX_GROUPS = 4
#: SSH and mail listen in most containers, whatever their purpose.
_BASE_PORTS = {22, 25}


@dataclass(kw_only=True)
class CpuLimit:
    """A group with a CPU quota of ``cores``; ``throttled`` is the share of periods in which it was used up."""

    owner: str
    unit: str
    cores: float | None
    throttled: Share
    periods: int
    share_used: Share | None
    busiest: str
    nice: int | None
    spinning: bool
    #: One process uses the quota and makes progress, and no server has to wait for it.
    single_job: bool


@dataclass(kw_only=True)
class TaskLimit:
    """A group that was refused new processes or threads."""

    owner: str
    unit: str
    limit: int | None
    used: Share | None
    refused: int
    still_refused: bool
    culprit: str
    error: str


@dataclass(kw_only=True)
class OpenFiles:
    """A process's descriptors against its limit; ``mostly`` is the most frequent kind."""

    process: str
    unit: str
    count: int
    limit: int
    used: Share
    mostly: str
    close_wait: int
    error: str


@dataclass(kw_only=True)
class MemoryStall:
    """A service whose tasks wait for memory."""

    unit: str
    pressure: Share | None


def _members(survey: Survey, unit: str, group: str) -> list[tuple[Process, Process]]:
    pairs = [pair for pair in (optional(lasting, survey) or []) if not pair[1].kernel]
    if unit:
        return [pair for pair in pairs if pair[1].unit == unit]
    return [pair for pair in pairs if survey.scope.type == "container" or pair[1].group.startswith(group)]


def _counting(survey: Survey, name: str, counter: str) -> list[str]:
    """Return the files of a name in which a counter is not zero, the fastest growing first."""
    readings = groups.events(survey)
    paths = [path for path, text in readings.after.items() if path.endswith(name) and counter in numbers(text)]
    paths = [path for path in paths if groups.in_scope(survey, groups.group_of(path))]
    return sorted(paths, key=lambda path: -readings.rate(path, counter))[:MAX_GROUPS]


def cpu_limits(survey: Survey) -> Iterator[CpuLimit]:
    """Measure the groups that have been throttled."""
    readings = groups.events(survey)
    names = ("cpu.max", "cpu.cfs_quota_us", "cpu.cfs_period_us")
    outputs = {path: groups.settings(survey, path, names) for path in _counting(survey, "/cpu.stat", "nr_throttled")}
    watched = optional(active, survey) or []
    spinning = [a.process.pid for a in watched if a.read == a.written == 0 and not a.sleeps]
    for path, output in outputs.items():
        quota = re.fullmatch(r"(\d+) (\d+)", " ".join(output.files().values()))
        owner, unit = groups.describe(survey, groups.group_of(path))
        busiest = max(_members(survey, unit, groups.group_of(path)), key=lambda pair: cpu_rate(*pair), default=None)
        yield CpuLimit(
            owner=owner,
            unit=unit,
            cores=ratio(int(quota[1]), int(quota[2])) if quota else None,
            throttled=ratio(readings.rate(path, "nr_throttled"), readings.rate(path, "nr_periods")),
            periods=round(readings.rate(path, "nr_periods") * readings.seconds),
            busiest=busiest[1].label if busiest else "",
            nice=busiest[1].nice if busiest else None,
            spinning=busiest is not None and busiest[1].pid in spinning,
            single_job=_is_single_job(survey, _members(survey, unit, groups.group_of(path))),
            share_used=_share_used(survey, unit, path, quota),
        )


def _is_single_job(survey: Survey, members: list[tuple[Process, Process]]) -> bool:
    rates = {new.pid: cpu_rate(old, new) for old, new in members}
    sockets = [socket for socket in optional(listening, survey) or [] if socket.port not in _BASE_PORTS]
    if any(owners(survey).get(socket.inode) in rates for socket in sockets):
        return False
    rates.pop(1, None)  # systemd is busy answering the investigation
    busy = [a for a in optional(active, survey) or [] if rates.get(a.process.pid, 0) > 0.8 * sum(rates.values())]
    return any(job.read or job.written or logs_regularly(survey, job.process) for job in busy)


def _share_used(survey: Survey, unit: str, path: str, quota: re.Match[str] | None) -> float | None:
    """Return how much of the quota the group's own processes use; the investigation's commands count against it too."""
    pairs = _members(survey, unit, groups.group_of(path))
    if not quota or not pairs:
        return None
    used = sum(
        cpu_rate(old, new) + ratio(new.child_cpu - old.child_cpu, new.read_at - old.read_at) for old, new in pairs
    )
    return ratio(used * int(quota[2]), int(quota[1]))


def memory_stalls(survey: Survey) -> Iterator[MemoryStall]:
    """Measure services, which can stall at their own limit while the machine has free memory."""
    readings = groups.events(survey)
    for path in readings.after:
        unit = groups.describe(survey, groups.group_of(path))[1]
        if unit and path.endswith(f"{unit}/memory.pressure"):
            yield MemoryStall(unit=unit, pressure=groups.pressure(readings, path))


def task_limits(survey: Survey) -> Iterator[TaskLimit]:
    """Measure the groups in which a fork has failed."""
    readings = groups.events(survey)
    paths = _counting(survey, "/pids.events", "max")
    outputs = {path: groups.settings(survey, path, ("pids.max", "pids.current")) for path in paths}
    # In a container at its limit no command can start, but the node still counts the tasks of each service.
    unreadable = paths and survey.scope.type == "container" and not optional(lasting, survey)
    largest = groups.service_with_most_tasks(survey) if unreadable else ""
    for path, output in outputs.items():
        files = groups.by_name(output.files())
        limit = groups.limit_in(files, "pids.max")
        owner, unit = groups.describe(survey, groups.group_of(path))
        tasks: Counter[int] = Counter()
        for _, process in _members(survey, unit, groups.group_of(path)):
            tasks.update({process.pid: process.threads, process.parent: int(process.parent > 1)})
        yield TaskLimit(
            owner=owner,
            unit=unit,
            limit=limit,
            used=ratio(int(files["pids.current"]), limit) if limit else None,
            refused=numbers(readings.after[path])["max"],
            still_refused=readings.rate(path, "max") > 0,
            culprit=identify(survey, max(tasks, key=tasks.__getitem__, default=None))[0] or largest,
            error=last_logged(survey, error_causes.NO_FORK),
        )


def open_file_limits(survey: Survey) -> Iterator[OpenFiles]:
    """Measure the processes that are closest to their limit."""
    parts = for_all(survey, f"grep -s -H -o -E 'open files +[0-9]+' {ALL}/limits")
    limits = {int(pid): int(n) for part in parts for pid, n in part.findall(r"^/proc/(\d+)/limits:\D+(\d+)")}
    counts = descriptor_counts(survey)
    # Sandboxes such as sshd's lower their limit to almost nothing on purpose.
    shares = {pid: ratio(count, limits[pid]) for pid, count in counts.items() if limits.get(pid, 0) >= 8}
    ranked = sorted(shares, key=lambda pid: -shares[pid])
    details = {pid: survey.run(f"ls -l /proc/{pid}/fd | tail -n 200") for pid in ranked[:3] if shares[pid] >= 0.8}
    for pid in details or ranked[:1]:
        targets = details[pid].findall(r" -> (.*)$") if details else []
        kinds = Counter(re.sub(r"\d+", "*", re.sub(r":\[\d+\]$", "s", target)) for target in targets)
        label, unit = identify(survey, pid)
        yield OpenFiles(
            process=label,
            unit=unit,
            count=counts[pid],
            limit=limits[pid],
            used=shares[pid],
            mostly=max(kinds, key=kinds.__getitem__, default=""),
            close_wait=sum(peer.count for peer in (optional(peers, survey) or []) if peer.state == CLOSE_WAIT),
            error=last_logged(survey, error_causes.TOO_MANY_FILES),
        )


PROBES = (
    Probe("cpu_limit", "CPU limits", CpuLimit, cpu_limits, absent="no notable throttling"),
    Probe("memory_stall", "memory", MemoryStall, memory_stalls),
    Probe("task_limit", "process limits", TaskLimit, task_limits, absent="not reached"),
    Probe("open_files", "open files", OpenFiles, open_file_limits, normal="at most {used} of a process's limit"),
)
