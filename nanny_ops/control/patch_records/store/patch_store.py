"""What patch orders did to packages, and their reports."""

from collections.abc import Collection, Iterable
from dataclasses import asdict
from typing import Any

from sqlalchemy import insert, select, update

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import IS_APPLIED_PATCH, operations, package_changes, patch_reports
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.protocol.operation import Status
from nanny_ops.protocol.patch import PackageChange
from nanny_ops.protocol.patch_report import PatchReport, restored

FIELDS = ("name", "version", "old_version", "action", "security", "repository", "size")
#: The key of the packed baseline in the stored body of a report. It is no part of the report, and nothing shows it.
BASELINE = "baseline"


def add_changes(tx: Tx, order: StoredOrder, changes: Iterable[PackageChange]) -> None:
    """Write the package list of a result, in its order."""
    rows = [
        {"operation_id": order.id, "position": position, "team_id": order.team_id, **asdict(change)}
        for position, change in enumerate(changes)
    ]
    if rows:
        tx.connection.execute(insert(package_changes), rows)


def changes_of(tx: Tx, order_id: str) -> list[PackageChange]:
    """Return the package list of an order's result, in its order."""
    columns = [package_changes.c[name] for name in FIELDS]
    chosen = package_changes.c.operation_id == order_id
    rows = tx.connection.execute(select(*columns).where(chosen).order_by(package_changes.c.position))
    return [PackageChange(**row._mapping) for row in rows]


def add_report(tx: Tx, order: StoredOrder, body: dict[str, Any], baseline: str = "") -> None:
    """Write what a result reports beside its packages, and the baseline that it carries."""
    if baseline:
        body = body | {BASELINE: baseline}
    row = {"operation_id": order.id, "team_id": order.team_id, "body": body}
    tx.connection.execute(insert(patch_reports), row)


def replace_report(tx: Tx, order_id: str, body: dict[str, Any]) -> None:
    """Write the report of an order anew, with what has been learnt since its result; its baseline stays."""
    if baseline := baseline_of(tx, order_id):
        body = body | {BASELINE: baseline}
    tx.connection.execute(update(patch_reports).where(patch_reports.c.operation_id == order_id).values(body=body))


def report_of(tx: Tx, order_id: str) -> dict[str, Any] | None:
    """Return what an order's result reports beside its packages."""
    chosen = patch_reports.c.operation_id == order_id
    found: dict[str, Any] | None = tx.connection.execute(select(patch_reports.c.body).where(chosen)).scalar()
    if found is not None:
        found.pop(BASELINE, None)
    return found


def read_report(tx: Tx, order_id: str) -> PatchReport:
    """Return the same as a record; an empty one if the order has no report."""
    return restored((order_id and report_of(tx, order_id)) or {})


def recent_updates_of(tx: Tx, order_ids: Collection[str]) -> dict[str, list[dict[str, Any]]]:
    """Return the recent updates in the reports of some orders; an order without a report is missing."""
    query = select(patch_reports.c.operation_id, patch_reports.c.body["recent_updates"])
    rows = tx.connection.execute(query.where(patch_reports.c.operation_id.in_(order_ids)))
    return {order_id: updates or [] for order_id, updates in rows}


def baseline_of(tx: Tx, order_id: str) -> str:
    """Return the packed baseline of a patch; empty if none is stored."""
    query = select(patch_reports.c.body[BASELINE].as_string()).where(patch_reports.c.operation_id == order_id)
    return tx.connection.execute(query).scalar() or ""


def begun_beside(tx: Tx, parent: StoredOrder) -> list[StoredOrder]:
    """Return the other patches of a parent's team that were placed after it and have begun, without dry runs."""
    applied = (
        (operations.c.team_id == parent.team_id) & IS_APPLIED_PATCH & (operations.c.created_at >= parent.created_at)
    )
    others = operations.c.parent_id.is_distinct_from(parent.id) & operations.c.started_at.is_not(None)
    return [StoredOrder(**row._mapping) for row in tx.connection.execute(select(operations).where(applied, others))]


def has_patched_guest(tx: Tx, teams: Collection[str]) -> bool:
    """Return whether a patch of a guest, other than a dry run, has succeeded in these teams."""
    done = (operations.c.status == Status.COMPLETED) & operations.c.vmid.is_not(None)
    applied = operations.c.team_id.in_(teams) & IS_APPLIED_PATCH
    return tx.connection.execute(select(operations.c.id).where(done, applied).limit(1)).first() is not None
