"""Which snapshots stay after the tries of a target: not one for each round, but the way back to the evening."""

from dataclasses import replace

from nanny_ops.control.fleet.store import snapshot_store
from nanny_ops.control.rollouts import verification, window
from nanny_ops.control.rollouts.state import Run
from nanny_ops.control.rollouts.store.rollout_store import Target
from nanny_ops.control.rollouts.tries import progress
from nanny_ops.protocol.logic import target_key


def thin_out(run: Run, target: Target) -> None:
    """Let the snapshots of a guest that works expire, except those of its first round and its first installation.

    The later ones would also be in the way, since ZFS goes back only to its newest snapshot.
    """
    record, vmid = progress.record_of(target), target_key.parse(target.target).vmid
    if not vmid:
        return
    way_back = record.kept[0].order_id if record.kept else target.orders.patch
    needless = {one.order_id for one in record.tries[1:]} - {way_back}
    current, _ = window.current_and_next(run.tx, run.progress, run.now)
    # The recheck may still find the last installation harmful.
    after_recheck = min(current.end if current else run.now, run.now + verification.SAME_NIGHT)
    for row in snapshot_store.of_guests(run.tx, target.scope, [int(vmid)]):
        if row.kind == "snapshot" and row.operation_id in needless and row.state in snapshot_store.MANAGED_STATES:
            expires_at = after_recheck if row.operation_id == target.orders.patch else run.now
            snapshot_store.put(run.tx, replace(row, expires_at=expires_at), known=True)
