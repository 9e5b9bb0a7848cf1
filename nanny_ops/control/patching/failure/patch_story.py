"""The story of one patch, for its mail, its item in a report and its page. Its next step is that of today."""

from dataclasses import replace

from nanny_ops.control.db.database import Tx
from nanny_ops.control.guests import naming
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patching import downgrade as patch_downgrade
from nanny_ops.control.patching import release_upgrade as patch_upgrade
from nanny_ops.control.patching import status_update
from nanny_ops.control.patching import verdict as patch_verdict
from nanny_ops.control.patching.failure import (
    condition,
    failure_history,
    held_versions,
    next_steps,
    search_summary,
    story,
    tries_story,
    way_back,
)
from nanny_ops.control.patching.failure.failure_history import FailureHistory
from nanny_ops.control.patching.spec import PatchSpec
from nanny_ops.control.patching.store import patch_store
from nanny_ops.protocol.condition import Story
from nanny_ops.protocol.logic import health, incomplete
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.patch_report import PatchReport, restored
from nanny_ops.protocol.search import STOPS
from nanny_ops.protocol.verdict import CODES, DOWN, TargetVerdict

#: The reasons whose remedy is to hold the suspect back, and to order again.
_SURVIVED = (Outcome.ROLLED_BACK, Outcome.REHEARSAL_FAILED)


def of(tx: Tx, patch: StoredOrder, verdict: TargetVerdict, *, is_shown: bool = False) -> Story:
    """Return the story of a patch by its own verdict or its rollout's; with ``is_shown`` the reader sees its page."""
    verdict = next_steps.corrected(tx, patch, verdict)
    told = story.of_verdict(patch.id, verdict)
    told = replace(
        told,
        cause=" ".join(filter(None, [told.cause, *next_steps.suspicion(tx, patch, verdict)])),
        notes=[*told.notes, *verdict.further()],
        outlook=" ".join(next_steps.outlook(tx, patch, verdict)),
    )
    if patch_verdict.end_of(tx, patch) is StepEnd.LOSS_STAYS:  # the rollback itself has not failed
        told = replace(told, summary=CODES["loss_stays"].sentence, cause="", outlook="")
    own = failure_history.of_target(tx, patch)
    step, rest = _known_step(tx, patch, verdict, own)
    if own.order_id == patch.id and own.has_failed and condition.of(own).state == "given_up":
        today = story.at(tx, patch.team_id, status_update.place(tx, patch)).story or Story()
        told, step, rest = replace(told, outlook=today.summary), today.next_step, rest.without(*_SURVIVED)
    way = way_back.of_patch(tx, patch, verdict)
    remedy = rest.remedy(
        patch.target,
        patch.id,
        way.snapshot,
        is_shown=is_shown,
        is_upgrade=patch_upgrade.is_upgrade(patch),
        guest=_named(tx, patch),
    )
    steps = [step, remedy]
    if verdict.is_restored or (verdict.search and verdict.search.rollbacks):
        steps.append(tries_story.intake_advice([_report_of(tx, patch)]))
    return replace(_with_tries(told, verdict), next_step=" ".join(filter(None, steps)))


def of_any(tx: Tx, order: StoredOrder | None, verdict: TargetVerdict, target: str) -> Story:
    """Return the story of a target of some work, which may have failed before its patch, or at another order."""
    if order is not None and order.kind == "patch":
        return of(tx, order, verdict)
    order_id = order.id if order else ""
    told = story.of_verdict(order_id, verdict)
    remedy = verdict.remedy(target, order_id, guest=status_update.guest_in_command(tx, order))
    return replace(told, notes=[*told.notes, *verdict.further()], next_step=remedy)


def sequel(tx: Tx, patch: StoredOrder, verdict: TargetVerdict) -> list[str]:
    """Return what replaces the remedy of a rolled-back patch once a later patch has followed it."""
    if verdict.reason(Outcome.ROLLED_BACK) is None or verdict.level in DOWN or patch_upgrade.is_upgrade(patch):
        return []
    own = failure_history.of_target(tx, patch)
    if own.order_id == patch.id or own.placed_at <= patch.created_at:
        return []
    lines = ["A later patch has followed, so this order need not be repeated."]
    if check := tries_story.intake_advice([_report_of(tx, patch)]):  # no later patch brings discarded data back
        lines.append(check)
    tried = {(one.name, one.version) for one in failure_history.tried(tx, patch)}
    if held := sorted(tried.intersection(own.suspects)):
        lines.append(f"Still held back: {held_versions.describe(held)}.")
    return lines


def downgrade_step(tx: Tx, patch: StoredOrder, verdict: TargetVerdict) -> list[str]:
    """Return today's offer of a downgrade, if the target still needs repair after this patch."""
    if verdict.level not in DOWN:
        return []
    today = story.at(tx, patch.team_id, status_update.place(tx, patch))
    if not (today.story and today.story.order_id == patch.id and today.condition.may_be_broken):
        return []
    return [text for text in (today.offer.state, today.offer.text) if text]


def after_rollback(tx: Tx, patch: StoredOrder) -> str:
    """Return the start of a sentence on a guest whose verdict says that its rollback has succeeded."""
    return health.AS_BEFORE if health.was_checked(_report_of(tx, patch)) else "It is back at its snapshot"


def _with_tries(told: Story, verdict: TargetVerdict) -> Story:
    """Return a story with the data that all tries have discarded, and the reason for their end."""
    record = verdict.search
    if record is None or verdict.has_lasting_loss:  # that reason has both
        return told
    end = [] if verdict.level in DOWN else [STOPS.get(record.stop, ""), record.detail]
    lost_data = search_summary.lost_data(record) or told.lost_data
    return replace(told, lost_data=lost_data, notes=[*filter(None, end), *told.notes])


def _known_step(tx: Tx, patch: StoredOrder, verdict: TargetVerdict, own: FailureHistory) -> tuple[str, TargetVerdict]:
    """Return the step that follows from the target's history, and a verdict with the remaining reasons."""
    if patch_upgrade.is_upgrade(patch) or verdict.reason("running"):
        return "", verdict
    if patch_downgrade.is_downgrade(patch) and verdict.is_restored:
        return "It has the newer versions again. Downgrade another update, or repair it by hand.", verdict.without(
            *_SURVIVED
        )
    if verdict.level in DOWN:
        rest = verdict.without(*_SURVIVED, "loss_stays", *(reason.code for reason in verdict.repair_only().reasons))
        if _is_mended(patch, own):
            return story.MENDED, rest
        today = story.at(tx, patch.team_id, status_update.place(tx, patch))
        harmful = (patch.id, patch.request_as(PatchSpec).verifies)
        if today.story and today.condition.may_be_broken and today.story.order_id in harmful:
            return today.story.next_step, rest
    elif verdict.reason(*_SURVIVED) and verdict.breakage:
        rest = verdict.without(*_SURVIVED)
        if own.placed_at > patch.created_at or next_steps.goes_on(tx, patch):
            return "", rest
        if own.order_id == patch.id and own.search.held:
            return "The suspect is held back already; see 'nanny-ops hold list'.", rest
    elif verdict.reason(Outcome.PARTIAL) and incomplete.lacks_only_repair(_report_of(tx, patch)):
        return story.repair_step(f"nanny-ops patch {_named(tx, patch)}"), verdict.without(Outcome.PARTIAL)
    return "", verdict


def _named(tx: Tx, patch: StoredOrder) -> str:
    if patch.vmid:
        return status_update.guest_in_command(tx, patch)
    return naming.of_target(tx, patch.team_id, status_update.place(tx, patch), failure_history.name_of(tx, patch))


def _report_of(tx: Tx, patch: StoredOrder) -> PatchReport:
    return restored(patch_store.report_of(tx, patch.id) or {})


def _is_mended(patch: StoredOrder, own: FailureHistory) -> bool:
    """Return whether a loss is known to have ended. A history lacks the orders that have ended without a result."""
    if condition.of(own).may_be_broken or patch.finished_at is None:
        return False
    was_recorded = patch.spec.mode == "apply" and patch_verdict.of(patch).breakage is not None
    return own.restored_at >= patch.finished_at or (was_recorded and own.order_id != patch.id)
