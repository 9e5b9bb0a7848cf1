"""Name how the order of a target's step has ended. This only reads; ``follow_up`` acts on the name.

Most ends are those that the order has by itself. A health check needs the target too: the same failing probe means
"unhealthy" after a reboot, and "the rollback has failed" after a rollback.
"""

from dataclasses import dataclass

from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records import downgrade as patch_downgrade
from nanny_ops.control.patch_records import verdict as patch_verdict
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.control.rollouts import retry, verification
from nanny_ops.control.rollouts.state import Run
from nanny_ops.control.rollouts.store.rollout_store import Target
from nanny_ops.protocol.logic import health, incomplete, step_end
from nanny_ops.protocol.logic.step_end import Next, StepEnd
from nanny_ops.protocol.operation import GOOD, Outcome
from nanny_ops.protocol.patch_report import PatchReport
from nanny_ops.protocol.text.clock import SECOND


@dataclass(frozen=True)
class Ending:
    """The end of a step, with the outcome and the reason that its target gets if it ends there too."""

    end: StepEnd
    outcome: str | None
    reason: str


def of(run: Run, target: Target, order: StoredOrder) -> Ending:
    """Return how the order of a target's present step has ended."""
    own = Ending(patch_verdict.end_of(run.tx, order), order.outcome, order.reason)
    if own.end is StepEnd.NOT_FETCHED and _was_held_up(run, order):
        return Ending(StepEnd.OUT_OF_TIME, order.outcome, order.reason)
    if own.end in {StepEnd.CANCELLED, StepEnd.NOT_FETCHED}:
        return own
    is_patch = target.step == "patch" and order.id != target.orders.check
    if is_patch and order.outcome in run.ring.accept and own.end is not StepEnd.ROLLED_BACK_UNCHECKED:
        return Ending(StepEnd.DONE, order.outcome, order.reason)
    if is_patch and run.request.continues and _is_incomplete(run, target, order, own.end):
        return Ending(StepEnd.INCOMPLETE, order.outcome, order.reason)
    if own.end is StepEnd.AGENT_SILENT:  # the reboot itself may have succeeded
        return Ending(own.end, Outcome.NO_GUEST_AGENT, order.reason)
    if own.end is StepEnd.STORAGE_FULL and not (run.request.continues and retry.is_unattended(run)):
        return Ending(StepEnd.NO_WAY_BACK, own.outcome, own.reason)  # a person can free the room sooner
    if own.end is StepEnd.AGENT_RESTRICTED and target.step != "patch":  # it was not so before the patch
        own = Ending(StepEnd.FAILED, own.outcome, own.reason)
    if order.kind == "rollback":
        return _of_rollback(run, target, order, own)
    if target.step == "probe":
        return (_of_undo if patch_downgrade.is_undo(order) else _of_check)(run, target, order, own)
    return own


def cause_of_rollback(run: Run, target: Target) -> str:
    """Return the sentence that says why a guest is repaired."""
    found = order_store.find(run.tx, target.orders.failed_check)
    if found is None:
        return ""
    if found.kind == "reboot":
        return f"The target did not come back from its reboot: {found.reason}"
    report = patch_store.read_report(run.tx, found.id)
    when = "after the reboot" if target.orders.reboot else "after the patch"
    when = "in the second health check" if found.request_as(PatchSpec).is_recheck else when
    return f"Not healthy {when}: {_complaint(run, target, report) or found.reason}".strip()


def _is_incomplete(run: Run, target: Target, patch: StoredOrder, end: StepEnd) -> bool:
    if (record := target.search) is not None and step_end.changed_nothing(end):
        if record.is_search:  # a try that could not begin has passed nothing
            return False
        if end is StepEnd.NO_NETWORK:  # the rest of an incomplete patch still cannot be fetched
            return patch.spec.mode == "apply"
    if patch.outcome == Outcome.QUARANTINED and patch.request_as(PatchSpec).repair and not run.request.policy.repair:
        return False  # the damage is that of this run's interrupted patch
    return incomplete.is_incomplete(patch_verdict.facts_of(run.tx, patch))


def _was_held_up(run: Run, order: StoredOrder) -> bool:
    """Return whether an order has expired through no fault of its agent: by the window, or since it had to wait."""
    was_cut_short = order.expires_at - order.created_at < run.request.wait_seconds * SECOND
    return was_cut_short or order.asked_at is not None


def _of_rollback(run: Run, target: Target, order: StoredOrder, own: Ending) -> Ending:
    if own.end is StepEnd.FAILED:  # it was refused, so the guest is as broken as before
        return Ending(own.end, Outcome.UNHEALTHY, f"{cause_of_rollback(run, target)} {order.reason}")
    if own.end is StepEnd.ROLLBACK_FAILED:
        return Ending(own.end, Outcome.ROLLBACK_FAILED, f"{cause_of_rollback(run, target)} {order.reason}")
    return own


def _of_undo(run: Run, target: Target, task: StoredOrder, own: Ending) -> Ending:
    """Judge the task that was to repair a guest; the guest is still broken unless the task has seen it work."""
    report, undo = patch_store.read_report(run.tx, task.id), task.request_as(PatchSpec).undo
    if step_end.follows(own.end) in {Next.REPEAT, Next.FOLLOW, Next.AWAIT_LOCK, Next.RETRY, Next.CHECK}:
        return own
    cause = cause_of_rollback(run, target)
    has_recovered = own.end in {StepEnd.DONE, StepEnd.NOTHING_TO_DO} and not (undo and undo.for_clients)
    is_healthy = report.watch is not None and report.watch.result == "healthy"
    if is_healthy and (own.end is StepEnd.DOWNGRADED or has_recovered):
        return Ending(own.end, target.outcome, "")
    if own.end is StepEnd.FAILED and report.remedies is None and patch_verdict.of(task).changed is not False:
        return Ending(own.end, Outcome.UNHEALTHY, f"{cause} The result of the downgrade is unknown. {task.reason}")
    return Ending(
        StepEnd.UNHEALTHY, Outcome.UNHEALTHY, f"{cause} No downgrade has repaired the guest. {task.reason}".strip()
    )


def _of_check(run: Run, target: Target, order: StoredOrder, own: Ending) -> Ending:
    """Judge a health check by what it saw. It is also a dry run, but a mirror that is down does not matter here."""
    report = patch_store.read_report(run.tx, order.id)
    has_looked = report.watch is not None or bool(report.probes)
    if own.end is StepEnd.OUT_OF_SIGHT or (step_end.was_prevented(own.end) and not has_looked):
        return own
    if target.orders.rollback:
        return _after_rollback(run, target, order, report, has_looked=has_looked)
    if step_end.is_broken(own.end) and own.end is not StepEnd.UNHEALTHY:  # its job has named a fault of its own
        return Ending(own.end, Outcome.UNHEALTHY, order.reason)
    return _after_change(run, target, order, report, has_looked=has_looked)


def _needs_no_probe(check: StoredOrder) -> bool:
    """Return whether a check without probes has shown all that it could: that programs run in the guest."""
    return check.outcome in {*GOOD, Outcome.PARTIAL} and not check.request_as(PatchSpec).probes


def _after_rollback(run: Run, target: Target, order: StoredOrder, report: PatchReport, *, has_looked: bool) -> Ending:
    """Return the end of the check after a rollback, which must have seen the guest healthy."""
    lacks_comparison = bool(order.request_as(PatchSpec).verifies) and report.watch is None
    if lacks_comparison or not (has_looked or _needs_no_probe(order)):
        found = health.Health("unknown", order.reason)
    else:
        excused = health.excused_by(patch_store.read_report(run.tx, target.orders.patch))
        found = health.compare(report.probes, excused, report.service_changes, report.watch)
    broken = patch_store.read_report(run.tx, target.orders.failed_check)
    if run.request.policy.undo_losses and health.loss_stays(broken.losses(), report.service_changes):
        has_helped = health.blames_updates(broken, report)
        sentence = health.after_lasting_failure(verification.snapshot_of(run, target), has_helped=has_helped)
        return Ending(StepEnd.LOSS_STAYS, Outcome.ROLLBACK_FAILED, f"{sentence} {cause_of_rollback(run, target)}")
    reason = f"{found.after_rollback(verification.snapshot_of(run, target))} {cause_of_rollback(run, target)}"
    if found.is_acceptable:
        is_accepted = target.orders.rollback == target.orders.patch and Outcome.ROLLED_BACK in run.ring.accept
        return Ending(StepEnd.DONE if is_accepted else StepEnd.ROLLED_BACK, Outcome.ROLLED_BACK, reason)
    # A comparison waits for the services by itself, but plain probes run only once.
    if not order.request_as(PatchSpec).verifies and _is_early(run, order, target.orders.rollback):
        return Ending(StepEnd.STILL_STARTING, Outcome.ROLLBACK_FAILED, reason)
    return Ending(StepEnd.ROLLBACK_FAILED, Outcome.ROLLBACK_FAILED, reason)


def _after_change(run: Run, target: Target, order: StoredOrder, report: PatchReport, *, has_looked: bool) -> Ending:
    """Return the end of the check after a reboot or the bake time.

    Weak evidence against a service is no failure of the step. It goes into the verdict, which may still halt the ring.
    """
    complaint = _complaint(run, target, report)
    if report.watch is not None and report.watch.result == "broken":
        return Ending(StepEnd.UNHEALTHY, Outcome.UNHEALTHY, complaint)
    if not complaint and (has_looked or _needs_no_probe(order)):
        return Ending(StepEnd.DONE, target.outcome, "")
    reason = complaint or f"No probe ran. {order.reason}".strip()
    if _is_early(run, order, target.orders.reboot):
        return Ending(StepEnd.STILL_STARTING, Outcome.UNHEALTHY, reason)
    # A probe has no baseline but "it passed", and may depend on other machines: too little for a rollback this late.
    return Ending(StepEnd.FAILED, Outcome.UNHEALTHY, reason)


def _is_early(run: Run, check: StoredOrder, start_id: str) -> bool:
    """Return whether a check came so soon after the order that started its target that services may still be down."""
    return check.created_at < verification.ended_at(run, start_id) + verification.STARTUP


def _complaint(run: Run, target: Target, check: PatchReport) -> str:
    """Return the firm evidence of a check: broken services, or the first probe that fails since the patch."""
    excused = health.excused_by(patch_store.read_report(run.tx, target.orders.patch))
    if check.watch is not None:
        if check.watch.result == "broken":
            return check.watch.reason
        excused.add(health.SERVICES)
    failing = health.newly_failing(check.probes, excused)
    return f"The probe {failing[0].name} failed. {failing[0].reason}".strip() if failing else ""
