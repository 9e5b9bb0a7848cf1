"""Which reports are current: those of an agent that is revoked, silent or in another cluster are not."""

from collections import defaultdict
from collections.abc import Iterable
from datetime import datetime, timedelta
from functools import cache
from typing import Any, Literal

from sqlalchemy import ColumnElement, Executable, FromClause, Table, bindparam, func, or_, select, true

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import agents
from nanny_ops.control.db.tables.proxmox import clusters, facts, guests, nodes, reporters, scopes, storages
from nanny_ops.protocol.agents.enrollment import OFFLINE_AFTER

Noun = Literal["cluster", "node", "guest", "storage"]
SILENCE = timedelta(seconds=OFFLINE_AFTER)
TABLES: dict[Noun, Table] = {"cluster": clusters, "node": nodes, "guest": guests, "storage": storages}
#: Maximum number of objects that one query names.
CHUNK = 500
#: Made once, since an alias copies each column of its table.
_ALIASES = agents.alias(), reporters.alias(), scopes.alias()


def is_unreported(table: Table, now: datetime) -> ColumnElement[bool]:
    """Return the condition under which no agent reports a cluster, node, guest or storage any more.

    An agent reports its own node, and the rest of its cluster while it is the cluster's reporter. That ends
    when it is revoked or silent, has joined another cluster, or keeps reporting without cluster-wide data.
    """
    return _is_unreported_since(table, now - SILENCE)


def _is_unreported_since(table: Table, since: datetime | ColumnElement[datetime]) -> ColumnElement[bool]:
    reporting, last, place = _ALIASES
    key = table.c.id if table is clusters else table.c.scope
    responsive = or_(reporting.c.last_seen.is_(None), reporting.c.last_seen >= since)
    is_here = func.coalesce(reporting.c.cluster_pk, reporting.c.id) == key
    speaks = (place.c.speaker == reporting.c.id) & (place.c.speaker_until >= last.c.heard_at)
    by_right = or_(last.c.agent_id.is_(None), place.c.speaker.is_(None), speaks)
    if table is not clusters:
        by_right = or_(by_right, last.c.node == (table.c.name if table is nodes else table.c.node))
    found = (
        select(reporting.c.id)
        .select_from(
            reporting.outerjoin(last, last.c.agent_id == reporting.c.id).outerjoin(
                place, place.c.scope == func.coalesce(reporting.c.cluster_pk, reporting.c.id)
            )
        )
        .where((reporting.c.id == table.c.reported_by) & (reporting.c.status != "revoked") & responsive & is_here)
        .where(by_right & (~_is_storage_unlisted(last) if table is storages else true()))
        .correlate(table)
    )
    return ~found.exists()


def _is_storage_unlisted(last: FromClause) -> ColumnElement[bool]:
    """Return the condition under which a storage is missing from a report whose agent says that it cannot see all."""
    blind = facts.c.section.in_(("rights", "resources", "storages")) & (facts.c.object == "")
    blind &= (facts.c.agent_id == last.c.agent_id) & facts.c.state.in_(("forbidden", "failed", "stale"))
    return (last.c.heard_at > storages.c.updated_at) & select(facts.c.agent_id).where(blind).exists()


def unreported_ids(tx: Tx, noun: Noun, resources: Iterable[Any], now: datetime) -> set[str]:
    """Return the ids of those objects that no agent reports any more.

    Guests with the same node and reporter share the answer, so it is queried once for all of them.
    """
    groups = defaultdict[tuple[str, ...], list[str]](list)
    for resource in resources:
        groups[_reporting_key(noun, resource)].append(resource.id)
    first = {ids[0]: ids for ids in groups.values()}
    found: set[str] = set()
    requested = sorted(first)
    for start in range(0, len(requested), CHUNK):
        values = {"ids": requested[start : start + CHUNK], "since": now - SILENCE}
        for key in tx.connection.execute(_unreported_among(noun), values).scalars():
            found.update(first[key])
    return found


@cache
def _unreported_among(noun: Noun) -> Executable:
    """Build the query once: that takes longer than running it."""
    table = TABLES[noun]
    chosen = table.c.id.in_(bindparam("ids", expanding=True)) & _is_unreported_since(table, bindparam("since"))
    return select(table.c.id).where(chosen)


def _reporting_key(noun: Noun, resource: Any) -> tuple[str, ...]:
    """Return what decides whether an object is still reported; clusters and storages are judged one by one."""
    return (resource.scope, resource.node, resource.reported_by) if noun == "guest" else (resource.id,)
