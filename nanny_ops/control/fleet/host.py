"""Hosts and guests for inventories: a thousand per response, each with the agent that runs its orders."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.agents import capability
from nanny_ops.control.agents.agent_service import health
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import patch_status
from nanny_ops.control.fleet.patch_status import Assessment
from nanny_ops.control.fleet.reach import Places, Reach, places
from nanny_ops.control.fleet.store import proxmox_store, selection_store
from nanny_ops.control.fleet.store.proxmox_store import Guest
from nanny_ops.control.support.validators import tags
from nanny_ops.protocol.views.host import HostRow

#: Maximum number of agents that are read; their rows come before those of guests.
MAX_ROWS = 100_000


@dataclass(frozen=True)
class _Lookup:
    """The agent of each node, and the patch status of each target."""

    agents: Mapping[str, Agent]
    reporters: Mapping[tuple[str, str], str]
    homes: Mapping[str, str]
    clusters: Mapping[str, str]
    update_status: Mapping[str, Assessment]
    mute: Collection[str]
    places: Places
    now: datetime


def page(tx: Tx, person: Person, limit: int, offset: int, now: datetime) -> tuple[list[HostRow], int]:
    """Return a page of hosts by name, then guests by VMID, and the total; omit those that are revoked or gone."""
    enrolled, _ = agent_store.page(tx, person.teams, MAX_ROWS, 0)
    trusted = [item for item in enrolled if item.status != "revoked"]
    hosts = trusted[offset : offset + limit]
    left = limit - len(hosts)
    found, total = proxmox_store.guest_page(
        tx, person.teams, max(left, 1), max(0, offset - len(trusted)), proxmox_store.GuestFilter()
    )
    guests = found[:left]
    known = _known(tx, person, enrolled, hosts, guests, now)
    return [_host(item, known) for item in hosts] + [_guest(item, known) for item in guests], len(trusted) + total


def _known(
    tx: Tx, person: Person, enrolled: Sequence[Agent], hosts: Sequence[Agent], guests: Sequence[Guest], now: datetime
) -> _Lookup:
    reporters = selection_store.reporting(tx, person.teams)
    mute = patch_status.unreported(tx, guests, now)
    return _Lookup(
        agents={item.id: item for item in enrolled},
        reporters=reporters,
        homes={agent_id: node for (_, node), agent_id in reporters.items()},
        clusters=proxmox_store.names(tx, person.teams, "cluster"),
        update_status=patch_status.assess(tx, hosts, guests, mute, now),
        mute=mute,
        places=places(tx, person.teams, reporters),
        now=now,
    )


def _host(agent: Agent, known: _Lookup) -> HostRow:
    facts = {
        "version": agent.version,
        "platform": agent.platform,
        "platform_family": agent.platform_family,
        "kernel_version": agent.kernel_version,
        "all_ips": agent.all_ips,
        "features": list(capability.kinds(agent)),
    }
    return HostRow(
        kind="host",
        target="host",
        name=agent.hostname,
        agent_id=agent.id,
        vmid=None,
        guest_id=None,
        node=known.homes.get(agent.id, agent.hostname),
        cluster=known.clusters.get(agent.cluster_pk or "", ""),
        status=health(agent.last_seen, known.now),
        tags=list(agent.tags),
        pool="",
        template=False,
        os=agent.platform,
        **_reach(known.places.of_agent(agent.id, [agent.primary_ip])),
        facts=facts,
        **_update_status(known.update_status[agent.id]),
    )


def _guest(guest: Guest, known: _Lookup) -> HostRow:
    return HostRow(
        kind="lxc" if guest.kind == "lxc" else "qemu",
        target=f"{guest.kind}:{guest.vmid}",
        name=guest.name,
        agent_id=_agent_of(guest, known),
        vmid=guest.vmid,
        guest_id=guest.id,
        node=guest.node,
        cluster=known.clusters.get(guest.cluster_pk or "", ""),
        status="unknown" if guest.id in known.mute else guest.status,
        tags=tags(guest.tags),
        pool=guest.pool or "",
        template=bool(guest.template),
        os=guest.ostype,
        **_reach(known.places.of_guest(guest)),
        facts=guest.body,
        **_update_status(known.update_status[guest.id]),
    )


def _agent_of(guest: Guest, known: _Lookup) -> str | None:
    """Return the agent of a guest's node; an agent that reports single guests is on their node."""
    found = known.reporters.get((guest.scope, guest.node))
    if found is None and guest.reported_by not in known.homes:
        found = guest.reported_by
    agent = known.agents.get(found or "")
    return None if agent is None or agent.status == "revoked" else agent.id


def _update_status(row: Assessment) -> dict[str, Any]:
    return {"upkeep": row.state, **row.brief}


def _reach(found: Reach) -> dict[str, Any]:
    return {"address": found.address, "reachable": found.reachable, "unreachable_reason": found.reason}
