"""Statistics over usage history."""

from collections.abc import Mapping, Sequence
from itertools import combinations
from statistics import median
from typing import NamedTuple

from nanny_ops.control.assistant.fleet_view import GIB
from nanny_ops.control.fleet.rollup import SLOTS
from nanny_ops.control.fleet.usage_summary import DaySummary

#: Samples that statistics need, points that a trend needs and uses, and days beyond which no forecast is made.
MIN_SAMPLES, MIN_POINTS, MAX_POINTS, HORIZON = 12, 3, 100, 3650
#: The share of a period that must have samples before a guest is called idle or oversized.
MIN_COVERAGE = 0.5


class Demand(NamedTuple):
    """The busiest day's 95th percentile of cores and its mean traffic, and the peak of memory in GiB."""

    cores: float
    memory: float
    network: float | None
    coverage: float


def demand(history: Mapping[int, DaySummary], days: int, least: float = MIN_COVERAGE) -> Demand | None:
    """Return what a guest has needed; None if its samples cover less than a share of the period."""
    known = [day for day in history.values() if day.samples]
    coverage = min(1.0, sum(day.samples for day in known) / (days * SLOTS))
    if not known or coverage < least:
        return None
    network = max((day.network for day in known if day.network >= 0), default=None)
    return Demand(max(day.cpu_p95 for day in known), max(day.memory_max for day in known) / GIB, network, coverage)


def slope(points: Sequence[tuple[float, float]]) -> float | None:
    """Return the Theil-Sen slope, which a few outliers do not move; None for too few points."""
    if len(points) < MIN_POINTS:
        return None
    pairs = combinations(points[:: len(points) // MAX_POINTS + 1], 2)
    return median((y2 - y1) / (x2 - x1) for (x1, y1), (x2, y2) in pairs)


def days_to_full(used: float, size: float, per_day: float | None) -> float | None:
    """Return when a capacity is used up; None if not within ten years."""
    if used >= size:
        return 0
    return round((size - used) / per_day, 1) if per_day and size - used < per_day * HORIZON else None


def robust_z(value: float, centre: float, deviation: float, floor: float) -> float:
    """Return the modified z-score; ``floor`` is the least deviation, since that of a flat series is 0."""
    return 0.6745 * (value - centre) / max(deviation, floor)
