"""The verdict of a rollout's target: judged after each of its steps, stored with it, and what follows from it."""

from collections.abc import Collection
from dataclasses import replace

from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.store import snapshot_store
from nanny_ops.control.patch_records import verdict as patch_verdict
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.control.rollouts import failure_recording, repair_result, search_summary
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.rollouts.store.rollout_store import Target
from nanny_ops.protocol.logic.judge import Facts, judge
from nanny_ops.protocol.operation import GOOD, Outcome
from nanny_ops.protocol.rollout import RolloutTerms
from nanny_ops.protocol.search import SearchRecord
from nanny_ops.protocol.verdict import DOWN, TONES, TargetVerdict, VerdictReason


def of(target: Target) -> TargetVerdict:
    """Return the verdict of a target; one that has had no step has none stored."""
    if target.verdict:
        return patch_verdict.read(target.verdict)
    return judge(Facts(state=target.state, reason=target.reason))


def of_troubled(tx: Tx, rollout_id: str) -> list[TargetVerdict]:
    """Return the verdicts of those targets of a rollout that need attention."""
    levels = [level for level, tone in TONES.items() if tone in {"bad", "warn"}]
    return [patch_verdict.read(stored) for stored in rollout_store.verdicts_at(tx, rollout_id, levels)]


def save(tx: Tx, terms: RolloutTerms, target: Target, accepted: Collection[str] = (), *, no_recheck: str = "") -> None:
    """Judge a target and write it. It fails if it is degraded or unknown after a step.

    ``accepted`` are the outcomes that its ring counts as success. ``no_recheck`` says why its recheck was not ordered;
    the verdict keeps that until the target gets another order.
    """
    if target.state not in {"pending", "running"} and not target.orders.recheck:
        earlier = of(target).reason("not_rechecked")
        no_recheck = no_recheck or (earlier.detail if earlier else "")
    verdict = _judge(tx, terms, target, no_recheck)
    accepted = {*accepted, Outcome.QUARANTINED}  # it goes on with that outcome only if the damage is older
    goes_on = target.state == "succeeded" or (target.state, target.step) == ("pending", "reboot")
    stops = any(reason.entry.level in DOWN and reason.code not in accepted for reason in verdict.reasons)
    if goes_on and stops:
        target.step = "patch" if target.state == "pending" else target.step
        target.state, target.reason = "failed", verdict.as_text()
        verdict = _judge(tx, terms, target)
    elif (target.state, target.step) == ("pending", "reboot") and verdict.reason("would_not_start"):
        target.state, target.reason = "missed", "Patched, but not rebooted, since a service would not start again."
        verdict = _judge(tx, terms, target)
    elif target.state == "succeeded" and target.has_incomplete_patch and target.outcome not in GOOD:
        target.state, target.step, target.reason = "failed", "patch", target.reason or verdict.summary()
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


def _judge(tx: Tx, terms: RolloutTerms, target: Target, no_recheck: str = "") -> TargetVerdict:
    outcome = target.outcome or ""
    facts = Facts(reboot_rule=terms.reboot, state=target.state, step=target.step, outcome=outcome, reason=target.reason)
    facts = repair_result.added_to(tx, target.orders, replace(facts, recheck_obstacle=no_recheck))
    if target.orders.failed_check:
        facts = replace(facts, awaits="check" if target.orders.rollback else "rollback")
    verdict = patch_verdict.judge_target(tx, target.team_id, target.orders.to_stored(), facts)
    if (record := target.search) is None:
        return verdict
    if record.is_search and target.orders.rounds and target.state not in {"pending", "running"}:
        verdict = search_summary.added_to(
            verdict, record, [*_discarded_settings(tx, target), *_unwell_clients(tx, target, record)]
        )
    return replace(
        verdict, search=record, changed=True if record.kept and verdict.changed is False else verdict.changed
    )


def _discarded_settings(tx: Tx, target: Target) -> list[VerdictReason]:
    """Return the pending settings that the rollback of another round has cost; no later round restores them."""
    for orders in target.orders.rounds:
        facts = Facts(state="failed", step="probe", outcome=Outcome.ROLLED_BACK) if orders.rollback else Facts()
        found = patch_verdict.judge_target(tx, target.team_id, orders.to_stored(), facts).reason("pending_discarded")
        if found is not None and orders.patch != target.orders.patch:
            return [found]
    return []


def _unwell_clients(tx: Tx, target: Target, record: SearchRecord) -> list[VerdictReason]:
    """Return the clients that another try has left unwell; a later one compares them with that state, and passes."""
    unwell: dict[str, str] = {}
    for one in record.tries:
        for client in patch_store.read_report(tx, one.order_id).clients:
            if client.result == "unwell" and one.order_id != target.orders.patch:
                unwell[client.name] = f"{client.name}: {client.reason}"
            elif client.result in {"unwell", "restarted"}:  # the verdict has it already, or it works again
                unwell.pop(client.name, None)
    return [VerdictReason(code="client_unwell", names=[*unwell], detail=" ".join(unwell.values()))] if unwell else []
