"""When a schedule will next patch a host or guest."""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta
from itertools import islice, takewhile
from typing import NamedTuple

from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import left_alone
from nanny_ops.control.gate.availability import Availability
from nanny_ops.control.gate.patch_gate import PatchGate
from nanny_ops.control.schedules import forecast as schedule_forecast
from nanny_ops.control.schedules import span as schedule_span
from nanny_ops.control.schedules import work
from nanny_ops.control.schedules.store import schedule_store
from nanny_ops.control.schedules.store.schedule_store import Schedule
from nanny_ops.control.windows import guest_windows, occurrence
from nanny_ops.control.windows.guest_windows import Allowance
from nanny_ops.protocol.text.clock import TICK

#: How far ahead a run is searched that meets the window of a guest.
HORIZON = timedelta(days=366)


class PlannedRun(NamedTuple):
    """The next run of a schedule."""

    at: datetime
    schedule: str
    schedule_id: str
    #: Whether it chooses among the packages, and so may leave a security fix.
    is_partial: bool
    #: Whether it takes place only if an admin resumes or aborts the schedule's earlier run.
    is_blocked: bool
    #: Whether it leaves this target out after a failed patch of that, or of another member of its service.
    awaits_repair: bool = False

    @property
    def name(self) -> str:
        """Return the name of its schedule, with the reason why an update may stay pending."""
        if self.awaits_repair:
            return f"{self.schedule}, but skipped until an earlier failure is repaired"
        if self.is_blocked:
            return f"{self.schedule}, if you resume or abort its last run"
        return f"{self.schedule}, which skips some packages" if self.is_partial else self.schedule


def by_target(tx: Tx, team_id: str, now: datetime) -> Mapping[str, Sequence[PlannedRun]]:
    """Return the runs that install updates, the earliest first, by the id of a guest or of a host's agent.

    A guest has none while it is excluded, or while it is stopped and no schedule starts it. For a guest with a window,
    only the runs that meet the window count.
    """
    return tx.found(("next runs", team_id, now), lambda: _find(tx, team_id, now))


def _find(tx: Tx, team_id: str, now: datetime) -> dict[str, list[PlannedRun]]:
    found = defaultdict[str, list[PlannedRun]](list)
    for schedule in schedule_store.filter_by(tx, team_id=team_id):
        request, policy = schedule.definition, schedule.definition.policy
        if policy.mode != "apply" or schedule.next_at is None:
            continue
        is_partial = bool(policy.only or policy.exclude or policy.cves)
        is_blocked = work.blockage(tx, schedule) is not None
        run = PlannedRun(schedule.next_at, schedule.name, schedule.id, is_partial, is_blocked)
        gate = PatchGate.for_rollout(Availability(tx, team_id, request.service_tags, now), request)
        meetings: dict[tuple[str, ...], datetime | None] = {}
        for target in schedule_forecast.in_use(schedule_forecast.targets(tx, team_id, request), request):
            machine = target.guest or target.agent
            if not machine or left_alone.exclusion_of(target.guest, now):
                continue
            own = gate.fleet.windows.of(target.guest)
            if own is not None and (key := tuple(own.names)) not in meetings:
                meetings[key] = first_meeting(tx, schedule, own, now)
            if at := run.at if own is None else meetings[tuple(own.names)]:
                found[machine.id].append(run._replace(at=at, awaits_repair=bool(gate.refusal(target))))
    return {key: sorted(runs) for key, runs in found.items()}


def first_meeting(tx: Tx, schedule: Schedule, own: Allowance, now: datetime) -> datetime | None:
    """Return when a run of a schedule will first find a guest's window open; None if no run in a year will."""
    occurrences = occurrence.load(tx, schedule.window_id)
    spans = takewhile(lambda span: span.start < now + HORIZON, schedule_span.planned(schedule, occurrences, now))
    for span in islice(spans, occurrence.MAX_COMPARED):
        if met := guest_windows.common([own], span.start, span.end - TICK):
            return met.start
    return None
