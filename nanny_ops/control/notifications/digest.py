"""The report as a message: HTML and text for mail, a short form for push services, and ``data`` for programs."""

import uuid
from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime
from typing import Any

from nanny_ops.control.db.database import Tx
from nanny_ops.control.events.store.event_store import Event
from nanny_ops.control.failures.interface import broken_targets
from nanny_ops.control.maintenance import store as maintenance_store
from nanny_ops.control.notifications import message
from nanny_ops.control.notifications import store as notification_store
from nanny_ops.control.notifications.message import Message
from nanny_ops.control.reports import report as report_service
from nanny_ops.control.reports import store as report_store
from nanny_ops.control.reports.results import Result
from nanny_ops.control.reports.store import Child
from nanny_ops.control.reports.subject import Subject
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.schedules import work
from nanny_ops.control.settings import Settings
from nanny_ops.protocol.operation import GOOD, OPEN, Outcome, Status
from nanny_ops.protocol.report import WorkReport
from nanny_ops.protocol.text.clock import stamp

#: Orders that ``problems`` lists, and the fields of each.
LISTED = 30
FIELDS = ("id", "kind", "target", "status", "outcome", "reason", "mode", "hostname", "guest", "unprotected", "lost")


def of_subject(
    tx: Tx, target_id: str, subject: Subject, event: Event, settings: Settings, address: str, now: datetime
) -> Message | None:
    """Return the report of work that is over; None if the target has had it, and nothing has happened since."""
    children = report_store.children(tx, subject.team_id, subject.parent_id, subject.run)
    report = report_service.build(tx, subject, settings, now, children)
    key = _message_id(target_id, subject, report, children)
    if notification_store.has_message(tx, target_id, key):
        return None
    path = f"/console/reports/{report.id}"
    made = message.of_sections(
        "digest", stamp(event.at), report.severity, report.title, report.lead, report.in_brief(), address, path
    )
    problems = [child for child in children if _result(child) != "succeeded"]
    broken = broken_targets(tx, subject.team_id)
    to_repair = {child.place: child.guest or child.hostname for child in children if child.place in broken}
    data = {
        "seq": event.seq,
        **_record(tx, subject, event),
        "counts": dict(Counter(map(_result, _without_preparations(children)))),
        "verdict_counts": report.verdict_counts,
        "problems": [{name: getattr(child, name) for name in FIELDS} for child in problems[:LISTED]],
        "to_repair": sorted(to_repair.values()),
        "report_id": report.id,
    }
    return replace(made, id=key, data=data)


def _without_preparations(children: Sequence[Child]) -> list[Child]:
    """Leave out the good dry runs that precede a patch; programs read the counts as those of the work itself."""
    last_patch = {child.place: number for number, child in enumerate(children) if child.mode == "apply"}
    return [
        child
        for number, child in enumerate(children)
        if not (child.mode == "dry-run" and child.outcome in GOOD and number < last_patch.get(child.place, 0))
    ]


def _message_id(target_id: str, subject: Subject, report: WorkReport, children: Sequence[Child]) -> str:
    """Return an ID that changes only if another order has run, another target has failed, or a node is given up."""
    ran = sorted((child.id, child.outcome) for child in children if child.started_at and not child.is_probe)
    failed = sorted(
        item.name
        for item in report.targets
        if item.result == Result.FAILED_LATER or (item.verdict and item.verdict.reason("failed_later", "check_worse"))
    )
    parts = [target_id, report.id, ran, failed]
    if subject.parent and subject.parent.kind == "maintenance" and subject.state == "aborted":
        # A forced abort runs no order, and nothing restores its node any more.
        parts += [node.name for node in maintenance_store.progress_of(subject.parent).nodes if node.drained]
    return f"msg-{uuid.uuid5(uuid.NAMESPACE_URL, repr(parts))}"


def _record(tx: Tx, subject: Subject, event: Event) -> dict[str, Any]:
    """Return the event in the form that receivers of digests know, whichever event has ended the work."""
    record: dict[str, Any] = event.payload["record"]
    run, parent = subject.run, subject.parent
    if run is not None:
        kind, key = "schedule.closed", run.schedule_id
        detail: dict[str, Any] = {"run_id": run.id, "start": stamp(run.start_at), "end": stamp(run.end_at)}
        detail |= {"reason": run.reason, **work.order_ids(run)}
    elif parent is None or record["id"] == parent.id:
        return record
    else:
        kind, key = f"{parent.kind}.{subject.state if parent.status in OPEN else 'ended'}", parent.id
        detail = {"state": subject.state, "reason": parent.reason, "schedule_id": ""}
        if parent.kind == "rollout":
            progress = rollout_store.get(tx, key)
            counts = sum(rollout_store.counts(tx, key).values(), Counter[str]())
            detail |= {"ring": progress.rings[progress.ring].name, "counts": dict(counts)}
    about = {"object": f"{kind.partition('.')[0]}/{key}", "id": key, "name": subject.name, "node": ""}
    return {"kind": kind, "at": record["at"], "cluster": None, "cluster_name": None, **about, "detail": detail}


def _result(child: Child) -> str:
    if child.status in OPEN:
        return "still running" if child.status == Status.RUNNING else "not started"
    if child.outcome in GOOD:
        return "patched without protection" if child.unprotected else "lost a service" if child.lost else "succeeded"
    return "cancelled" if child.outcome == Outcome.CANCELLED else "failed"
