"""Client methods for downgrades."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from nanny_ops.client.call import Calls, segment
from nanny_ops.client.lazy_module import LazyModule

if TYPE_CHECKING:
    from nanny_ops.protocol import downgrade_run as wire_downgrade
else:
    wire_downgrade = LazyModule("nanny_ops.protocol.downgrade_run")


class DowngradeCalls(Calls):
    """Methods of :class:`nanny_ops.client.Client` for downgrades; a request has the fields of DowngradeRequest."""

    def plan_downgrade(self, request: Mapping[str, Any]) -> wire_downgrade.DowngradePlan:
        """List the recent updates of a target, and say what a request would do; nothing is changed."""
        answer = self._send("POST", "/api/downgrades/plan", body=dict(request), repeatable=True)
        return self._record(wire_downgrade.DowngradePlan, self._json(answer))

    def place_downgrade(self, request: Mapping[str, Any], *, key: str = "") -> wire_downgrade.DowngradeRun:
        """Order a downgrade or a search; ``wait`` waits for its end. With a ``key`` it is idempotent."""
        headers = {"Idempotency-Key": key} if key else {}
        answer = self._send("POST", "/api/downgrades", body=dict(request), headers=headers, repeatable=bool(key))
        return self._record(wire_downgrade.DowngradeRun, self._json(answer))

    def downgrade(self, order_id: str) -> wire_downgrade.DowngradeRun:
        """Show a downgrade with its result. Raises NotFound."""
        answer = self._send("GET", f"/api/downgrades/{segment(order_id)}", repeatable=True)
        return self._record(wire_downgrade.DowngradeRun, self._json(answer))

    def answer_search(self, order_id: str, step: int, result: wire_downgrade.TestResult) -> wire_downgrade.DowngradeRun:
        """Answer the ``question`` of a search with ``ask``; idempotent.

        Raises NotFound, Forbidden, and Conflict if the search is not waiting for the result of that step.
        """
        path, body = f"/api/downgrades/{segment(order_id)}/answer", {"step": step, "result": result}
        answer = self._send("POST", path, body=body, repeatable=True)
        return self._record(wire_downgrade.DowngradeRun, self._json(answer))
