"""Client methods for investigations."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from nanny_ops.client.call import PAGE, Calls, segment
from nanny_ops.client.lazy_module import LazyModule
from nanny_ops.client.response import decode_object

if TYPE_CHECKING:
    from nanny_ops.protocol import investigation as wire
else:
    wire = LazyModule("nanny_ops.protocol.investigation")

PATH = "/api/investigations"


class InvestigationCalls(Calls):
    """Methods of :class:`nanny_ops.client.Client` for investigations."""

    def investigate(self, request: Mapping[str, Any], *, key: str = "") -> wire.Investigation:
        """Start an investigation; fields as in InvestigationRequest. With a ``key`` it is idempotent."""
        headers = {"Idempotency-Key": key} if key else {}
        response = self._send("POST", PATH, body=dict(request), headers=headers, repeatable=bool(key))
        return self._record(wire.Investigation, self._json(response))

    def investigations(self, limit: int = PAGE, **filters: str) -> list[wire.Investigation]:
        """List investigations, newest first; filters are agent_id, status and outcome."""
        return [self._record(wire.Investigation, row) for row in self._every(PATH, filters, limit)]

    def investigation(self, investigation_id: str) -> wire.Investigation:
        """Show an investigation with its diagnosis. Raises NotFound."""
        return self._record(wire.Investigation, self._object("GET", f"{PATH}/{segment(investigation_id)}"))

    def investigation_steps(self, investigation_id: str) -> list[wire.InvestigationStep]:
        """List the commands and traces of an investigation with their output. Raises NotFound, Forbidden."""
        rows = self._every(f"{PATH}/{segment(investigation_id)}/steps", {}, PAGE)
        return [self._record(wire.InvestigationStep, row) for row in rows]

    def cancel_investigation(self, investigation_id: str) -> wire.Investigation:
        """Cancel an investigation. Raises NotFound, Forbidden, and Conflict if it has ended."""
        return self._record(wire.Investigation, self._object("POST", f"{PATH}/{segment(investigation_id)}/cancel"))

    def approve_action(self, investigation_id: str, number: int, *, careful: bool = False) -> wire.ProposedAction:
        """Approve a proposed action, which runs if a new check confirms it. Raises NotFound, Forbidden, Conflict.

        A patch is a rollout with the default safeguards, with or without ``careful``.
        """
        del careful
        path = f"{PATH}/{segment(investigation_id)}/actions/{number}/approve"
        answer = self._send("POST", path, repeatable=True)
        return self._record(wire.ProposedAction, decode_object(answer))
