"""Notification targets and their queues."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import Any

from sqlalchemy import delete, exists, func, insert, select, update

from nanny_ops.control.db.database import Tx, oldest
from nanny_ops.control.db.tables.core import events, operations
from nanny_ops.control.db.tables.notification import notification_deliveries as deliveries
from nanny_ops.control.db.tables.notification import notification_failures as failures
from nanny_ops.control.db.tables.notification import notification_targets as targets
from nanny_ops.control.db.tables.proxmox import reporters
from nanny_ops.control.db.transaction import total_of
from nanny_ops.control.notifications import answers as mail_answers
from nanny_ops.protocol.notification import HEARTBEAT
from nanny_ops.protocol.text.clock import EPOCH

_UNREAD = exists().where(events.c.subject == "fleet:" + targets.c.team_id, events.c.seq > targets.c.last_seq)
_QUEUED = exists().where(deliveries.c.target_id == targets.c.id, deliveries.c.status == "pending")
_GETS_MESSAGES = targets.c.enabled & (targets.c.type != HEARTBEAT)
_WORK = select(targets.c.id).where(_GETS_MESSAGES, _UNREAD | _QUEUED).add_columns(_UNREAD)
_RUN_ENDS = ("rollout.ended", "rollout.halted", "maintenance.ended", "maintenance.halted", "schedule.closed")
_RUN_HAS_ENDED = _UNREAD.where(events.c.kind.in_(_RUN_ENDS))


@dataclass(frozen=True)
class Target:
    """A target."""

    id: str
    team_id: str
    name: str
    type: str = ""
    address: str = ""
    sealed: str = ""
    rules: list[Any] = field(default_factory=list)
    events: list[str] = field(default_factory=list)
    enabled: bool = False
    created_at: datetime = EPOCH
    last_seq: int = 0
    not_before: datetime = EPOCH
    claim: str = ""
    last_sent_at: datetime | None = None
    last_error: str = ""
    #: Whether it may leave an event to the report of a run.
    awaits_report: bool = False
    refused: list[str] = field(default_factory=list)
    retry_at: datetime | None = None
    #: Whether its next attempt is a probe; see ``retry``.
    probes: bool = False


@dataclass(frozen=True)
class Delivery:
    """A message in a target's queue or history."""

    seq: int
    target_id: str
    status: Any
    attempts: int
    error: str
    created_at: datetime
    sent_at: datetime | None
    message: dict[str, Any]
    #: The SMTP status of each recipient.
    answers: dict[str, int]
    #: Set once it has failed for a reason of its own; later messages then pass it.
    deferred_until: datetime | None


def add(tx: Tx, target: Target) -> None:
    """Write a new target."""
    tx.connection.execute(insert(targets), vars(target))


def get(tx: Tx, target_id: str) -> Target | None:
    """Find a target, and lock it in a write."""
    row = tx.connection.execute(tx.held(select(targets).filter_by(id=target_id))).first()
    return None if row is None else Target(*row)


def of_teams(tx: Tx, teams: Collection[str]) -> list[Target]:
    """Return the targets of these teams by name."""
    query = select(targets).where(targets.c.team_id.in_(teams)).order_by(targets.c.name, targets.c.id)
    return [Target(*row) for row in tx.connection.execute(query)]


def change(tx: Tx, target: Target, **values: Any) -> Target:
    """Change fields of a target and return it."""
    tx.connection.execute(update(targets).filter_by(id=target.id).values(values))
    return replace(target, **values)


def remove(tx: Tx, target_id: str) -> None:
    """Delete a target with its queue."""
    tx.connection.execute(delete(targets).filter_by(id=target_id))


def with_work(tx: Tx) -> list[tuple[str, bool]]:
    """Return targets with unread events or a queue: id, and whether events are unread."""
    return [(key, unread) for key, unread in tx.connection.execute(_WORK)]


def due_heartbeats(tx: Tx, now: datetime, latest: datetime) -> list[str]:
    """Return the heartbeats whose next call is due or planned after ``latest``, or since whose last a run has ended."""
    is_due = (targets.c.not_before <= now) | (targets.c.not_before > latest) | _RUN_HAS_ENDED
    query = select(targets.c.id).where(targets.c.enabled, targets.c.type == HEARTBEAT, is_due).order_by(targets.c.id)
    return list(tx.connection.execute(query).scalars())


def has_unsent(tx: Tx, target: Target, before: datetime) -> bool:
    """Return whether a message from before an instant is pending, or has failed and none was sent since."""
    given_up = (deliveries.c.status == "failed") & (deliveries.c.created_at > (target.last_sent_at or EPOCH))
    unsent = (deliveries.c.status == "pending") | given_up
    query = select(exists().where(deliveries.c.target_id == target.id, deliveries.c.created_at < before, unsent))
    return bool(tx.connection.execute(query).scalar())


def enqueue(tx: Tx, target_id: str, messages: Sequence[dict[str, Any]], now: datetime) -> None:
    """Append messages to a target's queue."""
    row = {"target_id": target_id, "status": "pending", "attempts": 0, "error": "", "created_at": now}
    tx.execute(insert(deliveries), *({**row, "message": message} for message in messages))


def pending(tx: Tx, target_id: str, limit: int) -> list[Delivery]:
    """Return the head of a target's queue."""
    query = select(deliveries).filter_by(target_id=target_id, status="pending").order_by(deliveries.c.seq)
    return [Delivery(*row) for row in tx.connection.execute(query.limit(limit))]


def due(
    tx: Tx, target_id: str, later: tuple[datetime, datetime], limit: int, *, least_tried: bool = False
) -> list[Delivery]:
    """Return the head of a queue without the messages that are deferred into ``later``; other deferred ones go last."""
    until = deliveries.c.deferred_until
    query = select(deliveries).filter_by(target_id=target_id, status="pending")
    query = query.where(until.is_(None) | (until <= later[0]) | (until > later[1]))
    order = deliveries.c.attempts if least_tried else until.is_not(None)
    return [Delivery(*row) for row in tx.connection.execute(query.order_by(order, deliveries.c.seq).limit(limit))]


def waiting(tx: Tx, target_id: str) -> list[tuple[bool, datetime | None]]:
    """Return the different states in a queue: whether a message was tried, and until when it is deferred."""
    query = select(deliveries.c.attempts > 0, deliveries.c.deferred_until).distinct()
    query = query.where(deliveries.c.target_id == target_id, deliveries.c.status == "pending")
    return [(was_tried, until) for was_tried, until in tx.connection.execute(query)]


def defer_tried(tx: Tx, target_id: str, until: datetime) -> None:
    """Defer the pending messages that have failed, and are not deferred yet."""
    queued = update(deliveries).filter_by(target_id=target_id, status="pending", deferred_until=None)
    tx.connection.execute(queued.where(deliveries.c.attempts > 0).values(deferred_until=until))


def record_attempt(tx: Tx, attempted: Sequence[Delivery], **values: Any) -> None:
    """Count an attempt and store its outcome."""
    chosen = deliveries.c.seq.in_([delivery.seq for delivery in attempted])
    tx.connection.execute(update(deliveries).where(chosen).values(attempts=deliveries.c.attempts + 1, **values))


def give_up(tx: Tx, target_id: str, before: datetime, error: str) -> None:
    """Mark the messages as failed that were queued before an instant; ``error`` is for those that have none."""
    old = update(deliveries).filter_by(target_id=target_id, status="pending").where(deliveries.c.created_at < before)
    tx.connection.execute(old.values(status="failed", error=func.coalesce(func.nullif(deliveries.c.error, ""), error)))


def requeue(tx: Tx, target_id: str, now: datetime) -> None:
    """Make the failed and the deferred messages due, for the recipients that do not have them."""
    is_deferred = (deliveries.c.status == "pending") & deliveries.c.deferred_until.is_not(None)
    query = select(deliveries.c.seq, deliveries.c.answers).filter_by(target_id=target_id)
    for seq, answers in tx.connection.execute(query.where((deliveries.c.status == "failed") | is_deferred)).all():
        kept = {address: answers[address] for address in mail_answers.accepted(answers)}
        values = {"status": "pending", "attempts": 0, "created_at": now, "deferred_until": None, "answers": kept}
        tx.connection.execute(update(deliveries).filter_by(seq=seq).values(values))


def lost(tx: Tx, target_id: str, since: datetime) -> list[tuple[str, str]]:
    """Return title and error of the messages since an instant that were given up and reached nobody, newest first."""
    query = select(deliveries.c.message["title"].as_string(), deliveries.c.error).order_by(deliveries.c.seq.desc())
    query = query.where(deliveries.c.target_id == target_id, deliveries.c.status == "failed")
    query = query.where(deliveries.c.sent_at.is_(None), deliveries.c.created_at > since)
    return [(title, error) for title, error in tx.connection.execute(query)]


def page(tx: Tx, target_id: str, limit: int, offset: int, status: str | None = None) -> tuple[list[Delivery], int]:
    """Return a page of deliveries, newest first, and the total number."""
    chosen = deliveries.c.target_id == target_id
    if status:
        chosen &= deliveries.c.status == status
    query = select(deliveries).where(chosen).order_by(deliveries.c.seq.desc()).limit(limit).offset(offset)
    found = [Delivery(*row) for row in tx.connection.execute(query)]
    return found, total_of(tx, deliveries, chosen, len(found), limit, offset)


def set_failing(tx: Tx, target_id: str, subject: str, *, failing: bool) -> bool:
    """Store whether a subject is failing; return whether that is a change."""
    row = {"target_id": target_id, "subject": subject}
    was_failing = bool(tx.connection.execute(delete(failures).filter_by(**row)).rowcount)
    if failing:
        tx.connection.execute(insert(failures), row)
    return failing != was_failing


def last_cause(tx: Tx, target_id: str, place: str) -> str:
    """Return what :func:`swap_cause` has stored for a place; for the rule of a CVE report, the end of its period."""
    chosen = (failures.c.target_id == target_id) & failures.c.subject.startswith(place)
    return (tx.connection.execute(select(failures.c.subject).where(chosen)).scalar() or "").removeprefix(place)


def swap_cause(tx: Tx, target_id: str, place: str, cause: str) -> str:
    """Store the cause that was last found in a place, empty for none, and return the one before; both are digests."""
    chosen = (failures.c.target_id == target_id) & failures.c.subject.startswith(place)
    before = last_cause(tx, target_id, place)
    tx.connection.execute(delete(failures).where(chosen))
    if cause:
        tx.connection.execute(insert(failures), {"target_id": target_id, "subject": place + cause})
    return before


def has_message(tx: Tx, target_id: str, message_id: str) -> bool:
    """Return whether a message is in a target's queue or history."""
    chosen = deliveries.c.target_id == target_id, deliveries.c.message["id"].as_string() == message_id
    return bool(tx.connection.execute(select(exists().where(*chosen))).scalar())


def was_rebooting(tx: Tx, cluster_pk: str, node: str, since: datetime, at: datetime) -> bool:
    """Return whether a reboot of a node ran at an instant, or had succeeded after ``since``.

    Without a node, it asks for a reboot in the cluster that did not have to keep the quorum.
    """
    members = select(reporters.c.agent_id).filter_by(scope=cluster_pk, **({"node": node} if node else {}))
    ended = operations.c.finished_at
    query = select(operations.c.request).where(
        operations.c.agent_id.in_(members),
        operations.c.kind == "reboot",
        operations.c.target == "host",
        operations.c.started_at <= at,
        ended.is_(None) | (ended > at) | ((ended >= since) & (operations.c.outcome == "ok")),
    )
    found = tx.connection.execute(query).scalars().all()
    return any(node or request.get("allow_quorum_loss") or not request.get("keep_quorum") for request in found)


def delete_old(tx: Tx, before: datetime) -> int:
    """Drop deliveries older than an instant, a bounded number at once; return how many."""
    return tx.connection.execute(delete(deliveries).where(oldest(deliveries.c.created_at, before))).rowcount
