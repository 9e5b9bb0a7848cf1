"""What a report reads: runs, the orders of their work, and the results of these."""

from collections import defaultdict
from collections.abc import Collection
from datetime import datetime
from typing import Any, NamedTuple

from sqlalchemy import ColumnElement, Select, false, func, select, union_all

from nanny_ops.control.db.columns import unindexed
from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import agents, operations, package_changes, patch_reports
from nanny_ops.control.db.tables.proxmox import guests, nodes
from nanny_ops.control.db.tables.rollout import rollout_targets, rollouts
from nanny_ops.control.db.tables.schedule import offline_orders, schedule_runs
from nanny_ops.control.fleet.store.inventory_store import chunks
from nanny_ops.control.fleet.store.patch_status_store import target_key
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.guests.store import guest_orders
from nanny_ops.control.patching.interface import LOST_SERVICE_COLUMN, UNPROTECTED_COLUMN
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.schedules.store.schedule_run_store import Run
from nanny_ops.protocol.operation import OPEN
from nanny_ops.protocol.patch_report import PatchReport, restored

_SCOPE = func.coalesce(agents.c.cluster_pk, agents.c.id)
_GUEST = select(guests.c.name).where(guests.c.id == guest_orders.GUEST_ID)
_WITH_AGENTS = operations.join(agents, agents.c.id == operations.c.agent_id)
_MODE = operations.c.request["mode"].as_string()
_MODE_OF_POLICY = operations.c.request["policy"]["mode"].as_string()
_OVER = ("closed", "missed", "blocked", "failed")
_SCHEDULE = func.coalesce(operations.c.request["schedule_id"].as_string(), "")


class Child(NamedTuple):
    """An order of a rollout, a node maintenance or an agent's schedule."""

    id: str
    kind: str
    target: str
    status: str
    outcome: str | None
    reason: str
    mode: str | None
    hostname: str
    guest: str | None
    unprotected: str | None
    lost: str | None
    agent_id: str
    scope: str
    #: Whether it only runs the probes of a target that was patched before.
    is_probe: bool | None
    runs_updaters: bool | None
    started_at: datetime | None
    finished_at: datetime | None
    verdict: dict[str, Any] | None

    @property
    def place(self) -> TargetId:
        """Return scope and key of its target, as the patch status has them."""
        return TargetId(self.scope, target_key(self.agent_id, self.target))


class Change(NamedTuple):
    """A package in the result of a patch."""

    name: str
    version: str
    action: str
    security: bool | None


def get_run(tx: Tx, run_id: str) -> Run | None:
    """Find a run of any team."""
    return _newest_run(tx, schedule_runs.c.id == run_id)


def run_of_parent(tx: Tx, schedule_id: str, order_id: str, at: datetime) -> Run | None:
    """Find the last run until an instant in which a schedule's rollout or node maintenance has worked."""
    runs = schedule_runs.c
    return _newest_run(tx, runs.schedule_id == schedule_id, runs.order_id == order_id, runs.start_at <= at)


def run_of_offline_order(tx: Tx, order_id: str) -> Run | None:
    """Find the run of an order that an agent holds in its schedule."""
    held = tx.connection.execute(select(*offline_orders.c["schedule_id", "occurrence"]).filter_by(id=order_id)).first()
    runs = schedule_runs.c
    return None if held is None else _newest_run(tx, runs.schedule_id == held[0], runs.occurrence == held[1])


def _newest_run(tx: Tx, *conditions: ColumnElement[bool]) -> Run | None:
    query = select(schedule_runs).where(*conditions).order_by(schedule_runs.c.start_at.desc()).limit(1)
    row = tx.connection.execute(query).first()
    return None if row is None else Run(**row._mapping)


def children(tx: Tx, team_id: str, parent_id: str, run: Run | None) -> list[Child]:
    """Return the orders of a parent, oldest first: all, or those of one run with those that agents held for it."""
    return _orders(tx, unindexed(operations.c.team_id == team_id), _belongs(tx, parent_id, run))


def children_on(tx: Tx, parent_id: str, targets: Collection[str]) -> list[Child]:
    """Return the orders of a parent for some targets, those of each target oldest first."""
    own = operations.c.parent_id == parent_id
    return [order for some in chunks(sorted(targets)) for order in _orders(tx, own, operations.c.target.in_(some))]


def single_orders(tx: Tx, order_ids: Collection[str]) -> list[Child]:
    """Return some orders in the same form."""
    return [order for some in chunks(sorted(order_ids)) for order in _orders(tx, operations.c.id.in_(some))]


def _orders(tx: Tx, *conditions: ColumnElement[bool]) -> list[Child]:
    query = select(
        *operations.c["id", "kind", "target", "status", "outcome", "reason"],
        _MODE,
        agents.c.hostname,
        _GUEST.scalar_subquery(),
        UNPROTECTED_COLUMN,
        LOST_SERVICE_COLUMN,
        operations.c.agent_id,
        _SCOPE,
        operations.c.request["dry_run_probes"].as_boolean(),
        operations.c.request["run_updaters"].as_boolean(),
        *operations.c["started_at", "finished_at", "verdict"],
    )
    query = query.select_from(_WITH_AGENTS).where(*conditions)
    query = query.where(operations.c.request["clone_only"].as_boolean().is_(None))  # a try changes no target
    query = query.where(operations.c.request["client"].as_string().is_(None))  # its result is part of its server's
    return list(map(Child._make, tx.connection.execute(query.order_by(operations.c.created_at, operations.c.id))))


def has_open_child(tx: Tx, parent_id: str, run: Run | None) -> bool:
    """Return whether one of :func:`children` has not ended."""
    query = select(operations.c.id).where(_belongs(tx, parent_id, run), operations.c.status.in_(OPEN))
    return tx.connection.execute(query.limit(1)).first() is not None


def _belongs(tx: Tx, parent_id: str, run: Run | None) -> ColumnElement[bool]:
    own = operations.alias()
    placed = select(own.c.id).where(own.c.parent_id == parent_id if parent_id else false())
    if run is None:
        return operations.c.id.in_(placed)
    runs = schedule_runs.c
    later = select(func.min(runs.start_at)).where(
        runs.schedule_id == run.schedule_id, runs.order_id == parent_id, runs.start_at > run.start_at
    )
    placed = placed.where(own.c.created_at >= run.start_at)
    if (until := tx.connection.execute(later).scalar()) is not None:
        placed = placed.where(own.c.created_at < until)
    held = select(offline_orders.c.id).filter_by(schedule_id=run.schedule_id, occurrence=run.occurrence)
    return operations.c.id.in_(union_all(placed, held))


def changes(tx: Tx, order_ids: Collection[str]) -> dict[str, list[Change]]:
    """Return the packages of patches, by name."""
    found = defaultdict[str, list[Change]](list)
    columns = package_changes.c["operation_id", "name", "version", "action", "security"]
    for chunk in chunks(sorted(order_ids)):
        for order_id, *values in tx.connection.execute(
            select(*columns).where(package_changes.c.operation_id.in_(chunk))
        ):
            found[order_id].append(Change(*values))
    return {order_id: sorted(listed, key=lambda change: change.name) for order_id, listed in found.items()}


def with_changes(tx: Tx, order_ids: Collection[str]) -> set[str]:
    """Return those of some patches that list a package."""
    query = select(package_changes.c.operation_id).distinct()
    return {
        found
        for some in chunks(sorted(order_ids))
        for found in tx.connection.execute(query.where(package_changes.c.operation_id.in_(some))).scalars()
    }


def details(tx: Tx, order_ids: Collection[str]) -> dict[str, dict[str, Any]]:
    """Return what patches report beside their packages."""
    query = select(*patch_reports.c["operation_id", "body"])
    return {
        row.operation_id: row.body
        for chunk in chunks(sorted(order_ids))
        for row in tx.connection.execute(query.where(patch_reports.c.operation_id.in_(chunk)))
    }


def excerpts(tx: Tx, order_ids: Collection[str], name: str) -> dict[str, PatchReport]:
    """Return reports of patches with only one of their lists, and none in which that is empty."""
    query = select(patch_reports.c.operation_id, patch_reports.c.body[name])
    return {
        order_id: restored({name: listed})
        for chunk in chunks(sorted(order_ids))
        for order_id, listed in tx.connection.execute(query.where(patch_reports.c.operation_id.in_(chunk)))
        if listed
    }


def guest_of(tx: Tx, order_id: str) -> str:
    """Return the name of the guest that an order is for, empty if there is none."""
    query = select(_GUEST.scalar_subquery()).select_from(_WITH_AGENTS).where(operations.c.id == order_id)
    return tx.connection.execute(query).scalar() or ""


def zones_of_nodes(tx: Tx, team_id: str) -> list[str]:
    """Return the time zone that each node of a team reports."""
    query = select(nodes.c.body["timezone"].as_string()).where(nodes.c.team_id == team_id, nodes.c.gone_at.is_(None))
    return list(filter(None, tx.connection.execute(query).scalars()))


def earlier_runs(tx: Tx, run: Run, limit: int) -> list[Run]:
    """Return the runs of a schedule before one, newest first, without those that a user has skipped."""
    runs = schedule_runs.c
    query = select(schedule_runs).where(runs.schedule_id == run.schedule_id, runs.start_at < run.start_at)
    query = query.where(runs.state != "skipped").order_by(runs.start_at.desc()).limit(limit)
    return [Run(**row._mapping) for row in tx.connection.execute(query)]


def with_one_target(tx: Tx, order_ids: Collection[str]) -> set[str]:
    """Return those of some IDs that are of rollouts with a single target."""
    key = rollout_targets.c.operation_id
    query = select(key).group_by(key).having(func.count() == 1)
    return {
        found
        for some in chunks(sorted(order_ids))
        for found in tx.connection.execute(query.where(key.in_(some))).scalars()
    }


def dry_runs(tx: Tx, order_ids: Collection[str]) -> set[str]:
    """Return those of some IDs that are of rollouts which install nothing."""
    query = select(operations.c.id).where(_MODE_OF_POLICY == "dry-run")
    return {
        found
        for some in chunks(sorted(order_ids))
        for found in tx.connection.execute(query.where(operations.c.id.in_(some))).scalars()
    }


def not_begun(tx: Tx, keys: Collection[str]) -> set[str]:
    """Return those of some reports whose work is only a plan: it waits, or was given up, and has placed no order."""
    child, runs = operations.alias(), schedule_runs.c
    state = func.coalesce(rollouts.c.state, operations.c.result["state"].as_string())
    waits = operations.c.status.in_(OPEN) & state.in_(("awaiting_approval", "waiting"))
    is_empty = ~select(child.c.id).where(child.c.parent_id == operations.c.id).exists()
    work, found = operations.outerjoin(rollouts, rollouts.c.operation_id == operations.c.id), set[str]()
    for some in chunks(sorted(keys)):
        given_up = operations.c.status.in_(("cancelled", "expired"))
        once = select(operations.c.id).select_from(work).where(operations.c.id.in_(some), waits | given_up, is_empty)
        # A run whose window has closed is a night in which nothing was patched, which its report must say.
        planned = select(runs.id).select_from(work.join(schedule_runs, runs.order_id == operations.c.id))
        planned = planned.where(runs.id.in_(some), runs.state.not_in(_OVER), waits, is_empty)
        found.update(tx.connection.execute(union_all(once, planned)).scalars())
    return found


def page(tx: Tx, teams: Collection[str], limit: int, offset: int) -> tuple[list[tuple[str, str, str, datetime]], int]:
    """Return ID, team, name and start of runs and of work without a schedule, newest first, and the total."""
    runs: Select[Any] = select(*schedule_runs.c["id", "team_id", "name", "start_at"])
    runs = runs.where(schedule_runs.c.team_id.in_(teams), schedule_runs.c.state != "skipped")
    name = func.coalesce(func.nullif(rollouts.c.name, ""), operations.c.kind)
    is_maintenance = (operations.c.kind == "maintenance") & (_MODE_OF_POLICY == "apply") & (_SCHEDULE == "")
    once = select(operations.c.id, operations.c.team_id, name, operations.c.created_at).outerjoin(rollouts)
    once = once.where(operations.c.kind.in_(("rollout", "maintenance")), operations.c.team_id.in_(teams))
    is_rollout = (rollouts.c.schedule_id == "") & ((_MODE_OF_POLICY == "apply") | ~rollout_store.IS_BY_HAND)
    both = union_all(runs, once.where(is_rollout | is_maintenance)).subquery()
    rows = tx.connection.execute(select(both).order_by(both.c.start_at.desc(), both.c.id).limit(limit).offset(offset))
    found = [(row.id, row.team_id, row.name, row.start_at) for row in rows]
    return found, tx.connection.execute(select(func.count()).select_from(both)).scalar_one()
