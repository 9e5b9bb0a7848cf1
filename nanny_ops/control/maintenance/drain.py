"""Drain orders, which a maintenance and the dry run of a node's reboot place."""

from dataclasses import dataclass
from datetime import datetime
from typing import Any

from msgspec import to_builtins

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.agents import policies
from nanny_ops.control.agents import query as query_service
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.gate import store as gate_store
from nanny_ops.control.orders.order_kind import Draft, OrderKind
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.errors import ValidationFailed
from nanny_ops.protocol.drain import READ_ONLY_ACTIONS, ClusterReading, DrainResult, DrainSpec, spec_problem
from nanny_ops.protocol.order import Order


class DrainKind(OrderKind[DrainSpec, DrainResult, Order]):
    """Reads a cluster, moves the guests of a node away, or moves them back."""

    name = "drain"
    noun = "drain task"
    request, result = DrainSpec, DrainResult
    placed_by = "a maintenance: POST /api/maintenances or 'nanny-ops node patch run'"

    def draft(self, tx: Tx, person: Person, agent: Agent, request: DrainSpec, now: datetime) -> Draft:
        """Check the agent and its policy. Raises Conflict, ValidationFailed."""
        del person
        if problem := spec_problem(request):
            raise ValidationFailed(problem)
        for vmid in (None, *(request.guests if request.action == "evacuate" else ())):
            policies.require_allowed(tx, agent, self.name, vmid, now)
        return Draft(target="host", spec=to_builtins(request))

    def read_result(self, result: DrainResult, *, succeeded: bool) -> dict[str, Any]:
        """Return the reading; that of a failed order says where it has left the guests."""
        del succeeded
        return {"reading": to_builtins(result.reading)}

    def on_end(self, tx: Tx, order: StoredOrder, now: datetime) -> None:
        """Ask the cluster for an inventory after guests may have moved; else it would lag for minutes."""
        if (
            order.started_at
            and order.spec.action not in READ_ONLY_ACTIONS
            and (agent := agent_store.find(tx, order.agent_id))
        ):
            members = gate_store.hosts(tx, order.team_id, agent.cluster_pk or agent.id)
            query_service.ask(tx, [member.id for member, _, _ in members], "proxmox", now)


KIND = DrainKind()


@dataclass(frozen=True)
class _Result:
    reading: ClusterReading | None = None


def reading_of(order: StoredOrder) -> ClusterReading | None:
    """Return the reading in an order's result; None if it has none, as orders of other kinds."""
    return order.result_as(_Result).reading
