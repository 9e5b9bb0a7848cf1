"""The durable queue of each target: filled from the event log, and sent under a lease as ``retry`` decides.

A control plane that dies between sending and recording it causes a second delivery, with the same id.
"""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import asdict
from datetime import datetime, timedelta

import structlog

from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.events.fleet_events import subject
from nanny_ops.control.events.store import event_store
from nanny_ops.control.events.store.event_store import Event
from nanny_ops.control.investigations import explainer
from nanny_ops.control.notifications import answers as mail_answers
from nanny_ops.control.notifications import (
    chosen,
    digest,
    left_to_report,
    message,
    retry,
    rule,
    sender,
    step_event,
    watched,
)
from nanny_ops.control.notifications import store as notification_store
from nanny_ops.control.notifications.answers import Answers
from nanny_ops.control.notifications.message import Message
from nanny_ops.control.notifications.retry import Attempt
from nanny_ops.control.notifications.store import Delivery, Target
from nanny_ops.control.notifications.target import endpoint_of
from nanny_ops.control.reports import store as report_store
from nanny_ops.control.reports import subject as report_subject
from nanny_ops.control.reports.subject import Subject
from nanny_ops.control.settings import Settings
from nanny_ops.errors import NannyError, Unavailable
from nanny_ops.protocol.notification import NotificationDelivery
from nanny_ops.protocol.text.clock import stamp, stamp_optional

log = structlog.get_logger()
#: Events that one transaction reads.
READ_BATCH = 200
#: How long a report waits for a rollout to evaluate its last order, which usually takes a moment.
EVALUATION = timedelta(seconds=20)


def collect(tx: Tx, target_id: str, settings: Settings, now: datetime, address: str = "") -> None:
    """Queue messages for the next events that a target has not read; links begin with ``address``."""
    target = notification_store.get(tx, target_id)
    if target is None:
        return
    events = event_store.after(tx, target.last_seq, READ_BATCH, subject(target.team_id))
    found = list(_with_work(tx, target, events, explainer.awaited(tx, settings, now), now))
    # The state of work is read as it is now, so only its last event matters.
    last = {work.id: (work, event) for event, work in found if work}
    if len(found) == READ_BATCH:  # the report would go out now, and the end of its work as a second message later
        last = {key: (work, event) for key, (work, event) in last.items() if not _ends_later(work, event)}
    reports = {
        key: report
        for key, (work, event) in last.items()
        if report_subject.is_over(tx, work, now)
        and (report := _report(tx, target, work, event, settings, address, now))
        if not watched.spares_report(tx, target, work, report)
    }
    messages = []
    for event, work in found:
        report = reports.get(work.id) if work else None
        try:
            if record := _selected(tx, target, event, work, settings, now, has_report=report is not None):
                messages.append(message.of_event(tx, event, record, address))
        except Unavailable:
            raise
        except Exception as error:  # it would hold back every later message
            log.error("message not made", kind=event.kind, exc_info=error)
            messages.append(message.of_bare_event(event, address))
        if work and report and event is last[work.id][1]:
            messages.append(report)
    if found:
        notification_store.enqueue(tx, target.id, [asdict(item) for item in messages], now)
        notification_store.change(tx, target, last_seq=found[-1][0].seq)


def _ends_later(work: Subject, event: Event) -> bool:
    """Return whether an event is of a single order, and the event of its parent's end is yet to be read."""
    ended_at = work.parent.finished_at if work.parent else None
    return "operation_id" in event.payload["record"]["detail"] and ended_at is not None and event.at <= ended_at


def _selected(
    tx: Tx, target: Target, event: Event, work: Subject | None, settings: Settings, now: datetime, *, has_report: bool
) -> rule.Record | None:
    """Return the record of an event if the target gets a message about it."""
    record = left_to_report.narrow(tx, target, event, rule.with_plan(tx, target, event), work, settings, now)
    # A person needs no second mail on the end of the work that a report is about; a program may.
    is_in_report = has_report and target.type == "apprise" and "operation_id" not in record["detail"]
    judged = record
    if target.type == "apprise":
        judged = chosen.without_holds(tx, target.team_id, record, settings, now, has_report=work is not None)
    is_wanted = rule.wants(tx, target, judged) and not is_in_report
    return record if is_wanted and not watched.spares_event(tx, target, record) else None


def _report(
    tx: Tx, target: Target, work: Subject, event: Event, settings: Settings, address: str, now: datetime
) -> Message | None:
    try:
        return digest.of_subject(tx, target.id, work, event, settings, address, now)
    except Unavailable:
        raise
    except Exception as error:  # it would hold back every later message, also that of a dead node
        log.error("report not made", report=work.id, exc_info=error)
        title, lead = (
            f"{work.name}: the report could not be created",
            "See the task list. The control plane's log has the cause.",
        )
        return message.of_sections("digest", stamp(event.at), "failure", title, lead, [], address, "/console/orders")


def _with_work(
    tx: Tx, target: Target, events: Sequence[Event], awaited: set[str], now: datetime
) -> Iterator[tuple[Event, Subject | None]]:
    """Yield events with the work that they may have ended.

    Stop before one whose rollout has yet to evaluate it, or whose report has a patch with an ``awaited`` explanation.
    """
    for event in events:
        step = rule.step_of(tx, event.payload["record"]) if now - event.at < EVALUATION else None
        if step is not None and step_event.is_undecided(tx, step):
            return
        work = report_subject.of_event(tx, event.payload["record"], event.at) if "digest" in target.rules else None
        if work is not None and work.team_id != target.team_id:  # an agent has come from another team with its events
            work = None
        if work is not None and now - event.at < EVALUATION and report_subject.has_unread_result(tx, work):
            return
        if work is not None and awaited and report_subject.is_over(tx, work, now):
            children = report_store.children(tx, work.team_id, work.parent_id, work.run)
            if any(child.id in awaited for child in children):
                return
        yield event, work


async def deliver(database: Database, target_id: str, clock: Callable[[], datetime]) -> bool:
    """Send what is next in a target's queue; return whether anything was due."""
    claimed = await database.write(lambda tx: retry.claim(tx, target_id, clock()))
    if claimed is None:
        return False
    target, due = claimed
    result = await attempt(database, target, [Message(**item.message) for item in due], clock(), due[0].answers)
    await database.write(lambda tx: retry.record(tx, target, due, result, clock()))
    return True


async def attempt(
    database: Database, target: Target, messages: Sequence[Message], now: datetime, earlier: Answers
) -> Attempt:
    """Send messages once and as one, but not to the recipients for whom an ``earlier`` answer was final."""
    settled = mail_answers.settled(earlier)
    try:
        endpoint = await database.read(lambda tx: endpoint_of(tx, target))
        result = Attempt.answered(await sender.send(endpoint, message.combine(messages), now, settled))
    except NannyError as error:
        result = Attempt.failed(error, earlier)
    except Exception as error:  # without a result, this message would stay at the head of the queue
        log.error("notification not sent", target=target.name, exc_info=error)
        result = Attempt(
            "The message cannot be sent; the control plane's log has the cause.", "unknown", False, earlier
        )
    if result.error:
        log.warning("notification not delivered", target=target.name, reason=result.error)
    return result


def to_response(delivery: Delivery) -> NotificationDelivery:
    """Return a delivery as the API shows it."""
    return NotificationDelivery(
        status=delivery.status,
        attempts=delivery.attempts,
        error=delivery.error,
        created_at=stamp(delivery.created_at),
        sent_at=stamp_optional(delivery.sent_at),
        message=Message(**delivery.message).to_notification(),
        accepted=mail_answers.accepted(delivery.answers),
        refused=mail_answers.refused(delivery.answers),
    )
