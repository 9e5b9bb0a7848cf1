"""The searches for a faulty update, as far as checks and messages give way to them.

A search ends a failure and brings it back on purpose, restarts services, and reports its own result.
"""

import uuid
from dataclasses import dataclass, field
from datetime import datetime

from nanny_ops.control.db.database import Tx
from nanny_ops.control.failures.known_regression import KnownRegression
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.patch_records.downgrade import PARENT_KIND
from nanny_ops.control.update_status.store.offered_store import Version
from nanny_ops.protocol.downgrade import RecentUpdate
from nanny_ops.protocol.downgrade_run import Answerer, SearchQuestion
from nanny_ops.protocol.operation import OPEN
from nanny_ops.protocol.result_record import ResultRecord
from nanny_ops.protocol.text.clock import parse_reported

#: The number of a team's last downgrades and searches that are read.
MAX_READ = 100


@dataclass(frozen=True, kw_only=True)
class _Spec:
    place: TargetId
    search: bool = False
    repaired_by: str = ""


@dataclass(frozen=True, kw_only=True)
class _State:
    candidates: list[RecentUpdate] = field(default_factory=list)
    question: SearchQuestion | None = None
    faulty: list[str] = field(default_factory=list)


@dataclass(frozen=True, kw_only=True)
class _Result:
    search: _State | None = None
    guilty: list[RecentUpdate] = field(default_factory=list)
    on_trial: list[RecentUpdate] = field(default_factory=list)
    record: ResultRecord | None = None


@dataclass(frozen=True, kw_only=True)
class Bisection:
    """The search that has followed a repair by downgrades."""

    id: str
    is_running: bool
    #: The updates that it has left downgraded, and the sources among them that it has confirmed as faulty.
    downgraded: list[RecentUpdate]
    faulty: list[str]
    #: Its result for people; empty while it runs.
    record: ResultRecord


@dataclass(frozen=True)
class RunningSearch:
    """A search that has not ended. A hold of one of its ``versions`` on its target is temporary."""

    id: str
    began_at: datetime
    versions: frozenset[Version]
    #: None while no question is open.
    waits_for: Answerer | None

    @property
    def needs_answer(self) -> bool:
        """Return whether it goes on only if the admin acts."""
        return self.waits_for in ("person", "lost_command")


@dataclass(frozen=True)
class Search:
    """The last search on a target; ``ended_at`` is None while it runs."""

    began_at: datetime
    ended_at: datetime | None

    def explains(self, known: KnownRegression) -> bool:
        """Return whether the search is running, or a failure has occurred only during the search."""
        if self.ended_at is None:
            return True
        last_at = parse_reported(known.symptom.last_at) or known.last_seen_at
        return self.began_at <= known.since and last_at < self.ended_at.replace(microsecond=0)


def id_after(task_id: str) -> str:
    """Return the ID of the search that follows a task, so that no task gets two."""
    return f"{PARENT_KIND}-{uuid.uuid5(uuid.NAMESPACE_URL, task_id)}"


def after(tx: Tx, task_id: str) -> Bisection | None:
    """Return the search that has followed a task which repaired its guest; None without one."""
    if (order := order_store.find(tx, id_after(task_id))) is None:
        return None
    result = order.result_as(_Result)
    return Bisection(
        id=order.id,
        is_running=order.status in OPEN,
        downgraded=[*result.guilty, *result.on_trial],
        faulty=result.search.faulty if result.search else [],
        record=result.record or ResultRecord(),
    )


def is_search(tx: Tx, order_id: str) -> bool:
    """Return whether the order of a downgrade is a search."""
    order = order_store.find(tx, order_id)
    return order is not None and order.kind == PARENT_KIND and order.request_as(_Spec).search


def is_part_of_run(tx: Tx, order_id: str) -> bool:
    """Return whether a search follows a repair in a rollout, whose report then has its result."""
    order = order_store.find(tx, order_id)
    repair = order_store.find(tx, order.request_as(_Spec).repaired_by) if order else None
    return repair is not None and repair.parent_id is not None


def running(tx: Tx, team_id: str) -> set[TargetId]:
    """Return the targets of a team on which a search runs."""
    return set(in_progress(tx, team_id))


def in_progress(tx: Tx, team_id: str) -> dict[TargetId, RunningSearch]:
    """Return the running searches of a team with their states, by their targets."""

    def read() -> dict[TargetId, RunningSearch]:
        found = {}
        for order in _open(tx, team_id):
            if (spec := order.request_as(_Spec)).search:
                state = order.result_as(_Result).search or _State()
                versions = frozenset((one.name, one.version) for update in state.candidates for one in update.packages)
                waits_for = state.question.waits_for if state.question else None
                found[spec.place] = RunningSearch(order.id, order.created_at, versions, waits_for)
        return found

    return tx.found(("running searches", team_id), read)


def running_downgrades(tx: Tx, team_id: str) -> dict[TargetId, str]:
    """Return the IDs of a team's running downgrades that are no searches, by their targets."""
    specs = {order.id: order.request_as(_Spec) for order in _open(tx, team_id)}
    return {spec.place: key for key, spec in specs.items() if not spec.search}


def _open(tx: Tx, team_id: str) -> list[order_store.StoredOrder]:
    return tx.found(("open downgrades", team_id), lambda: order_store.open_of_kind(tx, team_id, PARENT_KIND))


def last(tx: Tx, team_id: str) -> dict[TargetId, Search]:
    """Return the last search on each target of a team that has had one lately."""
    recent = reversed(order_store.last_of_kind(tx, team_id, PARENT_KIND, MAX_READ))
    return {
        spec.place: Search(order.created_at, order.finished_at)
        for order in (*recent, *order_store.open_of_kind(tx, team_id, PARENT_KIND))
        if (spec := order.request_as(_Spec)).search
    }
