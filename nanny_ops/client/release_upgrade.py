"""Client methods for the readiness for the next release, and for release upgrades."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from nanny_ops.client.call import PAGE, Calls, segment
from nanny_ops.client.lazy_module import LazyModule

if TYPE_CHECKING:
    from nanny_ops.protocol import patch as wire_patch
    from nanny_ops.protocol import readiness as wire_readiness
else:
    wire_patch = LazyModule("nanny_ops.protocol.patch")
    wire_readiness = LazyModule("nanny_ops.protocol.readiness")


class ReleaseUpgradeCalls(Calls):
    """Methods of :class:`nanny_ops.client.Client` for release upgrades."""

    def readiness(self, limit: int = PAGE, **filters: str) -> list[wire_readiness.ReadinessRow]:
        """List hosts and guests with their last check for the next release, the worst first; the filter is state."""
        rows = self._every("/api/readiness", filters, limit)
        return [self._record(wire_readiness.ReadinessRow, row) for row in rows]

    def check_readiness(self) -> wire_readiness.FleetCheck:
        """Order a check of all that may have a next release; ``place_order("readiness", ...)`` checks one target."""
        answer = self._send("POST", "/api/readiness-checks", repeatable=True)
        return self._record(wire_readiness.FleetCheck, self._json(answer))

    def place_release_upgrade(self, order: Mapping[str, Any], *, key: str = "") -> wire_patch.PatchOperation:
        """Order an upgrade, a patch order; fields as in ReleaseUpgradeRequest. With a ``key`` it is idempotent."""
        headers = {"Idempotency-Key": key} if key else {}
        answer = self._send("POST", "/api/release-upgrades", body=dict(order), headers=headers, repeatable=bool(key))
        return self._record(wire_patch.PatchOperation, self._json(answer))

    def continue_release_upgrade(self, operation_id: str) -> wire_patch.PatchOperation:
        """Continue an upgrade that waits for a repair. Raises NotFound, Forbidden, Conflict if it does not wait."""
        answer = self._send("POST", f"/api/patches/{segment(operation_id)}/continue")
        return self._record(wire_patch.PatchOperation, self._json(answer))

    def roll_back_release_upgrade(self, operation_id: str) -> wire_patch.PatchOperation:
        """Roll back an upgrade that waits for a repair. Raises NotFound, Forbidden, Conflict if it does not wait."""
        answer = self._send("POST", f"/api/patches/{segment(operation_id)}/rollback")
        return self._record(wire_patch.PatchOperation, self._json(answer))
