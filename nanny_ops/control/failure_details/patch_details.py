"""The failure details of one patch, for its mail, its item in a report and its page, with today's next step."""

from collections.abc import Sequence
from dataclasses import replace

from nanny_ops.control.db.database import Tx
from nanny_ops.control.failure_details import downgrade_repair, next_steps, target_details, tries_details, way_back
from nanny_ops.control.failures import condition, failure_history, held_versions
from nanny_ops.control.failures.failure_history import FailureHistory
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records import downgrade as patch_downgrade
from nanny_ops.control.patch_records import verdict as patch_verdict
from nanny_ops.control.patch_records.interface import is_release_upgrade
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.control.update_status import status_update
from nanny_ops.protocol import held_text, record_text, result_record
from nanny_ops.protocol.condition import Story
from nanny_ops.protocol.logic import health, incomplete
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.result_record import ResultRecord
from nanny_ops.protocol.text.plural import first_of
from nanny_ops.protocol.verdict import DOWN, NAMED, TargetVerdict

#: The reasons whose remedy is to hold the suspect back, and to order again.
_SURVIVED = (Outcome.ROLLED_BACK, Outcome.REHEARSAL_FAILED)


def of(tx: Tx, patch: StoredOrder, verdict: TargetVerdict, *, is_shown: bool = False) -> Story:
    """Return the details of a patch by its verdict or its rollout's; with ``is_shown`` the reader sees its page."""
    verdict = downgrade_repair.verdict_after_bisection(tx, next_steps.corrected_verdict(tx, patch, verdict))
    own, named = failure_history.of_target(tx, patch), next_steps.in_command(tx, patch)
    told = _with_history(tx, patch, verdict, own)
    stored = verdict.search.held if verdict.search else []
    if stored and not any((one.name, one.version) in own.held for one in stored):  # released or replaced since
        told = told.replacing(held=None)
    told = told.with_record(result_record.merged(told.as_record(), downgrade_repair.repair_record(tx, patch, verdict)))
    if patch_verdict.end_of(tx, patch) is StepEnd.LOSS_STAYS:  # the rollback itself has not failed
        told = target_details.as_lasting_failure(told, verdict)
    known, rest = _known_step(tx, patch, verdict, own)
    if known.values("status"):  # today's status replaces that at the end of the patch
        told = told.replacing(status=None)
    if own.order_id == patch.id and own.has_failed and condition.of(own).state == "given_up":
        told = told.replacing(planned=next_steps.suspension(own))
        known, rest = (
            _actions_of(target_details.at(tx, patch.team_id, status_update.place(tx, patch))),
            rest.without(*_SURVIVED),
        )
    snapshot = way_back.of_patch(tx, patch, verdict).snapshot
    is_upgrade = is_release_upgrade(patch)
    remedies = rest.actions(patch.target, patch.id, snapshot, is_shown=is_shown, is_upgrade=is_upgrade, guest=named)
    record = result_record.merged(known, told.as_record()).adding(action=remedies)
    if verdict.is_restored or (verdict.search and verdict.search.rollbacks):
        record = result_record.merged(record, tries_details.intake([patch_store.read_report(tx, patch.id)]))
    return told.with_record(record)


def of_any(tx: Tx, order: StoredOrder | None, verdict: TargetVerdict, target: str) -> Story:
    """Return the details of a target of some work, which may have failed before its patch, or at another order."""
    if order is not None and order.kind == "patch":
        return of(tx, order, verdict)
    order_id = order.id if order else ""
    actions = verdict.actions(target, order_id, guest=status_update.guest_in_command(tx, order))
    return target_details.of_verdict(order_id, verdict).adding(action=actions)


def sequel(tx: Tx, patch: StoredOrder, verdict: TargetVerdict) -> list[str]:
    """Return the notes that replace the remedy of a rolled-back patch once a later patch has followed it."""
    if verdict.reason(Outcome.ROLLED_BACK) is None or verdict.level in DOWN or is_release_upgrade(patch):
        return []
    own = failure_history.of_target(tx, patch)
    if own.order_id == patch.id or own.placed_at <= patch.created_at:
        return []
    lines = ["a later patch followed, so this task need not be repeated"]
    # No later patch brings discarded data back.
    lines += tries_details.intake([patch_store.read_report(tx, patch.id)]).values("note")
    tried = {(one.name, one.version) for one in failure_history.tried(tx, patch)}
    if held := sorted(tried.intersection(own.suspects)):
        lines.append(f"still held: {held_text.describe(held)}")
    return lines


def downgrade_step(tx: Tx, patch: StoredOrder, verdict: TargetVerdict) -> list[str]:
    """Return today's offer of a downgrade as labelled lines, if the target still needs repair after this patch."""
    if verdict.level not in DOWN:
        return []
    today = target_details.at(tx, patch.team_id, status_update.place(tx, patch))
    if not (today.story and today.story.order_id == patch.id and today.condition.may_be_broken):
        return []
    return record_text.labelled(today.offer.record())


def undone_fixes(security: Sequence[str]) -> str:
    """Return the Pending value for the security updates of a patch that was rolled back."""
    return f"security updates undone by the rollback: {first_of(security, NAMED)}" if security else ""


def after_rollback(tx: Tx, patch: StoredOrder) -> str:
    """Return the Status value of a guest whose verdict says that its rollback has succeeded."""
    return (
        "healthy after the rollback"
        if health.was_checked(patch_store.read_report(tx, patch.id))
        else "restored to the snapshot"
    )


def _with_history(tx: Tx, patch: StoredOrder, verdict: TargetVerdict, own: FailureHistory) -> Story:
    """Return a verdict's details with what the history says, whose Cause and Held are newer than the stored ones."""
    told, today = target_details.of_verdict(patch.id, verdict), next_steps.record(tx, patch, verdict)
    record = told.as_record()
    if today.values("cause"):
        record = record.replacing(cause=None)
    if today.values("held"):
        told, record = (
            replace(told, held=held_versions.with_proofs(own, next_steps.held_after(tx, patch, own))),
            record.replacing(held=None),
        )
    return told.with_record(result_record.merged(record, today))


def _actions_of(today: target_details.TargetDetails) -> ResultRecord:
    return result_record.of(action=today.story.as_record().advice() if today.story else None)


def _known_step(
    tx: Tx, patch: StoredOrder, verdict: TargetVerdict, own: FailureHistory
) -> tuple[ResultRecord, TargetVerdict]:
    """Return the step that follows from the target's history, and a verdict with the remaining reasons."""
    if is_release_upgrade(patch) or verdict.reason("running"):
        return ResultRecord(), verdict
    if patch_downgrade.is_downgrade(patch) and verdict.is_restored:
        step = result_record.of(
            note="the newer versions are installed again",
            action="downgrade another update, or repair the guest by hand",
        )
        return step, verdict.without(*_SURVIVED)
    if verdict.level in DOWN:
        rest = verdict.without(*_SURVIVED, "loss_stays", *(reason.code for reason in verdict.repair_only().reasons))
        if _is_mended(patch, own):
            return result_record.of(status=target_details.MENDED), rest
        today = target_details.at(tx, patch.team_id, status_update.place(tx, patch))
        harmful = (patch.id, patch.request_as(PatchSpec).verifies)
        if today.story and today.condition.may_be_broken and today.story.order_id in harmful:
            status = (
                target_details.UNCHECKED
                if target_details.UNCHECKED in today.story.as_record().values("status")
                else None
            )
            return _actions_of(today).adding(status=status, note=today.offer.notes), rest
    elif sequel(tx, patch, verdict):
        return ResultRecord(), verdict.without(*_SURVIVED)
    elif verdict.reason(*_SURVIVED) and verdict.breakage:
        is_held = own.order_id == patch.id and bool(own.versions.held_suspects)
        if is_held or own.placed_at > patch.created_at or next_steps.goes_on(tx, patch):
            return ResultRecord(), verdict.without(*_SURVIVED)
    elif verdict.reason(Outcome.PARTIAL) and incomplete.lacks_only_repair(patch_store.read_report(tx, patch.id)):
        step = result_record.of(action=next_steps.repair_action(next_steps.in_command(tx, patch)))
        return step, verdict.without(Outcome.PARTIAL)
    return ResultRecord(), verdict


def _is_mended(patch: StoredOrder, own: FailureHistory) -> bool:
    """Return whether a loss is known to have ended. A history lacks the orders that have ended without a result."""
    if condition.of(own).may_be_broken or patch.finished_at is None:
        return False
    was_recorded = patch.spec.mode == "apply" and patch_verdict.of(patch).breakage is not None
    return own.restored_at >= patch.finished_at or (was_recorded and own.order_id != patch.id)
