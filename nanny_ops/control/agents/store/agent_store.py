"""Agents."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, fields
from datetime import datetime
from functools import cache
from typing import Any

import msgspec
from sqlalchemy import ColumnElement, Executable, bindparam, exists, func, insert, select, update

from nanny_ops.control.db.tables.core import agents, metrics
from nanny_ops.control.db.tables.proxmox import clusters, nodes
from nanny_ops.control.db.transaction import RowWrite, Tx, has_prefix, total_of
from nanny_ops.protocol.agents.dialect import API_V1, Dialect
from nanny_ops.protocol.agents.kernels import NodeKernels
from nanny_ops.protocol.kernel_trial import KernelPin

#: Update the time of an agent's last report: parameters ``agent`` and ``seen``, for ``Database.append``.
SEEN = update(agents).where(agents.c.id == bindparam("agent")).values(last_seen=bindparam("seen"))
#: The same with the parameter ``kernel``.
SEEN_WITH_KERNEL = SEEN.values(kernel_version=bindparam("kernel"))


@dataclass(frozen=True)
class Agent:
    """One enrolled agent; ``status`` is active or revoked."""

    id: str
    team_id: str
    hostname: str
    platform: str
    platform_family: str
    version: str
    primary_ip: str
    kernel_version: str
    os_type: str
    all_ips: list[str]
    status: str
    created_at: datetime
    enrolled_by: str | None = None
    cluster_pk: str | None = None
    last_seen: datetime | None = None
    revoked_at: datetime | None = None
    tags: list[str] = field(default_factory=list)
    attempt: str | None = None
    dialect: Dialect = API_V1
    stream_seen_at: datetime | None = None
    enrolled_as: str | None = None
    #: The fields of ``NodeKernels``, as last reported.
    kernels: dict[str, Any] | None = None

    @property
    def node_kernels(self) -> NodeKernels | None:
        """Return the kernels of its node; None if it has never reported them."""
        return None if self.kernels is None else msgspec.convert(self.kernels, NodeKernels)

    @property
    def kernel_pin(self) -> KernelPin | None:
        """Return the kernel pin that nanny-ops has set on its node."""
        return kernels.pin if (kernels := self.node_kernels) else None


#: Built once, with the columns in the order of the fields: reading a row by names takes twice as long.
ALL = select(*(agents.c[column.name] for column in fields(Agent)))
BY_AGENT_ID = ALL.where(agents.c.id == bindparam("agent"))
BY_AGENT_IDS = ALL.where(agents.c.id.in_(bindparam("ids", expanding=True)))


def add(tx: Tx, agent: Agent) -> None:
    """Write a new agent."""
    tx.connection.execute(insert(agents).values(**vars(agent)))


def get(tx: Tx, agent_id: str, teams: Collection[str]) -> Agent | None:
    """Find an agent of one of these teams."""
    found = find(tx, agent_id)
    return found if found is not None and found.team_id in teams else None


def find(tx: Tx, agent_id: str) -> Agent | None:
    """Find an agent of any team; only for requests that this agent has authenticated."""
    return _agent(tx.connection.execute(BY_AGENT_ID, {"agent": agent_id}).first())


def by_attempt(tx: Tx, attempt: str) -> Agent | None:
    """Find the agent that an attempt to enroll by token created; only for requests with that token."""
    return _agent(tx.connection.execute(ALL.where(agents.c.attempt == attempt)).first())


def get_many(tx: Tx, ids: Collection[str]) -> dict[str, Agent]:
    """Return agents by id, of any team; only for the reporters of objects that were found by team."""
    rows = tx.connection.execute(BY_AGENT_IDS, {"ids": list(ids)}).all()
    return {row.id: Agent(*row) for row in rows}


def page(
    tx: Tx, teams: Collection[str], limit: int, offset: int, hostname: str = "", id_prefix: str = ""
) -> tuple[list[Agent], int]:
    """Return a page of the teams' agents by name, optionally by host name, and the total number."""
    condition: ColumnElement[bool] = agents.c.team_id.in_(teams)
    if hostname:
        condition &= agents.c.hostname == hostname
    if id_prefix:
        condition &= has_prefix(agents.c.id, "agent", id_prefix)
    rows = tx.connection.execute(
        ALL.where(condition).order_by(agents.c.hostname, agents.c.id).limit(limit).offset(offset)
    ).all()
    return [Agent(*row) for row in rows], total_of(tx, agents, condition, len(rows), limit, offset)


def of_teams(tx: Tx, teams: Collection[str]) -> Sequence[Agent]:
    """Return all agents of some teams by name; a transaction that only reads does so once."""
    query = ALL.where(agents.c.team_id.in_(teams)).order_by(agents.c.hostname, agents.c.id)
    return tx.found(("agents of", *teams), lambda: [Agent(*row) for row in tx.connection.execute(query).all()])


def is_name_taken(tx: Tx, team_id: str, hostname: str) -> bool:
    """Return whether an agent of a team has a host name and is not revoked."""
    same = exists().where(agents.c.team_id == team_id, func.lower(agents.c.hostname) == hostname.lower())
    return bool(tx.connection.execute(select(same.where(agents.c.status != "revoked"))).scalar())


def hostnames(tx: Tx, team_id: str) -> list[str]:
    """Return the host name of each agent of a team that is not revoked."""
    query = select(agents.c.hostname).where(agents.c.team_id == team_id, agents.c.status != "revoked")
    return list(tx.connection.execute(query).scalars())


def hostnames_without_node(tx: Tx, cluster_pk: str) -> list[str]:
    """Return the host names of the active agents that have reported no node, in the team of a cluster."""
    teams = select(clusters.c.team_id).where(clusters.c.id == cluster_pk)
    is_new = agents.c.cluster_pk.is_(None) & ~exists().where(nodes.c.scope == agents.c.id)
    query = select(agents.c.hostname).where(agents.c.team_id.in_(teams), agents.c.status == "active", is_new)
    return list(tx.connection.execute(query).scalars())


def versions(tx: Tx) -> list[str]:
    """Return the versions that the agents of all teams have reported."""
    return list(tx.connection.execute(select(agents.c.version).distinct()).scalars())


def list_teams(tx: Tx) -> list[str]:
    """Return the teams that have agents."""
    return list(tx.connection.execute(select(agents.c.team_id).distinct().order_by(agents.c.team_id)).scalars())


def last_seen_of_team(tx: Tx, team_id: str) -> datetime | None:
    """Return when an active agent of a team last reported; None if none ever has."""
    reporting = (agents.c.team_id == team_id) & (agents.c.status == "active") & agents.c.last_seen.is_not(None)
    query = select(agents.c.last_seen).where(reporting).order_by(agents.c.last_seen.desc()).limit(1)
    return tx.connection.execute(query).scalar()


def of_cluster(tx: Tx, cluster_pk: str, team_id: str) -> list[Agent]:
    """Return the agents of a team's cluster by name, including revoked ones."""
    condition = (agents.c.cluster_pk == cluster_pk) & (agents.c.team_id == team_id)
    rows = tx.connection.execute(ALL.where(condition).order_by(agents.c.hostname, agents.c.id))
    return [Agent(*row) for row in rows]


def in_scopes(tx: Tx, teams: Collection[str], scopes: Collection[str]) -> list[Agent]:
    """Return the teams' agents in some scopes by name: those of a cluster, or a standalone one by its id."""
    condition = agents.c.team_id.in_(teams) & func.coalesce(agents.c.cluster_pk, agents.c.id).in_(scopes)
    return [Agent(*row) for row in tx.connection.execute(ALL.where(condition).order_by(agents.c.hostname, agents.c.id))]


def description(agent_id: str, values: Mapping[str, Any], as_of: datetime | None) -> RowWrite:
    """Return the write that changes fields of an agent; with ``as_of``, only if it has no later reading."""
    row = {"agent": agent_id, "as_of": as_of, **{f"new_{name}": value for name, value in values.items()}}
    return _describe(tuple(values)), row


@cache
def _describe(names: tuple[str, ...]) -> Executable:
    later = exists().where(metrics.c.agent_id == agents.c.id, metrics.c.at > bindparam("as_of"))
    statement = update(agents).where(agents.c.id == bindparam("agent"), ~later)
    return statement.values({name: bindparam(f"new_{name}") for name in names})


def change(tx: Tx, agent_id: str, **values: Any) -> None:
    """Change fields of an agent."""
    tx.connection.execute(update(agents).where(agents.c.id == agent_id).values(**values))


def _agent(row: Sequence[Any] | None) -> Agent | None:
    return None if row is None else Agent(*row)
