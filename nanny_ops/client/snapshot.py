"""Client methods for snapshots that orders made, their removal, and the rollback to one."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from nanny_ops.client.call import Calls, segment
from nanny_ops.client.lazy_module import LazyModule
from nanny_ops.errors import Conflict

if TYPE_CHECKING:
    from nanny_ops.protocol import order as wire_order
    from nanny_ops.protocol import prune as wire_prune
    from nanny_ops.protocol import rollback as wire_rollback
    from nanny_ops.protocol import snapshot as wire_snapshot
else:
    wire_prune = LazyModule("nanny_ops.protocol.prune")
    wire_order = LazyModule("nanny_ops.protocol.order")
    wire_rollback = LazyModule("nanny_ops.protocol.rollback")
    wire_snapshot = LazyModule("nanny_ops.protocol.snapshot")


class SnapshotCalls(Calls):
    """Methods of :class:`nanny_ops.client.Client` for snapshots."""

    def snapshots(self, limit: int, **filters: str) -> list[wire_snapshot.SnapshotRow]:
        """List what orders made, newest first; filters as in the API, empty ones are ignored."""
        return [self._record(wire_snapshot.SnapshotRow, row) for row in self._every("/api/snapshots", filters, limit)]

    def snapshot(self, key: str) -> wire_snapshot.SnapshotRow:
        """Show one snapshot. Raises NotFound."""
        return self._record(
            wire_snapshot.SnapshotRow, self._json(self._send("GET", f"/api/snapshots/{segment(key)}", repeatable=True))
        )

    def preview_rollback(self, snapshot_id: str) -> wire_rollback.RollbackPreview:
        """Say what a rollback to a snapshot would lose, and what is in its way. Raises NotFound."""
        answer = self._send("GET", f"/api/snapshots/{segment(snapshot_id)}/rollback", repeatable=True)
        return self._record(wire_rollback.RollbackPreview, self._json(answer))

    def roll_back(self, snapshot_id: str, *, key: str = "", emergency: str = "") -> wire_order.Order:
        """Order the rollback of a guest to a snapshot; its current state is kept.

        With a ``key`` it is idempotent. Raises NotFound, Forbidden, Conflict.
        """
        preview = self.preview_rollback(snapshot_id)
        if not preview.agent_id:
            raise Conflict(preview.refusal)
        body = {"kind": "rollback", "agent_id": preview.agent_id, "vmid": preview.vmid, "snapshot": preview.snapshot}
        body["emergency"] = emergency
        headers = {"Idempotency-Key": key} if key else {}
        answer = self._send("POST", "/api/orders", body=body, headers=headers, repeatable=bool(key))
        return self._record(wire_order.Order, self._json(answer))

    def prune(self, body: Mapping[str, Any]) -> wire_prune.Pruning:
        """Order the removal of old snapshots; fields as in PruneRequest.

        Raises ValidationFailed, Forbidden, NotFound.
        """
        return self._record(wire_prune.Pruning, self._json(self._send("POST", "/api/prunes", body=dict(body))))

    def prune_order(self, prune_id: str) -> wire_prune.Prune:
        """Show a prune order. Raises NotFound."""
        return self._record(
            wire_prune.Prune, self._json(self._send("GET", f"/api/prunes/{segment(prune_id)}", repeatable=True))
        )
