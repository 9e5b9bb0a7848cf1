"""Write the package history when a patch, an update check or a rollback ends.

Decisions use ``recorded_at`` and ``changed_after``, by the control plane's clock. Only ``time`` may be by the node's.
"""

from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from itertools import groupby
from typing import Any

from nanny_ops.control.accounts.store import user_store
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import installed as fleet_installed
from nanny_ops.control.fleet.store import package_set_store, patch_status_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.orders.target import guest_of
from nanny_ops.control.package_history import differences
from nanny_ops.control.package_history.differences import Source
from nanny_ops.control.package_history.store import package_history_store
from nanny_ops.control.package_history.store.package_history_store import Change, Reading
from nanny_ops.control.patch_records import downgrade as patch_downgrade
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.control.update_status import status_update
from nanny_ops.control.update_status.store import package_store
from nanny_ops.protocol.logic.progress import DOWNGRADE, DOWNGRADE_OTHERS, ROLLBACK, SCRIPT, UPDATERS
from nanny_ops.protocol.patch import PackageChange
from nanny_ops.protocol.patch_report import PatchReport
from nanny_ops.protocol.text.clock import parse_reported
from nanny_ops.protocol.updater import PREFIX

_NO_TASK = dict.fromkeys(("task", "outcome", "run", "run_name", "requester", "approver"), "")


class _Recorder:
    """Writes the rows of one ended task."""

    def __init__(self, tx: Tx, order: StoredOrder) -> None:
        self.tx, self.order, self.ended_at = tx, order, order.finished_at or order.updated_at
        agent = agent_store.find(tx, order.agent_id)
        guest = guest_of(tx, order, agent)
        self.node = agent.hostname if agent else ""
        self.name = guest.name if guest else "" if order.vmid else self.node
        unlisted = f"{order.agent_id}/{order.vmid}" if order.vmid else order.agent_id
        self.target_id = guest.id if guest else order.guest_id or unlisted
        self.reading = package_history_store.reading_of(tx, self.target_id)

    def add_own(self, changes: Sequence[Change], report: PatchReport | None = None) -> None:
        """Write what the task has changed, each change with the end of the step that has made it."""
        if not changes:
            return
        order, user = self.order, user_store.get(self.tx, self.order.created_by)
        run_name, approvers = package_history_store.name_and_approvers(self.tx, order.parent_id or "")
        task = {"task": order.id, "outcome": order.outcome or "", "run": order.parent_id or "", "run_name": run_name}
        people = {"requester": user.email if user else order.created_by, "approver": ", ".join(approvers)}
        for steps, some in groupby(changes, _steps_of):
            self._add(list(some), time=_end_of(steps, report, self.ended_at), changed_after=None, **task, **people)

    def add_noticed(self, changes: Sequence[Change], time: datetime) -> None:
        """Write what the task has only found changed; the last check knows which versions were security updates."""
        if not changes or self.reading is None:
            return
        pending = package_store.pending_of(self.tx, self.order.agent_id, self.order.target)
        security = {(one.name, one.candidate): one.security for one in pending}
        rated = [one._replace(security=security.get((one.package, one.new_version))) for one in changes]
        task = _NO_TASK | {"task": self.reading.doubted_task}
        self._add(rated, time=time, changed_after=self.reading.read_at, **task)

    def _add(self, changes: Sequence[Change], **more: Any) -> None:
        order = self.order
        shared = {"team_id": order.team_id, "agent_id": order.agent_id, "target": order.target, "vmid": order.vmid}
        shared |= {"target_id": self.target_id, "name": self.name, "node": self.node}
        rows = [{**shared, **more, "recorded_at": self.ended_at, **one._asdict()} for one in changes]
        package_history_store.add(self.tx, rows)

    def expect(self, changes: Sequence[Change], *, is_doubtful: bool) -> None:
        """Note changes that the next reading will show, so that they are not taken for those of another tool."""
        if self.reading is not None and (changes or is_doubtful):
            doubted = self.order.id if is_doubtful else self.reading.doubted_task
            expected = differences.net([*self.reading.changes, *changes])
            package_history_store.put_reading(self.tx, replace(self.reading, changes=expected, doubted_task=doubted))

    def compare(self, set_id: str, own: Sequence[Change], *, is_doubtful: bool) -> tuple[list[Change], list[Change]]:
        """Return what a new reading shows beside the changes of tasks: from before the task's own, and from after."""
        if self.reading is None or (self.reading.set_id == set_id and not (own or self.reading.changes)):
            return [], []
        if is_doubtful:
            self.reading = replace(self.reading, doubted_task=self.order.id)
        before, after = (package_set_store.get(self.tx, key) for key in (self.reading.set_id, set_id))
        if before is None or after is None:
            return [], []
        source = Source.UNKNOWN if self.reading.doubted_task else Source.OTHER_TOOL
        known = [*self.reading.changes, *own]
        found = differences.unexplained(differences.versions_of(before), known, differences.versions_of(after), source)
        earlier, later = ([differences.with_direction(one, after.manager) for one in part] for part in found)
        return earlier, later


def record_patch(tx: Tx, order: StoredOrder, listed: Sequence[PackageChange], report: PatchReport | None) -> None:
    """Record an ended patch or check; its reading is stored already, and its target's pending updates are not yet."""
    recorder = _Recorder(tx, order)
    own = own_changes(order, listed, report)
    is_doubtful = order.spec.mode == "apply" and order.outcome in status_update.UNLISTED
    set_id = _read_set(tx, order, report)
    is_late = recorder.reading is not None and (order.started_at or recorder.ended_at) < recorder.reading.read_at
    if set_id is None or is_late:
        recorder.add_own(own, report)
        recorder.expect([] if is_late else own, is_doubtful=is_doubtful)
        return
    earlier, later = recorder.compare(set_id, own, is_doubtful=is_doubtful)
    recorder.add_noticed(earlier, _end_of((SCRIPT,), report, recorder.ended_at))
    recorder.add_own(own, report)
    recorder.add_noticed(later, recorder.ended_at)
    reading = Reading(recorder.target_id, order.team_id, order.agent_id, set_id, recorder.ended_at)
    package_history_store.put_reading(tx, reading)


def record_earlier_patch(
    tx: Tx, order: StoredOrder, listed: Sequence[PackageChange], report: PatchReport | None
) -> None:
    """Record a stored patch, whose reading is no longer known."""
    if own := own_changes(order, listed, report):
        _Recorder(tx, order).add_own(own, report)


def record_rollback(tx: Tx, order: StoredOrder, snapshot: str, *, is_done: bool) -> None:
    """Record that a rollback has undone every change since its snapshot, or that it may have."""
    recorder = _Recorder(tx, order)
    since = package_history_store.end_of_patch_with(tx, snapshot, order) if is_done else None
    made = package_history_store.changes_since(tx, order.vmid, recorder.target_id, since) if since else []
    undone = differences.reversal(made)
    if recorder.reading is not None and (found := package_set_store.get(tx, recorder.reading.set_id)):
        undone = [differences.with_direction(one, found.manager) for one in undone]
    recorder.add_own(undone)
    recorder.expect(undone, is_doubtful=since is None)


def own_changes(order: StoredOrder, listed: Sequence[PackageChange], report: PatchReport | None) -> list[Change]:
    """Return what a patch task has done to its target; a dry run and a test on a clone have done nothing."""
    spec = order.request_as(PatchSpec)
    if order.spec.mode != "apply" or spec.clone_only:
        return []
    source = Source.PATCH
    if patch_downgrade.is_search_step(order):
        source = Source.BISECTION
    elif patch_downgrade.is_requested(order):
        source = Source.DOWNGRADE
    elif patch_downgrade.is_downgrade(order) or patch_downgrade.is_undo(order):
        source = Source.AUTOMATIC_DOWNGRADE
    return differences.of_task(listed, report, source)


def _read_set(tx: Tx, order: StoredOrder, report: PatchReport | None) -> str | None:
    """Return the set of packages that a task has read, if its target still has that."""
    if report is None or report.installed is None or report.rolled_back:
        return None
    if order.guest_id is not None or order.request_as(PatchSpec).clone_only:
        return None
    found = fleet_installed.of(patch_status_store.find(tx, *status_update.place(tx, order)))
    return found.set_id if found else None


def _steps_of(change: Change) -> tuple[str, ...]:
    """Return the steps that may have made a change; a task that only downgrades does so in its script."""
    if change.source == Source.ROLLBACK:
        return (ROLLBACK,)
    if change.source == Source.AUTOMATIC_DOWNGRADE:
        return SCRIPT, DOWNGRADE, DOWNGRADE_OTHERS
    return (UPDATERS,) if change.package.startswith(PREFIX) else (SCRIPT,)


def _end_of(steps: Sequence[str], report: PatchReport | None, ended_at: datetime) -> datetime:
    """Return when the last of some steps ended; later steps may take long, and the result may come days later."""
    for step in reversed(report.steps) if report else ():
        if step.name in steps and (started_at := parse_reported(step.started_at)) and started_at <= ended_at:
            return started_at + min(timedelta(milliseconds=step.duration_ms), ended_at - started_at)
    return ended_at
