"""Client methods for notification targets, which are named by id or name."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from nanny_ops.client.call import Calls, segment
from nanny_ops.client.lazy_module import LazyModule

if TYPE_CHECKING:
    from nanny_ops.protocol import notification as wire
else:
    wire = LazyModule("nanny_ops.protocol.notification")

PATH = "/api/notifications"


class NotificationCalls(Calls):
    """Methods of :class:`nanny_ops.client.Client` for notifications."""

    def notification_targets(self, limit: int) -> list[wire.NotificationTarget]:
        """List targets by name."""
        return [self._record(wire.NotificationTarget, row) for row in self._every(PATH, {}, limit)]

    def notification_target(self, target: str) -> wire.NotificationTarget:
        """Show a target. Raises NotFound."""
        return self._notification("GET", f"/{segment(target)}")

    def add_notification_target(self, request: Mapping[str, Any]) -> wire.NotificationTarget:
        """Add a target. Raises Forbidden, ValidationFailed, Conflict."""
        return self._notification("POST", "", request)

    def change_notification_target(self, target: str, fields: Mapping[str, Any]) -> wire.NotificationTarget:
        """Change a target. Raises NotFound, Forbidden, ValidationFailed."""
        return self._notification("PATCH", f"/{segment(target)}", fields)

    def remove_notification_target(self, target: str) -> wire.NotificationTarget:
        """Delete a target. Raises NotFound, Forbidden."""
        return self._notification("DELETE", f"/{segment(target)}")

    def retry_notifications(self, target: str) -> wire.NotificationTarget:
        """Send a target's failed and pending messages now. Raises NotFound, Forbidden."""
        return self._notification("POST", f"/{segment(target)}/retry")

    def send_test_notification(self, target: str) -> wire.NotificationDelivery:
        """Send a test message; the result says whether it was accepted. Raises NotFound, Forbidden."""
        return self._record(wire.NotificationDelivery, self._json(self._send("POST", f"{PATH}/{segment(target)}/test")))

    def notification_deliveries(self, target: str, limit: int, **filters: str) -> list[wire.NotificationDelivery]:
        """List a target's messages, newest first; the filter is status. Raises NotFound."""
        rows = self._every(f"{PATH}/{segment(target)}/deliveries", filters, limit)
        return [self._record(wire.NotificationDelivery, row) for row in rows]

    def _notification(self, method: str, rest: str, body: object = None) -> wire.NotificationTarget:
        answer = self._send(method, PATH + rest, body=body, repeatable=method == "GET")
        return self._record(wire.NotificationTarget, self._json(answer))
