"""Tasks over time: those of a target, those in progress, unresolved failures, and counts."""

from collections import Counter
from collections.abc import Collection
from dataclasses import dataclass
from datetime import datetime
from functools import cache
from typing import Literal, NamedTuple

from sqlalchemy import ColumnElement, and_, case, func, or_, select

from nanny_ops.control.db.columns import as_number, unindexed
from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import IS_LISTED, operations
from nanny_ops.control.db.tables.rollout import rollout_targets, rollouts
from nanny_ops.control.db.transaction import total_of
from nanny_ops.control.guests.store import guest_orders
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.snapshots.prune import PUT_OFF
from nanny_ops.protocol.operation import OPEN, Outcome, Status

State = Literal["", "open", "failed", "completed"]
STATUSES = {"open": OPEN, "failed": {Status.FAILED, Status.EXPIRED}, "completed": {Status.COMPLETED}}
#: States in which a rollout or maintenance waits for a person; the status of its order does not show them.
STOPPED = ("halted", "awaiting_approval", "paused")
_STATE = func.coalesce(rollouts.c.state, operations.c.result["state"].as_string())
_STOPPED = (
    select(operations.c.id, operations.c.status, _STATE.label("state"))
    .outerjoin(rollouts, rollouts.c.operation_id == operations.c.id)
    .where(operations.c.status.in_(OPEN), operations.c.kind.in_(("rollout", "maintenance")), _STATE.in_(STOPPED))
)


@dataclass(frozen=True, kw_only=True)
class Filter:
    """Filter for orders; ``agents`` are those that may have worked on ``target``."""

    teams: Collection[str]
    kinds: Collection[str]
    state: State = ""
    target: str = ""
    agents: Collection[str] = ()
    guest_id: str = ""
    not_by: str = ""
    since: datetime | None = None
    before: datetime | None = None

    def where(self) -> ColumnElement[bool]:
        """Return the condition."""
        own = operations.c.team_id.in_(self.teams) & IS_LISTED
        found: ColumnElement[bool] = operations.c.kind.in_(self.kinds)
        if self.state:
            found &= operations.c.status.in_(STATUSES[self.state])
        if self.target:
            found &= (operations.c.target == self.target) & operations.c.agent_id.in_(self.agents)
        if self.guest_id:
            found = guest_orders.of_guest(self.guest_id) & unindexed(own & found)
        elif self.state == "open":
            found = _among_open(own & found)
        elif self.target or "patch" not in self.kinds:
            found &= own
        else:  # nearly all tasks are patches that have ended, so the indexes of kind and status spare no row
            found = own & unindexed(found)
        if self.before:
            found &= operations.c.created_at < self.before
        if self.not_by:
            found &= operations.c.created_by != self.not_by
        return found & (operations.c.created_at >= self.since) if self.since else found


def page(tx: Tx, wanted: Filter, limit: int, offset: int = 0) -> tuple[list[StoredOrder], int]:
    """Return a page, newest first, and how many there are."""
    # An expression has no index: a few orders are found faster by agent or status than by a scan in order of time.
    are_few = wanted.target or wanted.guest_id or wanted.state == "open"
    created = as_number(operations.c.created_at) + 0 if are_few else operations.c.created_at
    # An index alone has the IDs, so that only the rows of the page are read.
    newest = select(operations.c.id).where(wanted.where()).order_by(created.desc(), operations.c.id)
    ids = tx.connection.scalars(newest.limit(limit).offset(offset)).all()
    rows = order_store.get_many(tx, ids)
    found = [rows[key] for key in ids if key in rows]
    return found, total_of(tx, operations, wanted.where(), len(found), limit, offset)


def standing_failures(tx: Tx, wanted: Filter, since: datetime, limit: int) -> tuple[list[StoredOrder], int]:
    """Return the newest orders that failed since an instant and were not repeated with success, and their number."""
    failed = select(operations.c.id).where(
        operations.c.status.in_(STATUSES["failed"]), operations.c.finished_at >= since
    )
    failed = failed.where(operations.c.verdict["level"].as_string().is_distinct_from("skipped"))  # an appliance
    is_wanted = unindexed(wanted.where())  # the search begins at the few failures
    chosen = operations.c.id.in_(failed.correlate(None)) & is_wanted & ~_is_repeated() & ~_is_told_by_its_orders()
    chosen &= ~_is_no_failure() & ~_has_later_attempt() & ~_is_told_by_a_state()
    rows = tx.connection.execute(
        select(operations).where(chosen).order_by(operations.c.finished_at.desc()).limit(limit)
    )
    found = [StoredOrder(**row._mapping) for row in rows]
    return found, total_of(tx, operations, chosen, len(found), limit, 0)


# These conditions are built once: that takes longer than running their queries.
@cache
def _is_repeated() -> ColumnElement[bool]:
    """Return the condition for an order that was repeated with success."""
    later = operations.alias()
    same = [later.c[name] == operations.c[name] for name in ("team_id", "kind", "agent_id", "target")]
    same += [
        later.c.request[name].as_string().is_not_distinct_from(operations.c.request[name].as_string())
        for name in ("mode", "unit")
    ]
    succeeded = (later.c.status == Status.COMPLETED) & (later.c.created_at > operations.c.created_at)
    return select(later.c.id).where(*same, succeeded).exists()


@cache
def _is_told_by_a_state() -> ColumnElement[bool]:
    """Return the condition for the orders whose ends ``guest_state`` has: patches, downgrades, and rollouts."""
    is_patch = (operations.c.kind == "patch") & operations.c.request["mode"].as_string().is_not_distinct_from("apply")
    is_patch &= operations.c.vmid.is_(None) | guest_orders.GUEST_ID.is_not(None)
    work = operations.alias()
    rollout = select(work.c.id).where(
        work.c.id == func.coalesce(operations.c.parent_id, operations.c.id),
        work.c.kind == "rollout",
        work.c.request["policy"]["mode"].as_string() == "apply",
        (work.c.id != operations.c.id) | (work.c.outcome == Outcome.PARTIAL),
    )
    return or_(is_patch, operations.c.kind == "downgrade", rollout.correlate(operations).exists())


@cache
def _is_no_failure() -> ColumnElement[bool]:
    """Return the condition for an order with the status of a failure that needs nobody.

    That is a dry run or a plan that a person has asked for, and a removal of snapshots that the sweep orders again.
    """
    work = operations.alias()
    schedule_id = func.coalesce(rollouts.c.schedule_id, work.c.request["schedule_id"].as_string(), "")
    dry_work = select(work.c.id).outerjoin(rollouts, rollouts.c.operation_id == work.c.id)
    dry_work = dry_work.where(
        work.c.id == func.coalesce(operations.c.parent_id, operations.c.id),
        work.c.request["policy"]["mode"].as_string() == "dry-run",
        schedule_id == "",
    )
    is_dry_run = (operations.c.kind == "patch") & operations.c.parent_id.is_(None)
    is_dry_run &= operations.c.request["mode"].as_string().is_not_distinct_from("dry-run")
    is_dry = dry_work.correlate(operations).exists() | is_dry_run
    return and_(operations.c.status.in_(STATUSES["failed"]), is_dry) | _is_put_off()


@cache
def _is_put_off() -> ColumnElement[bool]:
    """Return the condition for a failed removal of snapshots that the sweep orders again."""
    is_marked = operations.c.result[PUT_OFF].as_boolean().is_not(None)
    return and_(operations.c.status.in_(STATUSES["failed"]), operations.c.created_by == "prune", is_marked)


@cache
def _has_later_attempt() -> ColumnElement[bool]:
    """Return the condition for an order that its rollout has placed again, perhaps on another node."""
    later = operations.alias()
    attempts = select(later.c.id).where(
        *(later.c[name] == operations.c[name] for name in ("parent_id", "kind", "target")),
        later.c.request["name"].as_string() == operations.c.request["name"].as_string(),
        later.c.request["attempt"].as_integer() > 0,
        later.c.created_at > operations.c.created_at,
    )
    return attempts.correlate(operations).exists()


@cache
def _is_told_by_its_orders() -> ColumnElement[bool]:
    """Return the condition for a rollout that went to its end, and whose failures are all those of its orders."""
    child, target = operations.alias(), rollout_targets.c
    failed_order = select(child.c.id).where(
        child.c.parent_id == target.operation_id,
        (child.c.target == target.target) | (target.target == "host:" + child.c.agent_id) & child.c.vmid.is_(None),
        child.c.status.in_(STATUSES["failed"]),
        child.c.outcome == target.outcome,
    )
    other = select(target.position).where(
        target.operation_id == operations.c.id,
        target.state.in_(("failed", "missed")),
        ~failed_order.correlate(rollout_targets).exists(),
    )
    is_partial = (operations.c.kind == "rollout") & operations.c.outcome.is_not_distinct_from(Outcome.PARTIAL.value)
    return is_partial & ~other.correlate(operations).exists()


def count_by_status(tx: Tx, wanted: Filter) -> dict[str, int]:
    """Return how many orders have each status; those that wait for a person count by their state instead.

    A failure counts once, and not again for its rollout.
    """
    query = select(operations.c.status, func.count())
    query = query.where(wanted.where(), ~_is_told_by_its_orders(), ~_is_put_off())
    query = query.group_by(operations.c.status)
    counts = Counter({row[0]: row[1] for row in tx.connection.execute(query)})
    for row in tx.connection.execute(_STOPPED.where(wanted.where())):
        counts.update({row.status: -1, row.state: 1})
    return dict(+counts)


def count_rolled_back(tx: Tx, wanted: Filter) -> int:
    """Return how many of the failed orders are patches whose rollback has restored their guest."""
    chosen = (operations.c.kind == "patch") & (operations.c.outcome == Outcome.ROLLED_BACK)
    return tx.connection.execute(select(func.count()).where(wanted.where(), chosen)).scalar_one()


def stopped_states(tx: Tx, ids: Collection[str]) -> dict[str, str]:
    """Return the states of those of these orders that wait for a person."""
    return {row.id: row.state for row in tx.connection.execute(_STOPPED.where(operations.c.id.in_(ids)))} if ids else {}


class RunningStep(NamedTuple):
    """A running task of a parent task; ``name`` is that of its target."""

    kind: str
    mode: str
    name: str


def in_progress(tx: Tx, wanted: Filter, limit: int) -> tuple[list[StoredOrder], int]:
    """Return the first tasks that are not steps of a parent, the running ones first, and their number.

    A rollout or maintenance that waits for a user is included only while one of its steps still runs.
    """
    step = operations.alias()
    running = select(step.c.id).where(step.c.parent_id == operations.c.id, step.c.status == Status.RUNNING)
    chosen = wanted.where() & operations.c.parent_id.is_(None)
    stopped = _STOPPED.with_only_columns(operations.c.id).correlate(None)
    chosen &= operations.c.id.not_in(stopped) | running.correlate(operations).exists()
    first = (operations.c.status != Status.RUNNING, as_number(operations.c.created_at) + 0, operations.c.id)
    rows = tx.connection.execute(select(operations).where(_among_open(chosen)).order_by(*first).limit(limit))
    found = [StoredOrder(**row._mapping) for row in rows]
    return found, total_of(tx, operations, _among_open(chosen), len(found), limit, 0)


def _among_open(condition: ColumnElement[bool]) -> ColumnElement[bool]:
    """Return a condition whose search begins at the few open tasks."""
    is_open = select(operations.c.id).where(operations.c.status.in_(OPEN)).correlate(None)
    return operations.c.id.in_(is_open) & unindexed(condition)


def running_steps(tx: Tx, owner_ids: Collection[str]) -> dict[str, list[RunningStep]]:
    """Return the running steps by the id of their parent task."""
    owner, request = operations.c.parent_id, operations.c.request
    query = select(
        owner,
        operations.c.kind,
        func.coalesce(request["mode"].as_string(), ""),
        func.coalesce(request["name"].as_string(), operations.c.target),
    ).where(operations.c.status == Status.RUNNING, owner.in_(owner_ids))
    found: dict[str, list[RunningStep]] = {}
    for key, kind, mode, name in tx.connection.execute(query) if owner_ids else ():
        found.setdefault(key, []).append(RunningStep(kind, mode, name))
    return found


def count_targets(tx: Tx, rollout_id: str) -> tuple[Counter[str], int]:
    """Return the number of a rollout's targets by state, and how many of all targets are hosts."""
    target = rollout_targets.c
    query = select(target.state, func.count(), func.count(case((target.target.startswith("host"), 1))))
    rows = tx.connection.execute(query.where(target.operation_id == rollout_id).group_by(target.state)).all()
    return Counter({state: number for state, number, _ in rows}), sum(hosts for _, _, hosts in rows)
