"""Queries for selecting targets: the agent of each node, and known pending updates."""

from collections.abc import Collection
from itertools import starmap
from typing import NamedTuple

from sqlalchemy import or_, select, true

from nanny_ops.control.store import upkeep as packages
from nanny_ops.control.store.database import Tx
from nanny_ops.control.store.patch_tables import upkeep
from nanny_ops.control.store.proxmox import Guest
from nanny_ops.control.store.proxmox_tables import guests, nodes, reporters
from nanny_ops.control.store.tables import agents
from nanny_ops.control.store.upkeep import Pending

#: The values of a target that is up to date.
NONE = Pending(0, 0, 0)
#: Tags that the database looks for itself; SQLite ignores the case of ASCII only.
FEW_TAGS = 8


class GuestSummary(NamedTuple):
    """A guest without its body, which takes longer to read than all the rest."""

    id: str
    team_id: str
    scope: str
    cluster_pk: str | None
    vmid: int
    kind: str
    name: str
    node: str
    status: str
    ostype: str
    tags: str
    reported_by: str
    gone_at: int | None
    unknown_since: int | None
    pool: str | None
    template: bool | None


def reporting(tx: Tx, teams: Collection[str]) -> dict[tuple[str, str], str]:
    """Return which agent runs on each node, by scope and the node's name; the most recently seen one."""
    condition = reporters.c.team_id.in_(teams)
    columns = (reporters.c.scope, reporters.c.node, reporters.c.agent_id)
    joined = select(*columns).join(agents, agents.c.id == reporters.c.agent_id).where(agents.c.status != "revoked")
    rows = tx.connection.execute(joined.where(condition).order_by(reporters.c.heard_at))
    return {(row.scope, row.node): row.agent_id for row in rows}


def node_addresses(tx: Tx, teams: Collection[str]) -> dict[tuple[str, str], str]:
    """Return the address that Proxmox VE has for each node, by scope and the node's name."""
    columns = select(nodes.c.scope, nodes.c.name, nodes.c.ip).where(nodes.c.team_id.in_(teams))
    return {(row.scope, row.name): row.ip for row in tx.connection.execute(columns)}


def guest_summaries(
    tx: Tx, teams: Collection[str], *, gone: bool = False, vmids: Collection[int] = (), tags: Collection[str] = ()
) -> list[GuestSummary]:
    """Return the teams' guests by VMID; with ``gone`` also those that no longer exist.

    ``vmids`` and ``tags`` only save work: guests that have none of them may be left out.
    """
    columns = [guests.c[name] for name in GuestSummary._fields]
    chosen = guests.c.team_id.in_(teams) & (true() if gone else guests.c.gone_at.is_(None))
    if vmids:
        chosen &= guests.c.vmid.in_(vmids)
    if 0 < len(tags) <= FEW_TAGS and all(tag.isascii() and tag.isprintable() for tag in tags):
        chosen &= or_(*(guests.c.tags.icontains(tag, autoescape=True) for tag in tags))
    rows = tx.connection.execute(select(*columns).where(chosen).order_by(guests.c.vmid, guests.c.id))
    return list(map(GuestSummary._make, rows.all()))


def read_guests_ahead(tx: Tx, scope: str, vmids: Collection[int]) -> None:
    """Prefetch these guests for ``proxmox.known_guest``."""
    rows = tx.connection.execute(select(guests).where((guests.c.scope == scope) & guests.c.vmid.in_(vmids))).all()
    tx.read_ahead({("guest", scope, guest.vmid): guest for guest in starmap(Guest, rows)})


def pending(tx: Tx, teams: Collection[str]) -> dict[tuple[str, str], Pending]:
    """Return the number of pending updates by scope and target, named as in ``Upkeep``; unknown targets are omitted.

    A target is known if a patch order has scanned it, unless its agent was revoked since.
    """
    scanned = select(upkeep.c.scope, upkeep.c.target).join(agents, agents.c.id == upkeep.c.agent_id)
    trusted = upkeep.c.team_id.in_(teams) & upkeep.c.looked_at.is_not(None) & (agents.c.status != "revoked")
    found = {(row.scope, row.target): NONE for row in tx.connection.execute(scanned.where(trusted))}
    return found | packages.pending(tx, teams)


def systems(tx: Tx, teams: Collection[str]) -> dict[str, str]:
    """Return which distribution runs in virtual machines, by our id, as far as their guest agents have reported it."""
    system = guests.c.body["guest_agent"]["os_id"].as_string()
    chosen = guests.c.team_id.in_(teams) & (guests.c.kind == "qemu")
    rows = tx.connection.execute(select(guests.c.id, system.label("system")).where(chosen))
    return {row.id: row.system for row in rows if row.system}
