"""Which of a guest's earlier snapshots the job of a patch may remove.

After a good patch, the job removes snapshots by the count and the age in its order, so that none pile up on a node that
allows no ``prune`` or works offline. It knows neither their expiries nor the settings. So its order gets limits with
which it removes none before its time, and the names of the copies that are still needed.
"""

from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from math import ceil

from nanny_ops.control.agents import capability, policies
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.store import snapshot_store
from nanny_ops.control.fleet.store.snapshot_store import EXISTING_STATES, Snapshot
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records.interface import is_release_upgrade
from nanny_ops.control.patch_records.spec import PatchSpec, SnapshotLimits
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.control.pause import store as pause_store
from nanny_ops.control.snapshots import need
from nanny_ops.control.snapshots.store import prune_store
from nanny_ops.control.support.name_list import join_names
from nanny_ops.protocol.patch_order import ANY_AGE, ANY_COUNT, SNAPSHOT_HOURS, PatchOptions
from nanny_ops.protocol.patch_report import PatchReport, Step
from nanny_ops.protocol.text.plural import counted


def retention_hours(options: PatchOptions) -> int:
    """Return for how many hours the snapshot of a good patch stays."""
    return SNAPSHOT_HOURS if options.snapshot_max_age_hours is None else options.snapshot_max_age_hours


def with_snapshot_limits(tx: Tx, spec: PatchSpec, agent: Agent, vmid: int | None, now: datetime) -> PatchSpec:
    """Return a patch with the limits for its job."""
    if vmid is None or spec.mode != "apply":
        return spec
    spec = replace(spec, needed_copies=sorted(need.of_guest(tx, agent.cluster_pk or agent.id, vmid, now)))
    if not spec.protect.endswith("snapshot"):
        return spec
    earlier = _earlier(tx, agent, vmid)
    is_off = prune_store.is_pruning_switched_off(tx) or pause_store.of_team(tx, agent.team_id, now)
    if is_off or _of_late_failures(tx, earlier, agent.id):
        return replace(spec, snapshot_limits=SnapshotLimits(ANY_COUNT, ANY_AGE))
    if earlier and allows_prune(tx, agent):
        ages = [_hours_until_expiry(row) for row in earlier]
    else:  # no sweep removes them, so the ordered ages apply also to those without an expiry
        patches = order_store.get_many(tx, [row.operation_id or "" for row in earlier]).values() if earlier else ()
        ages = [retention_hours(patch.request_as(PatchOptions)) for patch in patches if not is_release_upgrade(patch)]
    count = ANY_COUNT if spec.snapshot_keep is None else spec.snapshot_keep
    return replace(spec, snapshot_limits=SnapshotLimits(count, min(ANY_AGE, max([retention_hours(spec), *ages]))))


def retention_warnings(tx: Tx, options: PatchOptions, agent: Agent, vmid: int, start: datetime) -> list[str]:
    """Name the snapshots that a good patch at ``start`` removes early by its count, or that stop its removals."""
    count = ANY_COUNT if options.snapshot_keep is None else options.snapshot_keep
    if (count == ANY_COUNT and allows_prune(tx, agent)) or prune_store.is_pruning_switched_off(tx):
        return []
    earlier = _earlier(tx, agent, vmid)
    if spared := [row.name for row in _of_late_failures(tx, earlier, agent.id)]:
        return [f"Patches remove no snapshot while a rollback path from a failure is kept: {join_names(spared)}."]
    if count == ANY_COUNT:
        return []
    removable = _removable(tx, earlier, agent.id)
    surplus = max(0, len(removable) + 1 - count)  # the new one counts too
    needed = need.why_needed(tx, removable[:surplus], start)
    early = [row for row in removable[:surplus] if row.expires_at is None or row.expires_at > start]
    names = [row.name for row in early if row.id not in needed]
    if not names:
        return []
    return [
        f"A successful patch removes {join_names(names)} early, because it keeps only {counted(count, 'snapshot')}."
    ]


def existed_during(row: Snapshot, patch: StoredOrder) -> bool:
    """Return whether a patch may have removed a snapshot; a reading can miss it before the patch has reported."""
    if row.state == "gone":
        return row.state_at >= (patch.started_at or patch.created_at)
    return row.state in EXISTING_STATES


def _earlier(tx: Tx, agent: Agent, vmid: int) -> list[Snapshot]:
    guest = (agent.cluster_pk or agent.id, vmid)
    return snapshot_store.managed_of(tx, [guest]).get(guest, [])


def allows_prune(tx: Tx, agent: Agent) -> bool:
    """Return whether an agent takes orders to remove snapshots."""
    policy = policies.get_policy(tx, agent)
    is_allowed = policy is None or policy.operations is None or "prune" in policy.operations
    return is_allowed and capability.is_current(agent)


def _hours_until_expiry(row: Snapshot) -> int:
    """Return the age of a snapshot at its expiry."""
    if row.expires_at is None:
        return ANY_AGE
    return ceil((row.expires_at - (row.made_at or row.created_at)) / timedelta(hours=1))


def _of_late_failures(tx: Tx, rows: Sequence[Snapshot], agent_id: str) -> list[Snapshot]:
    """Return the unused ways back from patches that failed after their jobs, as at the reboot.

    The node takes them for snapshots of good patches. It removes the oldest first, so no limit spares only these.
    """
    return _removable(tx, [row for row in rows if row.state == "kept" and row.expires_at is None], agent_id)


def _removable(tx: Tx, rows: Sequence[Snapshot], agent_id: str) -> list[Snapshot]:
    """Return the snapshots that a job of this agent counts, oldest first: those that its earlier jobs have released."""
    found = []
    for row in sorted(rows, key=lambda row: row.made_at or row.created_at):
        if row.kind != "snapshot" or row.agent_id != agent_id:
            continue
        patch = order_store.find(tx, row.operation_id or "")
        if patch is None or is_release_upgrade(patch):
            continue
        if _release_step(patch_store.read_report(tx, patch.id)):
            found.append(row)
    return found


def _release_step(report: PatchReport) -> Step | None:
    return next((step for step in report.steps if step.name == "release" and step.outcome != "skipped"), None)
