"""Orders that check a host or guest for its next release."""

from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import Any

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.agents import capability, policies
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import readiness as fleet_readiness
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.fleet.store.patch_status_store import PatchStatus
from nanny_ops.control.orders import target as order_target
from nanny_ops.control.orders.order_kind import Draft, OrderKind
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records.interface import refuse_if_upgrade_waits
from nanny_ops.control.update_status import status_update
from nanny_ops.protocol.order import Order
from nanny_ops.protocol.readiness import TIMEOUT, ReadinessReport, ReadinessRequest, ReadinessResult


@dataclass(frozen=True, kw_only=True)
class StoredReadiness:
    """The stored result of a check; ``readiness`` is None if the check did not run."""

    readiness: ReadinessReport | None = None


class ReadinessKind(OrderKind[ReadinessRequest, ReadinessResult, Order]):
    """Checks one target, and changes nothing. A policy allows it wherever it allows a dry run."""

    name = "readiness"
    noun = "readiness check"
    request, result = ReadinessRequest, ReadinessResult
    lifetime = timedelta(hours=6)
    uncancellable = "The check is already running; it changes nothing."
    limited = True

    def draft(self, tx: Tx, person: Person, agent: Agent, request: ReadinessRequest, now: datetime) -> Draft:
        """Check the agent and its policy. Raises Conflict, NotFound, ValidationFailed."""
        del person
        target = order_target.find(tx, agent, request.vmid)
        refuse_if_upgrade_waits(tx, agent.team_id, agent.id, target.name)  # it would queue for hours
        self._require_allowed(tx, agent, target.vmid, now)
        return Draft(target=target.name, vmid=target.vmid, spec={"timeout_seconds": TIMEOUT})

    def for_agent(self, tx: Tx, order: StoredOrder, agent: Agent, now: datetime) -> StoredOrder:
        """Check the agent and its policy. Raises Conflict."""
        self._require_allowed(tx, agent, order.vmid, now)
        return order

    def _require_allowed(self, tx: Tx, agent: Agent, vmid: int | None, now: datetime) -> None:
        capability.require(agent, self.name)
        policy = policies.get_policy(tx, agent)
        if policy is not None and self.name in (policy.operations or ()):
            policies.require_allowed(tx, agent, self.name, vmid, now)
        else:
            policies.require_allowed(tx, agent, "patch", vmid, now, mode="dry-run")

    def read_result(self, result: ReadinessResult, *, succeeded: bool) -> dict[str, Any]:
        """Return what was found."""
        del succeeded
        return {"readiness": result.readiness and fleet_readiness.to_stored(result.readiness)}

    def on_result(self, tx: Tx, order: StoredOrder, result: ReadinessResult, now: datetime) -> None:
        """Keep the result as the target's last check."""
        if result.readiness is not None:
            place = status_update.place(tx, order)
            status = patch_status_store.find(tx, *place) or PatchStatus(*place, order.team_id)
            body = fleet_readiness.with_check(status.body, result.readiness, order.id, now)
            patch_status_store.put(tx, replace(status, body=body))


KIND = ReadinessKind()
