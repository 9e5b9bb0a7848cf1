"""The recheck: before the report of a run, each changed target is compared once more with its state before the patch.

Within the window it may restart the services of a lost function; outside it only reads. A guest that it finds broken
goes back to the step ``probe``, and is repaired like one that has failed after its reboot.
A target that another task has patched since is left to the checks of that task, whose failure is not this run's.
A target whose recheck is due, and cannot be ordered or does not run, gets the warning ``not_rechecked``.
A target keeps its state during the check; ``waiting_since`` is set until the result is part of its verdict.
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import replace
from datetime import datetime, timedelta

from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.selection import Candidate
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.gate.availability import Availability
from nanny_ops.control.orders import capacity as order_capacity
from nanny_ops.control.orders import lifecycle
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.patch_records import verdict as patch_verdict
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.control.rollouts import limits, retry, target_end, transition, verification, window
from nanny_ops.control.rollouts import target as rollout_target
from nanny_ops.control.rollouts import verdict as rollout_verdict
from nanny_ops.control.rollouts.clients import blame
from nanny_ops.control.rollouts.repair import choice
from nanny_ops.control.rollouts.state import ACTIVE, Run
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.rollouts.store.rollout_store import Target
from nanny_ops.control.update_status import status_update
from nanny_ops.errors import Conflict, NoScriptForTarget, NotFound, ValidationFailed
from nanny_ops.protocol.logic import step_end
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.operation import OPEN, Outcome
from nanny_ops.protocol.text.clock import EPOCH

#: A target is not checked again so soon after its last check.
RECENT = timedelta(minutes=1)
#: The recheck begins at least this long before the window closes, when the report is due.
MARGIN = timedelta(minutes=5)
#: How much later the order of each further target of a node expires, since they queue there.
PER_TARGET = timedelta(seconds=15)
#: Orders for the recheck of a guest that has moved or is down for a moment; the report waits for them.
ATTEMPTS = 4
ABORTED = "The run was aborted."


def time_of(run: Run) -> datetime:
    """Return when to recheck a rollout whose last ring has passed; whoever runs a schedule by hand does not wait."""
    current, _ = window.current_and_next(run.tx, run.progress, run.now)
    if current is None or window.is_run_by_hand(run.tx, run.progress) or next(_due(run, run.now), None) is None:
        return run.now
    return min(run.now + timedelta(minutes=run.request.recheck_minutes), current.end - MARGIN)


def place(run: Run) -> None:
    """Order the recheck of each target that is due for it; a rollout that widens orders them as there is room."""
    queued, fleet = Counter[str](), _fleet(run)
    for target in _due(run, run.now - RECENT):
        if run.request.widens and target.state == "succeeded":
            due = replace(target, orders=replace(target.orders, recheck=""), waiting_since=run.now)
            rollout_store.save_target(run.tx, due)
        else:
            _order(run, fleet, target, queued)
    _place_next(run, _in_recheck(run))


def collect(run: Run) -> bool:
    """Judge the targets whose recheck has ended; return whether any is still open, or is to be repeated."""
    targets = _in_recheck(run)
    ordered = [target for target in targets if target.orders.recheck]
    children = order_store.get_many(run.tx, [target.orders.recheck for target in ordered])
    for target in ordered:
        child = children.get(target.orders.recheck)
        if (child is None or child.status not in OPEN) and not _repeat(run, target):
            _judge(run, target)
    _place_next(run, [target for target in targets if target.waiting_since])
    return any(target.waiting_since for target in targets)


def withdraw(run: Run) -> None:
    """Cancel the rechecks that have not begun, since the rollout is aborted."""
    for target in _in_recheck(run):
        if not target.orders.recheck:
            _miss(run, target, ABORTED)
        elif rollout_target.cancel_unless_begun(run, target, target.orders.recheck):
            _end(run, target)
    leave_out(run, ABORTED)


def leave_out(run: Run, reason: str) -> None:
    """Give a warning to each target that lacks its recheck, if a rollout ends before it has ordered them."""
    if run.ring.recheck != "placed":
        for target in _due(run, run.now):
            if not target.orders.recheck:
                _miss(run, target, reason)


def results(tx: Tx, targets: Sequence[Target]) -> dict[TargetId, bool]:
    """Return whether each target was rechecked; empty if none was. One whose last check was recent needed none."""
    ended = [one for one in targets if one.orders.recheck and one.waiting_since is None]
    rechecked = {one.place for one in ended if not rollout_verdict.of(one).reason("not_rechecked", "health_unknown")}
    if not rechecked:
        return {}
    orders = order_store.get_many(tx, [key for target in targets for key in target.orders.ids()])
    rechecks = [orders[target.orders.recheck] for target in targets if target.orders.recheck in orders]
    recent = min((order.created_at - RECENT for order in rechecks), default=None)
    found = {}
    for target in targets:
        ends = [orders[key].finished_at or EPOCH for key in target.orders.ids() if key in orders]
        if target.orders.recheck or recent is None or max(ends, default=EPOCH) <= recent:
            found[target.place] = target.place in rechecked
    return found


def _in_recheck(run: Run) -> list[Target]:
    return rollout_store.in_recheck(run.tx, run.order.id) if run.request.recheck_minutes else []


def _judge(run: Run, target: Target) -> None:
    """End the recheck of a target, or begin its repair."""
    check = target.orders.recheck
    watch = patch_store.read_report(run.tx, check).watch
    if watch is not None and watch.result == "broken" and run.repairs:
        broken = replace(target, orders=replace(target.orders.found_broken(check), probe=check, recheck=""))
        if choice.is_possible(run, broken):
            transition.go_to(run, target, broken, "probe", target_end.cause_of_rollback(run, broken))
            return
    _end(run, target)


def _end(run: Run, target: Target) -> None:
    transition.change(run, target, replace(target, waiting_since=None))


def _miss(run: Run, target: Target, reason: str) -> None:
    """End a recheck that has got no order. The result of an earlier recheck stands."""
    target.waiting_since = None
    rollout_verdict.save(run.tx, run.request, target, run.progress.rings[target.ring].accept, no_recheck=reason)


def _fleet(run: Run) -> Availability:
    return Availability(run.tx, run.progress.team_id, run.request.service_tags, run.now)


def _place_next(run: Run, targets: Sequence[Target]) -> None:
    """Order the rechecks for which node and cluster have room; hundreds that queue would all ask again and again.

    After ``wait_seconds`` the rest is ordered, so that those of a node that is offline expire together.
    """
    waiting = [target for target in targets if not target.orders.recheck]
    if not waiting:
        return
    bounds = order_capacity.stored_bounds(run.tx)
    fleet = _fleet(run)
    taken = Counter(limit for target in targets if target.orders.recheck for limit in limits.of(target, (), bounds))
    queued = Counter[str]()
    overdue = run.now - timedelta(seconds=run.request.wait_seconds)
    for target in waiting:
        own = limits.of(target, (), bounds)
        if (target.waiting_since or EPOCH) > overdue and any(taken[limit] >= limit.size for limit in own):
            continue
        if _order(run, fleet, target, queued):
            taken.update(own)


def _order(run: Run, fleet: Availability, target: Target, queued: Counter[str]) -> bool:
    """Order the recheck of a target, or record why it gets none; return whether it was ordered."""
    machine = fleet.find(target.place)
    if machine is None:
        obstacle = transition.GONE
    elif machine.guest is not None and run.request.policy.start_stopped and fleet.down_reason(machine) == "stopped":
        _end(run, target)  # it has run only for its patch
        return False
    elif not (obstacle := _obstacle(run, target, machine)):
        queued[machine.node] += 1
        obstacle = _place(run, target, machine, attempt=0, delay=PER_TARGET * queued[machine.node])
    if obstacle:
        _miss(run, target, obstacle)
    return not obstacle


def _place(run: Run, target: Target, machine: Candidate, *, attempt: int, delay: timedelta) -> str:
    """Order a recheck; return the reason if it is refused."""
    try:
        child = verification.draft_recheck(run, target, machine)
    except (Conflict, NoScriptForTarget, NotFound, ValidationFailed) as error:
        return error.message
    child = child.with_request(replace(child.spec, attempt=attempt))
    expires_at = run.now + timedelta(seconds=run.request.wait_seconds) + delay
    lifecycle.create(run.tx, replace(child, parent_id=run.order.id, expires_at=expires_at))
    target.orders = replace(target.orders, recheck=child.id)
    target.waiting_since = run.now
    rollout_store.save_target(run.tx, target)
    return ""


def _repeat(run: Run, target: Target) -> bool:
    """Order a recheck again that has not seen its guest, or wait until that is due; return False if it stands."""
    last = retry.last_attempt(run, target, target.orders.recheck)
    if last is None or run.progress.state not in ACTIVE:
        return False
    order, follows = last
    has_compared = patch_store.read_report(run.tx, order.id).watch is not None
    if has_compared and patch_verdict.end_of(run.tx, order) is not StepEnd.OUT_OF_SIGHT:
        return False
    if order.spec.attempt + 1 >= ATTEMPTS:
        return False
    if not retry.is_due(run, target, order, follows):
        retry.ask_for_reading(run, target)
        return True
    machine = _fleet(run).find(target.place)
    if machine is None or not verification.can_compare(run, target, machine):
        return False
    return not _place(run, target, machine, attempt=order.spec.attempt + 1, delay=PER_TARGET)


def _due(run: Run, checked_before: datetime) -> Iterator[Target]:
    """Yield the targets that were changed and count as healthy, and whose patch has had a health check."""
    if not run.request.recheck_minutes:
        return
    excused = blame.left_failing(run)
    targets = [one for one in rollout_store.changed_and_passed(run.tx, run.order.id) if one.place not in excused]
    orders = order_store.get_many(run.tx, [key for target in targets for key in target.orders.ids()])
    ends = {key: order.finished_at or run.now for key, order in orders.items()}
    taken_over = _patched_by_others(run) if targets else {}
    for target in targets:
        patched_at = ends.get(target.orders.patch, EPOCH)
        was_checked_again = target.orders.recheck or run.progress.rings[target.ring].baked
        if (was_checked_again and _is_old(run, patched_at)) or patched_at < taken_over.get(target.place, EPOCH):
            continue
        if any(ends.get(key, EPOCH) > checked_before for key in target.orders.ids()):
            continue
        report = patch_store.read_report(run.tx, verification.baseline_patch(run, target))
        if report.watch is not None:
            yield target


def _is_old(run: Run, patched_at: datetime) -> bool:
    return patched_at < run.now - verification.SAME_NIGHT


def _patched_by_others(run: Run) -> dict[TargetId, datetime]:
    """Return until when other tasks have changed each target during a rollout."""
    found: dict[TargetId, datetime] = {}
    for patch in patch_store.begun_beside(run.tx, run.order):
        is_idle = patch.outcome == Outcome.NOTHING_TO_DO or step_end.was_prevented(patch_verdict.end_of(run.tx, patch))
        if patch.status in OPEN or not is_idle:
            place = status_update.place(run.tx, patch)
            found[place] = max(patch.finished_at or run.now, found.get(place, EPOCH))
    return found


def _obstacle(run: Run, target: Target, machine: Candidate) -> str:
    """Return why a target cannot be compared with its state before the patch now; empty if it can."""
    if _is_old(run, verification.ended_at(run, target.orders.patch)):
        return "Too much time has passed since the patch."
    if machine.agent is None:
        return "Its node has no agent."
    if not verification.can_compare(run, target, machine):
        return "The agent of its node cannot compare it with its state before the patch."
    # A backup may stop a guest. A snapshot does not, and the last inventory may still show that of the patch.
    for one in run.locked_guests(target.scope) if machine.guest else ():
        if machine.guest and one.vmid == machine.guest.vmid and "snapshot" not in one.lock:
            return f"The guest was locked ({one.lock})."
    return ""
