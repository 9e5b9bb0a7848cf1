"""One target in a step of its rollout: collect the end of its order, or see whether its next order can be placed.

A target has three steps: ``patch``, ``reboot`` if the rule asks for one, and ``probe`` after a reboot or the bake time.
"""

from dataclasses import replace
from datetime import datetime, timedelta

from nanny_ops.control.agents.agent_service import is_silent
from nanny_ops.control.fleet import fresh_reading
from nanny_ops.control.fleet.selection import Candidate
from nanny_ops.control.gate import exclusion as guest_exclusion
from nanny_ops.control.gate.availability import Availability
from nanny_ops.control.gate.patch_gate import PatchGate
from nanny_ops.control.gate.rules import Answer, Obstacle
from nanny_ops.control.orders import lifecycle
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records import verdict as patch_verdict
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.control.reboots import kernel
from nanny_ops.control.rollouts import (
    follow_up,
    guest_window,
    lock,
    next_order,
    retry,
    system_check,
    transition,
    verification,
    version_limit,
    window,
)
from nanny_ops.control.rollouts import order as rollout_order
from nanny_ops.control.rollouts.clients import rounds as client_rounds
from nanny_ops.control.rollouts.repair import bisection, choice
from nanny_ops.control.rollouts.repeat import catch_up, others
from nanny_ops.control.rollouts.state import Run
from nanny_ops.control.rollouts.store import rollout_store, wait_store
from nanny_ops.control.rollouts.store.rollout_store import Target
from nanny_ops.control.rollouts.transition import GONE
from nanny_ops.errors import Conflict, NoScriptForTarget, NotFound, ValidationFailed
from nanny_ops.protocol.logic import target_key
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.operation import OPEN, Outcome, Status

#: The reason of an order that its rollout has withdrawn before it started.
WITHDRAWN = "The rollout withdrew the task before it started."
#: A guest that is still stopped this long after it was first seen so is not just being restarted.
RESTART = timedelta(minutes=2)
#: For how long after its patch a storage server is rebooted; its ring must not wait for the end of a long backup.
NO_BACKUP_FOR = timedelta(minutes=5)


def collect(run: Run) -> list[tuple[Target, StoredOrder]]:
    """Take the targets on whose orders have ended; return the targets whose orders are open, with those orders."""
    apply_late_results(run)
    running = rollout_store.in_state(run.tx, run.progress, "running")
    children = order_store.get_many(run.tx, [target.order_id for target in running])
    still_open = []
    for target in running:
        child = children.get(target.order_id)
        if (child is not None and bisection.is_awaited(run, target, child)) or client_rounds.hold(run, target, child):
            continue
        if child is None or child.team_id != target.team_id:
            transition.fail(run, target, Outcome.UNKNOWN, GONE)
        elif child.status in OPEN:
            still_open.append((target, child))
        else:
            follow_up.apply(run, target, child)
    return still_open


def apply_late_results(run: Run) -> None:
    """Correct the ring's targets that failed for lack of a result which has arrived since."""
    for target in rollout_store.in_state(run.tx, run.progress, "failed"):
        if target.outcome not in {Outcome.EXPIRED, Outcome.UNKNOWN}:
            continue
        child = order_store.find(run.tx, target.order_id)
        if child is not None and child.team_id == target.team_id and child.result is not None:
            follow_up.apply(run, target, child)


def withdraw(run: Run, target: Target) -> None:
    """Withdraw a target's order unless it has started."""
    if cancel_unless_begun(run, target, target.order_id):
        transition.wait(run, target, "")


def withdraw_if_moved(run: Run, fleet: Availability, target: Target, child: StoredOrder) -> None:
    """Withdraw a reboot or a rollback that waits on a node which its guest has left; a patch follows by itself."""
    if child.kind == "patch" or child.status == Status.RUNNING:
        return
    machine = fleet.find(target.place)
    if machine is not None and machine.agent is not None and machine.agent.id != child.agent_id:
        withdraw(run, target)


def cancel_unless_begun(run: Run, target: Target, order_id: str) -> bool:
    """Cancel an order that has not started; return whether it had not."""
    child = order_store.get(run.tx, order_id, None, [target.team_id])  # locked: its agent may be asking to begin
    if child is None or child.status not in {Status.PENDING, Status.DELIVERED}:
        return False
    lifecycle.cancel(run.tx, child, WITHDRAWN, run.now)
    return True


def end_due_tries(run: Run) -> None:
    """End the targets that are between two tries, and get no further one in this run."""
    if run.request.continues:
        for target in rollout_store.with_rounds(run.tx, run.progress):
            if target.state == "pending":
                transition.end_tries_if_due(run, target)


def give_up_broken(run: Run, reason: str) -> None:
    """End the targets that wait for a remedy or its check as failed, so that they do not pass as skipped."""
    for target in rollout_store.in_state(run.tx, run.progress, "pending"):
        if target.orders.failed_check:
            transition.give_up(run, target, Outcome.CANCELLED, reason)


def verify(run: Run, fleet: Availability, target: Target) -> bool:
    """Check a target at the step ``probe`` by the inventory; return whether it needs an order now.

    It is ended here if it does not run, has started the wrong kernel, or has nothing that an order could check.
    """
    machine = fleet.find(target.place)
    if machine is None:
        transition.fail(run, target, Outcome.TARGET_LOST, GONE)
        return False
    if choice.is_due(target) and _is_evidence_outdated(run, fleet, target, machine):
        transition.change(
            run, target, replace(target, orders=replace(target.orders, failed_check="", undo="", probe=""))
        )
    if target.orders.failed_check:
        return choice.is_due(target) or _may_check(run, target, target.orders.rollback)
    needs_order = _has_something_to_check(run, target, machine)
    # The node itself tells whether a guest that may be broken runs; the inventory could only delay that.
    if not (needs_order and choice.is_urgent(run, target)) and not _is_back(run, fleet, target, machine):
        return False
    if not needs_order:
        transition.end(run, target, "succeeded", target.outcome, "")
        return False
    return _may_check(run, target, target.orders.reboot)


def _may_check(run: Run, target: Target, start_id: str) -> bool:
    """Return whether to check a target that an order has started: at once, and again after ``STARTUP``."""
    is_first = target.orders.probe in {"", start_id}
    return is_first or run.now >= verification.ended_at(run, start_id) + verification.STARTUP


def start(run: Run, fleet: Availability, target: Target, latest: datetime) -> None:
    """Place the order for a target's step, which may begin until ``latest``, or record why not."""
    machine = fleet.find(target.place)
    last = retry.last_attempt(run, target, target.order_id)
    if machine is None:
        transition.end(run, target, "skipped", target.outcome, GONE)
    elif reason := _exclusion(run, target, machine) or system_check.mismatch(run, target, machine):
        transition.end(run, target, "skipped", None, reason)
    elif reason := system_check.failure(run, target, machine):
        transition.give_up(run, target, Outcome.BLOCKED, reason)
    elif last is not None and not retry.is_due(run, target, *last):
        return
    elif target.step == "patch" and not run.request.policy.start_stopped and fleet.is_off(machine):
        _wait_or_skip(run, target, machine)
    elif (turn := _turn(run, fleet, target, machine)).start != run.now:
        _await_window(run, target, turn)
    elif locked := lock.find(run, target, machine):
        transition.await_lock(run, target, locked)
    elif obstacle := _obstacle(run, fleet, target, machine):
        _wait(run, target, obstacle)
    elif not client_rounds.begin_before(run, fleet, target):
        _place(run, fleet, target, machine, min(latest, turn.latest or latest))


def _turn(run: Run, fleet: Availability, target: Target, machine: Candidate) -> guest_window.Turn:
    kept = guest_window.allowances(fleet, run.request, machine, target.step)
    if not kept:
        return guest_window.Turn(run.now)
    until = window.waits_until(run.tx, run.progress, run.now)
    return guest_window.turn(kept, run.now, until, next_order.needs(run, target))


def _await_window(run: Run, target: Target, turn: guest_window.Turn) -> None:
    """Let a target wait for its window, or leave it to a later run; a reboot that is left out needs attention."""
    if turn.start is not None:
        transition.wait(run, target, turn.reason)
    elif target.step == "patch" and not turn.never_fits:
        transition.end(run, target, "skipped", None, turn.reason)
    else:
        transition.give_up(run, target, Outcome.BLOCKED, turn.reason)


def _place(run: Run, fleet: Availability, target: Target, machine: Candidate, latest: datetime) -> None:
    try:
        next_order.place(run, target, machine, latest)
    except (Conflict, NoScriptForTarget, NotFound, ValidationFailed) as error:
        if target.step == "patch" and error.details.get("kept_by"):  # it has become known since the plan
            transition.end(run, target, "skipped", None, error.message)
        else:
            transition.give_up(run, target, error.details.get("outcome", Outcome.REFUSED), error.message)
    else:
        fleet.reserve(target.place, target.step)


def _exclusion(run: Run, target: Target, machine: Candidate) -> str:
    """Return why a guest that was excluded since the plan gets no patch; what follows a patch is still done."""
    if target.step != "patch":
        return ""
    return guest_exclusion.reason_against(machine.guest, run.request.policy, run.now)


def _is_evidence_outdated(run: Run, fleet: Availability, target: Target, machine: Candidate) -> bool:
    """Return whether a guest that is to be repaired has to be checked again first.

    That is so after a long wait, and if a guest that did not start has been started since.
    """
    if not choice.is_urgent(run, target):
        return True
    found = order_store.find(run.tx, target.orders.failed_check)
    if found is None or found.vmid is None or patch_verdict.end_of(run.tx, found) is not StepEnd.DID_NOT_START:
        return False
    is_known = fresh_reading.read_since(run.tx, target.scope, found.vmid, found.finished_at or run.now)
    return is_known and not fleet.down_reason(machine)


def _is_back(run: Run, fleet: Availability, target: Target, machine: Candidate) -> bool:
    """Return whether the inventory shows a target running, with its new kernel; otherwise it waits or is ended."""
    down = fleet.down_reason(machine)
    heard_at = fleet.scope(target.scope).heard_at.get(target_key.parse(target.target).agent_id)
    booted, problem = _kernel(run, target, machine)
    if down == "stopped" and run.request.policy.start_stopped and not target.orders.reboot:
        transition.end(run, target, "succeeded", target.outcome, "")  # it ran only for its patch
    elif down:
        _wait(run, target, Obstacle(Answer.WAIT_BRIEFLY, f"The guest is {down} after its patch."))
    elif heard_at is not None and heard_at < verification.ended_at(run, target.orders.reboot):
        _wait(run, target, Obstacle(Answer.WAIT_BRIEFLY, "The node has not reported its guests since the reboot."))
    elif booted == "unknown":
        _wait(run, target, Obstacle(Answer.WAIT_BRIEFLY, problem))
    elif booted == "failed":
        transition.fail(run, target, Outcome.PARTIAL, problem)
    else:
        return True
    return False


def _kernel(run: Run, target: Target, machine: Candidate) -> tuple[str, str]:
    """Return whether a rebooted node runs its newest kernel, as ``ok``, ``failed`` or ``unknown``, and why not."""
    if machine.guest is not None or machine.agent is None or not target.orders.reboot:
        return "ok", ""
    return kernel.verify(machine.agent, order_store.find(run.tx, target.orders.reboot))


def _has_something_to_check(run: Run, target: Target, machine: Candidate) -> bool:
    """Return whether an order could tell more about a target than the inventory does."""
    if rollout_order.can_probe(run.request, machine) or verification.can_compare(run, target, machine):
        return True
    if verification.unit_probes(run, target) or verification.was_unseen(run, target):
        return True
    # Even without a probe, a dry run shows that a guest runs programs; only a good reboot has shown that already.
    reboot = order_store.find(run.tx, target.orders.reboot)
    return reboot is not None and reboot.outcome != Outcome.OK


def _obstacle(run: Run, fleet: Availability, target: Target, machine: Candidate) -> Obstacle | None:
    if target.orders.failed_check:  # if its agent is away, the order expires, and that event brings the report
        return None
    if reason := bisection.wait_reason(run, target):  # first, since it may hold up every target in each step
        return Obstacle(Answer.WAIT, reason)
    changes = run.request.policy.mode == "apply" and target.step != "probe"
    if changes and (found := PatchGate.for_rollout(fleet, run.request).obstacle(machine, target.step)):
        return found
    if target.step == "reboot" and (reason := _backup_reason(run, target)):
        return Obstacle(Answer.LEAVE_OUT, reason)
    if machine.agent is None or (machine.agent.last_seen is not None and is_silent(machine.agent, run.now)):
        return Obstacle(Answer.WAIT_BRIEFLY, f"No agent is online on {machine.node}.")
    reason = version_limit.wait_reason(run, target) or _rehearsal_reason(run, target, machine)
    reason = reason or others.wait_reason(run, target) or catch_up.wait_reason(run, target)
    return Obstacle(Answer.WAIT, reason) if reason else None


def _rehearsal_reason(run: Run, target: Target, machine: Candidate) -> str:
    """Return why a rehearsed patch waits for its node; empty if it does not.

    A node runs one rehearsal at a time. An order that waits there has begun, so the end of the window cannot stop it.
    """
    is_rehearsed = target.step == "patch" and run.request.policy.rehearse and run.request.policy.mode == "apply"
    if is_rehearsed and machine.agent is not None and wait_store.has_rehearsal(run.tx, machine.agent.id):
        return f"Another rehearsal is in progress on {machine.node}."
    return ""


def _backup_reason(run: Run, target: Target) -> str:
    """Return why the reboot of a guest might cut off a backup to a storage that it serves; empty if it would not."""
    report = patch_store.read_report(run.tx, target.orders.patch)
    if report.served_storages and verification.ended_at(run, target.orders.patch) < run.now - NO_BACKUP_FOR:
        return "The reboot was delayed, and a backup to a storage that the guest serves may have started since."
    return report.incoming_backup


def _wait_or_skip(run: Run, target: Target, machine: Candidate) -> None:
    """Skip a stopped guest, but not by a reading that may be from the midst of a restart or a rollback."""
    since = _waits_since(run, target)
    patience = timedelta(seconds=run.request.wait_seconds)
    restarted_by = since + min(RESTART, patience)
    is_confirmed = machine.guest is not None and fresh_reading.read_since(
        run.tx, target.scope, machine.guest.vmid, restarted_by
    )
    if is_confirmed or run.now >= since + min(fresh_reading.POLLED_WITHIN, patience):
        transition.end(run, target, "skipped", None, "The guest is stopped.")
    else:
        retry.ask_for_reading(run, target)
        transition.wait(run, target, "The guest was not running when Proxmox VE was last queried.", since)


def _wait(run: Run, target: Target, obstacle: Obstacle) -> None:
    """Let a target wait for an obstacle; only one that ends by itself may last longer than ``wait_seconds``."""
    since = _waits_since(run, target)
    if obstacle.answer is Answer.WAIT:
        transition.wait(run, target, obstacle.reason)
    elif obstacle.answer is Answer.LEAVE_OUT or since <= run.now - timedelta(seconds=run.request.wait_seconds):
        transition.give_up(run, target, Outcome.BLOCKED, obstacle.reason)
    else:
        transition.wait(run, target, obstacle.reason, since)


def _waits_since(run: Run, target: Target) -> datetime:
    """Return when a target's present wait began; the wait for a lock has a limit of its own, and does not count."""
    if target.waiting_since is None or lock.is_waiting(target):
        return run.now
    return target.waiting_since
