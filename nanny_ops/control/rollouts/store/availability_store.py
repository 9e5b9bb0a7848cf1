"""Queries that decide whether a host or guest may go down. The statements are built once: each order needs them."""

from datetime import datetime
from itertools import starmap
from typing import Any, NamedTuple

from sqlalchemy import Text, bindparam, cast, func, select

from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import agents, operations
from nanny_ops.control.db.tables.proxmox import clusters, guests, nodes, reporters
from nanny_ops.control.db.tables.rollout import rollout_targets, rollouts
from nanny_ops.control.fleet.store.patch_status_store import target_key
from nanny_ops.control.fleet.store.selection_store import GuestSummary, cached_summaries
from nanny_ops.control.rollouts.store.rollout_store import IS_OPEN, TARGETS, Target, to_target
from nanny_ops.protocol.operation import OPEN

#: Stands for the kind of an upgrade that has failed, and waits for a repair.
REPAIR = "repair"
_TEAM, _SCOPE = bindparam("team", type_=Text), bindparam("scope", type_=Text)
_AGENT = bindparam("agent", type_=Text)
_AGENT_SCOPE = func.coalesce(agents.c.cluster_pk, agents.c.id)
_ACTIVE = (agents.c.team_id == _TEAM) & (agents.c.status != "revoked")
_HOSTS = (
    agent_store.ALL.add_columns(reporters.c.node, reporters.c.heard_at)
    .outerjoin(reporters, reporters.c.agent_id == agents.c.id)
    .where(_ACTIVE, _AGENT_SCOPE == _SCOPE)
    .order_by(reporters.c.heard_at)
)
_GUESTS = select(*(guests.c[name] for name in GuestSummary._fields)).where(
    guests.c.scope == _SCOPE, guests.c.gone_at.is_(None)
)
_LOCKED = select(*guests.c["vmid", "name", "node", "lock"]).where(
    guests.c.scope == _SCOPE, guests.c.gone_at.is_(None), guests.c.lock != ""
)
_TAGGED = (
    select(guests.c.scope)
    .where(guests.c.team_id == _TEAM, guests.c.tags != "", guests.c.tags.icontains(bindparam("tag")))
    .union(select(_AGENT_SCOPE).where(_ACTIVE, cast(agents.c.tags, Text).icontains(bindparam("tag"))))
)
_CLUSTER = select(clusters.c.quorate, clusters.c.nodes, clusters.c.body["ha"]).where(clusters.c.id == _SCOPE)
_HELD = (
    select(operations.c.id, operations.c.team_id, operations.c.kind, operations.c.target, operations.c.agent_id)
    .add_columns(_AGENT_SCOPE.label("scope"), operations.c.request["mode"].as_string().label("mode"))
    .add_columns(operations.c.request[("repair_wait", "until")].as_string().label("repair_until"))
    .join(agents, agents.c.id == operations.c.agent_id)
    .where(operations.c.held_until > bindparam("now"))
)
_REHEARSED = select(operations.c.request["clone_only"].as_boolean(), operations.c.request["mode"].as_string()).where(
    operations.c.agent_id == bindparam("agent"),
    operations.c.status.in_(OPEN),
    operations.c.request["rehearse"].as_boolean(),
)
#: Probes that a stopped rollout will not make must not hold up others.
_WORKING = rollout_targets.c.operation_id.in_(
    select(rollouts.c.operation_id).where(rollouts.c.team_id == _TEAM, rollouts.c.state == "running")
)
_UNSETTLED = TARGETS.where(
    rollout_targets.c.operation_id.in_(select(rollouts.c.operation_id).where(rollouts.c.team_id == _TEAM, IS_OPEN)),
    rollout_targets.c.state.in_(("pending", "running", "failed")),
    (rollout_targets.c.state != "pending") | ((rollout_targets.c.step == "probe") & _WORKING),
)
_WAITS_NEAR = select(rollout_targets.c.position).where(
    rollout_targets.c.operation_id == rollouts.c.operation_id,
    rollout_targets.c.state == "pending",
    rollout_targets.c.reason != "",
    rollout_targets.c.scope == select(reporters.c.scope).where(reporters.c.agent_id == _AGENT).scalar_subquery(),
)
_WAITING = select(rollouts.c.operation_id).where(
    rollouts.c.team_id == _TEAM, rollouts.c.state == "running", _WAITS_NEAR.exists()
)


class Host(NamedTuple):
    """An agent with its node and the time of its last inventory; both are None without Proxmox VE."""

    agent: Agent
    node: str | None
    heard_at: datetime | None


class ClusterState(NamedTuple):
    """Whether a cluster has quorum, its number of nodes, and its HA status if that is known."""

    quorate: int
    size: int
    ha: list[dict[str, Any]] | None


class LockedGuest(NamedTuple):
    """A guest with the lock of Proxmox VE, such as ``backup``."""

    vmid: int
    name: str
    node: str
    lock: str


def locked_guests(tx: Tx, scope: str) -> list[LockedGuest]:
    """Return the guests of a scope that were locked at their last report."""
    return list(starmap(LockedGuest, tx.connection.execute(_LOCKED, {"scope": scope}).all()))


def hosts(tx: Tx, team_id: str, scope: str) -> list[Host]:
    """Return the agents of a scope, the most recently seen one last."""
    rows = tx.connection.execute(_HOSTS, {"team": team_id, "scope": scope}).all()
    return [Host(Agent(*row[:-2]), *row[-2:]) for row in rows]


def guests_of(tx: Tx, team_id: str, scope: str) -> list[GuestSummary]:
    """Return the guests of a scope, without templates."""
    if (cached := cached_summaries(tx, team_id)) is not None:
        return [guest for guest in cached if guest.scope == scope and guest.gone_at is None and not guest.template]
    found = map(GuestSummary._make, tx.connection.execute(_GUESTS, {"scope": scope}).all())
    return [guest for guest in found if guest.team_id == team_id and not guest.template]


def scopes_with_tag(tx: Tx, team_id: str, tag: str) -> list[str]:
    """Return the scopes in which a host or guest may have a tag."""
    pattern = "".join(char if char.isascii() and char.isalnum() else "%" for char in tag)
    return list(tx.connection.execute(_TAGGED, {"team": team_id, "tag": pattern}).scalars())


def tags_in_use(tx: Tx, team_id: str) -> tuple[list[tuple[str, str]], list[tuple[str, list[str]]]]:
    """Return scope and tags of a team's guests, and of its hosts."""
    of_guests = select(guests.c.scope, guests.c.tags).where(guests.c.team_id == team_id, guests.c.tags != "")
    of_hosts = select(_AGENT_SCOPE, agents.c.tags).where(_ACTIVE)
    cached = cached_summaries(tx, team_id)
    return (
        list(tx.connection.execute(of_guests).tuples())
        if cached is None
        else [(guest.scope, guest.tags) for guest in cached],
        [(row[0], row[1]) for row in tx.connection.execute(of_hosts, {"team": team_id}).all()],
    )


def cluster(tx: Tx, scope: str) -> ClusterState | None:
    """Return the state of a cluster; None for the scope of a standalone host."""
    row = tx.connection.execute(_CLUSTER, {"scope": scope}).first()
    return None if row is None else ClusterState(*row)


def votes(tx: Tx, scope: str) -> dict[str, tuple[int, bool]]:
    """Return for each node of a cluster its votes, and whether it is known to be online."""
    columns = (nodes.c.name, nodes.c.body["votes"].as_integer(), nodes.c.online, nodes.c.unknown_since)
    rows = tx.connection.execute(select(*columns).where(nodes.c.scope == scope, nodes.c.gone_at.is_(None)))
    return {name: (1 if own is None else own, bool(online) and unknown is None) for name, own, online, unknown in rows}


def targets_in_change(tx: Tx, team_id: str, now: datetime) -> dict[tuple[str, str], str]:
    """Return the targets that an order is changing, or may still be, each with its kind or :data:`REPAIR`."""
    return {
        (row.scope, target_key(row.agent_id, row.target)): REPAIR if row.repair_until else row.kind
        for row in tx.connection.execute(_HELD, {"now": now})
        if row.team_id == team_id and row.mode != "dry-run"
    }


def has_rehearsal(tx: Tx, agent_id: str, *, only_tries: bool) -> bool:
    """Return whether an agent has an open try on a clone or, without ``only_tries``, an open rehearsed patch."""
    rows = tx.connection.execute(_REHEARSED, {"agent": agent_id}).all()
    return any(is_try or (mode == "apply" and not only_tries) for is_try, mode in rows)


def rollouts_waiting_near(tx: Tx, team_id: str, agent_id: str) -> list[str]:
    """Return the running rollouts in which a target in an agent's scope waits for something."""
    return list(tx.connection.execute(_WAITING, {"team": team_id, "agent": agent_id}).scalars())


def busy_in_rollouts(tx: Tx, team_id: str) -> list[Target]:
    """Return the targets of unfinished rollouts that have an open order, await their probes or have failed."""
    return list(map(to_target, tx.connection.execute(_UNSETTLED, {"team": team_id}).all()))
