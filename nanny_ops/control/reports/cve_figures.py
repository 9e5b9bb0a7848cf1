"""The figures of the CVE report: the time to fix by class, and the open vulnerabilities of each day."""

from collections import Counter, defaultdict
from collections.abc import Iterable, Sequence
from datetime import UTC, date, datetime, timedelta
from itertools import accumulate
from statistics import median

from nanny_ops.control.advisories import totals
from nanny_ops.control.advisories.store.history_store import EXPLOITED
from nanny_ops.protocol.cve_report import ALL, CveRecord, TimeToFix

CLASSES = (EXPLOITED, *reversed(totals.RANKS))
#: A quarter has a value for each day.
MAX_DAYS = 92
#: When a vulnerability appeared or returned, and when it was closed, unless that was after the period.
Span = tuple[datetime, datetime | None]


def time_to_fix(records: Iterable[CveRecord]) -> list[TimeToFix]:
    """Return the figures of each class that has any; an exploited vulnerability is in no other class."""
    counted = [one for one in records if not one.excluded]
    classes = defaultdict[str, list[CveRecord]](list)
    for one in counted:
        classes[EXPLOITED if one.exploited else one.severity].append(one)
    rows = [row for name in CLASSES if (row := _of_class(name, classes[name])).fixed or row.open or row.missed]
    return [*rows, _of_class(ALL, counted)] if len(rows) > 1 else rows


def _of_class(name: str, records: Sequence[CveRecord]) -> TimeToFix:
    times = [one.seconds_to_fix for one in records if one.seconds_to_fix is not None]
    deadlines = Counter(one.met_deadline for one in records)
    return TimeToFix(
        name=name,
        fixed=len(times),
        median_seconds=int(median(times)) if times else None,
        longest_seconds=max(times, default=None),
        open=sum(one.closed_at is None for one in records),
        met=deadlines[True],
        missed=deadlines[False],
    )


def open_by_day(spans: Iterable[Span], first: date, last: date) -> dict[str, int]:
    """Count the vulnerabilities that were open at the end of each day, or of every nth up to the last."""
    if last < first:
        return {}
    length = (last - first).days
    step = length // MAX_DAYS + 1
    days = [last - timedelta(days=before) for before in reversed(range(0, length + 1, step))]
    changes = [0] * len(days)
    for opened_at, closed_at in spans:
        for at, change in ((opened_at, 1), (closed_at, -1)):
            if at:
                later_days = (last - at.astimezone(UTC).date()).days // step
                changes[max(0, len(days) - 1 - later_days)] += change
    return dict(zip(map(date.isoformat, days), accumulate(changes), strict=True))
