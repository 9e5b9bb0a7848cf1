"""The versions that targets were offered: since when, and whether a patch with one was rolled back."""

from collections.abc import Collection
from datetime import datetime
from typing import NamedTuple

from sqlalchemy import bindparam, delete, select, update

from nanny_ops.control.db.columns import upsert
from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import packages
from nanny_ops.control.db.tables.package import offered_versions as offered

#: Names in one query.
CHUNK = 500
Version = tuple[str, str]


class RolledBack(NamedTuple):
    """A version that an order has rolled back, and a target on which it is pending."""

    team_id: str
    name: str
    version: str
    order_id: str
    agent_id: str
    target: str
    security: bool | None


def remember(tx: Tx, team_id: str, versions: Collection[Version], now: datetime) -> None:
    """Record names with versions as seen now, unless they were seen before."""
    # In one order, so that two results cannot wait for each other.
    rows = [{"team_id": team_id, "name": name, "version": version} for name, version in sorted(versions)]
    if rows:
        statement = upsert(offered, tx.connection.dialect.name).values(first_seen_at=now)
        tx.connection.execute(statement.on_conflict_do_nothing(), rows)


def mark_rolled_back(tx: Tx, team_id: str, versions: Collection[Version], order_id: str, now: datetime) -> None:
    """Record that an order has rolled these versions back."""
    chosen = (offered.c.name == bindparam("package")) & (offered.c.version == bindparam("new"))
    statement = update(offered).where(chosen, offered.c.team_id == team_id)
    if rows := [{"package": name, "new": version} for name, version in sorted(versions)]:
        tx.connection.execute(statement.values(rolled_back_at=now, rolled_back_by=order_id), rows)


def first_seen(tx: Tx, team_id: str, names: Collection[str]) -> dict[str, dict[str, datetime]]:
    """Return when each version of some packages was first seen, by name; the latest comes first."""
    found: dict[str, dict[str, datetime]] = {name: {} for name in names}
    query = select(offered.c.name, offered.c.version, offered.c.first_seen_at).where(offered.c.team_id == team_id)
    ordered = sorted(names)
    for start in range(0, len(ordered), CHUNK):
        some = query.where(offered.c.name.in_(ordered[start : start + CHUNK]))
        for name, version, at in tx.connection.execute(some.order_by(offered.c.first_seen_at.desc())):
            found[name][version] = at
    return found


def rolled_back(tx: Tx, teams: Collection[str], since: datetime) -> list[RolledBack]:
    """Return the versions that were rolled back since a time, once for each target on which they are pending."""
    recent = select(offered.c.team_id, offered.c.name, offered.c.version, offered.c.rolled_back_by).where(
        offered.c.team_id.in_(teams), offered.c.rolled_back_at >= since
    )
    if tx.connection.execute(recent.limit(1)).first() is None:
        return []
    same = (packages.c.team_id == offered.c.team_id) & (packages.c.name == offered.c.name)
    waits = (packages.c.candidate == offered.c.version) & (packages.c.installed != packages.c.candidate)
    query = recent.add_columns(*packages.c["agent_id", "target", "security"]).join(packages, same & waits)
    return [RolledBack(*row) for row in tx.connection.execute(query.order_by(offered.c.name, offered.c.version))]


def delete_old(tx: Tx, before: datetime) -> None:
    """Delete the versions that were first seen before a time."""
    tx.connection.execute(delete(offered).where(offered.c.first_seen_at < before))
