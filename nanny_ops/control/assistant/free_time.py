"""Find the schedule that limits the period of a plan: no target may be in two schedules whose windows are open."""

from collections.abc import Collection
from datetime import datetime
from typing import NamedTuple

from nanny_ops.control.assistant.fleet_view import FleetView, Target
from nanny_ops.control.fleet import selection
from nanny_ops.control.schedules import conflict
from nanny_ops.control.schedules.store import schedule_store
from nanny_ops.control.windows import occurrence


class BusySlot(NamedTuple):
    """An occurrence of a schedule, and one target that it shares with a plan."""

    start: datetime
    end: datetime
    schedule: str
    target: str


def first_conflict(view: FleetView, targets: Collection[Target], start: datetime, end: datetime) -> BusySlot | None:
    """Return the earliest occurrence that overlaps a period, of a schedule that has one of the targets."""
    found = []
    names = {(target.order_target, target.node, target.name) for target in targets}
    for team_id in {target.team_id for target in targets}:
        spans = [
            (schedule, span)
            for schedule in schedule_store.filter_by(view.tx, team_id=team_id)
            if (span := next(occurrence.load(view.tx, schedule.window_id).upcoming(start), None)) and span.start < end
        ]
        fleet = selection.all_candidates(view.tx, team_id) if spans else []
        own = conflict.Targets([item for item in fleet if (item.target, item.node, item.name) in names])
        for schedule, span in spans:
            if shared := next(own.of(schedule.definition), None):
                found.append(BusySlot(span.start, span.end, schedule.name, shared.name))
    return min(found, default=None)
