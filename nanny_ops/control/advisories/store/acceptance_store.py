"""Accepted risks."""

from collections.abc import Collection
from dataclasses import dataclass
from datetime import datetime

from sqlalchemy import insert, select, update

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.advisory import cve_acceptances


@dataclass(frozen=True)
class Acceptance:
    """A CVE that is accepted on one target, or with an empty ``target_id`` on all of its team."""

    id: str
    team_id: str
    cve: str
    target_id: str
    target_name: str
    reason: str
    #: The e-mail address of the user.
    created_by: str
    created_at: datetime
    until: datetime
    removed_at: datetime | None = None


def add(tx: Tx, row: Acceptance) -> None:
    """Write a new acceptance."""
    tx.connection.execute(insert(cve_acceptances), vars(row))


def remove(tx: Tx, key: str, now: datetime) -> None:
    """Mark an acceptance as ended."""
    tx.connection.execute(update(cve_acceptances).where(cve_acceptances.c.id == key).values(removed_at=now))


def of_teams(tx: Tx, teams: Collection[str], active_at: datetime | None = None) -> list[Acceptance]:
    """Return the acceptances of some teams, newest first; with ``active_at`` only those in effect then."""
    query = select(cve_acceptances).where(cve_acceptances.c.team_id.in_(teams))
    if active_at is not None:
        query = query.where(cve_acceptances.c.removed_at.is_(None), cve_acceptances.c.until > active_at)
    rows = tx.connection.execute(query.order_by(cve_acceptances.c.created_at.desc(), cve_acceptances.c.id))
    return [Acceptance(**row._mapping) for row in rows]
