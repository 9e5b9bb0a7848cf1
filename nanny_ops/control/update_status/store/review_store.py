"""Packages to review: the pending updates of a target, and those of several dry runs."""

from collections.abc import Collection
from typing import Any, NamedTuple

from sqlalchemy import case, func, select

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import operations, package_changes, packages, patch_reports
from nanny_ops.control.update_status.store.package_store import Package


class SharedChange(NamedTuple):
    """One change of a package, and the number of targets that have it."""

    name: str
    old_version: str
    version: str
    action: str
    security: bool | None
    targets: int


def waiting_updates(tx: Tx, agent_ids: Collection[str], target: str) -> list[Package]:
    """Return the pending updates that these agents found on a target, security updates first."""
    chosen = packages.c.agent_id.in_(agent_ids) & (packages.c.target == target)
    chosen &= (packages.c.installed != packages.c.candidate) & (packages.c.installed != "")
    query = select(packages).where(chosen).order_by(case((packages.c.security, 0), else_=1), packages.c.name)
    return [Package(**row._mapping) for row in tx.connection.execute(query)]


def shared_changes(tx: Tx, order_ids: Collection[str]) -> list[SharedChange]:
    """Return the changes of these orders: removals, then security updates, then the others."""
    columns = [package_changes.c[name] for name in SharedChange._fields[:-1]]
    query = select(*columns, func.count()).join(operations).group_by(*columns)
    rows = tx.connection.execute(query.where(operations.c.id.in_(order_ids)))
    return sorted(map(SharedChange._make, rows), key=lambda row: (row.action != "remove", not row.security, row[:3]))


def skipped_packages(tx: Tx, order_ids: Collection[str]) -> dict[str, list[dict[str, Any]]]:
    """Return the packages that each of these orders has skipped."""
    query = select(patch_reports.c.operation_id, patch_reports.c.body["left"])
    rows = tx.connection.execute(query.where(patch_reports.c.operation_id.in_(order_ids)))
    return {order_id: found or [] for order_id, found in rows}
