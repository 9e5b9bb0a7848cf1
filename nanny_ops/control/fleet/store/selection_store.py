"""Queries for selecting targets: the agent of each node, and known pending updates."""

from collections.abc import Collection
from dataclasses import replace
from datetime import datetime
from itertools import starmap
from operator import attrgetter
from typing import Any, NamedTuple

from sqlalchemy import Text, cast, func, or_, select, true

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import agents, operations
from nanny_ops.control.db.tables.patch import upkeep
from nanny_ops.control.db.tables.proxmox import guests, nodes, reporters
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.fleet.store.patch_status_store import Pending
from nanny_ops.control.fleet.store.proxmox_store import Guest
from nanny_ops.control.fleet.target_id import TargetId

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
    gone_at: datetime | None
    unknown_since: datetime | None
    pool: str | None
    template: bool | None
    created_at: datetime
    exclusion: dict[str, Any] | None = None
    former_scope: str | None = None


_SUMMARIZE = attrgetter(*GuestSummary._fields)


class ListedGuest(NamedTuple):
    """What names a guest in a list, and says whether it is still reported."""

    id: str
    team_id: str
    scope: str
    cluster_pk: str | None
    vmid: int
    kind: str
    name: str
    node: str
    reported_by: str
    unknown_since: datetime | None
    tags: str
    exclusion: dict[str, Any] | None


class DownGuest(NamedTuple):
    """A guest that is not reported as running, with what may show why."""

    status: str
    lock: str | None
    ha_state: str | None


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


def proxmox_versions(tx: Tx, teams: Collection[str]) -> dict[str, str]:
    """Return the version of Proxmox VE, as it was reported, for each agent that runs on a node."""
    same = (nodes.c.scope == reporters.c.scope) & (nodes.c.name == reporters.c.node)
    query = select(reporters.c.agent_id, nodes.c.pve_version).join(nodes, same).where(reporters.c.team_id.in_(teams))
    return {row.agent_id: row.pve_version for row in tx.connection.execute(query)}


def listed_guests(tx: Tx, teams: Collection[str]) -> list[ListedGuest]:
    """Return the teams' guests by VMID, without templates."""
    chosen = guests.c.team_id.in_(teams) & guests.c.gone_at.is_(None) & guests.c.template.is_not(True)
    query = select(*(guests.c[name] for name in ListedGuest._fields)).where(chosen)
    return list(map(ListedGuest._make, tx.connection.execute(query.order_by(guests.c.vmid, guests.c.id))))


def maybe_excluded(tx: Tx, teams: Collection[str], tag: str) -> list[ListedGuest]:
    """Return the teams' guests that have a stored exclusion, or a text among their tags."""
    chosen = guests.c.team_id.in_(teams) & guests.c.gone_at.is_(None)
    marked = guests.c.exclusion.is_not(None) | guests.c.tags.icontains(tag, autoescape=True)
    query = select(*(guests.c[name] for name in ListedGuest._fields)).where(chosen, marked)
    return list(map(ListedGuest._make, tx.connection.execute(query)))


def all_guests(tx: Tx, teams: Collection[str]) -> list[Guest]:
    """Return the teams' existing guests by VMID, with bodies; selections and plans then need no query for guests."""
    query = select(guests).where(guests.c.team_id.in_(teams)).order_by(guests.c.vmid, guests.c.id)
    found = list(starmap(Guest, tx.connection.execute(query).all()))
    tx.read_ahead({("guest", guest.scope, guest.vmid): guest for guest in found})
    tx.read_ahead({("guests", team): [guest for guest in found if guest.team_id == team] for team in teams})
    return [guest for guest in found if guest.gone_at is None]


def cached_summaries(tx: Tx, team_id: str) -> list[GuestSummary] | None:
    """Return a team's guests by VMID, also those that are gone, if this transaction has read all of them."""
    if (whole := tx.cached(("guests", team_id))) is not None:
        return tx.found(("summaries", team_id), lambda: list(map(GuestSummary._make, map(_SUMMARIZE, whole))))
    summaries: list[GuestSummary] | None = tx.cached(("summaries", team_id))
    return summaries


def guest_summaries(
    tx: Tx, teams: Collection[str], *, gone: bool = False, vmids: Collection[int] = (), tags: Collection[str] = ()
) -> list[GuestSummary]:
    """Return the teams' guests by VMID; with ``gone`` also those that no longer exist.

    ``vmids`` and ``tags`` only save work: guests that have none of them may be left out.
    """
    if len(teams) == 1 and (cached := cached_summaries(tx, *teams)) is not None:
        named = set(vmids)
        return [guest for guest in cached if (gone or guest.gone_at is None) and (not named or guest.vmid in named)]
    columns = [guests.c[name] for name in GuestSummary._fields]
    chosen = guests.c.team_id.in_(teams) & (true() if gone else guests.c.gone_at.is_(None))
    if vmids:
        chosen &= guests.c.vmid.in_(vmids)
    if 0 < len(tags) <= FEW_TAGS and all(tag.isascii() and tag.isprintable() for tag in tags):
        chosen &= or_(*(guests.c.tags.icontains(tag, autoescape=True) for tag in tags))
    rows = tx.connection.execute(select(*columns).where(chosen).order_by(guests.c.vmid, guests.c.id))
    found = list(map(GuestSummary._make, rows.all()))
    if gone and not (vmids or tags):
        tx.read_ahead({("summaries", team): [guest for guest in found if guest.team_id == team] for team in teams})
    return found


def get_guests(tx: Tx, places: Collection[tuple[str, int]]) -> dict[tuple[str, int], Guest]:
    """Return the guests with these scopes and VMIDs; shares its cache with ``proxmox.known_guest``."""

    def read(missing: Collection[tuple[str, int]]) -> dict[tuple[str, int], Guest]:
        scopes: dict[str, list[int]] = {}
        for scope, vmid in missing:
            scopes.setdefault(scope, []).append(vmid)
        queries = (select(guests).where(guests.c.scope == key, guests.c.vmid.in_(some)) for key, some in scopes.items())
        rows = (row for query in queries for row in tx.connection.execute(query).all())
        return {(guest.scope, guest.vmid): guest for guest in starmap(Guest, rows)}

    return tx.found_all("guest", places, read)


def pending(tx: Tx, teams: Collection[str], targets: Collection[str] | None = None) -> dict[TargetId, Pending]:
    """Return the number of pending updates by scope and target, as in ``PatchStatus``; unknown targets are omitted.

    A target is known if a patch order has scanned it, unless its agent was revoked or a run has failed since.
    """
    scanned = select(upkeep.c.scope, upkeep.c.target).join(agents, agents.c.id == upkeep.c.agent_id)
    trusted = upkeep.c.team_id.in_(teams) & upkeep.c.looked_at.is_not(None) & (agents.c.status != "revoked")
    trusted &= upkeep.c.trouble_outcome.is_(None) | upkeep.c.trouble_outcome.not_in(patch_status_store.INCONCLUSIVE)
    if targets is not None:
        trusted &= upkeep.c.target.in_(targets)
    found = {TargetId(row.scope, row.target): NONE for row in tx.connection.execute(scanned.where(trusted))}
    found |= patch_status_store.pending(tx, teams, targets=targets)
    for row in tx.connection.execute(scanned.add_columns(upkeep.c.images).where(trusted, upkeep.c.images.is_not(None))):
        place = TargetId(row.scope, row.target)
        found[place] = replace(found[place], images=row.images["pending"])
    with_applications = scanned.add_columns(upkeep.c.applications).where(trusted, upkeep.c.applications.is_not(None))
    for scope, target, applications in tx.connection.execute(with_applications):
        statuses = patch_status_store.PatchStatus(scope, target, "", applications=applications).application_statuses
        place = TargetId(scope, target)
        found[place] = replace(found[place], applications=sum(one.state == "pending" for one in statuses))
    return found


def systems(tx: Tx, teams: Collection[str]) -> dict[str, str]:
    """Return the distributions of virtual machines by our id, from their guest agents or else their last checks."""
    reported = func.nullif(guests.c.body["guest_agent"]["os_id"].as_string(), "")
    system = func.coalesce(reported, upkeep.c.body["system"]["id"].as_string())
    own_status = (upkeep.c.scope == guests.c.scope) & (upkeep.c.target == "qemu:" + cast(guests.c.vmid, Text))
    chosen = guests.c.team_id.in_(teams) & (guests.c.kind == "qemu")
    query = select(guests.c.id, system.label("system")).outerjoin_from(guests, upkeep, own_status)
    rows = tx.connection.execute(query.where(chosen))
    return {row.id: row.system for row in rows if row.system}


def rebooting(tx: Tx, team_id: str) -> set[tuple[str, str]]:
    """Return the scope and target of each reboot that is under way."""
    query = (
        select(func.coalesce(agents.c.cluster_pk, agents.c.id), operations.c.target)
        .join(agents, agents.c.id == operations.c.agent_id)
        .where(operations.c.status == "running", operations.c.kind == "reboot", operations.c.team_id == team_id)
    )
    return {(scope, target) for scope, target in tx.connection.execute(query)}


def down_guests(tx: Tx, team_id: str) -> dict[TargetId, DownGuest]:
    """Return the team's guests that are not reported as running, by scope and target."""
    query = select(*guests.c["scope", "kind", "vmid", "status", "lock"]).where(
        guests.c.team_id == team_id, guests.c.status != "running", guests.c.gone_at.is_(None)
    )
    rows = tx.connection.execute(query.add_columns(guests.c.body["ha_state"].as_string().label("ha_state")))
    return {
        TargetId(row.scope, f"{row.kind}:{row.vmid}"): DownGuest(row.status, row.lock, row.ha_state) for row in rows
    }
