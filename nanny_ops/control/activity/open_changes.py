"""The runs and tasks that still need a node's agent, so that an uninstall waits for them."""

from collections.abc import Iterator
from datetime import datetime

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.downgrades.progress import DowngradeSpec
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.gate.availability import Availability
from nanny_ops.control.maintenance import store as maintenance_store
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.protocol.maintenance import MaintenanceRequest
from nanny_ops.protocol.rollout import RolloutRequest

#: The kinds of tasks whose loss leaves no guest unchecked; dry runs are such tasks too.
DISPENSABLE = frozenset({"investigation", "readiness", "unpin", "update"})


def of_agent(tx: Tx, agent: HostAgent, now: datetime) -> list[str]:
    """Return the IDs of the open changes of an agent's host and guests; a run counts between its tasks too."""
    own = (order for order in order_store.open_of(tx, agent.id) if _changes(order))
    return sorted({*_runs(tx, agent, now), *(order.parent_id or order.id for order in own)})


def _changes(order: StoredOrder) -> bool:
    return order.kind not in DISPENSABLE and order.spec.mode != "dry-run" and order.spec.action != "check"


def _runs(tx: Tx, agent: HostAgent, now: datetime) -> Iterator[str]:
    fleet = Availability(tx, agent.team_id, (), now)

    def is_here(place: TargetId) -> bool:
        machine = fleet.find(place)
        return machine is not None and machine.agent is not None and machine.agent.id == agent.id

    for order in order_store.open_of_kind(tx, agent.team_id, "rollout"):
        installs = order.request_as(RolloutRequest).policy.mode == "apply"
        if installs and any(is_here(target.place) for target in rollout_store.targets_among(tx, order.id, None)):
            yield order.id
    for order in order_store.open_of_kind(tx, agent.team_id, "maintenance"):
        installs = order.request_as(MaintenanceRequest).policy.mode == "apply"
        if installs and any(node.agent_id == agent.id for node in maintenance_store.progress_of(order).nodes):
            yield order.id
    for order in order_store.open_of_kind(tx, agent.team_id, "downgrade"):
        if is_here(order.request_as(DowngradeSpec).place):
            yield order.id
