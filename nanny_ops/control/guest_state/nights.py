"""The last twelve weeks as a table of machines and nights, and in words."""

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import date, timedelta
from operator import attrgetter
from typing import NamedTuple

from nanny_ops.control.db.database import Tx
from nanny_ops.control.guest_state.attempt import Attempt, Mark
from nanny_ops.control.guest_state.history import NOT_RUN, WEEKS, History
from nanny_ops.control.guest_state.store import Machine
from nanny_ops.protocol.text.plural import counted, first_of

#: Machines that the words name for each mark.
NAMED = 3
#: With more nights than these in a week, each day has its place, so that all cells are equally wide.
NEARLY_DAILY = 4


class Cell(NamedTuple):
    """The worst end of a machine in a night, and the page that tells it."""

    mark: Mark
    path: str


@dataclass(frozen=True, kw_only=True)
class Nights:
    """The table for some machines."""

    #: By the first day of each week, its nights that have a cell; so a weekly schedule gets wide cells.
    weeks: dict[date, list[date]]
    rows: dict[Machine, dict[date, Cell]]
    #: The marks that occur, the best first.
    marks: list[Mark]

    def headings(self) -> list[date]:
        """Return the first night of each week; an empty week takes the weekday of the newest, so the steps are even."""
        offset = next((days[0] - start for start, days in reversed(self.weeks.items()) if days), timedelta())
        return [days[0] if days else start + offset for start, days in self.weeks.items()]


def in_order(history: History, first: Sequence[str]) -> list[Machine]:
    """Return all guests and the hosts that get patches: the ids ``first``, then those with the worst nights."""
    worst: dict[str, tuple[int, float]] = {}
    for one in history.troubles:
        key = one.mark.rank, -one.at.timestamp()
        worst[one.machine.id] = min(key, worst.get(one.machine.id, key))
    places = {key: place for place, key in enumerate(first)}

    last, untroubled = history.last, (len(Mark), 0.0)
    listed = [one for one in history.machines.by_id.values() if one.vmid or one.id in last or one.id in worst]
    # One stable sort for each criterion, the least important first: keys of one string are compared far faster.
    listed.sort(key=attrgetter("id"))
    listed.sort(key=lambda one: one.name.casefold())
    listed.sort(key=lambda one: one.id not in last)
    notable = [one for one in listed if one.id in places or one.id in worst]
    notable.sort(key=lambda one: (places.get(one.id, len(first)), worst.get(one.id, untroubled)))
    return notable + [one for one in listed if one.id not in places and one.id not in worst]


def table(tx: Tx, history: History, machines: Sequence[Machine]) -> Nights:
    """Return the table for a page of machines."""
    rows: dict[Machine, dict[date, Cell]] = {machine: {} for machine in machines}
    for one in sorted(history.of(tx, machines), key=_precedence):
        rows[one.machine].setdefault(history.night_of(one), Cell(one.mark, _path(history, one)))
    days = sorted({day for cells in rows.values() for day in cells})
    starts = [history.first_day + timedelta(weeks=week) for week in range(WEEKS)]
    weeks = {start: [day for day in days if 0 <= (day - start).days < 7] for start in starts}
    if max(map(len, weeks.values())) > NEARLY_DAILY:
        weeks = {start: [start + timedelta(days=day) for day in range(7)] if weeks[start] else [] for start in starts}
    marks = {cell.mark for cells in rows.values() for cell in cells.values()}
    return Nights(
        weeks={start: some for start, some in weeks.items() if some or (history.since.date() - start).days < 7},
        rows=rows,
        marks=sorted(marks, key=lambda mark: (mark.is_trouble, -mark.rank if mark.is_trouble else mark.rank)),
    )


def _precedence(one: Attempt) -> tuple[bool, int]:
    """Return the key by which an attempt gets the cell: a machine that was patched later that day was not missed."""
    return one.mark in {Mark.MISSED, Mark.SKIPPED}, one.mark.rank


def _path(history: History, one: Attempt) -> str:
    if one.order_id:
        return f"/console/orders/{one.order_id}"
    run = history.run_of(one)
    return f"/console/reports/{run.id if run else one.parent_id}"


def in_words(history: History) -> str:
    """Return a line such as ``12 runs, 1 of them missed; rolled back: db1``; empty if nothing has happened."""
    runs = [run for run in history.runs if run.state != "skipped"]
    lost = {run.id for run in runs if run.state in NOT_RUN}
    parts = [counted(len(runs), "run") + (f", {len(lost)} of them missed" if lost else "")] if runs else []
    names = defaultdict[Mark, dict[str, str]](dict)
    for one in history.troubles:
        names[one.mark][one.machine.id] = one.machine.name
    parts += [f"{mark}: {first_of(sorted(names[mark].values()), NAMED)}" for mark in Mark if mark in names]
    if parts and history.kept_days:
        parts.append(f"tasks are kept for {counted(history.kept_days, 'day')}")
    return "; ".join(parts)
