"""Drain orders, which only a maintenance places."""

from datetime import datetime
from typing import Any

from msgspec import to_builtins

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.agents import policies
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.orders.order_kind import Draft, OrderKind
from nanny_ops.errors import Conflict, ValidationFailed
from nanny_ops.protocol.drain import DrainResult, DrainSpec, spec_problem
from nanny_ops.protocol.order import Order


class DrainKind(OrderKind[DrainSpec, DrainResult, Order]):
    """Reads a cluster, moves the guests of a node away, or moves them back."""

    name = "drain"
    noun = "drain order"
    request, result = DrainSpec, DrainResult
    placed_by = "a maintenance: POST /api/maintenances or 'nanny-ops node patch run'"

    def draft(self, tx: Tx, person: Person, agent: Agent, request: DrainSpec, now: datetime) -> Draft:
        """Check the agent and its policy. Raises Conflict, ValidationFailed."""
        del person
        if self.name not in agent.features:
            raise Conflict(f"The agent on {agent.hostname} cannot drain its node; update it.")
        if problem := spec_problem(request):
            raise ValidationFailed(problem)
        for vmid in (None, *(request.guests if request.action == "evacuate" else ())):
            policies.require_allowed(tx, agent, self.name, vmid, now)
        return Draft(target="host", spec=to_builtins(request))

    def read_result(self, result: DrainResult, *, succeeded: bool) -> dict[str, Any]:
        """Return the reading; that of a failed order says where it has left the guests."""
        del succeeded
        return {"reading": to_builtins(result.reading)}


KIND = DrainKind()
