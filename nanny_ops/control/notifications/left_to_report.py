"""A person who gets the report of a run needs no message about what that run handles by itself.

That is a harmful update which the run undoes, a release which it leaves to the admin, and the security updates which it
is about to install.
"""

from collections.abc import Iterator, Mapping
from datetime import datetime, timedelta

from nanny_ops.control.db.database import Tx
from nanny_ops.control.events.store.event_store import Event
from nanny_ops.control.fleet import selection
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.holds.interface import ChosenHolds
from nanny_ops.control.notifications import rule, step_event
from nanny_ops.control.notifications.rule import Record
from nanny_ops.control.notifications.store import Target
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records import verdict as patch_verdict
from nanny_ops.control.reports.subject import Subject
from nanny_ops.control.rollouts import plan as rollout_plan
from nanny_ops.control.rollouts.state import request_of
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.schedules import terms as schedule_terms
from nanny_ops.control.schedules import work
from nanny_ops.control.schedules.store import schedule_store
from nanny_ops.control.settings import Settings
from nanny_ops.control.update_status.interface import announced_fixes, describe_waiting_fixes, waiting_fixes
from nanny_ops.control.update_status.store.package_store import PackageOnTarget
from nanny_ops.errors import Conflict, NotFound, ValidationFailed
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.rollout import RolloutRequest
from nanny_ops.protocol.verdict import DOWN

#: A run that begins within this time is about to install its updates.
IMMINENT = timedelta(hours=12)
#: The names of the pending packages, by target.
Pending = Mapping[TargetId, set[str]]


def narrow(
    tx: Tx, target: Target, event: Event, record: Record, subject: Subject | None, settings: Settings, now: datetime
) -> Record:
    """Return a record without what a report will tell the target; it has the detail ``planned`` if that is all."""
    if not _awaits_reports(target):
        return record
    detail = record["detail"]
    if record["kind"] == "security.waiting":
        earlier = [fix for fix, at in announced_fixes(tx, target.team_id).items() if at != event.at]
        detail = describe_waiting_fixes(_unattended_fixes(tx, target.team_id, settings, now), set(earlier))
        is_handled = not detail["new"]
    else:
        step = rule.step_of(tx, record) if subject and _sends_report(subject.parent) else None
        is_handled = step is not None and (_is_undone(tx, step) or _only_waits_for_removal(step))
    return {**record, "detail": {**detail, "planned": True} if is_handled else detail}


def _awaits_reports(target: Target) -> bool:
    """Return whether a target is that of a person who gets reports, and has not asked for single events."""
    wants_events = "all" in target.rules or bool(target.events)
    return target.awaits_report and rule.is_person(target) and "digest" in target.rules and not wants_events


def _sends_report(parent: StoredOrder | None) -> bool:
    """Return whether an order is a rollout with a report; a patch by hand sends its failure instead."""
    return parent is not None and parent.kind == "rollout" and not request_of(parent).by_hand


def _is_undone(tx: Tx, step: StoredOrder) -> bool:
    """Return whether the harm that a step has found is undone, or its rollback follows, whose failure is an event."""
    if step_event.leads_to_rollback(tx, step):
        return True
    if step.kind != "patch" or patch_verdict.of(step).level in DOWN:
        return False
    is_repaired = patch_verdict.end_of(tx, step) in {StepEnd.DOWNGRADED, StepEnd.INSTALLATION_REPAIRED}
    return is_repaired or step.outcome in {Outcome.ROLLED_BACK, Outcome.REHEARSAL_FAILED}


def _only_waits_for_removal(step: StoredOrder) -> bool:
    if step.kind != "patch":
        return False
    verdict = patch_verdict.of(step)
    return verdict.level == "warning" and verdict.reason("replacement_left") is not None


def _unattended_fixes(tx: Tx, team_id: str, settings: Settings, now: datetime) -> list[PackageOnTarget]:
    """Return the pending security updates that no running or imminent run takes on, and no admin holds."""
    places = {
        owner.id: machine.place
        for machine in selection.all_candidates(tx, team_id)
        if (owner := machine.guest or machine.agent)
    }
    waiting = [(places.get(row.guest_id or row.agent_id), row) for row in waiting_fixes(tx, team_id)]
    pending: dict[TargetId, set[str]] = {}
    for place, row in waiting:
        if place is not None:
            pending.setdefault(place, set()).add(row.name)
    attended = {*_of_running(tx, team_id, pending, now), *_of_imminent(tx, team_id, pending, now)}
    others = [row for place, row in waiting if (place, row.name) not in attended]
    holds = ChosenHolds(tx, [team_id], settings, now)
    return [row for row in others if row.name not in holds.on(row.agent_id, row.target).security]


def _of_running(tx: Tx, team_id: str, pending: Pending, now: datetime) -> Iterator[tuple[TargetId, str]]:
    for progress in rollout_store.open_of_teams(tx, [team_id]):
        rollout = order_store.find(tx, progress.operation_id)
        if rollout is None or progress.state not in {"running", "baking"} or not _sends_report(rollout):
            continue
        request = request_of(rollout)
        if request.policy.mode != "apply":
            continue
        targets = [target for target in rollout_store.targets_among(tx, rollout.id, None) if target.place in pending]
        for target in targets:
            if target.state == "failed" or target.orders.rounds:  # its entry in the report names what is left
                yield from ((target.place, name) for name in pending[target.place])
        due = {target.place for target in targets if target.state in {"pending", "running"}}
        yield from _planned(tx, team_id, request, due, now, now)


def _of_imminent(tx: Tx, team_id: str, pending: Pending, now: datetime) -> Iterator[tuple[TargetId, str]]:
    for schedule in schedule_store.filter_by(tx, team_id=team_id):
        start, definition = schedule.next_at, schedule.definition
        if start is None or start > now + IMMINENT or definition.policy.mode != "apply":
            continue
        if definition.maintenance is None and work.blockage(tx, schedule) is None:
            yield from _planned(tx, team_id, schedule_terms.to_rollout(schedule), set(pending), now, max(now, start))


def _planned(
    tx: Tx, team_id: str, request: RolloutRequest, places: set[TargetId], now: datetime, start: datetime
) -> Iterator[tuple[TargetId, str]]:
    """Yield the updates that a rollout would install on some targets; its stored plan may be older than the checks."""
    if not places or request.approvers or request.plan_hash:  # a person has yet to agree to a new update
        return
    try:
        plan = rollout_plan.make(tx, team_id, request, now, places.__contains__, start=start)
    except (Conflict, NotFound, ValidationFailed):  # it would patch none of them
        return
    for target, planned in plan.entries:
        if not planned.is_left_out:
            yield from ((target.place, package.name) for package in planned.packages or ())
