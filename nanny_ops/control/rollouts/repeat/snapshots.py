"""The rule for the snapshots of a run: a guest that works keeps one, which leads back to before all its updates.

Those of its other tries expire. They would undo only a part, and ZFS goes back only to its newest snapshot.
An earlier one to which the guest was rolled back is in nobody's way, and has the usual retention.
"""

from dataclasses import replace
from datetime import datetime, timedelta

from nanny_ops.control.fleet.store import snapshot_store
from nanny_ops.control.fleet.store.snapshot_store import Snapshot
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.control.rollouts import verdict as rollout_verdict
from nanny_ops.control.rollouts import verification, window
from nanny_ops.control.rollouts.repeat import progress
from nanny_ops.control.rollouts.state import Run
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.rollouts.store.rollout_store import Target
from nanny_ops.control.snapshots.interface import retention_hours
from nanny_ops.protocol.logic import step_end
from nanny_ops.protocol.operation import OPEN
from nanny_ops.protocol.verdict import DOWN


def after_tries(run: Run, target: Target) -> None:
    """Apply the rule, but keep the snapshot of the last installation while a check may still find that harmful."""
    current, _ = window.current_and_next(run.tx, run.progress, run.now)
    _thin_out(run, target, last_expires_at=min(current.end if current else run.now, run.now + verification.SAME_NIGHT))


def after_run(run: Run) -> None:
    """Apply the rule to all targets of a rollout that has ended or halted, unless a check of them is still to come."""
    if not run.request.continues:
        return
    left = snapshot_store.of_rollout(run.tx, run.order.id)
    with_several = {key for (_, key), rows in left.items() if len(rows) > 1}
    for target in rollout_store.targets_among(run.tx, run.order.id, with_several):
        if not _awaits_check(run, target) and rollout_verdict.of(target).level not in DOWN:
            _thin_out(run, target, last_expires_at=run.now)


def way_back(run: Run, target: Target) -> Snapshot | None:
    """Return the newest snapshot with the packages from before the run, which discards the least data."""
    record = progress.record_of(target)
    # The order of the tries holds even if the clock was set back.
    order_ids = [one.order_id for one in record.tries]
    later = order_ids[order_ids.index(record.kept[0].order_id) + 1 :] if record.kept else []
    found = None
    for row in _snapshots(run, target):
        order_id = row.operation_id or ""
        done = record.try_of(order_id)
        if order_id in later:
            continue
        if done in record.kept or (done is None and _may_have_changed(run, order_id)):
            return row
        if done is not None and (done.is_rolled_back or done.is_incomplete):
            found = row
    return found


def _may_have_changed(run: Run, order_id: str) -> bool:
    """Judge a patch that is no try. If it was cut off, the snapshot of its repetition has half an installation."""
    end = step_end.named(patch_store.read_report(run.tx, order_id).end)
    return end is None or not step_end.changed_nothing(end)


def _snapshots(run: Run, target: Target) -> list[Snapshot]:
    return snapshot_store.of_rollout(run.tx, run.order.id, target.target).get(target.place, [])


def _awaits_check(run: Run, target: Target) -> bool:
    if run.order.status not in OPEN:
        return False
    if target.state in {"pending", "running"} or target.waiting_since is not None:
        return True
    ring = run.progress.rings[target.ring]
    return bool(ring.bake_seconds) and not ring.baked


def _thin_out(run: Run, target: Target, *, last_expires_at: datetime) -> None:
    kept = way_back(run, target)
    if kept is None:  # a part of the way is better than none
        return
    rows, retention = _snapshots(run, target), timedelta(hours=retention_hours(run.request.policy))
    for row in rows:
        if row.id != kept.id:
            expires_at = last_expires_at if row.operation_id == target.orders.patch else run.now
            if row.state == "rolled_back" and rows.index(row) < rows.index(kept):
                expires_at = (row.made_at or row.created_at) + retention
            snapshot_store.put(run.tx, replace(row, expires_at=expires_at), known=True)
