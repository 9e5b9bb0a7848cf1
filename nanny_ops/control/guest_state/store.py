"""Patches, rollouts and runs as far as they say how a night has ended, and the marks "seen"."""

from collections import defaultdict
from collections.abc import Collection, Iterable, Sequence
from datetime import datetime
from typing import Any, NamedTuple

from sqlalchemy import ColumnElement, Select, case, func, select, update

from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import IS_APPLIED_PATCH, agents, operations
from nanny_ops.control.db.tables.patch import upkeep
from nanny_ops.control.db.tables.proxmox import guests
from nanny_ops.control.db.tables.rollout import rollout_targets, rollouts
from nanny_ops.control.db.tables.schedule import schedule_runs
from nanny_ops.control.fleet.patch_status import place_of
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.fleet.store.inventory_store import chunks
from nanny_ops.control.fleet.store.patch_status_store import PatchStatus
from nanny_ops.control.fleet.store.selection_store import GuestSummary
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records import downgrade as patch_downgrade
from nanny_ops.control.schedules.store.schedule_run_store import Run
from nanny_ops.protocol.operation import Outcome, Status
from nanny_ops.protocol.verdict import PASSED

#: The key in the body of a patch status, which follows a guest to another VMID.
SEEN = "seen"
_SCOPE = func.coalesce(agents.c.cluster_pk, agents.c.id)
#: An order without a stored verdict counts by its status.
_LEVEL = func.coalesce(
    operations.c.verdict["level"].as_string(),
    case((operations.c.status == Status.COMPLETED, "success"), else_="failed"),
)
#: A downgrade that the node has declined has left the machine as it was, and says nothing about its patches.
_IS_DECLINED_DOWNGRADE = (
    operations.c.parent_id.startswith(f"{patch_downgrade.PARENT_KIND}-")
    & operations.c.outcome.in_([Outcome.REFUSED, Outcome.SCRIPT_FAILED])
    & operations.c.verdict["changed"].as_boolean().is_(False)
)
_TARGET_LEVEL = func.coalesce(rollout_targets.c.verdict["level"].as_string(), "pending")


class Machine(NamedTuple):
    """A guest that exists, or a host under the id of its agent."""

    id: str
    team_id: str
    name: str
    node: str
    scope: str
    target: str
    vmid: int | None
    known_since: datetime
    is_stopped: bool = False

    @property
    def place(self) -> TargetId:
        """Return the key of its patch status."""
        return TargetId(self.scope, self.target)

    @property
    def path(self) -> str:
        """Return its page in the console."""
        return f"/console/{'guests' if self.vmid else 'agents'}/{self.id}"


class Patch(NamedTuple):
    """An order that was to install updates, and has ended."""

    id: str
    parent_id: str | None
    agent_id: str
    target: str
    guest_id: str | None
    created_at: datetime
    level: str
    outcome: str | None
    scope: str


class Rollout(NamedTuple):
    """A rollout that installs updates."""

    id: str
    team_id: str
    created_at: datetime
    state: str
    bake_until: datetime | None
    skipped: list[dict[str, str]]


class Planned(NamedTuple):
    """A target of a rollout."""

    rollout_id: str
    scope: str
    target: str
    name: str
    state: str
    orders: dict[str, str]
    verdict: dict[str, Any] | None


def guests_among(tx: Tx, ids: Collection[str]) -> list[Machine]:
    """Return a few guests, without templates and destroyed ones."""
    query = select(*guests.c[GuestSummary._fields]).where(guests.c.id.in_(ids), guests.c.gone_at.is_(None))
    return machines(map(GuestSummary._make, tx.connection.execute(query)))


def machines(some: Iterable[GuestSummary], hosts: Iterable[Agent] = ()) -> list[Machine]:
    """Return guests and the hosts of agents as machines, without templates."""
    found = [
        Machine(
            one.id,
            one.team_id,
            one.name or str(one.vmid),
            one.node,
            one.scope,
            f"{one.kind}:{one.vmid}",
            one.vmid,
            one.created_at,
            one.status == "stopped",
        )
        for one in some
        if not one.template
    ]
    return found + [
        Machine(one.id, one.team_id, one.hostname, one.hostname, *place_of(one), None, one.created_at) for one in hosts
    ]


def _patches(*conditions: ColumnElement[bool]) -> Select[Any]:
    columns = operations.c["id", "parent_id", "agent_id", "target", "guest_id", "created_at"]
    query = select(*columns, _LEVEL.label("level"), operations.c.outcome, _SCOPE.label("scope"))
    return query.join(agents, agents.c.id == operations.c.agent_id).where(
        *conditions,
        IS_APPLIED_PATCH,
        operations.c.finished_at.is_not(None),
        (operations.c.status != Status.CANCELLED) | operations.c.started_at.is_not(None),
        operations.c.request["clone_only"].as_boolean().is_(None),
        _IS_DECLINED_DOWNGRADE.is_not(True),
    )


def _of(some: Collection[Machine]) -> ColumnElement[bool]:
    """Return a condition that the patches of some machines meet, and those of their VMIDs in other clusters."""
    # SQLite uses a partial index for a branch of OR only if that branch has the index's condition.
    chosen = operations.c.vmid.in_({one.vmid for one in some if one.vmid}) & IS_APPLIED_PATCH
    found = chosen | operations.c.guest_id.in_([one.id for one in some])
    if hosts := [one.id for one in some if not one.vmid]:
        found |= operations.c.agent_id.in_(hosts) & (operations.c.target == "host")
    return found


def _read(tx: Tx, query: Select[Any]) -> list[Patch]:
    return list(map(Patch._make, tx.connection.execute(query)))


def _last(query: Select[Any], *, with_failed: bool = False) -> Select[Any]:
    same = list(operations.c["agent_id", "target", "guest_id"])
    age = func.row_number().over(partition_by=same, order_by=operations.c.created_at.desc())
    ranked = query.with_only_columns(operations.c.id, _LEVEL.label("level"), age.label("age")).subquery()
    chosen = ranked.c.age == 1
    if with_failed:
        chosen |= ranked.c.level.not_in(PASSED)
    return _patches(operations.c.id.in_(select(ranked.c.id).where(chosen)))


def patches_of(tx: Tx, some: Collection[Machine], since: datetime) -> list[Patch]:
    """Return the patches of a few machines."""
    return _read(tx, _patches(_of(some), operations.c.created_at >= since))


def last_patches_of(tx: Tx, some: Collection[Machine]) -> list[Patch]:
    """Return the last patch of a few machines on each node."""
    return _read(tx, _last(_patches(_of(some))))


def last_and_failed_patches(tx: Tx, teams: Collection[str], since: datetime, also: Collection[str]) -> list[Patch]:
    """Return the last patch of each target on each node, those that have not passed, and ``also`` some by their ids.

    One query finds both kinds, since it has to visit each patch of the period.
    """
    recent = _patches(operations.c.team_id.in_(teams), operations.c.created_at >= since)
    found = _read(tx, _last(recent, with_failed=True))
    for some in chunks(sorted(set(also) - {patch.id for patch in found})):
        found += _read(tx, _patches(operations.c.id.in_(some), operations.c.created_at >= since))
    return found


def rollouts_since(tx: Tx, teams: Collection[str], since: datetime) -> list[Rollout]:
    """Return the rollouts that had not ended by an instant."""
    query = select(*operations.c["id", "team_id", "created_at"], *rollouts.c["state", "bake_until", "skipped"])
    query = query.join_from(rollouts, operations).where(
        rollouts.c.team_id.in_(teams),
        operations.c.finished_at.is_(None) | (operations.c.finished_at >= since),
        operations.c.request["policy"]["mode"].as_string() == "apply",
    )
    return list(map(Rollout._make, tx.connection.execute(query)))


def rollouts_among(tx: Tx, ids: Collection[str]) -> set[str]:
    """Return those ids that are of rollouts."""
    key = rollouts.c.operation_id
    return {one for some in chunks(sorted(ids)) for one in tx.connection.scalars(select(key).where(key.in_(some)))}


def irregular(tx: Tx, rollout_ids: Collection[str], *, warnings: bool) -> list[Planned]:
    """Return the targets that have not passed at their first try, and on request those with ``warnings``."""
    chosen = _TARGET_LEVEL.not_in(["success"] if warnings else PASSED)
    chosen |= rollout_targets.c.orders["first_patch"].as_string().is_not(None)
    query = select(*rollout_targets.c["operation_id", "scope", "target", "name", "state", "orders", "verdict"])
    return [
        Planned._make(row)
        for some in chunks(sorted(rollout_ids))
        for row in tx.connection.execute(query.where(rollout_targets.c.operation_id.in_(some), chosen))
    ]


def target_states(tx: Tx, rollout_id: str, some: Collection[Machine]) -> dict[tuple[str, str], str]:
    """Return the states of a few machines in a rollout, by their places."""
    query = select(*rollout_targets.c["scope", "target", "state"]).where(
        rollout_targets.c.operation_id == rollout_id, rollout_targets.c.target.in_({one.target for one in some})
    )
    return {(scope, target): state for scope, target, state in tx.connection.execute(query)}


def target_verdicts(tx: Tx, wanted: Sequence[tuple[str, Machine]]) -> dict[tuple[str, ...], dict[str, Any] | None]:
    """Return the verdicts of some machines in some rollouts, by the id of the rollout and the place."""
    query = select(*rollout_targets.c["operation_id", "scope", "target", "verdict"])
    by_rollout = defaultdict[str, list[str]](list)
    for rollout_id, machine in wanted:
        by_rollout[rollout_id].append(machine.target)
    return {
        (row.operation_id, row.scope, row.target): row.verdict
        for rollout_id, targets in by_rollout.items()
        for some in chunks(targets)
        for row in tx.connection.execute(
            query.where(rollout_targets.c.operation_id == rollout_id, rollout_targets.c.target.in_(some))
        )
    }


def order_verdicts(tx: Tx, ids: Collection[str]) -> dict[str, dict[str, Any] | None]:
    """Return the verdicts of some patches by their ids."""
    query = select(*operations.c["id", "verdict"])
    return {
        row.id: row.verdict
        for some in chunks(sorted(ids))
        for row in tx.connection.execute(query.where(operations.c.id.in_(some)))
    }


def rollbacks_by_admins(
    tx: Tx, teams: Collection[str], since: datetime, outcomes: Collection[str]
) -> list[StoredOrder]:
    """Return the rollbacks that no run has ordered, oldest first."""
    query = select(operations).where(operations.c.team_id.in_(teams), operations.c.kind == "rollback")
    query = query.where(operations.c.created_at >= since, operations.c.parent_id.is_(None))
    query = query.where(operations.c.outcome.in_(outcomes)).order_by(operations.c.created_at)
    return [StoredOrder(**row._mapping) for row in tx.connection.execute(query)]


def runs_since(tx: Tx, teams: Collection[str], since: datetime) -> list[Run]:
    """Return the runs of all schedules, oldest first."""
    query = select(schedule_runs).where(schedule_runs.c.team_id.in_(teams), schedule_runs.c.end_at >= since)
    return [Run(**row._mapping) for row in tx.connection.execute(query.order_by(schedule_runs.c.start_at))]


def put_seen(tx: Tx, machine: Machine, causes: Collection[str]) -> None:
    """Store what was seen of a machine. The lock keeps this from overwriting a failure that is being recorded."""
    own = (upkeep.c.scope == machine.scope) & (upkeep.c.target == machine.target)
    query, mark = select(upkeep.c.body).where(own).with_for_update(), {SEEN: sorted(causes)}
    body = tx.connection.scalar(query)
    if body is None:  # a writer replaces the row, and only the next statement sees the new one
        body = tx.connection.scalar(query)
    if body is None:
        tx.connection.execute(upkeep.insert(), vars(PatchStatus(*machine.place, machine.team_id, body=mark)))
    else:
        tx.connection.execute(update(upkeep).where(own).values(body=body | mark))


def seen(tx: Tx, some: Collection[Machine]) -> dict[tuple[str, str], list[str]]:
    """Return what :func:`put_seen` has stored, by place."""
    found = patch_status_store.get_many(tx, {one.team_id for one in some}, [one.place for one in some])
    return {place: status.body.get(SEEN, []) for place, status in found.items()}
