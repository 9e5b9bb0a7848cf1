"""What the targets of rollouts wait for beside the gate: locks, rehearsals and readings."""

from itertools import starmap
from typing import NamedTuple

from sqlalchemy import Text, bindparam, select

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import operations
from nanny_ops.control.db.tables.proxmox import guests, reporters
from nanny_ops.control.db.tables.rollout import rollout_targets, rollouts
from nanny_ops.protocol.operation import OPEN

_TEAM, _SCOPE = bindparam("team", type_=Text), bindparam("scope", type_=Text)
_AGENT = bindparam("agent", type_=Text)
_LOCKED = select(*guests.c["vmid", "name", "node", "lock"]).where(
    guests.c.scope == _SCOPE, guests.c.gone_at.is_(None), guests.c.lock != ""
)
_REHEARSED = select(operations.c.id).where(
    operations.c.request["mode"].as_string() == "apply",
    operations.c.agent_id == bindparam("agent"),
    operations.c.status.in_(OPEN),
    operations.c.request["rehearse"].as_boolean(),
)
_WAITS_NEAR = select(rollout_targets.c.position).where(
    rollout_targets.c.operation_id == rollouts.c.operation_id,
    rollout_targets.c.state == "pending",
    rollout_targets.c.reason != "",
    rollout_targets.c.scope == select(reporters.c.scope).where(reporters.c.agent_id == _AGENT).scalar_subquery(),
)
_WAITING = select(rollouts.c.operation_id).where(
    rollouts.c.team_id == _TEAM, rollouts.c.state == "running", _WAITS_NEAR.exists()
)


class LockedGuest(NamedTuple):
    """A guest with the lock of Proxmox VE, such as ``backup``."""

    vmid: int
    name: str
    node: str
    lock: str


def locked_guests(tx: Tx, scope: str) -> list[LockedGuest]:
    """Return the guests of a scope that were locked at their last report."""
    return list(starmap(LockedGuest, tx.connection.execute(_LOCKED, {"scope": scope}).all()))


def has_rehearsal(tx: Tx, agent_id: str) -> bool:
    """Return whether an agent has an open patch with a rehearsal."""
    return tx.connection.execute(_REHEARSED, {"agent": agent_id}).first() is not None


def rollouts_waiting_near(tx: Tx, team_id: str, agent_id: str) -> list[str]:
    """Return the running rollouts in which a target in an agent's scope waits for something."""
    return list(tx.connection.execute(_WAITING, {"team": team_id, "agent": agent_id}).scalars())
