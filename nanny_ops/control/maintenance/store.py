"""Maintenance runs. Each is one order whose ``result`` holds its progress, so it needs no table of its own."""

from collections.abc import Collection
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, Literal

import msgspec
from sqlalchemy import bindparam, select

from nanny_ops.control.db.columns import as_number, pack_times, unpack_times
from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import agents, operations
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.protocol.maintenance import MaintenanceNode, MaintenanceState
from nanny_ops.protocol.operation import OPEN
from nanny_ops.protocol.text.clock import EPOCH, SECOND, TICK

KIND = operations.c.kind == "maintenance"
#: Earlier migrations of a node that its estimate is based on.
HISTORY = 6
_OPEN = select(operations).where(operations.c.team_id == bindparam("team"), KIND, operations.c.status.in_(OPEN))
_SCOPES = _OPEN.with_only_columns(operations.c.id, operations.c.result["scope"].as_string().label("scope"))


@dataclass(frozen=True)
class Origin:
    """What is stored with the request of a maintenance: the schedule that has started it, if any."""

    schedule_id: str = ""


@dataclass(kw_only=True)
class Progress:
    """The state of a maintenance."""

    nodes: list[MaintenanceNode]
    state: MaintenanceState = "running"
    #: The cluster or standalone agent in which no other maintenance or rollout may start anything.
    scope: str = ""
    #: The order of the current step.
    child_id: str = ""
    #: The order whose failure has halted the maintenance; empty for any other cause, and if it is unknown.
    failed_id: str = ""
    aborted_by: str = ""
    waiting_since: datetime | None = None
    retry_at: datetime = EPOCH
    overrun: bool = False
    #: Guests that ran on the current node when its reboot was ordered.
    interrupted: list[int] = field(default_factory=list)
    #: The order that starts these while a gate keeps the other guests away; it is tried once for each wait.
    start: Literal["", "due", "tried"] = ""
    #: The guests whose snapshots are still to be removed before the gates are checked again.
    removals: list[int] = field(default_factory=list)
    #: Why a removal has failed, by VMID; it is tried again only after a resume.
    failed_removals: dict[str, str] = field(default_factory=dict)
    #: The pause or the window of a guest for which the current node gets its guests back early.
    stopped_by: str = ""


def progress_of(order: StoredOrder) -> Progress:
    """Decode the progress of a maintenance."""
    return msgspec.convert(unpack_times(order.result or {}, ("waiting_since", "retry_at")), Progress)


def to_result(progress: Progress) -> dict[str, Any]:
    """Encode the progress of a maintenance as the result of its order."""
    return pack_times(msgspec.to_builtins(progress, builtin_types=(datetime,)))


def open_of_team(tx: Tx, team_id: str) -> list[StoredOrder]:
    """Return a team's maintenance runs that have not ended."""
    return [StoredOrder(**row._mapping) for row in tx.connection.execute(_OPEN, {"team": team_id})]


def recent(tx: Tx, teams: Collection[str], since: datetime) -> list[StoredOrder]:
    """Return the maintenances that are open or have ended since an instant, the oldest first; plans are left out."""
    chosen = operations.c.team_id.in_(teams) & KIND & (operations.c.request["policy"]["mode"].as_string() == "apply")
    chosen &= operations.c.finished_at.is_(None) | (operations.c.finished_at >= since)
    query = select(operations).where(chosen).order_by(operations.c.created_at)
    return [StoredOrder(**row._mapping) for row in tx.connection.execute(query)]


def busy_scopes(tx: Tx, team_id: str, without: str = "") -> set[str]:
    """Return the clusters and standalone agents in which a maintenance, other than ``without``, holds a node."""
    return {row.scope for row in tx.connection.execute(_SCOPES, {"team": team_id}) if row.id != without} - {""}


def last_of_schedule(tx: Tx, schedule_id: str) -> StoredOrder | None:
    """Find the newest maintenance that a schedule has started."""
    chosen = operations.c.agent_id.is_(None) & KIND & (operations.c.request["schedule_id"].as_string() == schedule_id)
    newest = select(operations).where(chosen).order_by(operations.c.created_at.desc()).limit(1)
    row = tx.connection.execute(newest).first()
    return None if row is None else StoredOrder(**row._mapping)


def removals(tx: Tx, maintenance_id: str) -> list[StoredOrder]:
    """Return the orders by which a maintenance removes snapshots, oldest first."""
    query = select(operations).where(operations.c.parent_id == maintenance_id, operations.c.kind == "prune")
    return [StoredOrder(**row._mapping) for row in tx.connection.execute(query.order_by(operations.c.created_at))]


def migration_seconds(tx: Tx, team_id: str, agent_id: str) -> int | None:
    """Return the longest of a node's last evacuations and restorations; None if it has had none."""
    chosen = (operations.c.team_id == team_id) & (operations.c.kind == "drain") & (operations.c.agent_id == agent_id)
    chosen &= (operations.c.outcome == "ok") & operations.c.request["action"].as_string().in_(("evacuate", "restore"))
    chosen &= operations.c.started_at.is_not(None) & operations.c.finished_at.is_not(None)
    query = select(as_number(operations.c.finished_at) - as_number(operations.c.started_at)).where(chosen)
    spans = tx.connection.execute(query.order_by(operations.c.created_at.desc()).limit(HISTORY)).scalars()
    return max((span * TICK // SECOND for span in spans), default=None)


def conflicting_order(tx: Tx, scope: str, vmids: Collection[int], now: datetime) -> str | None:
    """Return the ID of an order that works in one of these guests, or reboots or patches a node of the scope."""
    members = select(agents.c.id).where((agents.c.cluster_pk == scope) | (agents.c.id == scope))
    disrupts = (operations.c.kind == "reboot") | (operations.c.request["mode"].as_string() == "apply")
    chosen = (operations.c.held_until > now) & operations.c.agent_id.in_(members)
    chosen &= operations.c.vmid.in_(vmids) | ((operations.c.target == "host") & disrupts)
    return tx.connection.execute(select(operations.c.id).where(chosen).limit(1)).scalar()
