"""Client methods for snapshots that orders made, and their removal."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from nanny_ops.client.call import Calls, segment
from nanny_ops.client.lazy_module import LazyModule

if TYPE_CHECKING:
    from nanny_ops.protocol import prune as wire_prune
    from nanny_ops.protocol import snapshot as wire_snapshot
else:
    wire_prune = LazyModule("nanny_ops.protocol.prune")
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
