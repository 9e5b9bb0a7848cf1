"""The guest or host that a downgrade is for, with what is stored about it."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import datetime

from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.failure_details import downgrade_offer
from nanny_ops.control.failures import recent_updates
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.fleet.store.patch_status_store import PatchStatus
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.guests import naming
from nanny_ops.control.orders import target as order_target
from nanny_ops.control.orders.target import Target
from nanny_ops.protocol import downgrade
from nanny_ops.protocol.downgrade import RecentUpdate, Refusal


@dataclass(frozen=True, kw_only=True)
class Machine:
    """A target as one transaction has read it."""

    agent: Agent
    target: Target
    place: TargetId
    status: PatchStatus | None
    #: Its name for people, and the word for it in a command.
    name: str
    named: str
    is_excluded: bool
    updates: list[RecentUpdate]
    downgraded: list[RecentUpdate]

    @classmethod
    def read(cls, tx: Tx, agent: Agent, vmid: str | int) -> "Machine":
        """Read a target, with the agent of its present node. Raises Conflict, ValidationFailed."""
        target = order_target.find(tx, agent, vmid)
        if (guest := target.guest) is not None and agent.cluster_pk:
            agent = order_target.agent_on(tx, agent.team_id, guest.scope, guest.node) or agent
        place = TargetId(agent.cluster_pk or agent.id, patch_status_store.target_key(agent.id, target.name))
        status = patch_status_store.find(tx, *place)
        return cls(
            agent=agent,
            target=target,
            place=place,
            status=status,
            name=target.guest.name if target.guest else str(target.vmid or agent.hostname),
            named=naming.of_target(tx, agent.team_id, place, agent.hostname),
            is_excluded=downgrade_offer.has_exclusion(tx, status),
            updates=recent_updates.of(tx, status),
            downgraded=[one.update for one in recent_updates.record_of(status).downgraded],
        )

    def refusal(
        self, name: str, updates: Sequence[RecentUpdate], now: datetime, *, allow_vendor: bool, manager: str = "apt"
    ) -> Refusal | None:
        """Return why a name among some updates cannot be downgraded, with advice that works on this target."""
        is_host = self.target.vmid is None
        return downgrade.refusal(name, updates, now, allow_vendor=allow_vendor, manager=manager, is_host=is_host)

    def manager(self, tx: Tx) -> str:
        """Return its package manager; apt until a check has reported another."""
        installed = recent_updates.inventory(tx, self.status)
        return (installed and installed.manager) or "apt"

    def refreshed(self, tx: Tx) -> "Machine":
        """Return the target with the patch status that this transaction has written since."""
        return replace(self, status=patch_status_store.find(tx, *self.place))
