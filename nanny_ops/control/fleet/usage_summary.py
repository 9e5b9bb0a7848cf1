"""Statistics of an object's day, stored with its roll-up: a week of 1,000 guests has two million slots."""

import math
import struct
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from nanny_ops.control.fleet.series import NAN, Series


class DaySummary(NamedTuple):
    """CPU in cores, sizes in bytes, ``network`` in bytes per second; ``mad`` is the median absolute deviation.

    Unknown values are NaN. ``samples`` counts the slots in which a guest or node ran; ``disk`` is the day's last
    value, and ``disk_at`` the fraction of the day at which it was read.
    """

    samples: float
    cpu_median: float
    cpu_mad: float
    cpu_p95: float
    cpu_max: float
    memory_median: float
    memory_mad: float
    memory_max: float
    network: float
    disk: float
    disk_at: float


_FORMAT = struct.Struct(f"<{len(DaySummary._fields)}f")
#: Agents may report any number; larger ones do not fit the format.
_MAX_VALUE = 1e30


def summarize(day: Series) -> bytes:
    """Return the packed summary of a rolled up day."""
    slots = zip(*(day.columns.get(name, ()) for name in ("cpu", "cpus", "mem")), strict=False)
    running = [(used * cores, size) for used, cores, size in slots if size > 0 and used * cores >= 0]
    cpu, memory = sorted(used for used, _ in running), sorted(size for _, size in running)
    rates = [_known(day.columns.get(name, ())) for name in ("netin_rate", "netout_rate")]
    disk = day.columns.get("disk", ())
    last = next(((disk[slot], slot / len(disk)) for slot in reversed(range(len(disk))) if disk[slot] > 0), (NAN, NAN))
    summary = DaySummary(
        len(running),
        *_median_and_mad(cpu),
        percentile(cpu, 95),
        percentile(cpu, 100),
        *_median_and_mad(memory),
        max(_known(day.columns.get("mem_max", memory)), default=NAN),
        sum(sum(values) / len(values) for values in rates) if all(rates) else NAN,
        *last,
    )
    return _FORMAT.pack(*(min(value, _MAX_VALUE) for value in summary))


def unpack(packed: bytes) -> DaySummary:
    """Unpack the result of :func:`summarize`."""
    return DaySummary._make(_FORMAT.unpack(packed))


def percentile(ordered: Sequence[float], percent: int) -> float:
    """Return a percentile of sorted values by nearest rank, NaN of none."""
    return ordered[max(0, math.ceil(len(ordered) * percent / 100) - 1)] if ordered else NAN


def _median_and_mad(ordered: Sequence[float]) -> tuple[float, float]:
    median = percentile(ordered, 50)
    return median, percentile(sorted(abs(value - median) for value in ordered), 50)


def _known(values: Iterable[float]) -> list[float]:
    return [value for value in values if value == value]
