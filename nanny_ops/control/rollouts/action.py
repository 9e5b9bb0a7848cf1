"""User actions on a rollout: approve, pause, halt, resume, retry, skip a ring, abort."""

from dataclasses import replace
from datetime import datetime

from nanny_ops.control.accounts import audit
from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.db.database import Tx
from nanny_ops.control.orders import order_service, parent
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.patch_records import verdict as patch_verdict
from nanny_ops.control.rollouts import kind as rollout_kind
from nanny_ops.control.rollouts import plan as rollout_plan
from nanny_ops.control.rollouts import retry, transition
from nanny_ops.control.rollouts import target as rollout_target
from nanny_ops.control.rollouts import view as rollout_view
from nanny_ops.control.rollouts.state import Run
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.rollouts.store.rollout_store import Target
from nanny_ops.errors import Conflict
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.rollout import MAX_TARGETS, Rollout, RolloutAction
from nanny_ops.protocol.text.clock import EPOCH, stamp

#: States in which an action has nothing left to do, so that it may be repeated.
DONE = {
    "pause": {"paused"},
    "halt": {"halted"},
    "resume": {"waiting", "running", "baking"},
    "abort": {"aborting", "aborted"},
}


def act(
    tx: Tx, person: Person, rollout_id: str, action: RolloutAction, now: datetime, ring: int | None = None
) -> Rollout:
    """Apply an action; with ``ring``, only while that is the current one. Raises NotFound, Forbidden, Conflict.

    A retry of a completed rollout returns a new one.
    """
    run = _lock(tx, person, rollout_id, now)
    shown = rollout_view.to_response(tx, run.order, run.progress)
    if shown.state in DONE.get(action, ()):
        return shown
    if action not in shown.actions:
        verbs = ["approve", *shown.actions] if shown.state == "awaiting_approval" else [*shown.actions]
        allowed = ", ".join(verbs) or "start a new one"
        message = f"The rollout is {shown.state.replace('_', ' ')}, and {action} does not apply; you can {allowed}."
        raise Conflict(message, state=shown.state)
    if ring not in {None, shown.ring}:
        raise Conflict(f"The rollout is at ring {run.ring.name} now; review it again.", state=shown.state)
    if action == "abort":
        rollout_kind.abort(run, f"Aborted by {person.email}.")
        return rollout_view.get(tx, person, rollout_id)
    audit.note(tx, f"rollout.{action.replace('-', '_')}", rollout_id, now, shown.team_id, ring=run.ring.name)
    if shown.state == "completed":
        return _retry_completed(run, person)
    if action == "pause":
        run.enter("paused", f"Paused by {person.email}.", "paused")
    elif action == "halt":
        run.enter("halted", f"Halted by {person.email}.", "halted")
    else:
        _continue(run, person, action)
    return _advance(run, person)


def refresh(tx: Tx, person: Person, rollout_id: str, now: datetime) -> None:
    """Update a plan that awaits approval. Commit it before :func:`approve`, whose refusal would undo it."""
    run = _lock(tx, person, rollout_id, now)
    if _awaits_approval(run) and run.refresh_plan():
        run.save()


def approve(tx: Tx, person: Person, rollout_id: str, plan_hash: str, now: datetime) -> Rollout:
    """Approve the plan with a hash; each address counts once. Raises NotFound, Forbidden, Conflict."""
    run = _lock(tx, person, rollout_id, now)
    progress = run.progress
    if not rollout_plan.is_hash(plan_hash, progress.plan_hash):
        raise Conflict("The plan has changed, or this is not its hash; read the plan again and approve that.")
    if any(approval["user_id"] == person.id or approval["email"] == person.email for approval in progress.approvals):
        return rollout_view.get(tx, person, rollout_id)
    if not _awaits_approval(run):
        if progress.state in {"awaiting_approval", "expired"}:
            raise Conflict("The request for approval has expired; start a new rollout.", state="expired")
        raise Conflict(f"The rollout is {progress.state} and needs no approval.", state=progress.state)
    progress.approvals.append({"user_id": person.id, "email": person.email, "at": stamp(now)})
    audit.note(tx, "rollout.approve", rollout_id, now, progress.team_id, plan_hash=progress.plan_hash)
    if len(progress.approvals) < run.request.approvers:
        run.enter("awaiting_approval", f"Approved by {person.email}; a second user must approve.")
    else:
        progress.approval_expires_at = None
        run.enter("waiting", f"Approved by {person.email}.")
    run.emit("approved", plan_hash=progress.plan_hash)
    return _advance(run, person)


def _lock(tx: Tx, person: Person, rollout_id: str, now: datetime) -> Run:
    """Acquire the locks of a step, in the same order."""
    team_id = order_service.get(replace(tx, only_reads=True), person, rollout_id, "rollout").team_id
    person.require(team_id, "operator", "patch")
    parent.lock(tx, team_id)
    return Run.load(tx, order_service.get(tx, person, rollout_id, "rollout"), now)


def _awaits_approval(run: Run) -> bool:
    return run.progress.state == "awaiting_approval" and run.now < (run.progress.approval_expires_at or EPOCH)


def _advance(run: Run, person: Person) -> Rollout:
    run.save()
    parent.advance(run.tx, run.order.id, run.order.team_id, run.now)
    return rollout_view.get(run.tx, person, run.order.id)


def _continue(run: Run, person: Person, action: RolloutAction) -> None:
    """Resume, retry or skip; each ends a halt, and only the first ends a pause."""
    ring, progress = run.ring, run.progress
    if action == "skip-ring":
        ring.skipped = True
        run.emit("ring_skipped", reason=f"Ring {ring.name} was skipped by {person.email}.")
    elif action == "retry":
        rollout_target.apply_late_results(run)
        for state in ("failed", "missed"):
            for target in rollout_store.in_state(run.tx, progress, state):
                _try_anew(run, target)
        ring.accepted_failed = 0
        ring.accepted_missed = 0
        ring.excused = 0
        ring.baked = False
        ring.recheck = None
        progress.bake_until = None
        run.emit("retried", reason=f"Retried by {person.email}.")
    elif progress.state == "halted":
        counts = run.budget_counts()
        ring.accepted_failed = counts["failed"]
        ring.accepted_missed = counts["missed"] + counts["skipped"]
    if action == "resume" or progress.state == "halted":
        progress.window_end = None  # as in a new window, an approved plan is compared again
        run.enter("running", f"Resumed by {person.email}.", "resumed")


def _try_anew(run: Run, target: Target) -> None:
    """Have the step of a target ordered again, with all its attempts and without their pauses."""
    orders = target.orders
    if retry.last_attempt(run, target, target.order_id):
        orders = orders.with_step(target.step, "")
    rollback = order_store.find(run.tx, orders.rollback)
    was_untouched = rollback is None or patch_verdict.end_of(run.tx, rollback) is StepEnd.FAILED
    if orders.failed_check and was_untouched:  # a person may have repaired it, so it is checked first
        orders = replace(orders, probe="", failed_check="", undo="", rollback="")
    outcome = None if target.step == "patch" else "ok"
    transition.go_to(run, target, replace(target, outcome=outcome, orders=orders), target.step)


def _retry_completed(run: Run, person: Person) -> Rollout:
    targets, _ = rollout_store.target_page(run.tx, run.order.id, MAX_TARGETS, 0)
    places = {target.place for target in targets if target.state in {"failed", "missed"}}
    request = replace(run.request, team_id=run.order.team_id, until="", plan_hash="")
    prepared = rollout_kind.prepare(run.tx, person, request, run.now, lambda place: place in places)
    prepared.order.request["retry_of"] = run.order.id
    return _advance(Run.load(run.tx, rollout_kind.create(run.tx, prepared, run.now), run.now), person)
