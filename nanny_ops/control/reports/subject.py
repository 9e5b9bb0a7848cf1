"""The work that a report is about, and when that work is over."""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.agents.agent_service import is_silent
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.maintenance import store as maintenance_store
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.reports import store as report_store
from nanny_ops.control.rollouts.state import request_of
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.schedules.store import schedule_store
from nanny_ops.control.schedules.store.schedule_run_store import Run
from nanny_ops.control.schedules.store.schedule_store import Schedule
from nanny_ops.errors import NotFound
from nanny_ops.protocol.action import Action, Advice
from nanny_ops.protocol.operation import OPEN

PARENTS = ("rollout", "maintenance")
#: Events after which work may be over.
_OF_RUN = frozenset(f"schedule.{name}" for name in ("opened", "closed", "blocked", "failed", "missed"))
_OF_PARENT = frozenset(f"{kind}.{name}" for kind in PARENTS for name in ("ended", "halted", "waiting", "paused"))
_OF_CHILD = frozenset({"patch.ended", "reboot.ended", "rollback.ended", "drain.ended"})


@dataclass(frozen=True)
class Subject:
    """A schedule's run with its rollout or node maintenance, if it has one; or such a parent without a schedule."""

    id: str
    team_id: str
    name: str
    started_at: datetime
    parent: StoredOrder | None = None
    #: The state of the parent.
    state: str = ""
    run: Run | None = None
    #: None also if the schedule of its run was deleted.
    schedule: Schedule | None = None
    #: For a reader of a few targets of a large rollout: their keys.
    only: frozenset[str] | None = None

    @property
    def parent_id(self) -> str:
        """Return the ID of the parent, empty if there is none."""
        return self.parent.id if self.parent else ""

    @property
    def label(self) -> str:
        """Return the kind of work with its name, such as ``Patch run "weekly"``."""
        if self.parent is not None and self.parent.kind == "maintenance":
            return f'Node maintenance "{self.name}"' if self.run else f"Maintenance of {self.name}"
        return f'{"Update check" if self.is_update_check else "Patch run"} "{self.name}"'

    @property
    def is_update_check(self) -> bool:
        """Return whether the work is a rollout that installs nothing."""
        parent = self.parent
        return parent is not None and parent.kind == "rollout" and request_of(parent).policy.mode == "dry-run"


def get(tx: Tx, person: Person, key: str, now: datetime) -> Subject:
    """Return a run by its ID or that of its parent, or a parent without a schedule. Raises NotFound."""
    found = _of_run(tx, report_store.get_run(tx, key)) or _of_parent(tx, key, now)
    if found is None or found.team_id not in person.teams:
        missing = f"There is no report {key[:64]!r}"
        raise NotFound(Advice.of(f"{missing}; ", Action.LIST_REPORTS(), " lists them."))
    return found


def of_event(tx: Tx, record: Mapping[str, Any], at: datetime) -> Subject | None:
    """Return the work that may be over after a fleet event."""
    kind, detail = record["kind"], record["detail"]
    if kind in _OF_RUN:
        return _of_run(tx, report_store.get_run(tx, detail.get("run_id", "")))
    if kind in _OF_PARENT:
        return _of_parent(tx, record["id"], at)
    if kind not in _OF_CHILD:
        return None
    if detail.get("batch_id"):
        return _of_parent(tx, detail["batch_id"], at)
    return _of_run(tx, report_store.run_of_offline_order(tx, detail.get("operation_id", "")))


def is_over(tx: Tx, subject: Subject, now: datetime) -> bool:
    """Return whether nothing runs, and nothing more will start without a person or another window."""
    parent, run = subject.parent, subject.run
    if report_store.has_open_child(tx, subject.parent_id, run) and not _awaits_lost_node(tx, subject, now):
        return False
    if _awaits_rollback(tx, parent):
        return False
    if parent is None or parent.status not in OPEN or subject.state == "halted" or (run and run.state == "blocked"):
        return True
    if run is not None and not run.is_open:
        # A node maintenance gives its node the guests back even after the window has closed.
        return parent.kind == "rollout" or subject.state == "paused"
    if subject.state == "waiting":  # which is also the state of a rollout that has not begun
        return bool(report_store.children(tx, subject.team_id, parent.id, run))
    return subject.state == "paused" and parent.kind == "rollout" and bool(request_of(parent).until)


def has_unread_result(tx: Tx, subject: Subject) -> bool:
    """Return whether the last order of a rollout has ended, and the rollout has yet to evaluate it."""
    parent = subject.parent
    if parent is None or parent.kind != "rollout" or parent.status not in OPEN:
        return False
    running = any(ring["running"] for ring in rollout_store.counts(tx, parent.id).values())
    running = running or bool(rollout_store.in_recheck(tx, parent.id))
    return running and not report_store.has_open_child(tx, parent.id, None)


def _awaits_lost_node(tx: Tx, subject: Subject, now: datetime) -> bool:
    """Return whether a maintenance has stopped at a node that does not answer; an order may wait a day for that."""
    if subject.parent is None or subject.parent.kind != "maintenance" or subject.state not in ("halted", "aborted"):
        return False
    drained = [node for node in maintenance_store.progress_of(subject.parent).nodes if node.drained]
    return any(is_silent(agent_store.find(tx, node.agent_id), now) for node in drained)


def _awaits_rollback(tx: Tx, parent: StoredOrder | None) -> bool:
    """Return whether a rollout is between two orders for a broken guest; it places these even after a halt."""
    if parent is None or parent.kind != "rollout" or parent.status not in OPEN:
        return False
    if not rollout_store.count_found_broken(tx, parent.id):
        return False
    return not rollout_store.get(tx, parent.id).is_stopped_by_person


def _of_run(tx: Tx, run: Run | None) -> Subject | None:
    if run is None:
        return None
    schedule = schedule_store.get(tx, run.schedule_id)
    parent = order_store.find(tx, run.order_id) if run.order_id else None
    state = _describe(tx, parent)[0] if parent else ""
    return Subject(run.id, run.team_id, run.name, run.start_at, parent, state, run, schedule)


def _of_parent(tx: Tx, order_id: str, at: datetime) -> Subject | None:
    parent = order_store.find(tx, order_id)
    if parent is None or parent.kind not in PARENTS:
        return None
    state, name, schedule_id = _describe(tx, parent)
    if schedule_id:
        return _of_run(tx, report_store.run_of_parent(tx, schedule_id, parent.id, at))
    return Subject(parent.id, parent.team_id, name or parent.kind, parent.created_at, parent, state)


def _describe(tx: Tx, parent: StoredOrder) -> tuple[str, str, str]:
    """Return state, name and schedule of a parent."""
    if parent.kind == "rollout":
        rollout = rollout_store.get(tx, parent.id)
        return rollout.state, rollout.name, rollout.schedule_id
    progress = maintenance_store.progress_of(parent)
    names = ", ".join(node.name for node in progress.nodes)[:255]
    return progress.state, names, parent.request_as(maintenance_store.Origin).schedule_id
