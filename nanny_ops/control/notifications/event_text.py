"""Choose the text of a fleet event, and prepare it for a reader."""

from datetime import tzinfo

from nanny_ops.control.db.database import Tx
from nanny_ops.control.events.fleet_events import ENDS, FAILURE_FOUND, OWN_PROBLEM, REGRESSION_FOUND
from nanny_ops.control.guests import notice
from nanny_ops.control.notifications.rule import Record
from nanny_ops.control.notifications.texts import (
    diagnosis,
    downgrade,
    event_facts,
    late_failure,
    rollback,
    security,
    state_change,
    task_result,
)
from nanny_ops.control.notifications.texts.text import Text
from nanny_ops.control.reports import wording
from nanny_ops.control.schedules.store import schedule_store
from nanny_ops.protocol.operation import GOOD


def describe(tx: Tx, team_id: str, record: Record) -> Text:
    """Return the text of an event with local times. Each value is one line, without control characters or secrets."""
    kind, detail = record["kind"], record["detail"]
    schedule_id = record["id"] if kind.startswith("schedule.") else detail.get("schedule_id")
    schedule = schedule_store.get(tx, schedule_id) if schedule_id else None
    zone = wording.zone_of(tx, team_id, schedule.window_id if schedule else "")
    text = _of_result(tx, team_id, record) or _of_other_event(tx, team_id, record, zone)
    return text.in_zone(zone).converted(lambda line: wording.line(line, wording.LONG_LINE))


def _of_result(tx: Tx, team_id: str, record: Record) -> Text | None:
    """Return the text of an event that is the result of a guest or host; None for any other event."""
    kind, detail = record["kind"], record["detail"]
    if kind == "downgrade.ended":
        return downgrade.describe(tx, team_id, record)
    if kind == "updates.undone":
        return rollback.of_undone_updates(tx, team_id, record)
    if kind == REGRESSION_FOUND:
        return late_failure.of_regression(detail, event_facts.path(record))
    if kind == FAILURE_FOUND:
        return late_failure.of_failures(detail, event_facts.path(record))
    if detail.get("by_hand"):
        return task_result.of_patch_by_hand(tx, team_id, record)
    if kind == "patch.waiting":
        return task_result.of_repair_wait(tx, record)
    if kind == "investigation.ended" and (detail.get("cause") or detail.get("outcome") in GOOD):
        return diagnosis.of_investigation(tx, record)
    return task_result.describe(tx, record) if kind in ENDS else None


def _of_other_event(tx: Tx, team_id: str, record: Record, zone: tzinfo | None) -> Text:
    kind, detail = record["kind"], record["detail"]
    if kind == "security.waiting":
        return security.of_updates(tx, team_id, record, zone)
    if kind == "cve.exposed":
        return security.of_cves(tx, team_id, record)
    if kind == OWN_PROBLEM:
        return diagnosis.of_own_problems(detail)
    if kind.startswith("finding."):
        return diagnosis.of_findings(detail, is_open=kind == "finding.opened")
    return state_change.of_guest_notice(tx, record) if kind == notice.KIND else state_change.describe(tx, record)
