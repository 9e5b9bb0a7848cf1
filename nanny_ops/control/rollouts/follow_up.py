"""Do what the table in ``protocol/logic/step_end.py`` says when the order of a target's step has ended."""

from dataclasses import replace
from typing import assert_never

from nanny_ops.control.failures import failure_history
from nanny_ops.control.failures.interface import name_boot_suspects, note_applied_changes
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records import downgrade as patch_downgrade
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.control.reboots import kernel
from nanny_ops.control.rollouts import (
    backup_check,
    lock,
    next_order,
    repair_result,
    retry,
    target_end,
    transition,
    verification,
    version_limit,
    window,
)
from nanny_ops.control.rollouts.repair import choice
from nanny_ops.control.rollouts.repeat import progress
from nanny_ops.control.rollouts.state import Run
from nanny_ops.control.rollouts.store.rollout_store import Target
from nanny_ops.control.rollouts.store.target_orders import TargetOrders
from nanny_ops.control.rollouts.target_end import Ending
from nanny_ops.protocol.logic import step_end
from nanny_ops.protocol.logic.step_end import Next, StepEnd
from nanny_ops.protocol.operation import GOOD, Outcome
from nanny_ops.protocol.patch_report import PatchReport
from nanny_ops.protocol.text.plural import counted


def apply(run: Run, target: Target, order: StoredOrder) -> None:
    """Take a target on from an order that has ended."""
    if order.kind == "reboot":
        note_applied_changes(run.tx, target.orders.patch, order)
    ended = target_end.of(run, target, order)
    target.node = order.spec.node or target.node  # a waiting order follows its guest
    if not _has_only_prepared(run, target, order, ended):
        _follow_table(run, target, order, ended)


def _follow_table(run: Run, target: Target, order: StoredOrder, ended: Ending) -> None:
    match follows := step_end.follows(ended.end):
        case Next.GO_ON | Next.CATCH_UP:  # ``repeat`` takes a target back to its patch when its steps have ended
            _go_on(run, target, order, ended)
        case Next.REPEAT:
            transition.wait(run, target, "")
        case Next.AWAIT_LOCK if target.step != "probe":
            transition.await_lock(run, target, lock.met_by(run, order))
        case Next.FOLLOW | Next.RETRY | Next.AWAIT_LOCK:
            _try_again(run, target, order, ended)
        case Next.CHECK:
            _check(run, target, order, ended)
        case Next.UNDO:
            _repair(run, target, order, ended)
        case Next.SKIP:
            transition.end(run, target, "skipped", ended.outcome, ended.reason)
        case Next.MISS:
            transition.give_up(run, target, ended.outcome or Outcome.BLOCKED, ended.reason)
        case Next.FAIL:
            _fail(run, target, order, ended)
        case _:
            assert_never(follows)


def _has_only_prepared(run: Run, target: Target, order: StoredOrder, ended: Ending) -> bool:
    """Go on from a dry run that has prepared the patch, and return True; False for any other order.

    Its failure is none of the target, unless a recheck finds that an earlier try has done harm.
    """
    if target.step != "patch" or ended.end in {StepEnd.CANCELLED, StepEnd.OUT_OF_TIME, StepEnd.NOT_FETCHED}:
        return False
    if order.request_as(PatchSpec).is_recheck and (watch := patch_store.read_report(run.tx, order.id).watch):
        if watch.result in {"broken", "degraded"}:
            transition.end_tries_by_recheck(run, target, order.id)
        else:
            transition.wait(run, target, "")
        return True
    if order.id != target.orders.check or step_end.was_prevented(ended.end):
        return False
    # Without updates the patch would only make a backup, which nothing but a reboot needs.
    is_needless = order.outcome == Outcome.NOTHING_TO_DO and backup_check.applies(run, target, order)
    if is_needless and not progress.is_open(target) and not _needs_reboot(run, target, order):
        transition.end(run, target, "succeeded", order.outcome, order.reason)
    else:
        transition.wait(run, target, "")  # if the check has failed, the patch will say why
    return True


def _go_on(run: Run, target: Target, order: StoredOrder, ended: Ending) -> None:
    if patch_downgrade.is_undo(order):
        _after_repair(run, target, order)
    elif target.step == "patch":
        _after_patch(run, target, order)
    elif target.step == "reboot":
        transition.go_to(run, target, target, "probe")
    elif patch_store.read_report(run.tx, target.orders.patch).end == StepEnd.INTERRUPTED:
        _patch_again(run, target, order)
    else:
        transition.end(run, target, "succeeded", ended.outcome, "")


def _patch_again(run: Run, target: Target, check: StoredOrder) -> None:
    """Take a guest back to its patch after the check of an interrupted one, unless it is in doubt.

    The next patch compares it with its state of now, and would so excuse whatever the interrupted one has broken.
    """
    watch = patch_store.read_report(run.tx, check.id).watch
    if watch is not None and watch.result != "healthy":
        transition.fail(run, target, Outcome.UNHEALTHY, watch.reason)
        return
    failure_history.repaired(run.tx, target.place, target.orders.patch, run.now)
    run.suspects = None
    transition.go_to(run, target, replace(target, orders=replace(target.orders, probe="")), "patch")


def _after_repair(run: Run, target: Target, task: StoredOrder) -> None:
    """Go on with a guest that works again after a downgrade; it still gets the reboot that its patch requires."""
    target.orders = _after_last_undo(target.orders, task)
    run.suspects = None
    patch = order_store.find(run.tx, target.orders.patch)
    if failure := repair_result.failure(run.tx, target.orders):
        transition.fail(run, target, Outcome.UNHEALTHY, failure)
        return
    if patch is not None:
        version_limit.record(run, target, patch)
        run.tested = None
    outcome = Outcome.OK if target.outcome in {None, Outcome.UNHEALTHY} else target.outcome
    is_before_reboot = not (target.orders.reboot or verification.is_late(run, target))
    is_due = patch is not None and is_before_reboot and _needs_reboot(run, target, patch)
    if is_due and not _why_reboot_is_unsafe(repair_result.report_of(run.tx, target.orders)):
        patched = replace(target, outcome=outcome, orders=replace(target.orders, probe=""))
        transition.go_to(run, target, patched, "reboot")
    else:
        transition.end(run, target, "succeeded", outcome, "")


def _after_last_undo(orders: TargetOrders, task: StoredOrder) -> TargetOrders:
    return replace(orders, undo=task.id, undone_check=orders.failed_check, failed_check="")


def _after_patch(run: Run, target: Target, patch: StoredOrder) -> None:
    """Reboot a patched target by the rollout's rule, or end it."""
    if failure := repair_result.failure(run.tx, target.orders):
        transition.fail(run, target, Outcome.UNHEALTHY, failure)
        return
    version_limit.record(run, target, patch)
    patched = replace(target, outcome=patch.outcome)
    report = repair_result.report_of(run.tx, target.orders)
    reason = "" if target.orders.bisection else patch.reason
    if _needs_reboot(run, target, patch):
        if futile := _why_reboot_is_futile(run, patch):
            transition.end(run, target, "missed", Outcome.PARTIAL, futile)
            return
        reason = _why_reboot_is_unsafe(report)
        if not reason:
            transition.go_to(run, target, patched, "reboot")
            return
    elif run.request.reboot == "if-required" and _has_installed(run, patch) and report.reboot_required is None:
        reason = "Not rebooted: the target does not report whether a reboot is required."
    if report.end == StepEnd.OUT_OF_SIGHT:
        transition.go_to(run, target, patched, "probe")
    else:
        transition.end(run, target, "succeeded", patch.outcome, reason)


def _has_installed(run: Run, patch: StoredOrder) -> bool:
    return patch.outcome in {*GOOD, Outcome.PARTIAL} or (run.request.continues and _has_changed(run, patch))


def _has_changed(run: Run, patch: StoredOrder) -> bool:
    if patch.spec.mode != "apply" or patch.outcome == Outcome.ROLLED_BACK:
        return False
    return patch.outcome == Outcome.OK or bool(failure_history.changes_of(run.tx, patch.id))


def _needs_reboot(run: Run, target: Target, patch: StoredOrder) -> bool:
    if run.request.reboot == "never" or not _has_installed(run, patch):
        return False
    report = repair_result.report_of(run.tx, target.orders)
    if report.found == "stopped":  # it ran only for its patch, and its next start is as good as a reboot
        return False
    spec = patch.request_as(PatchSpec)
    has_changed = _has_changed(run, patch) or bool(target.orders.bisection)
    if spec.follows and not has_changed:  # such a try keeps no snapshot, so a failed boot would have no way back
        return False
    return run.request.reboot == "always" or (spec.reboot == "always" and has_changed) or bool(report.reboot_required)


def _why_reboot_is_unsafe(report: PatchReport) -> str:
    if report.watch is not None and report.watch.jobs:
        return f"Not rebooted, since a job is in progress: {', '.join(report.watch.jobs[:5])}."
    if report.leaves_half_installed:  # that package may be its boot loader
        return "Not rebooted, since a package is half installed."
    return ""


def _why_reboot_is_futile(run: Run, patch: StoredOrder) -> str:
    """Return why a required reboot would only start the same old kernel again; empty if it would help."""
    if run.request.reboot == "always":
        return ""
    return kernel.futile_reason(run.tx, patch, patch_store.report_of(run.tx, patch.id) or {})


def _try_again(run: Run, target: Target, order: StoredOrder, ended: Ending) -> None:
    """Let a target wait for another attempt, which ``target.start`` orders when it is due; or give the step up."""
    if step_end.follows(ended.end) is not Next.RETRY:
        retry.ask_for_reading(run, target)
    if retry.is_allowed(run, order) and _has_time(run, target, order):
        transition.wait(run, target, f"The patch is retried. {ended.reason}")
    elif ended.end is StepEnd.NOT_RUNNING and target.step == "patch":
        transition.end(run, target, "skipped", ended.outcome, "The guest is stopped.")
    elif ended.end is StepEnd.NOT_RUNNING and target.step == "reboot":  # its patch may be what has stopped it
        transition.fail(run, target, Outcome.TARGET_STOPPED, ended.reason)
    else:
        tried = f"Retries stopped after {counted(order.spec.attempt + 1, 'attempt')}. "
        # Programs read the outcome. That of a guest which has moved would say that its state is unknown.
        outcome = Outcome.BLOCKED if ended.end is StepEnd.MOVED or not ended.outcome else ended.outcome
        transition.give_up(run, target, outcome, tried + ended.reason)


def _has_time(run: Run, target: Target, order: StoredOrder) -> bool:
    """Return whether another attempt at a patch fits this window, so that the morning report has the true cause.

    A later step is never given up for the window's sake: it waits for the next one.
    """
    if target.step != "patch":
        return True
    current, _ = window.current_and_next(run.tx, run.progress, run.now)
    needed = retry.pause_after(run, order.spec.attempt) + next_order.needs(run, target)
    return current is not None and run.now + needed < current.end


def _check(run: Run, target: Target, order: StoredOrder, ended: Ending) -> None:
    """Have a guest checked on the node that has it now."""
    if ended.end is StepEnd.STILL_STARTING:
        transition.wait(run, target, ended.reason)
        return
    retry.ask_for_reading(run, target)
    if ended.end is StepEnd.ROLLED_BACK_UNCHECKED:
        # A patch that has rolled its guest back is both the evidence and the rollback.
        orders = replace(target.orders, failed_check=target.orders.failed_check or order.id, rollback=order.id)
        transition.go_to(
            run, target, replace(target, orders=orders), "probe", "Rolled back; the health check is running."
        )
    elif target.step == "probe":
        _try_again(run, target, order, ended)
    elif target.step == "reboot":
        transition.go_to(run, target, target, "probe")
    elif ended.end is StepEnd.INTERRUPTED and run.request.compares_services and retry.is_allowed(run, order):
        transition.go_to(run, target, target, "probe", "The patch was interrupted; the health check is running.")
    elif order.outcome in GOOD:
        _after_patch(run, target, order)
    else:
        _fail(run, target, order, ended)  # a check could not make a success of it


def _repair(run: Run, target: Target, order: StoredOrder, ended: Ending) -> None:
    """Let the next order be a remedy for a broken guest, if any is left; ``repair`` drafts it."""
    if target.step == "patch" and ended.end not in {StepEnd.BROKEN_AND_MOVED, StepEnd.BROKE_CLIENTS}:
        _fail(run, target, order, ended)  # its job has tried all remedies
        return
    if target.step == "reboot" and (patch := order_store.find(run.tx, target.orders.patch)):
        name_boot_suspects(run.tx, patch)
    if patch_downgrade.is_undo(order):
        broken = replace(target, orders=replace(target.orders, undo=order.id))
    else:
        broken = replace(target, orders=target.orders.found_broken(order.id))
    if choice.is_possible(run, broken):
        transition.go_to(run, target, broken, "probe", ended.reason)
    else:
        _fail(run, target, order, ended)


def _fail(run: Run, target: Target, order: StoredOrder, ended: Ending) -> None:
    if patch_downgrade.is_undo(order):
        target.orders = _after_last_undo(target.orders, order)
    elif order.kind == "rollback":
        target.orders = replace(target.orders, rollback=order.id)
    elif target.orders.rollback:
        target.orders = replace(target.orders, rollback_check=order.id)
    transition.fail(run, target, ended.outcome, ended.reason)
