"""The guests of a list, with the data of their systems, patches and backups."""

from collections.abc import Collection, Sequence
from datetime import datetime
from typing import Any

from sqlalchemy import ColumnElement, Row, case, func, select

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import IS_APPLIED_PATCH, agents, operations
from nanny_ops.control.db.tables.patch import upkeep
from nanny_ops.control.db.tables.proxmox import guests
from nanny_ops.control.fleet.store.evidence_store import REPORTED, REPORTED_VALUES
from nanny_ops.control.fleet.store.inventory_store import chunks
from nanny_ops.control.fleet.store.selection_store import GuestSummary
from nanny_ops.control.guests.store import guest_orders
from nanny_ops.protocol.operation import GOOD, Outcome

_WIDTH = len(GuestSummary._fields)


def summaries(tx: Tx, teams: Collection[str]) -> tuple[list[GuestSummary], list[str | None]]:
    """Return the existing guests by VMID, and the distribution that the guest agent of each reports."""
    os_id = case((guests.c.kind == "qemu", guests.c.body["guest_agent"]["os_id"].as_string()))
    rows = _existing(tx, teams, os_id)
    return [GuestSummary._make(row[:_WIDTH]) for row in rows], [row[_WIDTH] for row in rows]


def with_reports(tx: Tx, teams: Collection[str]) -> tuple[list[GuestSummary], list[dict[str, Any]]]:
    """Return the existing guests by VMID, and the part of each body that tells its system.

    The rows are wide, so a second query for the bodies would cost as much as this one.
    """
    rows = _existing(tx, teams, REPORTED_VALUES)
    reports = [dict(zip(REPORTED, row[_WIDTH], strict=True)) for row in rows]
    return [GuestSummary._make(row[:_WIDTH]) for row in rows], reports


def _existing(tx: Tx, teams: Collection[str], *more: ColumnElement[Any]) -> Sequence[Row[Any]]:
    query = select(*guests.c[GuestSummary._fields], *more)
    query = query.where(guests.c.team_id.in_(teams), guests.c.gone_at.is_(None)).order_by(guests.c.vmid, guests.c.id)
    return tx.connection.execute(query).all()


def distributions(tx: Tx, teams: Collection[str]) -> dict[tuple[str, str], str | None]:
    """Return the distribution that a check has found, by scope and target, unless its agent was revoked since."""
    revoked = select(agents.c.id).where(agents.c.status == "revoked")
    chosen = upkeep.c.team_id.in_(teams) & (upkeep.c.agent_id.is_(None) | upkeep.c.agent_id.not_in(revoked))
    query = select(upkeep.c.scope, upkeep.c.target, upkeep.c.body["system"]["id"].as_string()).where(chosen)
    return {(scope, target): name for scope, target, name in tx.connection.execute(query).all()}


def last_patches(tx: Tx, ids: Sequence[str]) -> dict[str, datetime]:
    """Return when the last patch of each guest ended that installed its updates, or found none; by the guest's id."""
    query = (
        select(guests.c.id, func.max(operations.c.finished_at))
        .select_from(guests.join(operations, guest_orders.of_joined_guest(IS_APPLIED_PATCH)))
        .where(operations.c.outcome.in_(sorted({*GOOD, Outcome.PARTIAL})))
        .group_by(guests.c.id)
    )
    return {key: at for chunk in chunks(ids) for key, at in tx.connection.execute(query.where(guests.c.id.in_(chunk)))}


def backups(tx: Tx, ids: Sequence[str]) -> dict[str, dict[str, Any]]:
    """Return what was reported of the backups of each guest, by its id; empty if that is unknown."""
    query = select(guests.c.id, guests.c.body["backup"])
    rows = (row for chunk in chunks(ids) for row in tx.connection.execute(query.where(guests.c.id.in_(chunk))))
    return {key: backup or {} for key, backup in rows}
