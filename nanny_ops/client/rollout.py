"""Client methods for rollouts."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from nanny_ops.client.call import Calls, segment
from nanny_ops.client.lazy_module import LazyModule

if TYPE_CHECKING:
    from nanny_ops.protocol import rollout as wire
else:
    wire = LazyModule("nanny_ops.protocol.rollout")


class RolloutCalls(Calls):
    """Methods of :class:`nanny_ops.client.Client` for rollouts."""

    def plan_rollout(self, request: Mapping[str, Any]) -> wire.RolloutPlan:
        """Show what a rollout would do; fields as in RolloutRequest."""
        answer = self._send("POST", "/api/rollouts/plan", body=dict(request), repeatable=True)
        return self._record(wire.RolloutPlan, self._json(answer))

    def start_rollout(self, request: Mapping[str, Any], *, key: str = "") -> wire.Rollout:
        """Start a rollout. With a ``key`` the call is idempotent."""
        headers = {"Idempotency-Key": key} if key else {}
        answer = self._send("POST", "/api/rollouts", body=dict(request), headers=headers, repeatable=bool(key))
        return self._record(wire.Rollout, self._json(answer))

    def rollouts(self, limit: int, **filters: str) -> list[wire.Rollout]:
        """List rollouts, newest first; filters are state, name, schedule_id and by_hand."""
        return [self._record(wire.Rollout, row) for row in self._every("/api/rollouts", filters, limit)]

    def rollout(self, rollout_id: str) -> wire.Rollout:
        """Show a rollout. Raises NotFound."""
        return self._record(wire.Rollout, self._object("GET", f"/api/rollouts/{segment(rollout_id)}"))

    def rollout_plan(self, rollout_id: str) -> wire.RolloutPlan:
        """Show the plan of a rollout. Raises NotFound."""
        return self._record(wire.RolloutPlan, self._object("GET", f"/api/rollouts/{segment(rollout_id)}/plan"))

    def rollout_targets(self, rollout_id: str, limit: int, **filters: str) -> list[wire.RolloutTarget]:
        """List the targets of a rollout; filters are state and ring. Raises NotFound.

        With ``records="true"``, each target has its result as a record.
        """
        rows = self._every(f"/api/rollouts/{segment(rollout_id)}/targets", filters, limit)
        return [self._record(wire.RolloutTarget, row) for row in rows]

    def approve_rollout(self, rollout_id: str, plan_hash: str) -> wire.Rollout:
        """Approve the plan with this hash. Raises NotFound, Forbidden, and Conflict if the plan has changed."""
        path = f"/api/rollouts/{segment(rollout_id)}/approve"
        answer = self._send("POST", path, body={"plan_hash": plan_hash}, repeatable=True)
        return self._record(wire.Rollout, self._json(answer))

    def steer_rollout(self, rollout_id: str, action: wire.RolloutAction) -> wire.Rollout:
        """Pause, resume, halt, abort, retry or skip a ring. Raises NotFound, Forbidden, Conflict."""
        path = f"/api/rollouts/{segment(rollout_id)}/{segment(action)}"
        answer = self._send("POST", path, repeatable=action in {"pause", "halt", "abort"})
        return self._record(wire.Rollout, self._json(answer))
