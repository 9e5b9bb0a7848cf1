"""Client methods for orders of every kind."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from nanny_ops.client.call import Calls, segment
from nanny_ops.client.lazy_module import LazyModule

if TYPE_CHECKING:
    from nanny_ops.protocol import order as wire_order
else:
    wire_order = LazyModule("nanny_ops.protocol.order")


class OrderCalls(Calls):
    """Methods of :class:`nanny_ops.client.Client` for orders of every kind."""

    def place_order(self, kind: str, request: Mapping[str, Any], *, key: str = "") -> wire_order.Order:
        """Place an order; fields as in its kind's request. With a ``key`` it is idempotent."""
        headers, body = ({"Idempotency-Key": key} if key else {}), {**request, "kind": kind}
        return self._order(self._send("POST", "/api/orders", body=body, headers=headers, repeatable=bool(key)))

    def orders(self, limit: int, **filters: str) -> list[wire_order.Order]:
        """List orders, newest first; filters are kind, agent_id, parent_id, status and outcome."""
        return [self._record(wire_order.Order, row) for row in self._every("/api/orders", filters, limit)]

    def order(self, order_id: str) -> wire_order.Order:
        """Show an order. Raises NotFound."""
        return self._order(self._send("GET", f"/api/orders/{segment(order_id)}", repeatable=True))

    def cancel_order(self, order_id: str) -> wire_order.Order:
        """Cancel an order. Raises NotFound, Forbidden, Conflict when it has ended or cannot be stopped."""
        return self._order(self._send("POST", f"/api/orders/{segment(order_id)}/cancel", repeatable=True))

    def _order(self, answer: Any) -> wire_order.Order:
        return self._record(wire_order.Order, self._json(answer))
