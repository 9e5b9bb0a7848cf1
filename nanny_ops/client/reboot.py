"""Client methods for reboots."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from nanny_ops.client.call import PAGE, Calls, segment
from nanny_ops.client.lazy_module import LazyModule

if TYPE_CHECKING:
    from nanny_ops.protocol import reboot as wire_reboot
else:
    wire_reboot = LazyModule("nanny_ops.protocol.reboot")


class RebootCalls(Calls):
    """Methods of :class:`nanny_ops.client.Client` for reboots."""

    def place_reboot(self, order: Mapping[str, Any], *, key: str = "") -> wire_reboot.Reboot:
        """Order a reboot; fields as in RebootRequest. With a ``key`` it is idempotent."""
        headers = {"Idempotency-Key": key} if key else {}
        answer = self._send("POST", "/api/reboots", body=dict(order), headers=headers, repeatable=bool(key))
        return self._record(wire_reboot.Reboot, self._json(answer))

    def reboots(self, limit: int = PAGE, **filters: str) -> list[wire_reboot.Reboot]:
        """List reboots, newest first; filters are agent_id, status and outcome."""
        return [self._record(wire_reboot.Reboot, row) for row in self._every("/api/reboots", filters, limit)]

    def reboot(self, reboot_id: str) -> wire_reboot.Reboot:
        """Show a reboot. Raises NotFound."""
        return self._record(wire_reboot.Reboot, self._object("GET", f"/api/reboots/{segment(reboot_id)}"))

    def cancel_reboot(self, reboot_id: str) -> wire_reboot.Reboot:
        """Cancel a reboot. Raises NotFound, Forbidden, Conflict when it was acknowledged or has ended."""
        return self._record(wire_reboot.Reboot, self._object("POST", f"/api/reboots/{segment(reboot_id)}/cancel"))
