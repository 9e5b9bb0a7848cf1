"""The name servers and storages that a team's guests and nodes are set to use, and the links between its guests."""

from collections import Counter
from collections.abc import Collection
from datetime import datetime
from typing import Any, NamedTuple

import msgspec
from sqlalchemy import Text, bindparam, func, or_, select

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import agents, operations
from nanny_ops.control.db.tables.patch import upkeep
from nanny_ops.control.db.tables.proxmox import guests, nodes
from nanny_ops.control.fleet.store.proxmox_store import Guest
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.protocol.pve.node import RemoteStorage

#: The key in the body of a patch status. That row follows its guest, and a new guest with the VMID does not get it.
KEY = "links"
_TEAM = bindparam("team", type_=Text)
#: Built once, as each step of a rollout may run them.
_OF_GUESTS = select(guests.c.body["nameserver"].as_string().label("nameserver")).where(
    guests.c.team_id == _TEAM, guests.c.gone_at.is_(None)
)
_OF_NODES = select(nodes.c.body["name_servers"]).where(nodes.c.team_id == _TEAM, nodes.c.gone_at.is_(None))
_REMOTE = select(nodes.c.body["remote_storages"]).where(nodes.c.scope == bindparam("scope"), nodes.c.gone_at.is_(None))
_LINKS = select(upkeep.c.scope, upkeep.c.target, upkeep.c.body[KEY]).where(
    upkeep.c.team_id == _TEAM, upkeep.c.body[(KEY, 0, "guest_id")].as_string().is_not(None)
)
_IS_PRESENT = (guests.c.team_id == _TEAM) & guests.c.gone_at.is_(None)
_PLACES = select(*guests.c["id", "scope", "kind", "vmid"]).where(_IS_PRESENT)


class Holder(NamedTuple):
    """A guest that may have an address."""

    id: str
    scope: str
    body: dict[str, Any]


def links(tx: Tx, team_id: str) -> dict[TargetId, list[dict[str, Any]]]:
    """Return the stored links of each guest that has some, by scope and target."""
    return {TargetId(scope, target): found for scope, target, found in tx.connection.execute(_LINKS, {"team": team_id})}


def places(tx: Tx, team_id: str) -> dict[str, TargetId]:
    """Return scope and target of each guest by its ID."""
    return {
        row.id: TargetId(row.scope, f"{row.kind}:{row.vmid}")
        for row in tx.connection.execute(_PLACES, {"team": team_id})
    }


def interruptions(
    tx: Tx, team_id: str, guest_ids: Collection[str], since: datetime, limit: int
) -> list[tuple[datetime, datetime | None]]:
    """Return start and end of the last orders that have changed, rebooted or rolled back some guests since a time."""
    is_change = operations.c.kind.in_(("reboot", "rollback", "restart")) | (
        (operations.c.kind == "patch") & (operations.c.request["mode"].as_string() == "apply")
    )
    query = (
        select(operations.c.started_at, operations.c.finished_at)
        .join(guests, guests.c.vmid == operations.c.vmid)
        .join(agents, agents.c.id == operations.c.agent_id)
        .where(guests.c.id.in_(guest_ids), guests.c.scope == func.coalesce(agents.c.cluster_pk, agents.c.id))
        .where(operations.c.team_id == team_id, operations.c.started_at.is_not(None), is_change)
        .where((operations.c.finished_at > since) | (operations.c.status == "running"))
        .order_by(operations.c.started_at.desc())
        .limit(limit)
    )
    return [(began, ended) for began, ended in tx.connection.execute(query)][::-1]


def holders(tx: Tx, team_id: str, addresses: Collection[str]) -> list[Holder]:
    """Return the running guests whose inventory mentions one of some addresses."""
    listed, device = guests.c.body["addresses"].as_string(), guests.c.body["net0"].as_string()
    mentions = [column.contains(address) for address in addresses for column in (listed, device)]
    query = select(*guests.c["id", "scope", "body"]).where(_IS_PRESENT, guests.c.status == "running", or_(*mentions))
    return [Holder(*row) for row in tx.connection.execute(query, {"team": team_id})]


def name_servers_of_guests(tx: Tx, team_id: str) -> Counter[str]:
    """Return each value of the option ``nameserver`` with the number of guests that have it."""
    return Counter(setting for setting in tx.connection.execute(_OF_GUESTS, {"team": team_id}).scalars() if setting)


def name_servers_of_nodes(tx: Tx, team_id: str) -> list[list[str]]:
    """Return the name servers of each node that has reported them; containers without the option use these too."""
    return [servers for servers in tx.connection.execute(_OF_NODES, {"team": team_id}).scalars() if servers]


def remote_storages(tx: Tx, scope: str) -> list[RemoteStorage]:
    """Return the storages with a server that the nodes of a scope report; equal reports count once."""
    reports = tx.connection.execute(_REMOTE, {"scope": scope}).scalars()
    distinct = {str(row): row for rows in reports for row in rows or ()}
    return msgspec.convert(list(distinct.values()), list[RemoteStorage])


def guests_of(tx: Tx, team_id: str, scope: str) -> list[Guest]:
    """Return the guests of a scope with their configurations."""
    if (whole := tx.cached(("guests", team_id))) is not None:
        return [guest for guest in whole if guest.scope == scope and guest.gone_at is None]
    query = select(guests).where(_IS_PRESENT, guests.c.scope == scope).order_by(guests.c.vmid)
    return [Guest(**row._mapping) for row in tx.connection.execute(query, {"team": team_id})]
