"""Queries of the history of vulnerabilities, for deadlines and reports."""

from collections.abc import Collection, Mapping
from datetime import datetime
from itertools import starmap
from typing import NamedTuple

from sqlalchemy import exists, false, func, or_, select, tuple_

from nanny_ops.control.advisories.store.exposure_store import Exposure
from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.advisory import cve_acceptances, exposures
from nanny_ops.control.db.tables.core import operations, package_changes
from nanny_ops.control.fleet.store.inventory_store import chunks

#: The key of the deadline for exploited vulnerabilities, beside those of severities.
EXPLOITED = "exploited"
_ROW, _ACCEPTED = exposures.c, cve_acceptances.c
#: One vulnerability. The name tells a guest from a deleted one whose VMID, and so whose id, it has got.
_KEY = (_ROW.target_id, _ROW.name, _ROW.cve, _ROW.package)


class Overdue(NamedTuple):
    """A CVE, and the number of hosts and guests on which it is overdue."""

    cve: str
    targets: int


def overdue(
    tx: Tx, teams: Collection[str], limits: Mapping[str, datetime], now: datetime, except_targets: Collection[str] = ()
) -> list[Overdue]:
    """Return what is open and not accepted, and has had a fix since before the limit for its severity."""
    late = (
        (_ROW.exploited if name == EXPLOITED else _ROW.severity == name) & (_ROW.fixable_at < limit)
        for name, limit in limits.items()
    )
    accepted = exists().where(
        _ACCEPTED.team_id == _ROW.team_id,
        _ACCEPTED.cve == _ROW.cve,
        (_ACCEPTED.target_id == "") | (_ACCEPTED.target_id == _ROW.target_id),
        _ACCEPTED.removed_at.is_(None),
        _ACCEPTED.until > now,
    )
    query = select(_ROW.cve, func.count(_ROW.target_id.distinct())).group_by(_ROW.cve)
    query = query.where(_ROW.closed_at.is_(None), _ROW.team_id.in_(teams), or_(false(), *late), ~accepted)
    query = query.where(_ROW.target_id.not_in(except_targets))
    return list(starmap(Overdue, tx.connection.execute(query.order_by(func.min(_ROW.fixable_at), _ROW.cve))))


def open_between(tx: Tx, teams: Collection[str], since: datetime, until: datetime, **equal: str) -> list[Exposure]:
    """Return the exposures of the vulnerabilities that were open in a period, also earlier ones, oldest first.

    ``equal`` has values of columns, empty for any.
    """
    query = select(exposures).filter_by(**{name: value for name, value in equal.items() if value})
    query = query.where(_ROW.team_id.in_(teams), _ROW.first_seen_at < until)
    in_period = query.where(_ROW.closed_at.is_(None) | (_ROW.closed_at >= since))
    query = query.where(tuple_(*_KEY).in_(in_period.with_only_columns(*_KEY).correlate(None)))
    return list(starmap(Exposure, tx.connection.execute(query.order_by(_ROW.first_seen_at, _ROW.seq))))


def first_fixable(tx: Tx, target_ids: Collection[str]) -> dict[tuple[str, ...], datetime]:
    """Return when the fixes of closed vulnerabilities were first known, by target's id and name, CVE and package."""
    query = select(*_KEY, func.min(_ROW.fixable_at)).where(_ROW.target_id.in_(target_ids)).group_by(*_KEY)
    query = query.where(_ROW.closed_at.is_not(None), _ROW.fixable_at.is_not(None))
    return {tuple(row[:-1]): row[-1] for row in tx.connection.execute(query)}


def closed(tx: Tx, teams: Collection[str], cve: str) -> list[Exposure]:
    """Return the exposures to a CVE that a fix or the removal of the package has ended, in the order of their ends."""
    query = select(exposures).where(_ROW.cve == cve, _ROW.team_id.in_(teams))
    query = query.where(_ROW.closed_as.in_(("fixed", "removed"))).order_by(_ROW.closed_at)
    return list(starmap(Exposure, tx.connection.execute(query)))


def installed_by(tx: Tx, team_id: str, order_ids: Collection[str]) -> list[Exposure]:
    """Return the exposures whose fix some orders have installed."""
    query = select(exposures).where(_ROW.team_id == team_id)
    rows = (tx.connection.execute(query.where(_ROW.order_id.in_(some))) for some in chunks(sorted(order_ids)))
    return [Exposure(*row) for some in rows for row in some]


def first_seen(tx: Tx, teams: Collection[str]) -> datetime | None:
    """Return the time of the oldest record."""
    found: datetime | None = tx.connection.execute(
        select(func.min(_ROW.first_seen_at)).where(_ROW.team_id.in_(teams))
    ).scalar()
    return found


def without_changes(tx: Tx, order_ids: Collection[str]) -> set[str]:
    """Return those of some orders that were dry runs or have changed no package."""
    is_idle = ~exists().where(package_changes.c.operation_id == operations.c.id)
    query = select(operations.c.id).where((operations.c.request["mode"].as_string() == "dry-run") | is_idle)
    return {
        key
        for some in chunks(sorted(order_ids))
        for key in tx.connection.execute(query.where(operations.c.id.in_(some))).scalars()
    }
