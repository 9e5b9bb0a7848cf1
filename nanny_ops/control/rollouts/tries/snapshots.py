"""The rule for the snapshots of a run: a guest that works keeps one, which leads back to before all its updates.

Those of its other tries expire. They would undo only a part, and ZFS goes back only to its newest snapshot.
"""

from dataclasses import replace
from datetime import datetime

from nanny_ops.control.fleet.store import snapshot_store
from nanny_ops.control.rollouts import verdict as rollout_verdict
from nanny_ops.control.rollouts import verification, window
from nanny_ops.control.rollouts.state import Run
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.rollouts.store.rollout_store import Target
from nanny_ops.control.rollouts.tries import progress
from nanny_ops.protocol.logic import target_key
from nanny_ops.protocol.operation import OPEN
from nanny_ops.protocol.search import SearchRecord
from nanny_ops.protocol.verdict import DOWN


def after_tries(run: Run, target: Target) -> None:
    """Apply the rule, but keep the snapshot of the last installation while a check may still find that harmful."""
    current, _ = window.current_and_next(run.tx, run.progress, run.now)
    _thin_out(run, target, last_expires_at=min(current.end if current else run.now, run.now + verification.SAME_NIGHT))


def after_run(run: Run) -> None:
    """Apply the rule to all targets of a rollout that has ended or halted, unless a check of them is still to come."""
    if not run.request.continues:
        return
    for target in rollout_store.targets_among(run.tx, run.order.id, None):
        if target.orders.rounds and not _awaits_check(run, target) and rollout_verdict.of(target).level not in DOWN:
            _thin_out(run, target, last_expires_at=run.now)


def _awaits_check(run: Run, target: Target) -> bool:
    if run.order.status not in OPEN:
        return False
    if target.state in {"pending", "running"} or target.waiting_since is not None:
        return True
    ring = run.progress.rings[target.ring]
    return bool(ring.bake_seconds) and not ring.baked


def _thin_out(run: Run, target: Target, *, last_expires_at: datetime) -> None:
    record, vmid = progress.record_of(target), target_key.parse(target.target).vmid
    if not vmid:
        return
    rows = {
        row.operation_id: row
        for row in snapshot_store.of_guests(run.tx, target.scope, [int(vmid)])
        if row.kind == "snapshot" and row.state in snapshot_store.MANAGED_STATES
        if record.try_of(row.operation_id or "")
    }
    way_back = next((order_id for order_id in _ways_back(record) if order_id in rows), None)
    if way_back is None:  # a part of the way is better than none
        return
    for order_id, row in rows.items():
        if order_id != way_back:
            expires_at = last_expires_at if order_id == target.orders.patch else run.now
            snapshot_store.put(run.tx, replace(row, expires_at=expires_at), known=True)


def _ways_back(record: SearchRecord) -> list[str]:
    """Return the tries that began with the packages from before the run, newest first: that discards the least data."""
    found: list[str] = []
    for one in record.tries:
        if one in record.kept:
            return [one.order_id, *found]
        if one.is_rolled_back:
            found.insert(0, one.order_id)
    return found
