"""The verdict of a rollout's target: judged after each of its steps, stored with it, and what follows from it."""

from collections.abc import Collection
from dataclasses import replace

from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.store import snapshot_store
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.patching import verdict as patch_verdict
from nanny_ops.control.patching.failure import held_versions, next_steps
from nanny_ops.control.patching.spec import PatchSpec, PatchSummary
from nanny_ops.control.rollouts import failure_recording
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.rollouts.store.rollout_store import Target
from nanny_ops.control.rollouts.store.target_orders import NO_ORDERS
from nanny_ops.protocol.logic.judge import Facts, judge
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.rollout import RolloutTerms
from nanny_ops.protocol.text.plural import counted
from nanny_ops.protocol.verdict import DOWN, LEVELS, PASSED, TONES, TargetVerdict, VerdictReason


def of(target: Target) -> TargetVerdict:
    """Return the verdict of a target; one that has had no step has none stored."""
    if target.verdict:
        return patch_verdict.read(target.verdict)
    return judge(Facts(state=target.state, reason=target.reason))


def of_troubled(tx: Tx, rollout_id: str) -> list[TargetVerdict]:
    """Return the verdicts of those targets of a rollout that need attention."""
    levels = [level for level, tone in TONES.items() if tone in {"bad", "warn"}]
    return [patch_verdict.read(stored) for stored in rollout_store.verdicts_at(tx, rollout_id, levels)]


def save(tx: Tx, terms: RolloutTerms, target: Target, accepted: Collection[str] = ()) -> None:
    """Judge a target and write it. With ``halt_on`` verdict, it fails if it is degraded or unknown after a step.

    ``accepted`` are the outcomes that its ring counts as success.
    """
    verdict = _judge(tx, terms, target)
    goes_on = target.state == "succeeded" or (target.state, target.step) == ("pending", "reboot")
    stops = any(reason.entry.level in DOWN and reason.code not in accepted for reason in verdict.reasons)
    if terms.halt_on == "verdict" and goes_on and stops:
        target.step = "patch" if target.state == "pending" else target.step
        target.state, target.reason = "failed", " ".join(verdict.headlines())
        verdict = _judge(tx, terms, target)
    elif (target.state, target.step) == ("pending", "reboot") and verdict.reason("would_not_start"):
        target.state, target.reason = "missed", "Patched, but not rebooted, since a service would not start again."
        verdict = _judge(tx, terms, target)
    if verdict.level in DOWN and target.orders.patch:
        snapshot_store.keep_of_order(tx, target.orders.patch)
    target.verdict = patch_verdict.to_stored(verdict)
    rollout_store.save_target(tx, target)
    failure_recording.record(tx, terms, target, verdict)


def skip_pending(tx: Tx, terms: RolloutTerms, rollout_id: str, last_ring: int, reason: str) -> None:
    """Skip all pending targets up to a ring; the reason of each names its last step."""
    done = {"reboot": "Patched, but not rebooted. ", "probe": "Patched, but not verified. "}
    for target in rollout_store.pending_with_orders(tx, rollout_id, last_ring):
        target.state, target.reason = "skipped", done.get(target.step, "") + reason
        save(tx, terms, target)
    skipped = patch_verdict.to_stored(judge(Facts(state="skipped", reason=reason)))
    rollout_store.change_pending(tx, rollout_id, last_ring, state="skipped", reason=reason, verdict=skipped)


def _judge(tx: Tx, terms: RolloutTerms, target: Target) -> TargetVerdict:
    outcome = target.outcome or ""
    facts = Facts(reboot_rule=terms.reboot, state=target.state, step=target.step, outcome=outcome, reason=target.reason)
    if target.orders.failed_check:
        facts = replace(facts, awaits="check" if target.orders.rollback else "rollback")
    verdict = patch_verdict.judge_target(tx, target.team_id, target.orders.to_stored(), facts)
    if first := _of_search(tx, target, has_passed=verdict.level in PASSED):
        reasons = sorted([first, *verdict.reasons], key=lambda reason: LEVELS.index(reason.entry.level))
        return replace(verdict, level=reasons[0].entry.level, reasons=reasons)
    return verdict


def of_first_patch(tx: Tx, target: Target) -> TargetVerdict:
    """Return the verdict with which a target had failed before its search on clones, without the node's suspect."""
    orders = target.orders.first or NO_ORDERS
    facts = Facts(state="failed", step="probe", outcome=Outcome.ROLLED_BACK) if orders.rollback else Facts()
    return next_steps.without_suspect(patch_verdict.judge_target(tx, target.team_id, orders.to_stored(), facts))


def _of_search(tx: Tx, target: Target, *, has_passed: bool) -> VerdictReason | None:
    """Return what a target has been through, if a search on clones has led to a second patch, and that has ended."""
    if target.orders.first is None or target.state in {"pending", "running"}:
        return None
    last = order_store.find(tx, target.orders.patch)
    second = order_store.find(tx, target.orders.second_patch) if target.orders.second_patch else last
    if second is None or not (guilty := second.request_as(PatchSpec).guilty):
        return None
    first = of_first_patch(tx, target)
    broke_clone = bool(first.reason(Outcome.REHEARSAL_FAILED))
    # Not what broke: a line is cut where it gets long, and a quoted log would push the proof out.
    lines = [*replace(first, breakage=None).headlines()[1:], held_versions.proof(guilty, broke_clone=broke_clone)]
    if has_passed and last is not None and (count := last.result_as(PatchSummary).package_count):
        installed = counted(count, "other update is", "other updates are")
        lines.append(f"It is held back until there is a newer version, and the {installed} installed.")
    code = "clone_broke_first" if broke_clone else "rolled_back_first"
    return VerdictReason(code=code, detail=" ".join(lines))
