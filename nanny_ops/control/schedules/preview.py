"""The next run of a schedule in plain words, by the targets and updates of today."""

from dataclasses import replace
from datetime import datetime
from itertools import islice
from typing import NamedTuple

from nanny_ops.control.db.database import Tx
from nanny_ops.control.rollouts import kind as rollout_kind
from nanny_ops.control.schedules import shared_guests, snapshot_clash, work
from nanny_ops.control.schedules import span as schedule_span
from nanny_ops.control.schedules import terms as schedule_terms
from nanny_ops.control.schedules.store.schedule_store import Schedule
from nanny_ops.control.windows import occurrence
from nanny_ops.errors import NannyError
from nanny_ops.protocol import schedule as wire
from nanny_ops.protocol.logic import plan_words, schedule_words
from nanny_ops.protocol.logic.remedy import NO_PROTECTION
from nanny_ops.protocol.maintenance import MaintenanceOptions
from nanny_ops.protocol.rollout import RolloutPlan
from nanny_ops.protocol.text.plural import counted

OPEN_NOW = "The window is open now, so the work begins at once."
PASSED = "This time has already passed, so nothing begins now; 'nanny-ops schedule run' or Run now starts it at once."


class Preview(NamedTuple):
    """A run in plain words, in full and in brief; ``alarms`` are the lines that a page sets off."""

    full: list[str]
    brief: list[str]
    alarms: list[str]
    #: None for a node maintenance, and if no plan can be made.
    plan: RolloutPlan | None = None


def describe(tx: Tx, schedule: Schedule, shown: wire.Schedule, now: datetime) -> Preview:
    """Return when it runs next and what it then does.

    That plans a rollout, so keep it out of the writer.
    """
    before = [OPEN_NOW] if shown.starts_now else []
    before += schedule_words.interruptions(shown)
    between, after = [], [*shared_guests.describe(tx, schedule, now), *snapshot_clash.removals(tx, shown, now)]
    if blocked := work.blockage(tx, schedule):
        between.append(f"Nothing would be patched while earlier work is stopped: {blocked.reason}")
    if shown.approvers:
        approvers = counted(shown.approvers, "user has", "users have")
        after.insert(0, f"Nothing begins until {approvers} approved the plan.")
    full, brief, alarms, plan = _work(tx, schedule, shown, now)
    full = [*before, *_when(shown, _further_runs(tx, schedule, now)), *between, *full, *after]
    brief = [*before, *_when(shown), *between, *brief, *after]
    for lines in (full, brief):
        lines.sort(key=lambda line: line != NO_PROTECTION)  # that warning goes first
    return Preview(full, brief, [line for line in full if line in (OPEN_NOW, *between, *alarms)], plan)


def _when(shown: wire.Schedule, further: str = "") -> list[str]:
    if shown.next is None:
        return [] if shown.starts_now else ["No further run is planned."]
    start, end = (datetime.fromisoformat(at) for at in (shown.next.local_start, shown.next.local_end))
    first = f"The next run is on {start:%A, %Y-%m-%d, from %H:%M} to {end:%H:%M}"
    return [f"{first} ({shown.time_zone}). Further runs begin on {further}." if further else f"{first}."]


def _end(tx: Tx, schedule: Schedule, shown: wire.Schedule, now: datetime) -> datetime | None:
    if shown.starts_now:
        current = occurrence.load(tx, schedule.window_id).current(now)
        return current.end if current else None
    return datetime.fromisoformat(shown.next.end) if shown.next else None


def _further_runs(tx: Tx, schedule: Schedule, now: datetime) -> str:
    occurrences = occurrence.load(tx, schedule.window_id)
    later = islice(schedule_span.planned(schedule, occurrences, now), 1, 3)
    return plan_words.join(f"{span.start.astimezone(occurrences.zone):%a %Y-%m-%d %H:%M}" for span in later)


def _limits_of_moves(options: MaintenanceOptions) -> list[str]:
    """Say which guests the options keep from moving; only the plan of a maintenance reads the cluster."""
    lines = []
    if not options.restart_containers:
        lines.append("Containers cannot move, since the schedule lacks --restart-containers.")
    if not options.with_local_disks:
        lines.append("Guests with local disks cannot move, since the schedule lacks --with-local-disks.")
    if options.allow_downtime:
        lines.append("A guest that cannot move goes down if its node is rebooted.")
    else:
        lines.append("A running guest that cannot move blocks the maintenance, unless you add --allow-downtime.")
    return [*lines, "To check each guest, run 'nanny-ops node patch NODE... --dry-run' with the same options."]


def _work(tx: Tx, schedule: Schedule, shown: wire.Schedule, now: datetime) -> Preview:
    if shown.maintenance is not None:
        names = plan_words.join(sorted(host.name for host in schedule_terms.choose(tx, schedule, now).targets))
        lines = [f"Node maintenance, one node after the other: {names or 'no node fits today'}."]
        lines += _limits_of_moves(shown.maintenance)
        return Preview(lines, lines, [])
    start = max(now, datetime.fromisoformat(shown.next.start)) if shown.next and not shown.starts_now else now
    try:
        request = schedule_terms.to_rollout(schedule)
        end = _end(tx, schedule, shown, now)
        plan = rollout_kind.preview(tx, schedule_terms.operator(schedule), request, now, start, end)
    except NannyError as error:
        lines = [f"Nothing would be patched today: {error.problem}"]
        return Preview(lines, lines, lines)
    plan = replace(plan, skipped=[item for item in plan.skipped if item.why != "gone"])
    return Preview(plan_words.describe(plan), plan_words.brief(plan), plan_words.alarms(plan), plan)
