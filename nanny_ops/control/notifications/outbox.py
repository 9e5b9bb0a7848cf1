"""The durable queue of each target: filled from the event log, and sent in order under a lease.

A control plane that dies between sending and recording it causes a second delivery, with the same id.
"""

import random
import secrets
from collections.abc import Callable, Iterator, Sequence
from dataclasses import asdict
from datetime import datetime, timedelta
from itertools import takewhile

import structlog

from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.events.fleet_events import FAILURE_FOUND, subject
from nanny_ops.control.events.store import event_store
from nanny_ops.control.events.store.event_store import Event
from nanny_ops.control.investigations import explainer
from nanny_ops.control.notifications import chosen, digest, left_to_report, message, rule, sender, step_event, watched
from nanny_ops.control.notifications import store as notification_store
from nanny_ops.control.notifications.message import Message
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
#: Events that one transaction reads, and messages that Apprise sends as one.
READ_BATCH, COMBINED = 200, 100
#: Seconds of a lease, which covers waiting for a process, and between two messages through Apprise.
LEASE, MIN_INTERVAL = 2 * sender.DEADLINE + 10, 10
#: Seconds before the first retry, and between two at most.
FIRST_RETRY, MAX_RETRY = 5, 900
GIVE_UP = timedelta(hours=24)
#: How long a report waits for a rollout to evaluate its last order, which usually takes a moment.
EVALUATION = timedelta(seconds=20)
#: Statuses by which a receiver rejects this message; retrying would block those behind it.
REJECTED = frozenset({400, 410, 413, 415, 422})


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
        report, record = reports.get(work.id) if work else None, rule.with_plan(tx, target, event)
        record = left_to_report.narrow(tx, target, event, record, work, settings, now)
        # A person needs no second mail on the end of the work that a report is about; a program may.
        is_in_report = report is not None and target.type == "apprise" and "operation_id" not in record["detail"]
        judged = record
        if target.type == "apprise":
            judged = chosen.without_holds(tx, target.team_id, record, settings, now, has_report=work is not None)
        if rule.wants(tx, target, judged) and not is_in_report and not watched.spares_event(tx, target, record):
            messages.append(message.of_event(tx, event, record, address))
        if work and report and event is last[work.id][1]:
            messages.append(report)
    if found:
        notification_store.enqueue(tx, target.id, [asdict(item) for item in messages], now)
        notification_store.change(tx, target, last_seq=found[-1][0].seq)


def _ends_later(work: Subject, event: Event) -> bool:
    """Return whether an event is of a single order, and the event of its parent's end is yet to be read."""
    ended_at = work.parent.finished_at if work.parent else None
    return "operation_id" in event.payload["record"]["detail"] and ended_at is not None and event.at <= ended_at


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


def seconds_to_wait(not_before: datetime, now: datetime) -> float:
    """Return how long a target's lease or pause lasts; one that is far too long began before the clock was set back."""
    seconds = (not_before - now).total_seconds()
    return seconds if 0 < seconds <= 2 * MAX_RETRY else 0


def claim(tx: Tx, target_id: str, now: datetime) -> tuple[Target, list[Delivery]] | None:
    """Acquire the lease of a target and return what to send; None if nothing is due."""
    target = notification_store.get(tx, target_id)
    if target is None or not target.enabled or seconds_to_wait(target.not_before, now):
        return None
    if not (due := notification_store.pending(tx, target.id, COMBINED if target.type == "apprise" else 1)):
        return None
    due = list(takewhile(_can_be_combined, due)) or due[:1]
    return notification_store.change(tx, target, claim=secrets.token_hex(16), not_before=_after(now, LEASE)), due


def _can_be_combined(delivery: Delivery) -> bool:
    """Return False for a report and for new failures, which are summaries already and need their own titles."""
    return not delivery.message.get("html") and delivery.message.get("type") != FAILURE_FOUND


def record(tx: Tx, claimed: Target, attempted: Sequence[Delivery], error: NannyError | None, now: datetime) -> None:
    """Store the outcome of an attempt and end the lease, unless another control plane has taken it."""
    target = notification_store.get(tx, claimed.id)
    if target is None or target.claim != claimed.claim:
        return
    if error is None:
        notification_store.record_attempt(tx, attempted, status="sent", error="", sent_at=now)
        pause = MIN_INTERVAL if target.type == "apprise" else 0
        notification_store.change(tx, target, claim="", not_before=_after(now, pause), last_sent_at=now, last_error="")
        return
    rejected = error.details.get("status") in REJECTED
    notification_store.record_attempt(tx, attempted, status="failed" if rejected else "pending", error=error.message)
    notification_store.give_up(tx, target.id, now - GIVE_UP, error.message)
    backoff = FIRST_RETRY * 2 ** min(attempted[0].attempts, 10) * random.uniform(0.8, 1)  # noqa: S311  jitter
    wait = 0 if rejected else min(MAX_RETRY, max(backoff, error.details.get("retry_after", 0)))
    notification_store.change(tx, target, claim="", not_before=_after(now, wait), last_error=error.message)


async def deliver(database: Database, target_id: str, clock: Callable[[], datetime]) -> bool:
    """Send the head of a target's queue; return whether anything was due."""
    claimed = await database.write(lambda tx: claim(tx, target_id, clock()))
    if claimed is None:
        return False
    target, due = claimed
    error = await attempt(database, target, message.combine([Message(**item.message) for item in due]), clock())
    await database.write(lambda tx: record(tx, target, due, error, clock()))
    return True


async def attempt(database: Database, target: Target, notification: Message, now: datetime) -> NannyError | None:
    """Send a message once; return why that failed."""
    try:
        await sender.send(await database.read(lambda tx: endpoint_of(tx, target)), notification, now)
    except NannyError as error:
        log.warning("notification not delivered", target=target.name, reason=error.message)
        return error
    return None


def to_response(delivery: Delivery) -> NotificationDelivery:
    """Return a delivery as the API shows it."""
    return NotificationDelivery(
        status=delivery.status,
        attempts=delivery.attempts,
        error=delivery.error,
        created_at=stamp(delivery.created_at),
        sent_at=stamp_optional(delivery.sent_at),
        message=Message(**delivery.message).to_notification(),
    )


def _after(now: datetime, seconds: float) -> datetime:
    return now + timedelta(seconds=seconds)
