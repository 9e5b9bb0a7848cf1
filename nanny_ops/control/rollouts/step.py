"""One step of a rollout: collect results, evaluate the ring, start eligible targets.

A step reads everything from the store and takes the time as an argument, so it can be repeated at any moment.
"""

from collections.abc import Sequence
from datetime import datetime, timedelta

from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.fleet.store.patch_status_store import host_key
from nanny_ops.control.orders import lifecycle, watched
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patching.spec import PatchSpec
from nanny_ops.control.rollouts import clone_search, idle_canary, lock, recheck, window
from nanny_ops.control.rollouts import plan as rollout_plan
from nanny_ops.control.rollouts import ring as rollout_ring
from nanny_ops.control.rollouts import target as rollout_target
from nanny_ops.control.rollouts import verdict as rollout_verdict
from nanny_ops.control.rollouts.availability import Availability
from nanny_ops.control.rollouts.state import ACTIVE, Run, summary
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.rollouts.store.rollout_store import Target
from nanny_ops.control.windows.occurrence import Span
from nanny_ops.protocol.operation import Outcome, Status
from nanny_ops.protocol.text.clock import EPOCH

#: When a step is repeated for changes that wake no rollout: of other orders and of the fleet, and of a window.
AGAIN, AGAIN_FOR_WINDOW = timedelta(seconds=30), timedelta(minutes=5)


def advance(run: Run) -> datetime | None:
    """Advance by one step; return when the next one is due, unless an order ends before."""
    progress = run.progress
    _report_overrun(run, rollout_target.collect(run))
    recheck.collect(run)
    if progress.state in ACTIVE and len(progress.approvals) < run.request.approvers:
        run.request_approval("An approval has lapsed while the rollout was stopped.", progress.approvals)
    next_at: datetime | None = run.now
    while next_at == run.now and progress.state in ACTIVE:
        next_at = _advance_ring(run)
    if progress.state not in ACTIVE:
        next_at = _hold(run)
    run.save()
    return next_at


def admit(run: Run, child: StoredOrder) -> str:
    """Return why an order may not begin: the rollout, its window or the fleet may have changed since it was placed."""
    if child.kind == "patch" and child.request_as(PatchSpec).is_recheck:
        return ""
    if run.progress.state not in ACTIVE:
        return f"Its rollout is {run.progress.state.replace('_', ' ')}."
    current, _ = window.current_and_next(run.tx, run.progress, run.now)
    if current is None or run.now + timedelta(seconds=child.spec.estimate_seconds) > current.end:
        return "It is not expected to end inside the window."
    if rollout_store.has_unseen_failure(run.tx, run.progress, by_verdict=run.request.halt_on == "verdict"):
        return "Its rollout has not evaluated a failure yet."
    if child.kind == "rollback":  # its guest is down already
        return ""
    if child.spec.mode == "dry-run" or (agent := agent_store.find(run.tx, child.agent_id)) is None:
        return ""
    fleet = Availability(run.tx, child.team_id, run.request.service_tags, run.now, placed=False)
    machine = fleet.find((agent.cluster_pk or agent.id, child.target if child.vmid else host_key(agent.id)))
    if machine is None or machine.agent is None or machine.agent.id != agent.id:
        return "The guest has left this node."
    obstacle = fleet.obstacle(machine, child.kind)
    return obstacle.reason if obstacle else ""


def _advance_ring(run: Run) -> datetime | None:
    """Work on the current ring; return the current time if there is more to do at once."""
    progress, ring = run.progress, run.ring
    if ring.recheck is not None:
        return _recheck(run)
    if ring.skipped:
        _withdraw(run)
    rollout_target.end_hopeless_searches(run)
    if ring.skipped:
        rollout_verdict.skip_pending(run.tx, run.request, run.order.id, progress.ring, "Its ring was skipped.")
    fleet = Availability(run.tx, progress.team_id, run.request.service_tags, run.now)
    pending = rollout_store.in_state(run.tx, progress, "pending")
    ready = [target for target in pending if target.step != "probe" or rollout_target.verify(run, fleet, target)]
    counts = run.ring_counts()
    reason = rollout_ring.failure_reason(ring, counts, is_last=ring is progress.rings[-1])
    if reason := reason or _untested_reason(run, counts["failed"]):
        failed_targets = rollout_store.in_state(run.tx, progress, "failed") or rollout_store.in_state(
            run.tx, progress, "missed"
        )
        example = "".join(f" {target.name}: {_cause(target)}" for target in failed_targets[-1:])
        run.enter("halted", reason + example + run.remarks(), "halted")
        recheck.place(run)
        return None
    if not (counts["pending"] or counts["running"]):
        return run.now if idle_canary.replace_one(run, fleet) else _finish_ring(run)
    next_at = _work(run, fleet, ready, counts["running"])
    if any(target.state not in {"pending", "running"} for target in ready) or _postpone_locked(run, ready):
        return run.now
    return min(next_at, run.now + AGAIN) if len(ready) < counts["pending"] else next_at


def _cause(target: Target) -> str:
    """Return why a target has failed; what broke and the suspect are never cut."""
    verdict = rollout_verdict.of(target)
    return " ".join(verdict.headlines()) if verdict.breakage else target.reason[:300] or target.outcome or ""


def _untested_reason(run: Run, failed: int) -> str:
    """Return why the rule ``halt`` halts the rollout, whatever the ring's error budget; empty if it does not."""
    if failed <= run.ring.accepted_failed or run.ring.skipped:
        return ""
    outcomes = {target.outcome for target in rollout_store.in_state(run.tx, run.progress, "failed")}
    return "A target needs a version that no canary got." if Outcome.UNTESTED in outcomes else ""


def _postpone_locked(run: Run, ready: Sequence[Target]) -> bool:
    """Move the locked targets of a ring that has otherwise passed to the last ring; return whether there were any."""
    progress = run.progress
    if run.ring is progress.rings[-1] or progress.state not in ACTIVE or not any(map(lock.is_waiting, ready)):
        return False
    if not (run.ring_counts()["succeeded"] and lock.are_all_that_is_left(run)):
        return False
    if any(clone_search.is_open(run, target) for target in ready):  # its failure counts in this ring
        return False
    for target in ready:
        rollout_target.update(run, target, ring=len(progress.rings) - 1)
    # The hash covers the rings of the targets, and this move must not cost the approvals.
    progress.plan_hash = rollout_plan.load(run.tx, progress, run.request).digest()
    return True


def _work(run: Run, fleet: Availability, ready: Sequence[Target], running: int) -> datetime:
    """Start targets while the ring has room and the window has time."""
    current, following = window.current_and_next(run.tx, run.progress, run.now)
    if current is None:
        return _wait_for_window(run, following, busy=_withdraw(run) or not ready)
    if run.progress.window_end != current.end and run.request.approvers and run.refresh_plan():
        return run.now
    run.progress.window_end = current.end
    blocked, room = "", _room(run, running) if ready else 0
    # Patched targets go first, so that no reboot waits for the rest of the ring; those that were locked go last.
    # A try comes after the patches, since a rehearsed one would have to wait for it.
    tries = {target.position for target in ready if clone_search.is_trying(run, target)}
    for target in sorted(ready, key=lambda one: (one.step == "patch", lock.is_waiting(one), one.position in tries)):
        is_aside = target.position in tries
        if running >= room and not is_aside:
            continue
        if (latest := current.end - rollout_target.order_needs(run, target)) <= run.now:
            _miss_if_too_long(run, target, current, following)
            continue
        _begin(run)
        rollout_target.start(run, fleet, target, latest)
        running += target.state == "running"
        room += is_aside and target.state == "running"
        if target.state == "pending":
            blocked = blocked or f" {target.name} waits: {target.reason}"
        elif target.state == "failed":
            return run.now
    if not (running or blocked) and any(target.state == "pending" for target in ready):
        return _wait_for_window(run, following, busy=False)
    run.enter("running", f"Ring {run.ring.name}: {summary(run.ring_counts())}.{'' if running else blocked}")
    return min(current.end, run.now + (AGAIN if blocked else AGAIN_FOR_WINDOW))


def _room(run: Run, running: int) -> int:
    """Return how many targets of the ring may have an open order now."""
    limit = run.ring.concurrency
    if not (running and (run.request.compares_services or run.ring.searched)):
        return limit
    targets = rollout_store.in_state(run.tx, run.progress, "running")
    aside = sum(clone_search.is_trying(run, target) for target in targets)
    if not run.request.compares_services:
        return limit + aside
    return limit + aside + watched.excused(run.tx, [target.orders[target.step] for target in targets], limit)


def _begin(run: Run) -> None:
    """Emit the events for the start or continuation of the rollout, and the start of its ring."""
    if run.order.status == Status.PENDING:
        run.progress.state = "running"
        run.order = lifecycle.move(run.tx, run.order, Status.RUNNING, run.now, started_at=run.now, reason="")
        run.emit("started")
    elif run.progress.state == "waiting":
        run.enter("running", "The window is open.", "continued")
    if not run.ring.started:
        run.ring.started = True
        run.enter("running", f"Ring {run.ring.name} has started.")
        run.emit("ring_started")


def _miss_if_too_long(run: Run, target: Target, current: Span, following: Span | None) -> None:
    """Mark a target as missed if it fits neither this window nor the next; it would block its ring."""
    needs = rollout_target.needs(target)
    if following is not None and all(needs >= span.end - span.start for span in (current, following)):
        reason = f"It is expected to take {needs}, which does not fit the window; make the window longer."
        rollout_target.update(run, target, **rollout_target.not_started(target, Outcome.BLOCKED, reason))


def _wait_for_window(run: Run, following: Span | None, *, busy: bool) -> datetime:
    longest = timedelta(days=1) if run.progress.schedule_id else AGAIN_FOR_WINDOW  # a schedule wakes its rollout
    if run.progress.state == "running":
        recheck.place(run)
    if following is not None:
        run.enter("waiting", f"Waiting for the next window, at {following.start:%Y-%m-%d %H:%M} UTC.", "waiting")
        return min(max(following.start, run.now + timedelta(milliseconds=1)), run.now + longest)
    if window.is_paused(run.tx, run.progress, run.now):
        run.enter("waiting", "Its schedule is paused.", "waiting")
    elif run.progress.until is None:
        reported = run.progress.reason_code == "no_window"
        reason = "No further window is planned; change the window or the schedule, or abort."
        run.enter("waiting", reason, "waiting", code="no_window")
        if not reported:
            run.emit("blocked")
    elif not busy:
        run.progress.until = None
        run.enter(
            "paused", "No further target is expected to end in time; resume to continue without a limit.", "paused"
        )
    return run.now + AGAIN_FOR_WINDOW


def _finish_ring(run: Run) -> datetime | None:
    progress, ring = run.progress, run.ring
    if ring.bake_seconds and not (ring.baked or ring.skipped) and run.ring_counts():
        return _bake(run)
    progress.bake_until = None
    if not ring.skipped:
        run.emit("ring_passed", reason=f"Ring {ring.name}: {summary(run.ring_counts())}.")
    if ring is not progress.rings[-1]:
        progress.ring += 1
        return run.now
    if run.request.recheck_minutes and not ring.skipped:
        ring.recheck = "due"
        progress.bake_until = recheck.time_of(run)
        return run.now
    _complete(run)
    return None


def _recheck(run: Run) -> datetime | None:
    """Wait for the time of the recheck and for its results, and then end the rollout."""
    progress, ring = run.progress, run.ring
    if ring.recheck == "due":
        until = min(progress.bake_until or run.now, recheck.time_of(run))  # the window may have been shortened
        if run.now < until and not ring.skipped:
            run.enter("baking", f"The services of all changed targets are checked again at {until:%Y-%m-%d %H:%M} UTC.")
            return until
        ring.recheck = "placed"
        progress.bake_until = None
        recheck.place(run)
    if recheck.collect(run):
        run.enter("running", "The services of all changed targets are being checked again.")
        return run.now + AGAIN_FOR_WINDOW
    _complete(run)
    return None


def _complete(run: Run) -> None:
    counts = run.counts()
    if counts["failed"] or counts["missed"]:
        run.end("completed", Status.FAILED, Outcome.PARTIAL, f"{summary(counts)}.")
    else:
        run.end("completed", Status.COMPLETED, Outcome.OK, f"{summary(counts)}.")


def _bake(run: Run) -> datetime:
    progress = run.progress
    progress.bake_until = progress.bake_until or run.now + timedelta(seconds=run.ring.bake_seconds)
    if run.now < (until := progress.bake_until):
        run.enter("baking", f"Ring {run.ring.name} bakes until {until:%Y-%m-%d %H:%M:%S} UTC.", "baking")
        return until
    progress.bake_until = None
    run.ring.baked = True
    for target in rollout_store.in_state(run.tx, progress, "succeeded"):
        rollout_target.update(run, target, state="pending", step="probe", waiting_since=None)
    return run.now


def _hold(run: Run) -> datetime | None:
    """Advance a rollout that starts no new orders; running orders finish."""
    progress = run.progress
    rollout_store.change_pending(run.tx, run.order.id, progress.ring, reason="", awaited_lock=None, waiting_since=None)
    is_busy = _withdraw(run)
    rollout_target.end_hopeless_searches(run)
    if is_busy:
        end = progress.window_end or EPOCH
        return min(end, run.now + AGAIN_FOR_WINDOW) if end > run.now else run.now + AGAIN_FOR_WINDOW
    if progress.state == "aborting":
        recheck.withdraw(run)
        run.end("aborted", Status.CANCELLED, Outcome.CANCELLED, run.order.reason)
    elif progress.approval_expires_at is not None:
        if run.now < progress.approval_expires_at:
            return progress.approval_expires_at
        run.end("expired", Status.EXPIRED, Outcome.EXPIRED, "The plan was not approved in time.")
    return None


def _withdraw(run: Run) -> bool:
    """Withdraw the orders that have not started; return whether any is running."""
    running = rollout_store.in_state(run.tx, run.progress, "running")
    for target in running:
        rollout_target.withdraw(run, target, target.orders[target.step])
    return any(target.state == "running" for target in running)


def _report_overrun(run: Run, still_open: Sequence[tuple[Target, StoredOrder]]) -> None:
    """Report, once per window, the orders that still run at its end."""
    if run.progress.window_end is not None and run.progress.window_end <= run.now:
        run.progress.window_end = None
        names = [target.name for target, child in still_open if child.status == Status.RUNNING]
        if names and window.current_and_next(run.tx, run.progress, run.now)[0] is None:
            run.emit("overrun", targets=names, reason=f"Still running at the end of the window: {', '.join(names)}.")
