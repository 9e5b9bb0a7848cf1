"""Memory in use, paging, and processes that the kernel killed for lack of memory."""

from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass

from nanny_ops.diagnosis.measure import Bytes, Probe, Seconds, Share, ratio
from nanny_ops.diagnosis.sources import control_groups as groups
from nanny_ops.diagnosis.sources.activity import active, machine
from nanny_ops.diagnosis.sources.counters import extract, numbers
from nanny_ops.diagnosis.sources.log_line import LogLine
from nanny_ops.diagnosis.sources.process_table import guest_of, kernel_uptime, lasting, owns_kernel
from nanny_ops.diagnosis.sources.proxmox_api import guest_status
from nanny_ops.diagnosis.sources.recent_logs import DAY, kernel_lines
from nanny_ops.diagnosis.survey import MALFORMED, Place, Survey, Unchecked, optional
from nanny_ops.diagnosis.topics import is_bygone

_LIMITS = ("memory.max", "memory.limit_in_bytes")


@dataclass(kw_only=True)
class Memory:
    """The target's memory; ``used`` leaves out caches that the kernel can reclaim, rates are pages per second."""

    total: Bytes
    used: Share
    cached: Share
    used_with_caches: Share | None = None
    pressure: Share | None = None
    fault_rate: float | None = None
    swap_rate: float | None = None
    largest: str = ""
    growing: str = ""
    growing_share: Share | None = None
    growth: Bytes | None = None
    time_left: Seconds | None = None


@dataclass(kw_only=True)
class OomKill:
    """Kills by the OOM killer; ``constraint`` is limit or machine, ``old`` means before the last day or start."""

    owner: str
    constraint: str
    kills: int = 1
    victim: str = "a process"
    unit: str = ""
    limit: Bytes | None = None
    zfs_cache: Bytes | None = None
    age: Seconds | None = None
    old: bool = False
    #: It was hours ago, and the question is about something else.
    bygone: bool = False
    message: str = ""


def memory(survey: Survey) -> Iterator[Memory]:
    """Measure a container by its cgroup, and a machine by its kernel."""
    measure = _container_memory(survey) if survey.scope.type == "container" else _machine_memory(survey)
    measure.used_with_caches = measure.used + measure.cached
    if pairs := (optional(lasting, survey) or []):
        measure.largest = max(pairs, key=lambda pair: (pair[1].faults - pair[0].faults > 50, pair[1].pages))[1].label
    grower = max((optional(active, survey) or []), key=lambda activity: activity.memory_growth, default=None)
    if grower and grower.memory_growth:
        measure.growing, measure.growth = grower.process.label, int(grower.memory_growth)
        measure.growing_share = ratio(grower.memory, measure.total)
        measure.time_left = max(0, 1 - measure.used) * measure.total / grower.memory_growth
    yield measure


def _zfs_cache(survey: Survey) -> int:
    return int(extract(r"^size +\d+ +(\d+)", machine(survey).after.get("/proc/spl/kstat/zfs/arcstats", "")) or 0)


def _machine_memory(survey: Survey) -> Memory:
    readings = machine(survey)
    info = {name: size * 1024 for name, size in numbers(readings.after["/proc/meminfo"]).items()}
    total, available = info["MemTotal"], info["MemAvailable"] + _zfs_cache(survey)
    cached = max(0, available - info["MemFree"])
    measure = Memory(total=total, used=ratio(max(0, total - available), total), cached=ratio(cached, total))
    if owns_kernel(survey):
        measure.pressure = groups.pressure(readings, "/proc/pressure/memory")
        measure.fault_rate = readings.rate("/proc/vmstat", "pgmajfault")
        measure.swap_rate = min(readings.rate("/proc/vmstat", name) for name in ("pswpin", "pswpout"))
    return measure


def _container_memory(survey: Survey) -> Memory:
    readings = groups.usage(survey)
    stat = numbers(readings.after.get("memory.stat", ""))
    if not stat:
        raise Unchecked("the container has no memory controller")
    total = groups.limit_in(readings.after, *_LIMITS, "memory.high") or _machine_memory(survey).total
    prefix, anonymous, files = ("", "anon", "file") if "anon" in stat else ("total_", "total_rss", "total_cache")
    in_tmpfs = stat.get(f"{prefix}shmem", 0)
    return Memory(
        total=total,
        used=ratio(stat[anonymous] + in_tmpfs, total),
        cached=ratio(stat[files] - in_tmpfs, total),
        pressure=groups.pressure(readings, "memory.pressure"),
        fault_rate=readings.rate("memory.stat", f"{prefix}pgmajfault"),
    )


def oom_kills(survey: Survey) -> Iterator[OomKill]:
    """Measure kills by the kernel's log, which names the victim, and else by the counters of cgroups."""
    logged = _logged_kills(survey, "node") if survey.scope.type != "node" or owns_kernel(survey) else []
    logged += _logged_kills(survey, "target") if survey.scope.type == "vm" else []
    by_owner: dict[tuple[str, bool], OomKill] = {}
    for kill in logged:
        earlier = by_owner.get((kill.owner, kill.old))
        kill.kills += earlier.kills if earlier else 0
        by_owner[kill.owner, kill.old] = kill
    yield from by_owner.values()
    if all(kill.old for kill in logged):
        yield from _counted_kills(survey)


def _logged_kills(survey: Survey, on: Place) -> list[OomKill]:
    try:
        lines = kernel_lines(survey, on)
    except Unchecked as error:
        survey.skip(str(error))
        return []
    kills, limit = [], None
    for line in lines:
        if size := extract(r"^memory: usage \d+kB, limit (\d+)kB", line.text):
            limit = int(size) * 1024
        if line.text.startswith("oom-kill:") and _concerns_target(survey, line.text, on):
            kills.append(_kill(survey, line, limit))
    return kills


def _concerns_target(survey: Survey, text: str, on: Place) -> bool:
    group = extract(r"task_memcg=([^,]*)", text)
    if survey.scope.type == "node" or on == "target":
        return "CONSTRAINT_MEMCG" not in text or groups.in_scope(survey, group)
    if survey.scope.type == "container":
        with suppress(Unchecked, *MALFORMED):  # a stopped container has no group
            return groups.in_scope(survey, group)
    return guest_of(group) == str(survey.scope.vmid)


def _kill(survey: Survey, line: LogLine, limit: int | None) -> OomKill:
    group, victim = extract(r"task_memcg=([^,]*)", line.text), extract(r",task=(.*),pid=", line.text)
    kill = OomKill(owner="the machine", constraint="machine", victim=victim, age=line.age, message=line.text)
    kill.bygone = is_bygone(survey.question, line.age, "memory", "boots", "backups") and not survey.mentions([victim])
    kill.unit = groups.describe(survey, group)[1]
    if "CONSTRAINT_MEMCG" in line.text:
        kill.owner = groups.describe(survey, extract(r"oom_memcg=([^,]*)", line.text))[0]
        kill.constraint, kill.limit = "limit", limit
        uptime = (optional(guest_status, survey) or {}).get("uptime")
        kill.old = bool(uptime) and (line.age or 0) > int(uptime or 0) + 2
    elif guest := guest_of(group):
        kill.owner, kill.victim = "the node", f"{victim} of guest {guest}"
    kill.zfs_cache = optional(_zfs_cache, survey) or None
    return kill


def _counted_kills(survey: Survey) -> Iterator[OomKill]:
    readings = groups.events(survey)
    counts = {path: numbers(text).get("oom_kill", 0) for path, text in readings.after.items()}
    paths = [path for path, kills in counts.items() if kills and groups.in_scope(survey, groups.group_of(path))]
    # Version 2 adds a kill to all groups above the victim's; the deepest one with a limit is the cause.
    outputs = {path: groups.settings(survey, path, _LIMITS) for path in sorted(paths, key=len, reverse=True)[:6]}
    limits = {path: groups.limit_in(groups.by_name(output.files()), *_LIMITS) for path, output in outputs.items()}
    uptime = (optional(guest_status, survey) or {}).get("uptime") or (optional(kernel_uptime, survey) or 0.0)
    for path in sorted(limits, key=lambda path: limits[path] is None)[:1]:
        if not uptime and not readings.rate(path, "oom_kill"):
            survey.skip("the age of counted kills is unknown")
        elif limits[path] or survey.scope.type == "container":
            owner, unit = groups.describe(survey, groups.group_of(path))
            old = uptime > DAY and not readings.rate(path, "oom_kill")
            kill = OomKill(owner=owner, unit=unit, constraint="limit", kills=counts[path], limit=limits[path], old=old)
            deepest = next(other for other in outputs if other.startswith(path.rpartition("/")[0] + "/"))
            if service := groups.describe(survey, groups.group_of(deepest))[1]:
                kill.victim = f"a process of {service}"
            yield kill


PROBES = (
    Probe("memory", "memory", Memory, memory, normal="{used} of {total} used without caches"),
    Probe("oom_kill", "OOM kills", OomKill, oom_kills, absent="none in the last day"),
)
