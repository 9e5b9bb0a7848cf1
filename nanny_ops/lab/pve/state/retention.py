"""Which backups a storage's retention keeps, and how many a guest may have where none is to be removed."""

import time
from collections.abc import Callable, Mapping, Sequence

from nanny_ops.lab.pve.state.storage import Volume

Keep = Mapping[str, int]

#: Setting -> what the backups of one period have in common; in this order, each for what the ones before have left.
_PERIODS: dict[str, Callable[[int], object]] = {
    "keep-last": lambda at: at,
    "keep-hourly": lambda at: time.strftime("%Y-%j-%H", time.gmtime(at)),
    "keep-daily": lambda at: time.strftime("%Y-%j", time.gmtime(at)),
    "keep-weekly": lambda at: time.strftime("%G-%V", time.gmtime(at)),
    "keep-monthly": lambda at: time.strftime("%Y-%m", time.gmtime(at)),
    "keep-yearly": lambda at: time.strftime("%Y", time.gmtime(at)),
}


def parse(text: str) -> Keep:
    """Read a setting such as ``keep-last=3,keep-daily=7``; empty where all are kept."""
    pairs = (part.partition("=") for part in text.split(",") if part)
    keep = {name: int(count) for name, _, count in pairs}
    return {} if keep.get("keep-all") else {name: count for name, count in keep.items() if count}


def limit(keep: Keep) -> int:
    """Return how many backups of a guest there may be before one that removes none is refused; 0 is no limit."""
    return sum(keep.values())


def outdated(keep: Keep, backups: Sequence[Volume]) -> list[Volume]:
    """Return which of one guest's backups are removed; protected ones never are."""
    ours = sorted(
        (backup for backup in backups if not backup.protected), key=lambda backup: backup.created, reverse=True
    )
    marks: dict[str, bool] = {}
    for name, period in _PERIODS.items():
        if name in keep:
            _mark(ours, marks, keep[name], period)
    return [backup for backup in ours if keep and not marks.get(backup.volid)]


def _mark(backups: Sequence[Volume], marks: dict[str, bool], count: int, period: Callable[[int], object]) -> None:
    """Mark the newest backup of each of the last ``count`` periods to be kept, the others of these to be removed."""
    covered = {period(backup.created) for backup in backups if marks.get(backup.volid)}
    periods: set[object] = set()
    for backup in backups:
        at = period(backup.created)
        if backup.volid in marks or at in covered:
            continue
        if at in periods:
            marks[backup.volid] = False
        elif len(periods) < count:
            periods.add(at)
            marks[backup.volid] = True
        else:
            return
