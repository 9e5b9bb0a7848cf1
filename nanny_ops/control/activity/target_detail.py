"""Details of one guest or host: its agent, updates, holds and orders."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.activity import order_history
from nanny_ops.control.activity.order_history import NamedOrder
from nanny_ops.control.agents.agent_service import seen_by
from nanny_ops.control.agents.store import agent_store as agents
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import end_of_life
from nanny_ops.control.fleet import patch_status as upkeep
from nanny_ops.control.fleet.end_of_life import EndOfLife
from nanny_ops.control.fleet.patch_status import Assessment
from nanny_ops.control.fleet.store import proxmox_store as proxmox
from nanny_ops.control.fleet.store import selection_store as selection
from nanny_ops.control.patching import hold
from nanny_ops.control.patching.package_pattern import first_match
from nanny_ops.control.patching.store import hold_store as package_exception
from nanny_ops.control.patching.store import review_store as patch_review
from nanny_ops.control.patching.store.hold_store import HeldPackage, TaggedGuest
from nanny_ops.control.patching.store.package_store import Package
from nanny_ops.errors import NotFound
from nanny_ops.protocol.clock import micros
from nanny_ops.protocol.patch_report import System

#: Orders in the history.
HISTORY = 15


@dataclass(frozen=True)
class TargetDetail:
    """A target; ``agent`` runs its orders, and ``guest`` is None for that agent's host."""

    team_id: str
    agent: Agent | None
    guest: proxmox.Guest | None
    upkeep: Assessment
    system: System | None
    support: EndOfLife
    packages: list[Package]
    holds: list[HeldPackage]
    orders: list[NamedOrder]

    def is_held(self, package: str) -> bool:
        """Return whether one of the holds matches a package."""
        return first_match(package, [row.package for row in self.holds]) is not None


def agent_on(tx: Tx, resource: proxmox.Guest | proxmox.Node) -> Agent | None:
    """Return the agent on a node or on the node of a guest; another node's agent may be the one that reports it."""
    reporting = selection.reporting(tx, [resource.team_id])
    is_guest = isinstance(resource, proxmox.Guest)
    found = reporting.get((resource.scope, resource.node if isinstance(resource, proxmox.Guest) else resource.name))
    if found is None and resource.reported_by not in reporting.values() and (is_guest or resource.body.get("local")):
        found = resource.reported_by  # an older agent, which reports object by object
    agent = agents.get(tx, found or "", [resource.team_id])
    return agent if agent and agent.status != "revoked" else None


def of_guest(tx: Tx, person: Person, guest_id: str, now: datetime) -> TargetDetail:
    """Return the detail of a guest. Raises NotFound."""
    guest = proxmox.guest(tx, guest_id, person.teams)
    if guest is None:
        raise NotFound(f"There is no guest '{guest_id[:64]}'.")
    enrolled, _ = agents.page(tx, [guest.team_id], upkeep.MAX_ROWS, 0)
    members = [agent for agent in enrolled if (agent.cluster_pk or agent.id) == guest.scope]
    assessed = upkeep.assess(tx, (), [guest], upkeep.unreported(tx, [guest], now), now)[guest.id]
    return _detail(tx, person.within(guest.team_id), guest, members, assessed, now)


def of_host(tx: Tx, person: Person, agent_id: str, now: datetime) -> TargetDetail:
    """Return the detail of an agent's host. Raises NotFound."""
    agent = seen_by(tx, person, agent_id)
    return _detail(
        tx, person.within(agent.team_id), None, [agent], upkeep.assess(tx, [agent], (), (), now)[agent.id], now
    )


def of_nodes(tx: Tx, person: Person, nodes: Sequence[Mapping[str, Any]], now: datetime) -> dict[str, Assessment]:
    """Return the upkeep of those of some listed nodes that have an agent, by the node's id."""
    reporting = selection.reporting(tx, person.teams)
    homes = {node["id"]: reporting.get((node["cluster"] or node["agent_id"], node["name"]), "") for node in nodes}
    assessed = upkeep.assess(tx, list(agents.get_many(tx, set(homes.values())).values()), (), (), now)
    return {key: assessed[agent_id] for key, agent_id in homes.items() if agent_id in assessed}


def _detail(
    tx: Tx, person: Person, guest: proxmox.Guest | None, members: list[Agent], assessed: Assessment, now: datetime
) -> TargetDetail:
    target, place = (f"{guest.kind}:{guest.vmid}", TaggedGuest(guest.id, guest.tags)) if guest else ("host", None)
    active = [agent for agent in members if agent.status != "revoked"]
    exceptions = package_exception.active(tx, person.chosen, micros(now))
    since = guest.created_at if guest else 0  # before that, another guest may have had its VMID
    history = order_history.visible(person, target=target, agents=[agent.id for agent in members], since=since)
    return TargetDetail(
        team_id=person.chosen,
        agent=agent_on(tx, guest) if guest else next(iter(active), None),
        guest=guest,
        upkeep=assessed,
        system=assessed.system,
        support=end_of_life.get_status(assessed.system, now.date()),
        packages=patch_review.waiting(tx, [agent.id for agent in active], target),
        holds=[row for row in exceptions if members and hold.of([row], members[0], place, target)],
        orders=order_history.page(tx, history, HISTORY)[0],
    )
