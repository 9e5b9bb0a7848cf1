"""Details of one guest or host: its agent, updates, holds and orders."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.activity import order_history
from nanny_ops.control.activity.order_history import NamedOrder
from nanny_ops.control.agents.agent_service import seen_by
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.failure_details import target_details
from nanny_ops.control.failure_details.target_details import TargetDetails
from nanny_ops.control.failures.interface import OutsideRollback, outside_rollbacks_of
from nanny_ops.control.fleet import end_of_life as fleet_end_of_life
from nanny_ops.control.fleet import patch_status
from nanny_ops.control.fleet.end_of_life import EndOfLife
from nanny_ops.control.fleet.patch_status import Assessment
from nanny_ops.control.fleet.store import end_of_life_store, proxmox_store, selection_store
from nanny_ops.control.guest_state.held import OnHold
from nanny_ops.control.holds import skips
from nanny_ops.control.schedules import hold_list
from nanny_ops.control.update_status.interface import waiting_updates
from nanny_ops.control.update_status.package_pattern import first_match
from nanny_ops.control.update_status.store.package_store import Package
from nanny_ops.errors import NotFound
from nanny_ops.protocol.hold import PackageException
from nanny_ops.protocol.package_name import stands_for
from nanny_ops.protocol.patch_report import System

#: Orders in the history.
HISTORY = 15


@dataclass(frozen=True)
class TargetDetail:
    """A target; ``agent`` runs its orders, and ``guest`` is None for that agent's host."""

    team_id: str
    agent: Agent | None
    guest: proxmox_store.Guest | None
    update_status: Assessment
    system: System | None
    support: EndOfLife
    packages: list[Package]
    holds: list[PackageException]
    orders: list[NamedOrder]
    today: TargetDetails

    @property
    def on_hold(self) -> OnHold:
        """Return the numbers of its held updates."""
        return OnHold.of(row.security for row in self.packages if self.is_held(row.name))

    @property
    def rollbacks(self) -> list[OutsideRollback]:
        """Return the rollbacks and restores in Proxmox VE that have undone a patch, newest first."""
        return outside_rollbacks_of(self.update_status.kept)[::-1]

    def is_held(self, package: str) -> bool:
        """Return whether one of the holds matches a package, an application or an image."""
        return any(first_match(package, [row.package]) or stands_for(row.package, package) for row in self.holds)


def agent_on(tx: Tx, resource: proxmox_store.Guest | proxmox_store.Node) -> Agent | None:
    """Return the agent on a node or on the node of a guest; another node's agent may be the one that reports it."""
    reporting = selection_store.reporting(tx, [resource.team_id])
    is_guest = isinstance(resource, proxmox_store.Guest)
    found = reporting.get(
        (resource.scope, resource.node if isinstance(resource, proxmox_store.Guest) else resource.name)
    )
    if found is None and resource.reported_by not in reporting.values() and (is_guest or resource.body.get("local")):
        found = resource.reported_by  # an agent that reports object by object
    agent = agent_store.get(tx, found or "", [resource.team_id])
    return agent if agent and agent.status != "revoked" else None


def of_guest(tx: Tx, person: Person, guest_id: str, now: datetime) -> TargetDetail:
    """Return the detail of a guest. Raises NotFound."""
    guest = proxmox_store.guest(tx, guest_id, person.teams)
    if guest is None:
        raise NotFound(f"There is no guest '{guest_id[:64]}'.")
    enrolled, _ = agent_store.page(tx, [guest.team_id], patch_status.MAX_ROWS, 0)
    members = [agent for agent in enrolled if (agent.cluster_pk or agent.id) == guest.scope]
    assessed = patch_status.assess(tx, (), [guest], patch_status.unreported(tx, [guest], now), now)[guest.id]
    return _detail(tx, person.within(guest.team_id), guest, members, assessed, now)


def of_host(tx: Tx, person: Person, agent_id: str, now: datetime) -> TargetDetail:
    """Return the detail of an agent's host. Raises NotFound."""
    agent = seen_by(tx, person, agent_id)
    return _detail(
        tx, person.within(agent.team_id), None, [agent], patch_status.assess(tx, [agent], (), (), now)[agent.id], now
    )


def of_nodes(tx: Tx, person: Person, nodes: Sequence[Mapping[str, Any]], now: datetime) -> dict[str, Assessment]:
    """Return the update status of those of some listed nodes that have an agent, by the node's id."""
    reporting = selection_store.reporting(tx, person.teams)
    homes = {node["id"]: reporting.get((node["cluster"] or node["agent_id"], node["name"]), "") for node in nodes}
    assessed = patch_status.assess(tx, list(agent_store.get_many(tx, set(homes.values())).values()), (), (), now)
    return {key: assessed[agent_id] for key, agent_id in homes.items() if agent_id in assessed}


def _detail(
    tx: Tx, person: Person, guest: proxmox_store.Guest | None, members: list[Agent], assessed: Assessment, now: datetime
) -> TargetDetail:
    target = f"{guest.kind}:{guest.vmid}" if guest else "host"
    active = [agent for agent in members if agent.status != "revoked"]
    own = skips.of_machine(tx, guest or members[0]).rows(now) if members else []
    if guest is not None:
        history = order_history.visible(person, guest_id=guest.id)
    else:
        history = order_history.visible(person, target=target, agents=[agent.id for agent in members])
    target_id = guest.id if guest else members[0].id
    return TargetDetail(
        team_id=person.chosen,
        agent=agent_on(tx, guest) if guest else next(iter(active), None),
        guest=guest,
        update_status=assessed,
        system=assessed.system,
        support=fleet_end_of_life.get_status(assessed.system, now.date(), end_of_life_store.fetched(tx)),
        packages=waiting_updates(tx, [agent.id for agent in active], target),
        holds=hold_list.of_target(tx, person.chosen, target_id, own, now),
        orders=order_history.page(tx, history, HISTORY)[0],
        today=target_details.by_id(tx, [person.chosen]).get(target_id, target_details.SOUND),
    )
