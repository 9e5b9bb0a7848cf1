"""A target that a patch has left in need of repair: how a dry run can show that it is healthy again."""

import msgspec

from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.selection import Candidate
from nanny_ops.control.fleet.store import snapshot_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patching import verdict as patch_verdict
from nanny_ops.control.patching.failure.target_damage import Damage
from nanny_ops.control.patching.spec import PatchSpec
from nanny_ops.control.patching.store import patch_store
from nanny_ops.protocol.agents.feature import DRY_RUN_PROBES
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.patch import PatchTerms
from nanny_ops.protocol.patch_report import restored
from nanny_ops.protocol.probe import MAX_PROBES, STATELESS, Probe
from nanny_ops.protocol.verdict import PASSED


def probes(tx: Tx, damage: Damage, policy: PatchTerms, machine: Candidate) -> list[Probe] | None:
    """Return the probes that a target has to pass; None if none can show that its damage is repaired."""
    if not (damage.is_visible or _was_rolled_back(tx, damage, machine)):
        return None
    found = msgspec.convert(damage.probes, list[Probe]) + [probe for probe in policy.probes if probe.kind in STATELESS]
    can_probe = machine.agent is not None and DRY_RUN_PROBES in machine.agent.features
    return found[:MAX_PROBES] if can_probe or not found else None


def is_shown(tx: Tx, damage: Damage, check: StoredOrder) -> bool:
    """Return whether a dry run has shown a target healthy; a repository that does not answer is no objection."""
    verdict = patch_verdict.of(check)
    if verdict.level not in PASSED and not (verdict.level == "failed" and verdict.reason(Outcome.PARTIAL)):
        return False
    results = restored(patch_store.report_of(tx, check.id) or {}).probes
    if not results:
        return not (damage.probes or check.request_as(PatchSpec).dry_run_probes)
    return all(result.healthy or result.name in damage.excused for result in results)


def _was_rolled_back(tx: Tx, damage: Damage, machine: Candidate) -> bool:
    """Return whether an admin has gone back to the snapshot since the patch."""
    rows = snapshot_store.of_guests(tx, machine.place[0], [machine.guest.vmid]) if machine.guest else []
    return any(
        row.operation_id == damage.order_id and row.state == "rolled_back" and row.state_at > row.created_at
        for row in rows
    )
