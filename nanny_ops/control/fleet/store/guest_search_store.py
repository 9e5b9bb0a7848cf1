"""The guests of a list, with the data of their systems, patches and backups."""

from collections.abc import Collection, Sequence
from datetime import datetime
from typing import Any

from sqlalchemy import case, func, select

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import agents, operations
from nanny_ops.control.db.tables.patch import upkeep
from nanny_ops.control.db.tables.proxmox import guests
from nanny_ops.control.fleet.store.inventory_store import chunks
from nanny_ops.control.fleet.store.selection_store import GuestSummary
from nanny_ops.control.guests.store import guest_orders
from nanny_ops.protocol.operation import GOOD, Outcome


def summaries(
    tx: Tx, teams: Collection[str], keys: Sequence[str]
) -> list[tuple[GuestSummary, str | None, dict[str, Any]]]:
    """Return the existing guests by VMID, each with the distribution from its guest agent, and ``keys`` of its body.

    The rows are wide, so a second query for the bodies would cost as much as this one.
    """
    os_id = case((guests.c.kind == "qemu", guests.c.body["guest_agent"]["os_id"].as_string()))
    query = select(*guests.c[GuestSummary._fields], os_id, *(guests.c.body[key] for key in keys))
    query = query.where(guests.c.team_id.in_(teams), guests.c.gone_at.is_(None)).order_by(guests.c.vmid, guests.c.id)
    width = len(GuestSummary._fields)
    return [
        (GuestSummary._make(row[:width]), row[width], dict(zip(keys, row[width + 1 :], strict=True)))
        for row in tx.connection.execute(query).all()
    ]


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
        .select_from(guests.join(operations, guest_orders.of_joined_guest()))
        .where(operations.c.kind == "patch", operations.c.request["mode"].as_string() == "apply")
        .where(operations.c.outcome.in_(sorted({*GOOD, Outcome.PARTIAL})))
        .group_by(guests.c.id)
    )
    return {key: at for chunk in chunks(ids) for key, at in tx.connection.execute(query.where(guests.c.id.in_(chunk)))}


def backups(tx: Tx, ids: Sequence[str]) -> dict[str, dict[str, Any]]:
    """Return what was reported of the backups of each guest, by its id; empty if that is unknown."""
    query = select(guests.c.id, guests.c.body["backup"])
    rows = (row for chunk in chunks(ids) for row in tx.connection.execute(query.where(guests.c.id.in_(chunk))))
    return {key: backup or {} for key, backup in rows}
