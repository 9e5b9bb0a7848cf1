"""Which messages of a queue go next, and what follows from an attempt.

Messages go in order, and what happens after a failure depends on whose fault it is:

- The server's: the whole queue waits, and keeps its order.
- The message's or a recipient's: the message is deferred or given up, and the others pass it.
- Unknown, as after status 500: one other message follows at once as a probe. If the probe arrives, the messages that
  failed are deferred. Otherwise the queue waits, but only ``PROBE_INTERVAL`` if it has a message that was never tried.
"""

import random
import secrets
from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from itertools import takewhile
from typing import Any

from nanny_ops.control.db.database import Tx
from nanny_ops.control.events.fleet_events import FAILURE_FOUND
from nanny_ops.control.notifications import answers as mail_answers
from nanny_ops.control.notifications import sender
from nanny_ops.control.notifications import store as notification_store
from nanny_ops.control.notifications.answers import Answers
from nanny_ops.control.notifications.store import Delivery, Target
from nanny_ops.errors import NannyError

#: Messages that Apprise sends as one.
COMBINED = 100
#: Seconds of a lease, by the type of target; with Apprise it also covers waiting for a process.
LEASE = {"webhook": 60, "apprise": 2 * sender.DEADLINE + 10}
#: Seconds between two messages through Apprise.
MIN_INTERVAL = 10
#: Seconds before the first retry, between two at most, and between two probes at least once the pause has grown.
FIRST_RETRY, MAX_RETRY, PROBE_INTERVAL = 5, 900, 60
GIVE_UP = timedelta(hours=24)
#: HTTP statuses by which a receiver rejects this message, and by which it asks for a pause.
REJECTED, TOO_MANY = frozenset({400, 410, 413, 415, 422}), 429


@dataclass(frozen=True)
class Attempt:
    """The result of sending a message once. ``answers`` includes those of earlier attempts."""

    #: Why the message has not reached everybody.
    error: str = ""
    #: ``server``, ``message``, ``recipient`` or ``unknown``; empty without an error.
    fault: str = ""
    #: Whether another attempt would change nothing.
    is_final: bool = True
    answers: Answers = field(default_factory=dict)
    retry_after: int = 0

    @classmethod
    def answered(cls, answers: Answers) -> "Attempt":
        """Return the result of an attempt that the server has completed."""
        error = mail_answers.describe(answers)
        return cls(error, "recipient" if error else "", mail_answers.settled(answers) == answers, answers)

    @classmethod
    def failed(cls, error: NannyError, answers: Answers) -> "Attempt":
        """Return the result of an attempt that has reached nobody."""
        details = error.details
        status, retry_after = details.get("status"), details.get("retry_after", 0)
        if status in REJECTED or "data_status" in details:
            is_final = status in REJECTED or mail_answers.is_permanent(details["data_status"])
            return cls(error.message, "message", is_final, answers)
        is_away = details.get("unreachable") or retry_after or status == TOO_MANY
        return cls(error.message, "server" if is_away else "unknown", False, answers, retry_after)


def seconds_until(instant: datetime | None, now: datetime) -> float:
    """Return how long a lease or pause lasts; one that is far too long began before the clock was set back."""
    seconds = (instant - now).total_seconds() if instant else 0
    return seconds if 0 < seconds <= 2 * MAX_RETRY else 0


def seconds_to_wait(tx: Tx, target: Target, now: datetime) -> float | None:
    """Return the time until a target's next attempt; None if its queue is empty."""
    waits = [
        max(seconds_until(until, now), seconds_until(target.retry_at, now) if was_tried and not target.probes else 0)
        for was_tried, until in notification_store.waiting(tx, target.id)
    ]
    return max(min(waits), seconds_until(target.not_before, now)) if waits else None


def claim(tx: Tx, target_id: str, now: datetime) -> tuple[Target, list[Delivery]] | None:
    """Acquire the lease of a target and return what to send; None if nothing is due."""
    target = notification_store.get(tx, target_id)
    if target is None or not target.enabled or seconds_to_wait(tx, target, now) != 0:
        return None
    if target.probes:
        first, *others = _due(tx, target, now, 1) + _due(tx, target, now, 2, least_tried=True)
        due = [next((one for one in others if one.seq != first.seq), first)]
    else:
        due = _due(tx, target, now, COMBINED if target.type == "apprise" else 1)
        due = list(takewhile(lambda one: _can_be_combined(one) and one.answers == due[0].answers, due)) or due[:1]
    until = _after(now, LEASE[target.type])
    return notification_store.change(tx, target, claim=secrets.token_hex(16), not_before=until), due


def record(tx: Tx, claimed: Target, attempted: Sequence[Delivery], result: Attempt, now: datetime) -> None:
    """Store the result of an attempt, and end the lease unless another control plane has taken it."""
    target = notification_store.get(tx, claimed.id)
    if target is None:
        return
    backoff = min(MAX_RETRY, FIRST_RETRY * 2 ** min(attempted[0].attempts, 10) * random.uniform(0.8, 1))  # noqa: S311
    earlier = mail_answers.accepted(attempted[0].answers)
    has_arrived = not result.error or any(one not in earlier for one in mail_answers.accepted(result.answers))
    if target.claim == claimed.claim or has_arrived:  # what has arrived must not be sent again, whoever has the lease
        values = _of_messages(attempted, result, _after(now, backoff)) | ({"sent_at": now} if has_arrived else {})
        notification_store.record_attempt(tx, attempted, error=result.error, answers=result.answers, **values)
    if target.claim != claimed.claim:
        return
    if result.error:
        notification_store.give_up(tx, target.id, now - GIVE_UP, result.error)
    if target.probes and has_arrived:
        notification_store.defer_tried(tx, target.id, _after(now, FIRST_RETRY))
    values = _next_turn(tx, target, result, backoff, now) | ({"last_sent_at": now} if has_arrived else {})
    refused = mail_answers.refused(result.answers) if result.fault == "recipient" else []
    notification_store.change(tx, target, claim="", last_error=result.error, refused=refused, **values)


def _of_messages(attempted: Sequence[Delivery], result: Attempt, later: datetime) -> dict[str, Any]:
    if not result.error:
        return {"status": "sent"}
    # Of a combined message that is rejected, each part gets an attempt of its own.
    if result.is_final and (result.fault == "recipient" or len(attempted) == 1):
        return {"status": "failed"}
    is_deferred = result.fault in {"message", "recipient"} or attempted[0].deferred_until
    return {"deferred_until": later} if is_deferred else {}


def _next_turn(tx: Tx, target: Target, result: Attempt, backoff: float, now: datetime) -> dict[str, Any]:
    pause: float = MIN_INTERVAL if target.type == "apprise" else 0
    retry_at, probes = None, False
    if result.fault == "server":
        pause = min(MAX_RETRY, max(backoff, result.retry_after))
    elif result.fault == "unknown":
        retry_at = target.retry_at if target.probes else _after(now, backoff)
        probes = not target.probes and len(_due(tx, target, now, 2)) > 1
        pause = 0 if probes else min(PROBE_INTERVAL, max(seconds_until(retry_at, now), FIRST_RETRY / 2))
    return {"not_before": _after(now, pause), "retry_at": retry_at, "probes": probes}


def _due(tx: Tx, target: Target, now: datetime, limit: int, *, least_tried: bool = False) -> list[Delivery]:
    return notification_store.due(tx, target.id, (now, _after(now, 2 * MAX_RETRY)), limit, least_tried=least_tried)


def _can_be_combined(delivery: Delivery) -> bool:
    """Return False for a summary, which needs its own title, and for a message whose content may cause a failure."""
    is_suspect = delivery.deferred_until is not None and not delivery.answers
    return not (is_suspect or delivery.message.get("html") or delivery.message.get("type") == FAILURE_FOUND)


def _after(now: datetime, seconds: float) -> datetime:
    return now + timedelta(seconds=seconds)
