"""The rows of the package history, and the last reading of each target's packages."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import Any, NamedTuple

from sqlalchemy import ColumnElement, Row, delete, func, insert, literal, select, tuple_

from nanny_ops.control.db.columns import Instant, upsert
from nanny_ops.control.db.database import Tx, oldest
from nanny_ops.control.db.tables.core import IS_APPLIED_PATCH, operations, patch_reports
from nanny_ops.control.db.tables.package import package_history, package_readings
from nanny_ops.control.db.tables.rollout import rollouts
from nanny_ops.control.orders.store.order_store import StoredOrder

_HISTORY = package_history.c
#: A row with all columns of the table.
StoredRow = Row[Any]


class Change(NamedTuple):
    """A change of a package; an empty version means that it is not installed."""

    package: str
    old_version: str
    new_version: str
    action: str
    source: str
    security: bool | None = None


@dataclass(frozen=True)
class Reading:
    """The packages that a target had when a task last listed them, and what tasks have changed since."""

    target_id: str
    team_id: str
    agent_id: str
    set_id: str
    read_at: datetime
    changes: list[Change] = field(default_factory=list)
    #: A task since then that may have changed packages without listing them.
    doubted_task: str = ""


@dataclass(frozen=True, kw_only=True)
class HistoryFilter:
    """Rows of some teams, from ``since`` to before ``until``; an empty value matches all."""

    teams: Collection[str]
    since: datetime
    until: datetime
    agent_id: str = ""
    vmid: int | None = None
    target_id: str = ""
    outcome: str = ""

    def condition(self) -> ColumnElement[bool]:
        """Return the filter in SQL."""
        chosen = _HISTORY.team_id.in_(self.teams) & (_HISTORY.time >= self.since) & (_HISTORY.time < self.until)
        for name in ("agent_id", "vmid", "target_id", "outcome"):
            if (value := getattr(self, name)) not in ("", None):
                chosen &= _HISTORY[name] == value
        return chosen


def add(tx: Tx, rows: Sequence[Mapping[str, Any]]) -> None:
    """Write rows, in their order."""
    if rows:
        tx.connection.execute(insert(package_history), rows)


def page(tx: Tx, wanted: HistoryFilter, limit: int, offset: int) -> tuple[Sequence[StoredRow], int]:
    """Return a page of rows, newest first, and their total number."""
    query = select(package_history).where(wanted.condition()).order_by(_HISTORY.time.desc(), _HISTORY.id.desc())
    total = tx.connection.execute(select(func.count()).where(wanted.condition())).scalar_one()
    return tx.connection.execute(query.limit(limit).offset(offset)).all(), total


def following(tx: Tx, wanted: HistoryFilter, last: StoredRow | None, limit: int) -> Sequence[StoredRow]:
    """Return the rows after one, oldest first."""
    if last is None:
        chosen = wanted.condition()
    else:  # SQLite begins its search at ``since``, and not at the pair
        is_later = tuple_(_HISTORY.time, _HISTORY.id) > tuple_(literal(last.time, Instant), literal(last.id))
        chosen = replace(wanted, since=last.time).condition() & is_later
    query = select(package_history).where(chosen).order_by(_HISTORY.time, _HISTORY.id)
    return tx.connection.execute(query.limit(limit)).all()


def changes_since(tx: Tx, vmid: int | None, target_id: str, since: datetime) -> list[Change]:
    """Return the changes of a guest that tasks have made, or that have certainly happened, since a task has ended."""
    is_since = func.coalesce(_HISTORY.changed_after, _HISTORY.recorded_at) >= literal(since, Instant)
    query = select(*_HISTORY[Change._fields]).filter_by(vmid=vmid, target_id=target_id).where(is_since)
    return [Change(*row) for row in tx.connection.execute(query.order_by(_HISTORY.id))]


def end_of_patch_with(tx: Tx, snapshot: str, rollback: StoredOrder) -> datetime | None:
    """Return when the patch ended that took the snapshot of a rollback."""
    query = select(operations.c.finished_at).join(patch_reports, patch_reports.c.operation_id == operations.c.id)
    query = query.where(IS_APPLIED_PATCH, operations.c.vmid == rollback.vmid, operations.c.team_id == rollback.team_id)
    query = query.where(operations.c.created_at <= rollback.created_at)
    query = query.where(patch_reports.c.body[("protection", "name")].as_string() == snapshot)
    return tx.connection.execute(query.order_by(operations.c.created_at.desc()).limit(1)).scalar()


def name_and_approvers(tx: Tx, run_id: str) -> tuple[str, list[str]]:
    """Return the name of a rollout, and the e-mail addresses of its approvers; both are empty for other parents."""
    row = tx.connection.execute(select(*rollouts.c["name", "approvals"]).filter_by(operation_id=run_id)).first()
    return (row.name, [approval["email"] for approval in row.approvals]) if row else ("", [])


def reading_of(tx: Tx, target_id: str) -> Reading | None:
    """Return the last reading of a target."""
    row = tx.connection.execute(select(package_readings).filter_by(target_id=target_id)).first()
    return replace(Reading(**row._mapping), changes=[Change(*one) for one in row.changes]) if row else None


def put_reading(tx: Tx, reading: Reading) -> None:
    """Replace the reading of a target."""
    values = vars(reading) | {"changes": [list(one) for one in reading.changes]}
    statement = upsert(package_readings, tx.connection.dialect.name).values(values)
    tx.connection.execute(statement.on_conflict_do_update(index_elements=["target_id"], set_=values))


def compared_package_sets(tx: Tx) -> set[str]:
    """Return the sets of packages with which later readings will be compared."""
    return set(tx.connection.execute(select(package_readings.c.set_id).distinct()).scalars())


def delete_old_history(tx: Tx, before: datetime) -> int:
    """Delete the readings and a bounded number of rows from before a time; return the number of rows."""
    tx.connection.execute(delete(package_readings).where(package_readings.c.read_at < before))
    return tx.connection.execute(delete(package_history).where(oldest(_HISTORY.time, before))).rowcount
