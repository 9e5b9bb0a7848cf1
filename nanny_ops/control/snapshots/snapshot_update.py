"""How the report of a patch updates the known snapshots and backups of its guest."""

import uuid
from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime, timedelta

from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import snapshot
from nanny_ops.control.fleet.store import snapshot_store
from nanny_ops.control.fleet.store.snapshot_store import EXISTING_STATES, KEPT_STATE, Snapshot
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records import downgrade as patch_downgrade
from nanny_ops.control.patch_records import verdict as patch_verdict
from nanny_ops.control.snapshots import snapshot_retention
from nanny_ops.control.update_status import status_update
from nanny_ops.protocol.kept_state import LIFETIME, KeptState
from nanny_ops.protocol.logic import step_end
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.patch_order import PatchOptions
from nanny_ops.protocol.patch_report import PatchReport, Protection
from nanny_ops.protocol.snapshot import backup_name
from nanny_ops.protocol.text.clock import parse_reported
from nanny_ops.protocol.verdict import PASSED

KEPT = "The task that created the backup keeps backups; remove the backup in Proxmox VE."


def remember_snapshots(tx: Tx, order: StoredOrder, report: PatchReport | None, now: datetime) -> None:
    """Record the snapshots and backups that an order created and removed; idempotent."""
    if report is None or order.vmid is None:
        return
    scope, target = status_update.place(tx, order)
    protection = report.protection
    if protection is not None and protection.name and (protection.ours or protection.kind == "snapshot"):
        _keep(tx, order, scope, target, protection, now, rolled_back=bool(report.rolled_back))
        end = step_end.named(report.end)
        if end is not None and step_end.changed_nothing(end):
            _expire_needless(tx, scope, order.vmid, protection, now)
    remember_kept_states(tx, order, report.kept_states, now)
    rows = snapshot_store.of_guests(tx, scope, [order.vmid], with_kept_states=True) if report.removed else []
    for known in rows:
        name = backup_name(known.name) if known.kind == "backup" else known.name
        if name in report.removed and snapshot_retention.existed_during(known, order):
            snapshot.mark(tx, known, "removed", now, removed_by=order.id, reason=f"Removed by {order.id}.")


def remember_kept_states(tx: Tx, order: StoredOrder, states: Sequence[KeptState], now: datetime) -> None:
    """Record the states that a patch or a rollback has kept; idempotent."""
    for state in states:
        (scope, target), name = status_update.place(tx, order), plain(state.name)
        known = snapshot_store.named(tx, scope, order.vmid or 0, KEPT_STATE, name)
        if known is not None and known.state not in EXISTING_STATES:
            continue
        made_at = min(parse_reported(state.made_at) or now, now)
        row = Snapshot(
            id=known.id if known else f"snapshot-{uuid.uuid4()}",
            team_id=order.team_id,
            scope=scope,
            target=target,
            vmid=order.vmid or 0,
            kind=KEPT_STATE,
            name=name,
            storage=name.partition(":")[0][:255] if state.method == "backup" else "",
            agent_id=order.agent_id,
            operation_id=order.id,
            state="kept",
            state_at=now,
            created_at=known.created_at if known else now,
            made_at=made_at,
            seen_at=known.seen_at if known else None,
            # A node whose clock is behind must not shorten the time.
            expires_at=None if state.has_discarded_data else max(made_at, order.started_at or made_at) + LIFETIME,
        )
        snapshot_store.put(tx, row, known=known is not None)


def let_snapshot_expire(tx: Tx, patch: StoredOrder) -> None:
    """Give the snapshot of a patch the usual expiry, once a later check has shown that the patch has gone well."""
    scope, _ = status_update.place(tx, patch)
    for row in snapshot_store.of_guests(tx, scope, [patch.vmid or 0]):
        is_own = row.operation_id == patch.id and row.kind == "snapshot" and row.state == "kept"
        if is_own and row.expires_at is None and row.made_at is not None:
            snapshot_store.put(tx, replace(row, expires_at=row.made_at + _lifetime(patch)), known=True)


def _expire_needless(tx: Tx, scope: str, vmid: int, protection: Protection, now: datetime) -> None:
    """Let a snapshot expire at once that its job could not remove, as when the guest took it to another node."""
    row = snapshot_store.named(tx, scope, vmid, "snapshot", plain(protection.name)[:512])
    if row is not None and row.state == "kept":
        snapshot_store.put(tx, replace(row, expires_at=row.made_at or now), known=True)


def _keep(
    tx: Tx, order: StoredOrder, scope: str, target: str, protection: Protection, now: datetime, *, rolled_back: bool
) -> None:
    kind = "backup" if protection.kind == "backup" else "snapshot"
    name, vmid = plain(protection.name)[:512], order.vmid or 0
    known = snapshot_store.named(tx, scope, vmid, kind, name)
    if known is not None and known.operation_id not in (None, order.id) and patch_downgrade.is_search_step(order):
        return  # an earlier step of its search has created it
    state = "kept" if protection.kind != "none" else "made"
    state = "removed" if not protection.kept else "rolled_back" if rolled_back else state
    made_at = parse_reported(protection.made_at) or (known.made_at if known else None)
    row = Snapshot(
        id=known.id if known else f"snapshot-{uuid.uuid4()}",
        team_id=order.team_id,
        scope=scope,
        target=target,
        vmid=vmid,
        kind=kind,
        name=name,
        storage=plain(protection.storage),
        agent_id=order.agent_id,
        operation_id=order.id,
        upid=plain(protection.upid),
        state=state,
        state_at=now,
        reason=plain(protection.why_not),
        removed_by=order.id if state == "removed" else None,
        created_at=known.created_at if known else now,
        made_at=made_at,
        seen_at=known.seen_at if known else None,
        expires_at=_expiry(order, made_at) if state == "kept" else None,
    )
    if kind == "backup" and order.request_as(PatchOptions).keep_backups:
        row = replace(row, expires_at=None, reason=KEPT)
    if known is not None and known.state not in EXISTING_STATES and state != "removed":  # its end is already known
        row = replace(row, state=known.state, state_at=known.state_at, reason=known.reason, removed_by=known.removed_by)
    snapshot_store.put(tx, row, known=known is not None)


def _expiry(order: StoredOrder, made_at: datetime | None) -> datetime | None:
    """Return when a snapshot expires; None unless its patch has gone well, since users then decide about it."""
    if patch_verdict.of(order).level not in PASSED or made_at is None:
        return None
    return made_at + _lifetime(order)


def _lifetime(order: StoredOrder) -> timedelta:
    return timedelta(hours=snapshot_retention.retention_hours(order.request_as(PatchOptions)))
