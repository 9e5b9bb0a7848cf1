"""Queries that decide whether a host or guest may go down. The statements are built once: each order needs them."""

from dataclasses import dataclass, field, replace
from datetime import datetime
from itertools import starmap
from typing import Any, NamedTuple

import msgspec
from sqlalchemy import Text, bindparam, cast, func, select

from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import agents, operations
from nanny_ops.control.db.tables.proxmox import clusters, guests, nodes, reporters
from nanny_ops.control.db.tables.rollout import rollout_targets, rollouts
from nanny_ops.control.db.tables.schedule import schedules
from nanny_ops.control.fleet.store.patch_status_store import target_key
from nanny_ops.control.fleet.store.selection_store import GuestSummary, cached_summaries
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.protocol.operation import OPEN
from nanny_ops.protocol.rollout import FINAL_STATES
from nanny_ops.protocol.selection import Select

#: Stands for the kind of an upgrade that has failed, and waits for a repair.
REPAIR = "repair"
_TEAM, _SCOPE = bindparam("team", type_=Text), bindparam("scope", type_=Text)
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
#: Probes that a stopped rollout will not make must not hold up others.
_WORKING = rollout_targets.c.operation_id.in_(
    select(rollouts.c.operation_id).where(rollouts.c.team_id == _TEAM, rollouts.c.state == "running")
)
_IS_OPEN = rollouts.c.state.not_in(FINAL_STATES)
_UNSETTLED = select(*rollout_targets.c["scope", "target", "state", "step", "verdict"]).where(
    rollout_targets.c.operation_id.in_(select(rollouts.c.operation_id).where(rollouts.c.team_id == _TEAM, _IS_OPEN)),
    rollout_targets.c.state.in_(("pending", "running", "failed")),
    (rollout_targets.c.state != "pending") | ((rollout_targets.c.step == "probe") & _WORKING),
)
_MAINTENANCES = select(operations.c.result["scope"].as_string(), operations.c.result["state"].as_string()).where(
    operations.c.team_id == _TEAM, operations.c.kind == "maintenance", operations.c.status.in_(OPEN)
)
_INSTALLS = (schedules.c.team_id == _TEAM) & (schedules.c.request[("policy", "mode")].as_string() == "apply")
_SERVICE_TAGS = select(schedules.c.request["service_tags"]).where(_INSTALLS)
_SCHEDULES = select(schedules.c.window_id, schedules.c.request).where(_INSTALLS).order_by(schedules.c.name)


@dataclass(frozen=True, kw_only=True)
class ScheduleLimits:
    """The targets of a schedule that installs updates, its window and its minimum age."""

    name: str
    window_id: str
    select: Select = field(default_factory=Select)
    exclude: Select = field(default_factory=Select)
    min_age_hours: int = 0


class UnsettledTarget(NamedTuple):
    """A target of an unfinished rollout."""

    scope: str
    target: str
    state: str
    step: str
    verdict: dict[str, Any] | None

    @property
    def place(self) -> TargetId:
        """Return scope and target."""
        return TargetId(self.scope, self.target)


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


def targets_in_change(tx: Tx, team_id: str, now: datetime) -> dict[TargetId, str]:
    """Return the targets that an order is changing, or may still be, each with its kind or :data:`REPAIR`."""
    return {
        TargetId(row.scope, target_key(row.agent_id, row.target)): REPAIR if row.repair_until else row.kind
        for row in tx.connection.execute(_HELD, {"now": now})
        if row.team_id == team_id and row.mode != "dry-run"
    }


def busy_in_rollouts(tx: Tx, team_id: str) -> list[UnsettledTarget]:
    """Return the targets of unfinished rollouts that have an open order, await their probes or have failed."""
    return list(starmap(UnsettledTarget, tx.connection.execute(_UNSETTLED, {"team": team_id}).all()))


def maintenance_states(tx: Tx, team_id: str) -> dict[str, str]:
    """Return the state of each maintenance that holds a node, by the scope of that node."""
    return {scope: state for scope, state in tx.connection.execute(_MAINTENANCES, {"team": team_id}) if scope}


def service_tags_of_schedules(tx: Tx, team_id: str) -> set[str]:
    """Return the patterns of service tags in the schedules that install updates."""
    lists = tx.connection.execute(_SERVICE_TAGS, {"team": team_id}).scalars()
    return {pattern for patterns in lists for pattern in patterns or ()}


def schedule_limits(tx: Tx, team_id: str) -> list[ScheduleLimits]:
    """Return the limits of the schedules that install updates."""
    found = []
    for window_id, request in tx.connection.execute(_SCHEDULES, {"team": team_id}):
        limits = msgspec.convert({**request, "window_id": window_id}, ScheduleLimits)
        if request.get("maintenance") is not None:
            limits = replace(limits, select=replace(limits.select, kinds=["host"]))
        found.append(limits)
    return found
