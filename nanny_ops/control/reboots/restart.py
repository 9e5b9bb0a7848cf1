"""Orders to restart a service."""

from dataclasses import dataclass
from datetime import datetime, timedelta

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.agents import policies
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.orders import target as order_target
from nanny_ops.control.orders.order_kind import Draft, OrderKind
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.update_status import status_update
from nanny_ops.errors import ValidationFailed
from nanny_ops.protocol.agents.restart import RestartRequest, unit_problem
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.order import Order, OrderResult


@dataclass(frozen=True, kw_only=True)
class RestartSpec:
    """The stored request of a restart; its time limit is in ``CommonSpec``."""

    unit: str


class RestartKind(OrderKind[RestartRequest, OrderResult, Order]):
    """Restarts one service on a host or in a guest."""

    name = "restart"
    noun = "restart"
    request = RestartRequest
    lifetime = timedelta(hours=1)
    uncancellable = "The service is already being restarted."

    def draft(self, tx: Tx, person: Person, agent: Agent, request: RestartRequest, now: datetime) -> Draft:
        """Check the unit and the agent's policy. Raises Conflict, NotFound, ValidationFailed."""
        del person
        if problem := unit_problem(request.unit):
            raise ValidationFailed(problem, field="unit")
        target = order_target.find(tx, agent, request.vmid)
        policies.require_allowed(tx, agent, self.name, target.vmid, now)
        spec = {"unit": request.unit, "timeout_seconds": request.timeout_seconds}
        return Draft(target=target.name, vmid=target.vmid, spec=spec)

    def on_end(self, tx: Tx, order: StoredOrder, now: datetime) -> None:
        """Take the service off those that wait for a restart."""
        if order.outcome == Outcome.OK:
            status_update.after_restart(tx, order, order.request_as(RestartSpec).unit, now)
