"""Snapshots of nanny-ops that keep a guest from moving: which of them a maintenance may remove, and their removal.

Only a guest that works loses a snapshot. That goes as late as possible: when the node has work, all gates are open,
and the guest has a node to move to.
"""

from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime

from nanny_ops.control.db.database import Tx
from nanny_ops.control.failures import failure_history
from nanny_ops.control.fleet.store import snapshot_store
from nanny_ops.control.fleet.store.snapshot_store import Snapshot
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.guests import naming
from nanny_ops.control.maintenance import obstacle
from nanny_ops.control.maintenance import order as maintenance_order
from nanny_ops.control.maintenance import plan as maintenance_plan
from nanny_ops.control.maintenance import store as maintenance_store
from nanny_ops.control.maintenance.run import MaintenanceRun
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records.interface import upgrade_keeps_snapshot
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.control.rollouts import state as rollout_state
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.snapshots import prune
from nanny_ops.control.snapshots.interface import is_pruning_switched_off
from nanny_ops.protocol.drain import ClusterReading
from nanny_ops.protocol.kept_state import is_kept_state
from nanny_ops.protocol.maintenance import GuestPlacement, MaintenanceNode
from nanny_ops.protocol.operation import OPEN
from nanny_ops.protocol.snapshot import PREFIX


def choose(run: MaintenanceRun, node: MaintenanceNode, reading: ClusterReading) -> maintenance_plan.OwnSnapshots:
    """Judge the snapshots in the way of each guest; all go or none, since one is enough to block it."""
    choice = maintenance_plan.OwnSnapshots()
    for guest in maintenance_plan.running_here(reading):
        names = obstacle.snapshots_in_the_way(guest)
        if not (ours := [name for name in names if name.startswith(PREFIX)]):
            continue
        target = f"{guest.kind}:{guest.vmid}"
        choice.named[guest.vmid] = naming.in_command(run.tx, run.order.team_id, _scope(run, node), target)
        if ours != names:
            continue
        if reason := _why_kept(run, _rows(run, node, guest.vmid, names), names):
            choice.kept[guest.vmid] = reason
        else:
            choice.removable[guest.vmid] = names
    return choice


def awaits_recheck(run: MaintenanceRun, node: MaintenanceNode) -> bool:
    """Return whether a rollout is about to recheck a patch whose snapshot is to be removed."""
    held = [guest for guest in node.guests if guest.snapshots_to_remove]
    rows = [row for guest in held for row in _rows(run, node, guest.vmid, guest.snapshots_to_remove)]
    for rollout in filter(None, (_open_rollout(run.tx, row) for row in rows)):
        progress = rollout_store.get(run.tx, rollout.id)
        is_in_recheck = progress.state in rollout_state.ACTIVE and progress.rings[progress.ring].recheck is not None
        if is_in_recheck or (progress.state == "running" and rollout_state.request_of(rollout).recheck_minutes):
            return True
    return False


def draft(run: MaintenanceRun, node: MaintenanceNode, guest: GuestPlacement, until: datetime) -> StoredOrder | None:
    """Return the order that removes the planned snapshots of a guest; None if that is not possible at this moment."""
    rows = _rows(run, node, guest.vmid, guest.snapshots_to_remove)
    if _why_kept(run, rows, guest.snapshots_to_remove):
        return None
    orders, _ = prune.draft_orders(run.tx, rows, run.order.created_by, until, run.now)
    return replace(orders[0], parent_id=run.order.id) if orders else None


def notes(run: MaintenanceRun, node: MaintenanceNode) -> list[str]:
    """Return what a plan would remove on a node, or what a maintenance has removed there."""
    if not run.dry:
        return removed(run.tx, run.order.id, node.agent_id)
    return [
        f"The snapshot {name} of guest {guest.vmid} would be removed, so that the guest can be migrated."
        for guest in node.guests
        for name in guest.snapshots_to_remove
    ]


def removed(tx: Tx, maintenance_id: str, agent_id: str = "") -> list[str]:
    """Return a sentence for each snapshot that a maintenance has removed, on one node or on all."""
    sentences = []
    for order in map(prune.KIND.to_response, maintenance_store.removals(tx, maintenance_id)):
        if agent_id in ("", order.agent_id):
            sentences += [
                f"Removed the snapshot {removal.name} of {order.guest} ({order.vmid}), so that the guest could be "
                "migrated."
                for removal in order.removals
                if removal.outcome == "removed"
            ]
    return sentences


def _scope(run: MaintenanceRun, node: MaintenanceNode) -> str:
    agent = maintenance_order.agent_of(run, node)
    return agent.cluster_pk or agent.id


def _rows(run: MaintenanceRun, node: MaintenanceNode, vmid: int, names: Sequence[str]) -> list[Snapshot]:
    place = _scope(run, node), vmid
    return [row for row in snapshot_store.managed_of(run.tx, [place]).get(place, []) if row.name in names]


def _why_kept(run: MaintenanceRun, rows: Sequence[Snapshot], names: Sequence[str]) -> str:
    """Return why the named snapshots of a guest stay; ``rows`` are those that orders are known to have made."""
    if kept := next(filter(is_kept_state, names), ""):
        return f"{kept} is a kept state. 'nanny-ops snapshot show {kept}' says how to remove it early."
    if len(rows) < len(names):
        return "No finished patch is known to have taken these snapshots."
    if is_pruning_switched_off(run.tx):
        return "The setting snapshot_prune is off."
    if failure := run.progress.failed_removals.get(str(rows[0].vmid)):
        return f"Removing the snapshots failed. {failure}"
    _, spared = prune.draft_orders(run.tx, rows, run.order.created_by, run.now, run.now)
    for one in spared:
        if one.why not in ("ordered", prune.PAUSED):  # another removal, and the end of a pause, are waited for
            return f"{one.name} is not removed. {one.reason}"
    early = (_doubt_about_guest(run.tx, row) or _need_of_patch(run.tx, row, run.now) for row in rows)
    return next(filter(None, early), "")


def _doubt_about_guest(tx: Tx, row: Snapshot) -> str:
    history = failure_history.at(tx, TargetId(row.scope, row.target))
    is_settled = row.state == "rolled_back" or row.expires_at is not None or history.restored_at > row.created_at
    if not is_settled and not _has_left_healthy(tx, row):
        return f"{row.name} was taken before a patch that had problems, and no health check has passed since."
    return ""


def _has_left_healthy(tx: Tx, row: Snapshot) -> bool:
    report = patch_store.read_report(tx, row.operation_id or "")
    return report.watch is not None and report.watch.result == "healthy" and not report.leaves_half_installed


def _open_rollout(tx: Tx, row: Snapshot) -> StoredOrder | None:
    patch = order_store.find(tx, row.operation_id or "")
    parent = order_store.find(tx, patch.parent_id) if patch and patch.parent_id else None
    return parent if parent is not None and parent.kind == "rollout" and parent.status in OPEN else None


def _need_of_patch(tx: Tx, row: Snapshot, now: datetime) -> str:
    made_at = row.made_at or row.created_at
    if row.state != "rolled_back" and upgrade_keeps_snapshot(tx, row.operation_id, made_at, now):
        return f"{row.name} is the only rollback path from a release upgrade."
    if parent := _open_rollout(tx, row):
        targets = rollout_store.targets_among(tx, parent.id, [row.target])
        if any(target.scope == row.scope and target.state in ("pending", "running") for target in targets):
            return f"{parent.id} has yet to reboot or check the guest."
    return ""
