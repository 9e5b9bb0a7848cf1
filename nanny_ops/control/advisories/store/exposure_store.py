"""What matching has found: targets, the history of their vulnerabilities, and the totals for lists."""

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime
from itertools import starmap
from typing import Any, NamedTuple

from sqlalchemy import ColumnElement, bindparam, case, delete, func, insert, literal, select, true, update

from nanny_ops.control.db.database import Tx, oldest
from nanny_ops.control.db.tables.advisory import COUNTED as COUNTED
from nanny_ops.control.db.tables.advisory import cve_acceptances, cve_targets, cve_totals, exposures
from nanny_ops.control.db.tables.core import agents
from nanny_ops.control.db.tables.patch import package_exceptions, upkeep
from nanny_ops.control.db.tables.proxmox import guests
from nanny_ops.control.fleet.store.inventory_store import chunks
from nanny_ops.protocol.cve import Coverage, CveState, Severity

_OPEN = exposures.c.closed_at.is_(None)
_ADD_EXPOSURE, _ADD_TARGET, _ADD_TOTAL = insert(exposures), insert(cve_targets), insert(cve_totals)
_CHANGE_EXPOSURE = update(exposures).where(exposures.c.seq == bindparam("row"))
_CHANGE_TARGET = update(cve_targets).where(cve_targets.c.id == bindparam("row"))


@dataclass
class MatchedTarget:
    """A host or guest as last matched; ``id`` is that of the agent or the guest, ``target`` as in ``PatchStatus``."""

    id: str
    team_id: str
    scope: str
    target: str
    name: str
    node: str
    #: Of a container: the agent of its node, if there is one.
    host_id: str
    release: str
    coverage: Coverage
    why: str
    #: Source packages, separated by blanks: those that no feed describes, and those with CVEs that have no fix.
    not_covered: str = ""
    unfixed: str = ""
    #: Digests of all that its matching depended on, and of all that its history depends on.
    basis: str = ""
    outcome: str = ""
    checked_at: datetime | None = None
    #: CVEs that can be fixed or are exploited, and are not accepted; and the exploited ones among them.
    open: int = 0
    exploited: int = 0


@dataclass
class Exposure:
    """One vulnerability in one source package of a target, from the time when it was first seen until it was closed."""

    seq: int | None
    team_id: str
    scope: str
    target: str
    target_id: str
    name: str
    cve: str
    package: str
    #: The last version with the vulnerability.
    version: str
    fixed_version: str
    severity: Severity
    exploited: bool
    #: Never ``accepted``: acceptances have a table of their own.
    state: CveState
    note: str
    first_seen_at: datetime
    #: When a fix was first known, and when it was first found installed, by which order.
    fixable_at: datetime | None = None
    installed_at: datetime | None = None
    order_id: str = ""
    closed_at: datetime | None = None
    #: ``fixed`` (``closed_at`` is then the time since which the new code runs), ``removed`` (the package),
    #: ``withdrawn`` (by the feed), ``not_covered`` (replaced by another build), or ``gone`` (the target).
    closed_as: str = ""


class Total(NamedTuple):
    """A CVE in a team. ``severity`` is its place in ``SEVERITIES``, and ``epss`` negative if it is unknown."""

    cve: str
    packages: str
    severity: int
    exploited: int
    epss: float
    #: Targets on which it can be fixed or is exploited, and is not accepted.
    open: int
    #: Targets in each state of ``COUNTED``.
    counts: tuple[int, ...]


@dataclass(frozen=True, kw_only=True)
class TotalFilter:
    """Which CVEs a list shows; by default those that can be fixed or are exploited."""

    everything: bool = False
    state: str = ""
    package: str = ""
    exploited: bool = False
    #: The lowest severity, as in :class:`Total`.
    severity: int = 0


def change_mark(tx: Tx) -> tuple[Any, ...]:
    """Return a value that changes with each result, rollback or kernel, and with new or removed targets and holds."""
    queries = (
        select(func.count(), func.max(upkeep.c.tried_at), func.count(upkeep.c.looked_at)),
        select(func.count(), func.count(guests.c.gone_at), func.max(guests.c.set_back_at)),
        select(func.count(), func.count(agents.c.revoked_at)),
        select(func.count(), func.count(package_exceptions.c.removed_at)),
    )
    kernels = select(agents.c.kernel_version, func.count()).group_by(agents.c.kernel_version)
    return tuple(frozenset(map(tuple, tx.connection.execute(query))) for query in (*queries, kernels))


def targets(
    tx: Tx, teams: Collection[str] | None, ids: Collection[str] | None = None, *, brief: bool = False
) -> dict[str, MatchedTarget]:
    """Return the matched targets of some teams or of all, by id; if ``brief``, without ``unfixed``, which is long."""
    columns = (literal("") if brief and column is cve_targets.c.unfixed else column for column in cve_targets.c)
    query = select(*columns).where(true() if teams is None else cve_targets.c.team_id.in_(teams))
    rows = tx.connection.execute(query if ids is None else query.where(cve_targets.c.id.in_(ids))).all()
    return {row.id: row for row in starmap(MatchedTarget, rows)}


def with_kernels(tx: Tx, teams: Collection[str], since: datetime) -> list[tuple[MatchedTarget, str, str]]:
    """Return the targets checked since a time, each with its set of Proxmox's kernels and the release that runs."""
    key, checked = (upkeep.c.body["installed"][name].as_string() for name in ("kernels_id", "kernel"))
    kernel = func.coalesce(func.nullif(agents.c.kernel_version, ""), checked)
    is_same = (upkeep.c.scope == cve_targets.c.scope) & (upkeep.c.target == cve_targets.c.target)
    query = select(key, kernel, cve_targets).select_from(cve_targets).join(upkeep, is_same)
    query = query.outerjoin(agents, agents.c.id == cve_targets.c.id).where(cve_targets.c.team_id.in_(teams))
    rows = tx.connection.execute(query.where(cve_targets.c.checked_at >= since, key != "", kernel != ""))
    return [(MatchedTarget(*row[2:]), row[0], row[1]) for row in rows]


def kernel_owner(tx: Tx, scope: str, target: str) -> str:
    """Return the id of the target whose kernel a target runs: its own, or for a container that of its node."""
    query = select(cve_targets.c.id, cve_targets.c.host_id).filter_by(scope=scope, target=target)
    row = tx.connection.execute(query).first()
    return str(row.host_id or row.id) if row else ""


def with_unfixed(tx: Tx, teams: Collection[str], release: str, package: str) -> list[str]:
    """Return the ids of the targets of a release that have a package with unfixed vulnerabilities."""
    listed = (literal(" ") + cve_targets.c.unfixed + " ").contains(f" {package} ", autoescape=True)
    query = select(cve_targets.c.id).where(cve_targets.c.team_id.in_(teams), cve_targets.c.release == release, listed)
    return list(tx.connection.execute(query).scalars())


def count_targets(tx: Tx, teams: Collection[str]) -> dict[Coverage, int]:
    """Count the matched targets by coverage."""
    query = select(cve_targets.c.coverage, func.count()).where(cve_targets.c.team_id.in_(teams))
    return {row[0]: row[1] for row in tx.connection.execute(query.group_by(cve_targets.c.coverage))}


def releases(tx: Tx, teams: Collection[str], except_targets: Collection[str] = ()) -> list[str]:
    """Return the releases of the matched targets."""
    query = select(cve_targets.c.release).where(cve_targets.c.team_id.in_(teams)).distinct()
    return list(tx.connection.execute(query.where(cve_targets.c.id.not_in(except_targets))).scalars())


def put_targets(tx: Tx, rows: Sequence[MatchedTarget]) -> None:
    """Store targets, replacing their rows."""
    drop_targets(tx, [row.id for row in rows])
    tx.execute(_ADD_TARGET, *map(vars, rows))


def drop_targets(tx: Tx, ids: Sequence[str]) -> None:
    """Delete targets; their history stays."""
    for some in chunks(ids):
        tx.connection.execute(delete(cve_targets).where(cve_targets.c.id.in_(some)))


def set_counts(tx: Tx, counts: Iterable[tuple[str, int, int]]) -> None:
    """Store the numbers of open and of exploited CVEs for the ids of targets."""
    tx.execute(_CHANGE_TARGET, *({"row": key, "open": number, "exploited": some} for key, number, some in counts))


def open_on(tx: Tx, target_ids: Collection[str]) -> list[Exposure]:
    """Return the open exposures of some targets."""
    return _exposures(tx, exposures.c.target_id.in_(target_ids) & _OPEN)


def open_to(tx: Tx, teams: Collection[str], cve: str) -> list[Exposure]:
    """Return the open exposures of some teams to a CVE."""
    return _exposures(tx, (exposures.c.cve == cve) & exposures.c.team_id.in_(teams) & _OPEN)


def of_place(tx: Tx, scope: str, target: str, since: datetime) -> list[Exposure]:
    """Return the exposures of a target that are open or were closed since a time."""
    is_here = (exposures.c.scope == scope) & (exposures.c.target == target)
    return _exposures(tx, is_here & (_OPEN | (exposures.c.closed_at >= since)))


def is_waiting(tx: Tx, scope: str, target: str, cve: str) -> bool:
    """Return whether a target has the fix of a CVE installed, and still runs the old code."""
    return _has_installed(tx, scope=scope, target=target, cve=cve, state="not_running")


def is_unproven(tx: Tx, scope: str, target: str, cve: str) -> bool:
    """Return whether a target has the fix of a CVE installed, and it is unknown which code runs."""
    return _has_installed(tx, scope=scope, target=target, cve=cve, state="unknown")


def _has_installed(tx: Tx, **equal: str) -> bool:
    query = select(exposures.c.seq).filter_by(**equal).where(_OPEN, exposures.c.installed_at.is_not(None))
    return tx.connection.execute(query.limit(1)).first() is not None


def open_in_brief(tx: Tx, team_id: str) -> Iterable[Sequence[Any]]:
    """Return a team's open exposures: CVE, target's id, package, state, severity, exploited, whether it has a fix."""
    columns = (exposures.c[name] for name in ("cve", "target_id", "package", "state", "severity", "exploited"))
    query = select(*columns, exposures.c.fixed_version != "").where(_OPEN, exposures.c.team_id == team_id)
    return tx.stream(query)


def save(tx: Tx, rows: Sequence[Exposure]) -> None:
    """Store new exposures, which have no ``seq``, and changed ones."""
    new = [vars(row).copy() for row in rows if row.seq is None]
    changed = [{**vars(row), "row": row.seq} for row in rows if row.seq is not None]
    for values in (*new, *changed):
        del values["seq"]
    with tx.together():
        if new:
            tx.execute(_ADD_EXPOSURE, *new)
    tx.execute(_CHANGE_EXPOSURE, *changed)


def delete_old(tx: Tx, before: datetime) -> int:
    """Delete a bounded number of exposures that were closed before a time, and acceptances that ended before it."""
    tx.connection.execute(delete(cve_acceptances).where(cve_acceptances.c.until < before))
    return tx.connection.execute(delete(exposures).where(oldest(exposures.c.closed_at, before))).rowcount


def totals(tx: Tx, team_id: str) -> dict[str, Total]:
    """Return all totals of a team, by CVE."""
    rows = tx.connection.execute(select(cve_totals).where(cve_totals.c.team_id == team_id))
    return {row.cve: _total(row[1:]) for row in rows}


def change_totals(tx: Tx, team_id: str, dropped: Collection[str], changed: Sequence[Total]) -> None:
    """Delete some totals of a team, and store others."""
    for some in chunks([*dropped, *(row.cve for row in changed)]):
        tx.connection.execute(delete(cve_totals).where(cve_totals.c.team_id == team_id, cve_totals.c.cve.in_(some)))
    names = cve_totals.c.keys()
    tx.execute(_ADD_TOTAL, *(dict(zip(names, (team_id, *row[:-1], *row.counts), strict=True)) for row in changed))


def page(
    tx: Tx, teams: Collection[str], wanted: TotalFilter, critical: int, limit: int, offset: int
) -> tuple[list[Total], int]:
    """Return a page of the totals of some teams, and their number: exploited, critical, then by EPSS and severity."""
    column = cve_totals.c
    chosen: ColumnElement[bool] = column.team_id.in_(teams) & (column.severity >= wanted.severity)
    if wanted.state:
        chosen &= column[wanted.state] > 0
    elif not wanted.everything:
        chosen &= column.open > 0
    if wanted.exploited:
        chosen &= column.exploited > 0
    if wanted.package:
        is_id = wanted.package.upper().startswith("CVE-")
        chosen &= (column.cve if is_id else column.packages).icontains(wanted.package, autoescape=True)
    packages, severity, exploited, epss = (func.max(column[name]) for name in Total._fields[1:5])
    sums = (func.sum(column[name]) for name in ("open", *COUNTED))
    query = select(column.cve, packages, severity, exploited, epss, *sums).where(chosen).group_by(column.cve)
    order = (exploited, case((severity == critical, 1), else_=0), epss, severity, column.cve)
    rows = tx.connection.execute(query.order_by(*(part.desc() for part in order)).limit(limit).offset(offset)).all()
    total = tx.connection.execute(select(func.count(column.cve.distinct())).where(chosen)).scalar_one()
    return list(map(_total, rows)), total


def _total(row: Sequence[Any]) -> Total:
    return Total._make((*row[:6], tuple(row[6:])))


def _exposures(tx: Tx, chosen: ColumnElement[bool]) -> list[Exposure]:
    return list(starmap(Exposure, tx.connection.execute(select(exposures).where(chosen)).all()))
