"""The progress of rollouts and of their targets."""

from collections import Counter, defaultdict
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field, fields
from datetime import datetime
from typing import Any, Literal

import msgspec
from sqlalchemy import ColumnElement, bindparam, delete, false, func, insert, select, update

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import operations
from nanny_ops.control.db.tables.rollout import rollout_targets, rollouts
from nanny_ops.control.db.transaction import has_prefix, total_of
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.rollouts.store.target_orders import NO_ORDERS, TargetOrders
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.rollout import FINAL_STATES, RolloutState, TargetState, TargetStep
from nanny_ops.protocol.search import SearchRecord
from nanny_ops.protocol.verdict import DOWN, PASSED, TargetVerdict, in_order

#: ``no_window``: it waits, and no further window is planned. ``failures``: these have halted it, and no person.
#: ``ending``: a careful rollout is aborting by itself, where another would wait for a person.
ReasonCode = Literal["no_window", "failures", "ending"]


class RingProgress(msgspec.Struct, kw_only=True):
    """A ring as planned, and what has happened to it."""

    name: str
    concurrency: int
    bake_seconds: int
    error_budget: int
    accept: list[str]
    started: bool
    baked: bool
    skipped: bool
    #: Numbers of failed and of missed targets that a user has accepted by resuming.
    accepted_failed: int
    accepted_missed: int
    #: Of a single canary whose failure is accepted in advance, until it is known whether another may take its place.
    has_spare: bool = False
    #: Failed targets that cost no budget: they work again, and the cause is held or was their own updater.
    excused: int = 0
    widen: bool = False
    #: Canaries that have left this ring, since troubles of their own kept them from testing the updates.
    stepped_aside: int = 0
    #: Of the last ring once it has passed: whether the recheck is still to be ordered.
    recheck: Literal["due", "placed"] | None = None


@dataclass
class Progress:
    """A rollout's state beside its order. ``window_end`` is that of the last window in which it has worked."""

    operation_id: str
    team_id: str
    name: str
    schedule_id: str
    window_id: str
    state: RolloutState
    ring: int = 0
    rings: list[RingProgress] = field(default_factory=list)
    plan_hash: str = ""
    approvals: list[dict[str, str]] = field(default_factory=list)
    approval_expires_at: datetime | None = None
    until: datetime | None = None
    window_end: datetime | None = None
    bake_until: datetime | None = None
    #: A code for the reason of its order, where more than the state depends on that.
    reason_code: ReasonCode | None = None

    @property
    def is_stopped_by_person(self) -> bool:
        """Return whether it starts no order at all; otherwise it still checks and rolls back broken guests."""
        if self.state in {"halted", "aborting"}:
            return self.reason_code not in {"failures", "ending"}
        return self.state not in {"waiting", "running", "baking"}


@dataclass
class Target:
    """A target of a rollout; ``scope`` is its cluster or standalone host, and ``target`` such as ``lxc:101``."""

    operation_id: str
    position: int
    team_id: str
    ring: int
    scope: str
    target: str
    name: str
    node: str
    patch_seconds: int
    reboot_seconds: int
    state: TargetState = "pending"
    step: TargetStep = "patch"
    outcome: str | None = None
    reason: str = ""
    orders: TargetOrders = NO_ORDERS
    waiting_since: datetime | None = None
    #: Read it with ``rollouts.verdict.of``.
    verdict: dict[str, Any] | None = None
    #: The name of the lock of Proxmox VE that it waits for while it is pending.
    awaited_lock: str | None = None

    @property
    def place(self) -> TargetId:
        """Return scope and target."""
        return TargetId(self.scope, self.target)

    @property
    def search(self) -> SearchRecord | None:
        """Return its tries after a failure, which are kept with its verdict."""
        stored = (self.verdict or {}).get("search")
        return msgspec.convert(stored, SearchRecord) if stored else None

    @property
    def has_incomplete_patch(self) -> bool:
        """Return whether its present patch has passed all its steps, but has left updates out."""
        done = record.try_of(self.orders.patch) if (record := self.search) else None
        return done is not None and done.is_incomplete

    @property
    def is_incomplete(self) -> bool:
        """Return whether it has failed for that alone, which costs no error budget."""
        if self.state != "failed" or not self.has_incomplete_patch:
            return False
        return msgspec.convert(self.verdict, TargetVerdict).without(Outcome.QUARANTINED).level not in DOWN

    @property
    def order_id(self) -> str:
        """Return the last order of its present step; empty if that has had none."""
        return self.orders.of_step(self.step)


#: Built once, since every step uses them.
ROLLOUTS = select(*(rollouts.c[column.name] for column in fields(Progress)))
TARGETS = select(*(rollout_targets.c[column.name] for column in fields(Target)))
_ORDERS = [column.name for column in fields(Target)].index("orders")
#: Of the order of a rollout.
IS_BY_HAND = func.coalesce(operations.c.request["by_hand"].as_boolean(), false())
IS_OPEN = rollouts.c.state.not_in(FINAL_STATES)
_LEVEL = rollout_targets.c.verdict["level"].as_string()
_HAS_ENDED_TRIES = rollout_targets.c.verdict["search", "stop"].as_string() != ""
#: Of a target: it has new packages and works as before, even if its tries have left other updates out.
IS_CHANGED_WITHOUT_HARM = rollout_targets.c.verdict["changed"].as_boolean() & (
    _LEVEL.in_(PASSED) | ((_LEVEL == "failed") & _HAS_ENDED_TRIES)
)
_IS_ROLLOUT = rollouts.c.operation_id == bindparam("rollout")
_IN_ROLLOUT = rollout_targets.c.operation_id == bindparam("rollout")
_GET, _SAVE = ROLLOUTS.where(_IS_ROLLOUT), update(rollouts).where(_IS_ROLLOUT)
_SAVE_TARGET = update(rollout_targets).where(_IN_ROLLOUT, rollout_targets.c.position == bindparam("number"))
_IN_STATE = TARGETS.where(
    _IN_ROLLOUT, rollout_targets.c.ring == bindparam("ring"), rollout_targets.c.state == bindparam("state")
).order_by(rollout_targets.c.position)
_IN_OPEN_STATE = TARGETS.where(
    _IN_ROLLOUT, rollout_targets.c.ring <= bindparam("ring"), rollout_targets.c.state == bindparam("state")
).order_by(rollout_targets.c.position)
_POSITIONS = select(rollout_targets.c.position).where(_IN_ROLLOUT)
_SUCCEEDED = _POSITIONS.where(rollout_targets.c.state == "succeeded")
_AWAITING_VERDICT = _POSITIONS.where(rollout_targets.c.state == "pending", rollout_targets.c.step != "patch")
_IN_ROLLOUTS = rollout_targets.c.operation_id.in_(bindparam("rollouts", expanding=True))
_COUNTS = (
    select(rollout_targets.c.operation_id, rollout_targets.c.state, rollout_targets.c.ring, func.count())
    .where(_IN_ROLLOUTS)
    .group_by("operation_id", "state", "ring")
)
_MUTABLE_COLUMNS = (
    "ring",
    "node",
    "state",
    "step",
    "outcome",
    "reason",
    "orders",
    "waiting_since",
    "verdict",
    "awaited_lock",
)


def _to_row(progress: Progress) -> dict[str, Any]:
    return {**vars(progress), "rings": msgspec.to_builtins(progress.rings)}


def _from_row(row: Sequence[Any]) -> Progress:
    progress = Progress(*row)
    progress.rings = msgspec.convert(progress.rings, list[RingProgress])
    return progress


def to_target(row: Sequence[Any]) -> Target:
    """Return a row of :data:`TARGETS` as a record."""
    target = Target(*row)
    target.orders = TargetOrders.from_stored(row[_ORDERS])
    return target


def _to_columns(target: Target) -> dict[str, Any]:
    return vars(target) | {"orders": target.orders.to_stored()}


def add(tx: Tx, progress: Progress) -> None:
    """Write a new rollout."""
    tx.connection.execute(insert(rollouts), {**_to_row(progress), "skipped": []})


def get(tx: Tx, rollout_id: str) -> Progress:
    """Return the progress of an order of the kind rollout."""
    return _from_row(tx.connection.execute(_GET, {"rollout": rollout_id}).one())


def save(tx: Tx, progress: Progress) -> None:
    """Write the progress of a rollout whose order is locked."""
    tx.connection.execute(_SAVE, {**_to_row(progress), "rollout": progress.operation_id})


def open_of_schedule(tx: Tx, schedule_id: str) -> Progress | None:
    """Return the unfinished rollout of a schedule."""
    row = tx.connection.execute(ROLLOUTS.where(rollouts.c.schedule_id == schedule_id, IS_OPEN)).first()
    return None if row is None else _from_row(row)


def open_of_teams(tx: Tx, teams: Collection[str]) -> list[Progress]:
    """Return the unfinished rollouts of some teams."""
    return list(map(_from_row, tx.connection.execute(ROLLOUTS.where(rollouts.c.team_id.in_(teams), IS_OPEN))))


def page(tx: Tx, teams: Collection[str], limit: int, offset: int, **filters: str) -> tuple[list[Progress], int]:
    """Return a page, newest first, and the total.

    Filters are columns, ``id`` with the beginning of an ID, and ``by_hand``, which ``omit`` sets to leave those out.
    """
    chosen: ColumnElement[bool] = rollouts.c.team_id.in_(teams)
    if filters.pop("by_hand", "") == "omit":
        own = select(operations.c.id).where(operations.c.team_id.in_(teams), operations.c.kind == "rollout")
        chosen &= rollouts.c.operation_id.in_(own.where(~IS_BY_HAND))
    for name, value in filters.items():
        if value:
            chosen &= (
                has_prefix(rollouts.c.operation_id, "rollout", value) if name == "id" else rollouts.c[name] == value
            )
    newest = ROLLOUTS.join(operations).where(chosen).order_by(operations.c.created_at.desc(), operations.c.id)
    found = list(map(_from_row, tx.connection.execute(newest.limit(limit).offset(offset))))
    return found, total_of(tx, rollouts, chosen, len(found), limit, offset)


def put_plan(
    tx: Tx, rollout_id: str, planned: Sequence[tuple[Target, dict[str, Any]]], skipped: list[dict[str, Any]]
) -> None:
    """Replace a rollout's targets, each given with its plan, and the list of those that were left out."""
    tx.connection.execute(_SAVE, {"rollout": rollout_id, "skipped": skipped})
    tx.connection.execute(delete(rollout_targets).where(_IN_ROLLOUT), {"rollout": rollout_id})
    rows = [{**_to_columns(target), "operation_id": rollout_id, "plan": plan} for target, plan in planned]
    tx.connection.execute(insert(rollout_targets), rows)


def get_plan(tx: Tx, rollout_id: str) -> tuple[list[tuple[Target, dict[str, Any]]], list[dict[str, Any]]]:
    """Return what :func:`put_plan` wrote, with the current state of the targets."""
    query = TARGETS.add_columns(rollout_targets.c.plan).where(_IN_ROLLOUT).order_by(rollout_targets.c.position)
    planned = [(to_target(row[:-1]), row.plan) for row in tx.connection.execute(query, {"rollout": rollout_id})]
    return planned, left_out(tx, rollout_id)


def left_out(tx: Tx, rollout_id: str) -> list[dict[str, Any]]:
    """Return the targets that a plan has left out."""
    query = select(rollouts.c.skipped).where(_IS_ROLLOUT)
    return list(tx.connection.execute(query, {"rollout": rollout_id}).scalar_one())


def targets_among(tx: Tx, rollout_id: str, keys: Collection[str] | None) -> list[Target]:
    """Return those targets of a rollout that have one of some keys, such as ``lxc:101``; with None, all."""
    query = TARGETS.where(_IN_ROLLOUT).order_by(rollout_targets.c.position)
    if keys is not None:
        query = query.where(rollout_targets.c.target.in_(keys))
    return list(map(to_target, tx.connection.execute(query, {"rollout": rollout_id})))


def names_in_plan(tx: Tx, rollout_id: str) -> tuple[list[Target], list[dict[str, Any]]]:
    """Return a rollout's targets and those that it has left out; nothing if retention has deleted it."""
    rows = tx.connection.execute(TARGETS.where(_IN_ROLLOUT), {"rollout": rollout_id})
    targets = list(map(to_target, rows))
    return targets, tx.connection.execute(
        select(rollouts.c.skipped).where(_IS_ROLLOUT), {"rollout": rollout_id}
    ).scalar() or []


def plan_of(tx: Tx, target: Target) -> dict[str, Any]:
    """Return the plan of one target."""
    query = select(rollout_targets.c.plan).where(_IN_ROLLOUT, rollout_targets.c.position == target.position)
    plan: dict[str, Any] = tx.connection.execute(query, {"rollout": target.operation_id}).scalar_one()
    return plan


def in_state(tx: Tx, progress: Progress, state: TargetState) -> list[Target]:
    """Return the targets of the current ring that have a state, in order.

    The open ones include those of earlier rings, which are repaired after their recheck.
    """
    values = {"rollout": progress.operation_id, "ring": progress.ring, "state": state}
    query = _IN_OPEN_STATE if state in {"pending", "running"} else _IN_STATE
    return list(map(to_target, tx.connection.execute(query, values).all()))


def succeeded(tx: Tx, rollout_id: str) -> set[int]:
    """Return the positions of the targets that have succeeded."""
    return set(tx.connection.execute(_SUCCEEDED, {"rollout": rollout_id}).scalars().all())


def awaiting_verdict(tx: Tx, rollout_id: str) -> set[int]:
    """Return the positions of the patched targets that wait for their reboot or their health check."""
    return set(tx.connection.execute(_AWAITING_VERDICT, {"rollout": rollout_id}).scalars().all())


def failures(tx: Tx, progress: Progress) -> list[Target]:
    """Return the failed targets of the current ring, except those that only lack updates."""
    return [target for target in in_state(tx, progress, "failed") if not target.is_incomplete]


def with_rounds(tx: Tx, progress: Progress) -> list[Target]:
    """Return the targets that have not ended, although a round of theirs has."""
    columns = rollout_targets.c
    query = TARGETS.where(_IN_ROLLOUT, columns.state.in_(("pending", "running")))
    query = query.where(columns.orders["first_patch"].as_string().is_not(None)).order_by(columns.position)
    return list(map(to_target, tx.connection.execute(query, {"rollout": progress.operation_id}).all()))


def save_target(tx: Tx, target: Target) -> None:
    """Write the state of a target."""
    columns = _to_columns(target)
    values = {name: columns[name] for name in _MUTABLE_COLUMNS}
    tx.connection.execute(_SAVE_TARGET, {**values, "rollout": target.operation_id, "number": target.position})


def change_pending(tx: Tx, rollout_id: str, last_ring: int, **values: Any) -> None:
    """Change all pending targets up to a ring."""
    pending = update(rollout_targets).where(_IN_ROLLOUT, rollout_targets.c.state == "pending")
    tx.connection.execute(pending.where(rollout_targets.c.ring <= last_ring).values(values), {"rollout": rollout_id})


def pending_with_orders(tx: Tx, rollout_id: str, last_ring: int) -> list[Target]:
    """Return the pending targets up to a ring that have had an order."""
    query = TARGETS.where(_IN_ROLLOUT, rollout_targets.c.state == "pending", rollout_targets.c.ring <= last_ring)
    rows = tx.connection.execute(query, {"rollout": rollout_id}).all()
    return [to_target(row) for row in rows if row.orders]


def changed_and_passed(tx: Tx, rollout_id: str) -> list[Target]:
    """Return the targets whose packages were changed without harm."""
    query = TARGETS.where(_IN_ROLLOUT, IS_CHANGED_WITHOUT_HARM)
    rows = tx.connection.execute(query.order_by(rollout_targets.c.position), {"rollout": rollout_id})
    return list(map(to_target, rows))


def in_recheck(tx: Tx, rollout_id: str) -> list[Target]:
    """Return the targets whose recheck is not yet part of their verdict, or has yet to be ordered."""
    columns = rollout_targets.c
    query = TARGETS.where(_IN_ROLLOUT, columns.state.not_in(("pending", "running")), columns.waiting_since.is_not(None))
    query = query.where((columns.state == "succeeded") | columns.orders["recheck"].as_string().is_not(None))
    return list(map(to_target, tx.connection.execute(query, {"rollout": rollout_id})))


def count_found_broken(tx: Tx, rollout_id: str) -> int:
    """Return the number of targets that were found broken, and whose repair has not ended."""
    columns = rollout_targets.c
    is_broken = columns.orders["failed_check"].as_string().is_not(None)
    query = select(func.count()).where(_IN_ROLLOUT, columns.state.in_(("pending", "running")), is_broken)
    return tx.connection.execute(query, {"rollout": rollout_id}).scalar_one()


def target_of_patch(tx: Tx, rollout_id: str, target: str, order_id: str) -> Target | None:
    """Return the target of a rollout whose last patch is this order; ``target`` is as in the order."""
    found = target_of_order(tx, rollout_id, target, order_id)
    return found if found and found.orders.patch == order_id else None


def target_of_order(tx: Tx, rollout_id: str, target: str, order_id: str) -> Target | None:
    """Return the target of a rollout that has this order for any of its steps; ``target`` is as in the order."""
    chosen = (rollout_targets.c.operation_id == rollout_id) & rollout_targets.c.target.startswith(target)
    found = map(to_target, tx.connection.execute(TARGETS.where(chosen)))
    return next((one for one in found if order_id in one.orders.ids()), None)


def target_page(
    tx: Tx, rollout_id: str, limit: int, offset: int, state: str = "", ring: int | None = None
) -> tuple[list[Target], int]:
    """Return a page of a rollout's targets in order, and the total."""
    chosen = rollout_targets.c.operation_id == rollout_id
    if state:
        chosen &= rollout_targets.c.state == state
    if ring is not None:
        chosen &= rollout_targets.c.ring == ring
    query = TARGETS.where(chosen).order_by(rollout_targets.c.position).limit(limit).offset(offset)
    found = list(map(to_target, tx.connection.execute(query)))
    return found, total_of(tx, rollout_targets, chosen, len(found), limit, offset)


def counts(tx: Tx, rollout_id: str) -> dict[int, Counter[str]]:
    """Return the number of targets by ring and state."""
    return counts_of_many(tx, [rollout_id])[rollout_id]


def counts_of_many(tx: Tx, ids: Collection[str]) -> dict[str, dict[int, Counter[str]]]:
    """Return the same for each of some rollouts."""
    found: dict[str, dict[int, Counter[str]]] = {key: defaultdict(Counter) for key in ids}
    for key, state, ring, number in tx.connection.execute(_COUNTS, {"rollouts": list(ids)}):
        found[key][ring][state] = number
    return found


def verdict_counts(tx: Tx, ids: Collection[str]) -> dict[str, dict[str, int]]:
    """Return for each of some rollouts the number of targets by the level of their verdict, the worst first."""
    level = func.coalesce(_LEVEL, "pending").label("level")
    query = select(rollout_targets.c.operation_id, level, func.count()).where(_IN_ROLLOUTS)
    found: dict[str, dict[str, int]] = {key: {} for key in ids}
    for key, name, number in tx.connection.execute(query.group_by("operation_id", "level"), {"rollouts": list(ids)}):
        found[key][name] = number
    return {key: in_order(levels) for key, levels in found.items()}


def verdicts_at(tx: Tx, rollout_id: str, levels: Collection[str]) -> Sequence[dict[str, Any]]:
    """Return the stored verdicts of a rollout's targets that have one of these levels."""
    query = select(rollout_targets.c.verdict).where(
        _IN_ROLLOUT, rollout_targets.c.verdict["level"].as_string().in_(levels)
    )
    return tx.connection.execute(query, {"rollout": rollout_id}).scalars().all()


def is_busy(tx: Tx, scope: str) -> bool:
    """Return whether a rollout has an open order in a cluster."""
    running = TARGETS.where(rollout_targets.c.state == "running", rollout_targets.c.scope == scope)
    return tx.connection.execute(running.limit(1)).first() is not None


def has_unseen_failure(tx: Tx, progress: Progress) -> bool:
    """Return whether an order has failed since the rollout's last step."""
    ids = [target.order_id for target in in_state(tx, progress, "running")]
    query = select(operations.c.status, operations.c.verdict["level"].as_string()).where(operations.c.id.in_(ids))
    rows = tx.connection.execute(query).all()
    return any(status == "failed" or level in DOWN for status, level in rows)
