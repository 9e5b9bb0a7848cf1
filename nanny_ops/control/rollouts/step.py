"""One step of a rollout: collect results, evaluate the ring, start eligible targets.

A step reads everything from the store and takes the time as an argument, so it can be repeated at any moment.
"""

from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime, timedelta

from nanny_ops.control.gate import patch_gate
from nanny_ops.control.gate.availability import Availability, Counting
from nanny_ops.control.gate.patch_gate import PatchGate
from nanny_ops.control.orders import lifecycle
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import NEVER, StoredOrder
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.control.pause import store as pause_store
from nanny_ops.control.pause import switch
from nanny_ops.control.pause.store import StoredPause
from nanny_ops.control.rollouts import (
    concurrency,
    guest_window,
    idle_canary,
    lock,
    next_order,
    recheck,
    rings_after_failure,
    transition,
    window,
)
from nanny_ops.control.rollouts import plan as rollout_plan
from nanny_ops.control.rollouts import ring as rollout_ring
from nanny_ops.control.rollouts import target as rollout_target
from nanny_ops.control.rollouts import verdict as rollout_verdict
from nanny_ops.control.rollouts.repair import choice
from nanny_ops.control.rollouts.repeat import snapshots
from nanny_ops.control.rollouts.repeat.progress import is_open
from nanny_ops.control.rollouts.state import ACTIVE, Run, summary
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.rollouts.store.rollout_store import Target
from nanny_ops.control.windows import guest_windows
from nanny_ops.control.windows.occurrence import Span
from nanny_ops.protocol.operation import OPEN, Outcome, Status
from nanny_ops.protocol.text.clock import EPOCH
from nanny_ops.protocol.text.local_times import moment
from nanny_ops.protocol.text.shortening import shortened

#: When a step is repeated for changes of other orders and of the fleet, which wake no rollout.
AGAIN = timedelta(seconds=30)
#: Likewise for a change of the window.
AGAIN_FOR_WINDOW = timedelta(minutes=5)


def advance(run: Run) -> datetime | None:
    """Advance by one step; return when the next one is due, unless an order ends before."""
    progress = run.progress
    still_open = rollout_target.collect(run)
    _report_overrun(run, still_open)
    fleet = _fleet(run)
    for target, child in still_open:
        rollout_target.withdraw_if_moved(run, fleet, target, child)
    is_rechecking = recheck.collect(run)
    if progress.state in ACTIVE and len(progress.approvals) < run.request.approvers:
        run.request_approval("An approval became invalid while the rollout was stopped.", progress.approvals)
    next_at: datetime | None = run.now
    while next_at == run.now and progress.state in ACTIVE:
        next_at = _advance_ring(run)
    if progress.state not in ACTIVE:
        next_at = _hold(run)
    elif next_at is not None and (is_rechecking or _is_repairing(run)):  # both go on after the window has closed
        next_at = min(next_at, run.now + AGAIN)
    if next_at is None and (progress.state == "halted" or run.order.status not in OPEN):
        snapshots.after_run(run)
    run.save()
    return next_at


def admit(run: Run, child: StoredOrder) -> str:
    """Return why an order may not begin: the rollout, its window or the fleet may have changed since it was placed."""
    if child.kind == "patch" and (child.request_as(PatchSpec).is_recheck or child.request_as(PatchSpec).client):
        return ""
    if child.spec.is_urgent and run.repairs:
        return ""
    if run.progress.state not in ACTIVE:
        return f"The rollout is {run.progress.state.replace('_', ' ')}."
    current, _ = window.current_and_next(run.tx, run.progress, run.now)
    if current is None or run.now + timedelta(seconds=child.spec.estimate_seconds) > current.end:
        return "The patch is not expected to finish within the window."
    if rollout_store.has_unseen_failure(run.tx, run.progress):
        return "The rollout is still evaluating a failure."
    if child.kind == "rollback" or child.spec.mode == "dry-run":  # the guest of a rollback is down already
        return ""
    return _ask_gate(run, child)


def _ask_gate(run: Run, child: StoredOrder) -> str:
    if paused := switch.reason_against(run.tx, child.team_id, run.now):
        return paused
    patch_gate.lock(run.tx, child.team_id)
    fleet = _fleet(run, "begun")
    machine = fleet.target_of(child)
    if machine is None or machine.agent is None or machine.agent.id != child.agent_id:
        return "The guest has left this node."
    if closed := guest_windows.why_closed(guest_window.allowances(fleet, run.request, machine, child.kind), run.now):
        return closed
    obstacle = PatchGate.for_rollout(fleet, run.request).obstacle(machine, child.kind)
    return obstacle.reason if obstacle else ""


def _fleet(run: Run, counting: Counting = "placed") -> Availability:
    patterns = patch_gate.service_tags(run.tx, run.progress.team_id, run.request)
    return Availability(run.tx, run.progress.team_id, patterns, run.now, counting=counting)


def _advance_ring(run: Run) -> datetime | None:
    """Work on the current ring; return the current time if there is more to do at once."""
    if run.ring.recheck is not None:
        return _recheck(run)
    _end_due_targets(run)
    fleet = _fleet(run)
    if idle_canary.replace_appliances(run, fleet) or idle_canary.replace_hindered(run, fleet):
        return run.now
    ready = _ready(run, fleet)
    if _halt_if_failed(run):
        return None
    counts = run.budget_counts()
    if not (counts["pending"] or counts["running"] or _is_repairing(run)):
        return run.now if idle_canary.replace_one(run, fleet) else _finish_ring(run)
    if _will_exceed_budget(run, counts["failed"]):
        ready = [target for target in ready if target.step != "patch"]
    next_at = _work(run, fleet, ready, counts["running"])
    has_ended_one = any(target.state not in {"pending", "running"} for target in ready)
    if has_ended_one or _postpone_locked(run, ready):
        return run.now
    if len(ready) < counts["pending"]:  # the others wait for an inventory or for their next attempt
        return min(next_at, run.now + AGAIN)
    return next_at


def _end_due_targets(run: Run) -> None:
    """End the targets that get no further try, and all those of a ring that is skipped."""
    if run.ring.skipped:
        _withdraw(run)
    rollout_target.end_due_tries(run)
    if run.ring.skipped:
        rollout_target.give_up_broken(run, "The target's ring was skipped.")
        rollout_verdict.skip_pending(
            run.tx, run.request, run.order.id, run.progress.ring, "The target's ring was skipped."
        )


def _ready(run: Run, fleet: Availability) -> list[Target]:
    """Return the pending targets that need an order, and room in the ring for it; urgent ones get theirs at once."""
    ready = []
    for target in rollout_store.in_state(run.tx, run.progress, "pending"):
        if target.step == "probe" and not rollout_target.verify(run, fleet, target):
            continue
        if choice.is_urgent(run, target):
            _start_urgent(run, fleet, target)
        else:
            ready.append(target)
    return ready


def _has_urgent(run: Run) -> bool:
    pending = rollout_store.in_state(run.tx, run.progress, "pending")
    return any(choice.is_urgent(run, target) for target in pending)


def _is_repairing(run: Run) -> bool:
    """Return whether a target that its recheck has found broken is still open; it may be of an earlier ring."""
    return bool(run.request.recheck_minutes) and rollout_store.count_found_broken(run.tx, run.order.id) > 0


def _start_urgent(run: Run, fleet: Availability, target: Target) -> None:
    """Check or repair a guest that may be broken; that waits neither for room in the ring nor for a window."""
    rollout_target.start(run, fleet, target, run.now + timedelta(seconds=run.request.wait_seconds))


def _will_exceed_budget(run: Run, failed: int) -> bool:
    """Return whether the ring will have too many failures if its broken guests are rolled back."""
    if run.request.policy.protect == "none":
        return False
    broken = rollout_store.count_found_broken(run.tx, run.order.id)
    return broken > 0 and failed + broken > rollout_ring.bearable(run.ring)


def _halt_if_failed(run: Run) -> bool:
    """Halt the rollout if its ring has failed, or let it end; return whether it has."""
    counts = run.budget_counts()
    reason = rollout_ring.failure_reason(run.ring, counts, is_last=not _must_prove(run, counts))
    reason = reason or _untested_reason(run, counts["failed"])
    if not reason:
        return False
    causes = run.failures() or rollout_store.in_state(run.tx, run.progress, "missed")
    if causes:
        reason += f" {causes[-1].name}: {_cause(causes[-1])}"
    if run.request.ends_itself:
        run.enter("aborting", reason, code="ending")
    else:
        run.enter("halted", reason + run.remarks(), "halted", code="failures")
    recheck.place(run)
    return True


def _must_prove(run: Run, counts: Counter[str]) -> bool:
    """Return whether later rings rely on a success in this one. Those that the plan has added rely on the canary."""
    if run.request.continues and not (counts["pending"] or counts["running"] or idle_canary.has_done_harm(run)):
        return False
    if run.is_last_ring or not (run.request.continues and run.progress.ring):
        return not run.is_last_ring
    later = {ring.name for ring in run.progress.rings[run.progress.ring + 1 :]}
    return run.ring.excused < counts.total() and not later <= {rings_after_failure.NAME, rollout_ring.OWN_RING}


def _cause(target: Target) -> str:
    """Return why a target has failed; what broke and the suspect are never cut."""
    verdict = rollout_verdict.of(target)
    if verdict.breakage:
        return verdict.as_text()
    return shortened(target.reason, 300) or target.outcome or ""


def _untested_reason(run: Run, failed: int) -> str:
    """Return why the rule ``halt`` halts the rollout, whatever the ring's error budget; empty if it does not."""
    if failed <= run.ring.accepted_failed or run.ring.skipped:
        return ""
    outcomes = {target.outcome for target in rollout_store.in_state(run.tx, run.progress, "failed")}
    return "A target needs a package version that was not tested on a canary." if Outcome.UNTESTED in outcomes else ""


def _postpone_locked(run: Run, ready: Sequence[Target]) -> bool:
    """Move the locked targets of a ring that has otherwise passed to the last ring; return whether there were any."""
    progress = run.progress
    if run.is_last_ring or progress.state not in ACTIVE or not any(map(lock.is_waiting, ready)):
        return False
    if not (run.ring_counts()["succeeded"] and lock.are_all_that_is_left(run)):
        return False
    if any(is_open(target) for target in ready):  # its failure counts in this ring
        return False
    for target in ready:
        transition.change(run, target, replace(target, ring=len(progress.rings) - 1))
    # The hash covers the rings of the targets, and this move must not cost the approvals.
    progress.plan_hash = rollout_plan.load(run.tx, progress, run.request).digest()
    return True


def _work(run: Run, fleet: Availability, ready: Sequence[Target], running: int) -> datetime:
    """Start the ``ready`` targets while the ring has room and the window has time; return when to look again."""
    current, following = window.current_and_next(run.tx, run.progress, run.now)
    if current is None:
        return _wait_for_window(run, following, busy=_withdraw(run) or not ready)
    if run.request.policy.mode == "apply" and (pause := pause_store.of_team(run.tx, run.progress.team_id, run.now)):
        return _wait_for_resume(run, pause, busy=_withdraw(run) or not ready)
    is_new_window = run.progress.window_end != current.end
    if is_new_window and run.request.approvers and run.refresh_plan():
        return run.now
    run.progress.window_end = current.end
    return _start_in_turn(run, fleet, ready, running, current, following)


def _start_in_turn(
    run: Run, fleet: Availability, ready: Sequence[Target], running: int, current: Span, following: Span | None
) -> datetime:
    room = concurrency.of(run, fleet)
    first_wait = ""
    is_crowded = False
    for target in _in_turn(fleet, room.in_order(ready)):
        if not room.admits(target):
            is_crowded = True
            continue
        latest = current.end - next_order.needs(run, target)
        if latest <= run.now:
            _miss_if_too_long(run, target, current, following)
            continue
        _begin(run)
        rollout_target.start(run, fleet, target, latest)
        if target.state == "failed":  # the ring may have to halt before anything else starts
            return run.now
        if target.state == "running":
            running += 1
            room.take(target)
        elif target.state == "pending" and not first_wait:
            first_wait = f" {target.name} waits: {target.reason}"
    if not (running or first_wait or is_crowded) and any(target.state == "pending" for target in ready):
        return _wait_for_window(run, following, busy=False)  # none of them fits the rest of this window
    ring = "" if run.request.by_hand else f"Ring {run.ring.name}: "
    run.enter("running", f"{ring}{summary(run.ring_counts())}.{'' if running else first_wait}")
    return min(current.end, run.now + (AGAIN if first_wait else AGAIN_FOR_WINDOW))


def _in_turn(fleet: Availability, ready: Sequence[Target]) -> list[Target]:
    """Return targets in the order of starting.

    Patched targets go first, so that no reboot waits for the rest of the ring. Those that were locked or incomplete
    go last. Guests with a window of their own come before the others, since it may close sooner. Servers come before
    their clients, which the gate keeps waiting only while a server is at work.
    """

    def turn(target: Target) -> tuple[bool, bool, bool, int]:
        is_repeated = target.search is not None and not target.search.is_search
        level = fleet.dependencies.level(target.place) if len(ready) > 1 else 0
        machine = fleet.find(target.place) if fleet.windows else None
        has_time = machine is None or fleet.windows.of(machine.guest) is None
        return target.step == "patch", lock.is_waiting(target) or is_repeated, has_time, level

    return sorted(ready, key=turn)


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
        run.enter("running", "The rollout started." if run.request.by_hand else f"Ring {run.ring.name} started.")
        run.emit("ring_started")


def _miss_if_too_long(run: Run, target: Target, current: Span, following: Span | None) -> None:
    """Mark a target as missed if it fits neither this window nor the next; it would block its ring."""
    needs = next_order.needs(run, target)
    if following is not None and all(needs >= span.end - span.start for span in (current, following)):
        reason = f"The patch is expected to take {needs}, which does not fit into the window; extend the window."
        transition.give_up(run, target, Outcome.BLOCKED, reason)


def _wait_for_resume(run: Run, pause: StoredPause, *, busy: bool) -> datetime:
    """Start nothing during a pause. A rollout that somebody waits for ends, so that it does not go on days later."""
    if run.progress.state == "running":
        recheck.place(run)
    if run.request.ends_itself and not busy:
        run.enter("aborting", pause.text, code="ending")
    else:
        run.enter("waiting", pause.text, "waiting")
    return min(pause.until or NEVER, run.now + AGAIN_FOR_WINDOW)


def _wait_for_window(run: Run, following: Span | None, *, busy: bool) -> datetime:
    """Let the rollout wait for its next window; one whose ``until`` has come is paused, unless it is ``busy``."""
    longest = timedelta(days=1) if run.progress.schedule_id else AGAIN_FOR_WINDOW  # a schedule wakes its rollout
    if run.progress.state == "running":
        recheck.place(run)
    if following is not None:
        run.enter("waiting", f"Waiting for the next window, at {moment(following.start)}.", "waiting")
        # Never the current time, which would mean that this step has more to do.
        return min(max(following.start, run.now + timedelta(milliseconds=1)), run.now + longest)
    if window.is_paused(run.tx, run.progress, run.now):
        run.enter("waiting", "The schedule is paused.", "waiting")
    elif run.request.ends_itself:
        if not busy:
            run.enter("aborting", "No remaining target is expected to finish in time.", code="ending")
    elif run.progress.until is None:
        reported = run.progress.reason_code == "no_window"
        reason = "No further window is planned; change the window or the schedule, or abort."
        run.enter("waiting", reason, "waiting", code="no_window")
        if not reported:
            run.emit("blocked")
    elif not busy and not _has_urgent(run):
        run.progress.until = None
        reason = (
            "No remaining target is expected to finish in time; resume the rollout to continue without a time limit."
        )
        run.enter("paused", reason, "paused")
    return run.now + AGAIN_FOR_WINDOW


def _finish_ring(run: Run) -> datetime | None:
    """Go on from a ring whose targets have all ended: to its bake time, the next ring, the recheck or the end."""
    progress = run.progress
    ring = run.ring
    if not ring.skipped and not ring.baked and _take_latecomers(run):
        return run.now
    if ring.bake_seconds and not (ring.baked or ring.skipped) and run.ring_counts():
        return _bake(run)
    progress.bake_until = None
    if not ring.skipped:
        run.emit("ring_passed", reason=f"Ring {ring.name}: {summary(run.ring_counts())}.")
    if not run.is_last_ring:
        progress.ring += 1
        return run.now
    if run.request.recheck_minutes and run.request.policy.mode == "apply" and not ring.skipped:
        ring.recheck = "due"
        progress.bake_until = recheck.time_of(run)
        return run.now
    recheck.leave_out(run, "The last ring was skipped.")
    _complete(run)
    return None


def _take_latecomers(run: Run) -> bool:
    """Add the guests that were stopped when the run was planned, and run by now; return whether there were any."""
    current, _ = window.current_and_next(run.tx, run.progress, run.now)
    return current is not None and rollout_plan.add_latecomers(run.tx, run.progress, run.request, run.now)


def _recheck(run: Run) -> datetime | None:
    """Wait for the time of the recheck and for its results, and then end the rollout."""
    progress = run.progress
    if run.ring.recheck == "due":
        until = min(progress.bake_until or run.now, recheck.time_of(run))  # the window may have been shortened
        if run.now < until and not run.ring.skipped:
            run.enter("baking", f"The services of all changed targets are checked again at {moment(until)}.")
            return until
        run.ring.recheck = "placed"
        progress.bake_until = None
        recheck.place(run)
    is_rechecking = recheck.collect(run)
    is_repairing = _see_to_urgent(run) | _withdraw(run)
    if is_rechecking:
        run.enter("running", "The services of all changed targets are being checked again.")
        return run.now + AGAIN
    if is_repairing:
        run.enter("running", "The guests that have failed the second health check are being repaired.")
        return run.now + AGAIN
    rollout_target.give_up_broken(run, "Too much time has passed since the health check.")
    _complete(run)
    return None


def _complete(run: Run) -> None:
    counts = run.counts()
    if counts["failed"] or counts["missed"]:
        run.end("completed", Status.FAILED, Outcome.PARTIAL, f"{summary(counts)}.")
    else:
        run.end("completed", Status.COMPLETED, Outcome.OK, f"{summary(counts)}.")


def _bake(run: Run) -> datetime:
    """Wait for the bake time of a ring, and then have its targets checked once more."""
    progress = run.progress
    until = progress.bake_until or run.now + timedelta(seconds=run.ring.bake_seconds)
    if run.now < until:
        progress.bake_until = until
        run.enter("baking", f"Ring {run.ring.name} bakes until {moment(until)}.", "baking")
        return until
    progress.bake_until = None
    run.ring.baked = True
    failed = rollout_store.in_state(run.tx, progress, "failed")
    partly_patched = [target for target in failed if target.is_incomplete and rollout_verdict.of(target).changed]
    for target in [*rollout_store.in_state(run.tx, progress, "succeeded"), *partly_patched]:
        transition.go_to(run, target, target, "probe", target.reason)
    return run.now


def _hold(run: Run) -> datetime | None:
    """Advance a rollout that is halted, paused, aborted or not approved; running orders finish."""
    progress = run.progress
    rollout_store.change_pending(run.tx, run.order.id, progress.ring, reason="", awaited_lock=None, waiting_since=None)
    has_urgent = _see_to_urgent(run)
    is_busy = _withdraw(run)
    rollout_target.end_due_tries(run)
    if has_urgent:
        return run.now + AGAIN
    if is_busy:
        end = progress.window_end or EPOCH
        return min(end, run.now + AGAIN_FOR_WINDOW) if end > run.now else run.now + AGAIN_FOR_WINDOW
    if progress.reason_code == "ending":
        return _end_early(run)
    if progress.state == "aborting":
        recheck.withdraw(run)
        rollout_target.give_up_broken(run, run.order.reason)
        run.end("aborted", Status.CANCELLED, Outcome.CANCELLED, run.order.reason)
    elif progress.approval_expires_at is not None:
        if run.now < progress.approval_expires_at:
            return progress.approval_expires_at
        run.end("expired", Status.EXPIRED, Outcome.EXPIRED, "The plan was not approved in time.")
    return None


def _end_early(run: Run) -> datetime | None:
    """End a rollout that cannot go on, once its recheck is over; nobody is there to resume it."""
    if recheck.collect(run):
        return run.now + AGAIN
    rollout_target.give_up_broken(run, run.order.reason)
    if run.counts()["pending"]:
        run.end("aborted", Status.FAILED, Outcome.PARTIAL, run.order.reason)
    else:
        _complete(run)
    return None


def _see_to_urgent(run: Run) -> bool:
    """Go on with the guests that may be broken although others have halted the rollout; return whether any waits."""
    if not run.repairs:
        return False
    fleet = _fleet(run)
    waits = False
    for target in rollout_store.in_state(run.tx, run.progress, "pending"):
        if not choice.is_urgent(run, target):
            continue
        if rollout_target.verify(run, fleet, target):
            _start_urgent(run, fleet, target)
        if target.state == "pending":
            waits = True
    return waits


def _withdraw(run: Run) -> bool:
    """Withdraw the orders that have not started, except urgent ones; return whether any order is still open."""
    running = rollout_store.in_state(run.tx, run.progress, "running")
    orders = order_store.get_many(run.tx, [target.order_id for target in running])
    for target in running:
        is_urgent = target.order_id in orders and orders[target.order_id].spec.is_urgent
        if not (is_urgent and run.repairs):
            rollout_target.withdraw(run, target)
    return any(target.state == "running" for target in running)


def _report_overrun(run: Run, still_open: Sequence[tuple[Target, StoredOrder]]) -> None:
    """Report, once per window, the orders that still run at its end."""
    if run.progress.window_end is None or run.progress.window_end > run.now:
        return
    run.progress.window_end = None
    names = [target.name for target, child in still_open if child.status == Status.RUNNING]
    if names and window.current_and_next(run.tx, run.progress, run.now)[0] is None:
        run.emit("overrun", targets=names, reason=f"Still running at the end of the window: {', '.join(names)}.")
