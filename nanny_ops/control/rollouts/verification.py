"""The check after a reboot or the bake time against the state before the patch, and the rollback that may follow it.

All of it belongs to the step ``probe``. While the rollback or the check after it runs, that is the step's order;
afterwards the check that found the failure is again, since it has the evidence.
"""

from dataclasses import replace
from typing import Any

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.fleet.selection import Candidate
from nanny_ops.control.orders import order_service
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patching.store import patch_store
from nanny_ops.control.rollouts.state import Run
from nanny_ops.control.rollouts.store.rollout_store import Target
from nanny_ops.errors import Conflict
from nanny_ops.protocol.agents.feature import WATCH
from nanny_ops.protocol.logic import target_key
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.patch_report import PatchReport, restored
from nanny_ops.protocol.rollback import RollbackRequest

#: Keys among a target's orders: the check that has found it broken, its rollback, and the check after that.
FAILED, ROLLBACK, PROOF = "failed_check", "rollback", "rollback_check"


def applies(run: Run, target: Target, machine: Candidate) -> bool:
    """Return whether the target's node has the state before its patch, and can compare with that."""
    if machine.agent is None or WATCH not in machine.agent.features or machine.node != target.node:
        return False
    return _report(run, target.orders.get("patch", "")).watch is not None


def is_rollback_due(target: Target) -> bool:
    """Return whether the next order of a target is its rollback."""
    return target.step == "probe" and FAILED in target.orders and ROLLBACK not in target.orders


def draft_rollback(run: Run, target: Target, machine: Candidate) -> StoredOrder:
    """Return the order that rolls a guest back, not yet stored. Raises Conflict, NotFound, ValidationFailed."""
    if (agent := machine.agent) is None:
        raise Conflict(f"No agent runs on its node {machine.node}.")
    person = Person(run.order.created_by, "", "", is_admin=False, roles={agent.team_id: "operator"})
    vmid = target_key.parse(machine.target).in_request
    request = RollbackRequest(agent_id=agent.id, vmid=vmid, snapshot=_snapshot(run, target))
    draft = order_service.draft(run.tx, person, "rollback", agent, request, run.now)
    return replace(draft, request=draft.request | {"name": machine.name, "node": machine.node})


def after(run: Run, target: Target, child: StoredOrder) -> dict[str, Any] | None:
    """Return the new state of a target whose order of this step has ended; None if its other probes decide."""
    if FAILED in target.orders:
        return _after_rollback(run, target, child) if child.kind == "rollback" else _after_proof(run, target, child)
    watch = _report(run, child.id).watch
    if watch is None or watch.result != "broken":
        return None
    # Old images would meet data that the new ones may have migrated.
    may_go_back = run.request.policy.rollback == "auto" and not _report(run, target.orders["patch"]).outside_data
    if "reboot" in target.orders and may_go_back and _snapshot(run, target):
        return {"state": "pending", "reason": watch.reason, "orders": target.orders | {FAILED: child.id}}
    return {"state": "failed", "outcome": Outcome.UNHEALTHY.value, "reason": watch.reason}


def _after_rollback(run: Run, target: Target, child: StoredOrder) -> dict[str, Any]:
    orders = target.orders | {"probe": target.orders[FAILED], ROLLBACK: child.id}
    if child.outcome == Outcome.OK:
        return {"state": "pending", "reason": "Rolled back; its services are checked.", "orders": orders}
    is_untouched = child.started_at is None or child.outcome in (Outcome.REFUSED, Outcome.BLOCKED)
    outcome = Outcome.UNHEALTHY if is_untouched else Outcome.ROLLBACK_FAILED
    reason = f"{_failure(run, target)} {child.reason}"
    return {"state": "failed", "outcome": outcome.value, "reason": reason, "orders": orders}


def _after_proof(run: Run, target: Target, child: StoredOrder) -> dict[str, Any]:
    report, start = _report(run, child.id), f"Rolled back to {_snapshot(run, target)}"
    if lost := [change.text for change in report.service_changes or () if change.is_lost_now]:
        outcome, result = Outcome.ROLLBACK_FAILED, f", but the guest is still not healthy: {'; '.join(lost)[:1000]}."
    elif report.watch is None or report.watch.result in ("unknown", "broken"):
        why = report.watch.reason if report.watch else child.reason
        outcome, result = Outcome.ROLLBACK_FAILED, f", but the guest was not seen healthy. {why}"
    else:
        outcome, result = Outcome.ROLLED_BACK, "; the guest is as healthy as before."
    orders = target.orders | {"probe": target.orders[FAILED], PROOF: child.id}
    reason = f"{start}{result} {_failure(run, target)}"
    return {"state": "failed", "outcome": outcome.value, "reason": reason, "orders": orders}


def _failure(run: Run, target: Target) -> str:
    watch = _report(run, target.orders[FAILED]).watch
    return f"Not healthy after the reboot: {watch.reason if watch else ''}".strip()


def _snapshot(run: Run, target: Target) -> str:
    shield = _report(run, target.orders["patch"]).protection
    return shield.name if shield and shield.kind == "snapshot" and shield.kept else ""


def _report(run: Run, order_id: str) -> PatchReport:
    return restored(patch_store.report_of(run.tx, order_id) or {})
