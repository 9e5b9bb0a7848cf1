"""The targets whose scheduled check may be due, so that the rest of a fleet is not read each minute."""

from collections.abc import Collection, Iterator
from datetime import datetime
from typing import Any, NamedTuple

from sqlalchemy import ColumnElement, Select, Text, cast, exists, func, literal, or_, select, union_all

from nanny_ops.control.agents.store.reporting_agents_store import SILENCE
from nanny_ops.control.db.columns import as_number
from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import agents, duplicates, operations
from nanny_ops.control.db.tables.patch import upkeep
from nanny_ops.control.db.tables.proxmox import guests, reporters
from nanny_ops.control.fleet.installed import CHECK_DUE
from nanny_ops.protocol.agents.dialect import API_V1
from nanny_ops.protocol.operation import OPEN
from nanny_ops.protocol.text.clock import micros

_SCOPE = func.coalesce(agents.c.cluster_pk, agents.c.id)
_LOOKED, _TRIED = (func.coalesce(as_number(upkeep.c[name]), 0) for name in ("looked_at", "tried_at"))


class Candidate(NamedTuple):
    """A host or a running guest, with the agent that can check it; ``kind`` is host, lxc or qemu."""

    agent_id: str
    enrolled_at: datetime
    scope: str
    kind: str
    vmid: int
    looked_at: datetime | None
    tried_at: datetime | None
    #: Whether its status asks for a check at once.
    is_wanted: bool | None
    #: Whether its last check succeeded and the agent of that check has gone silent since.
    is_lost: bool


class Search(NamedTuple):
    """Whose targets are wanted, and since when a check counts as recent."""

    #: NannyAgent does not check, nor do agents of these versions or with an open order of this author.
    outdated_versions: Collection[str]
    author: str
    #: Agents that have joined after this time are new; either they are wanted, or all others.
    new_since: datetime
    of_new: bool
    recent_since: datetime


def candidates(tx: Tx, search: Search, now: datetime) -> Iterator[Candidate]:
    """Yield the targets without a recent check, or whose last one does not count; the longest unchecked first."""
    newer, other = reporters.alias(), agents.alias()
    replaced = exists().where(
        (newer.c.scope == reporters.c.scope) & (newer.c.node == reporters.c.node),
        (newer.c.heard_at > reporters.c.heard_at) & (other.c.id == newer.c.agent_id) & (other.c.status != "revoked"),
    )
    on_node = (
        _targets(guests.c.kind, guests.c.vmid, now)
        .join(reporters, (reporters.c.agent_id == agents.c.id) & (reporters.c.scope == _SCOPE))
        .join(guests, (guests.c.scope == reporters.c.scope) & (guests.c.node == reporters.c.node))
        .outerjoin(upkeep, _status_of(guests.c.kind + ":" + cast(guests.c.vmid, Text)))
        .where(guests.c.status == "running", guests.c.template.is_not(True), ~replaced)
        .where(guests.c.unknown_since.is_(None), guests.c.gone_at.is_(None))
    )
    hosts = _targets(literal("host"), literal(0), now).outerjoin(upkeep, _status_of("host:" + agents.c.id))
    recent = micros(search.recent_since)
    may_be_due = or_((recent >= _LOOKED) & (recent >= _TRIED), _names(upkeep.c.body, CHECK_DUE), _is_lost(now))
    found = union_all(*(query.where(_can_check(search, now), may_be_due) for query in (hosts, on_node)))
    for row in tx.connection.execute(found.order_by("tried", "hostname", "agent_id", "vmid")):
        yield Candidate._make(row[: len(Candidate._fields)])


def _targets(kind: ColumnElement[str], vmid: ColumnElement[int], now: datetime) -> Select[Any]:
    """Select the fields of a candidate, and then those by which they are sorted."""
    columns: list[ColumnElement[Any]] = [
        *(agents.c.id.label("agent_id"), agents.c.created_at, _SCOPE),
        *(kind, vmid.label("vmid"), upkeep.c.looked_at, upkeep.c.tried_at),
        *(_names(upkeep.c.body, CHECK_DUE), _is_lost(now), _TRIED.label("tried"), agents.c.hostname.label("hostname")),
    ]
    return select(*columns).select_from(agents)


def _status_of(target: ColumnElement[str]) -> ColumnElement[bool]:
    return (upkeep.c.scope == _SCOPE) & (upkeep.c.target == target)


def _can_check(search: Search, now: datetime) -> ColumnElement[bool]:
    is_new = agents.c.created_at > search.new_since
    busy = select(operations.c.agent_id).where(
        operations.c.created_by == search.author, operations.c.status.in_(OPEN), operations.c.agent_id.is_not(None)
    )
    doubled = select(duplicates.c.agent_id).where(duplicates.c.until.is_(None) | (duplicates.c.until > now))
    return (
        (is_new if search.of_new else ~is_new)
        & (agents.c.status != "revoked")
        & (agents.c.last_seen >= now - SILENCE)
        & (agents.c.dialect == API_V1)
        & agents.c.version.not_in(search.outdated_versions)
        & agents.c.id.not_in(busy)
        & agents.c.id.not_in(doubled)
    )


def _is_lost(now: datetime) -> ColumnElement[bool]:
    scanner = agents.alias()
    silent = or_(scanner.c.status == "revoked", scanner.c.last_seen.is_(None), scanner.c.last_seen < now - SILENCE)
    return (_LOOKED >= _TRIED) & func.coalesce(upkeep.c.agent_id, "").in_(select(scanner.c.id).where(silent))


def _names(column: ColumnElement[Any], word: str) -> ColumnElement[bool]:
    """Return whether a JSON column has a key or a text; PostgreSQL's JSON operators fail on an escaped NUL."""
    return cast(column, Text).contains(f'"{word}"', autoescape=True)
