"""The event log, written in the transaction of the change that it reports.

``events`` is for agents and for the fleet's listeners and is dropped by age. ``order_events`` is for the followers of
an order, and is deleted with the order.
"""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Protocol

from sqlalchemy import ColumnElement, Executable, and_, bindparam, case, delete, func, insert, select, text, update

from nanny_ops.control.db.database import CHANNEL, Tx, oldest, sender_id
from nanny_ops.control.db.tables.core import events, operations
from nanny_ops.control.db.tables.patch import order_events
from nanny_ops.control.db.topic import Topic
from nanny_ops.protocol.watch import STEP

#: PostgreSQL advisory lock that makes the order of commits the order of ``seq``, so that a reader never skips one.
LOG_LOCK = 6_102_025
_NOTIFY = text("SELECT pg_notify(:channel, :notice)")
_BEGIN = text("SELECT pg_advisory_xact_lock(:lock), pg_notify(:channel, :notice)")
#: Built once, as each order and each step of one is logged.
ADD, ADD_FOR_ORDER = insert(events), insert(order_events)
COLUMNS = [events.c[name] for name in ("seq", "team_id", "topic", "subject", "kind", "payload", "at")]
LAST = select(func.max(events.c.seq))
AFTER = select(*COLUMNS).where(events.c.seq > bindparam("seq")).order_by(events.c.seq).limit(bindparam("most"))
AFTER_FOR_SUBJECT = AFTER.where(events.c.subject == bindparam("subject"))
LAST_OF_SUBJECTS = (
    select(events.c.subject, func.max(events.c.seq))
    .where(events.c.subject.in_(bindparam("subjects", expanding=True)))
    .group_by(events.c.subject)
)
BOUNDS = select(select(func.min(events.c.seq)).scalar_subquery(), LAST.scalar_subquery())
CHANGED = (
    select(order_events.c.seq, order_events.c.order_id)
    .add_columns(case((operations.c.kind == "run", operations.c.created_by), else_=operations.c.parent_id))
    .select_from(order_events.outerjoin(operations, operations.c.id == order_events.c.order_id))
    .where(order_events.c.seq > bindparam("seq"))
    .order_by(order_events.c.seq)
    .limit(bindparam("most"))
)
#: Maximum bytes of output per event.
PIECE = 32 * 1024
LAST_OUTPUT = (
    select(order_events.c.seq, order_events.c.data)
    .where(order_events.c.order_id == bindparam("order"), order_events.c.type == bindparam("stream"))
    .order_by(order_events.c.seq.desc())
    .limit(1)
)


@dataclass(frozen=True)
class Event:
    """An event; ``subject`` is the agent (or other listener) it concerns."""

    seq: int
    team_id: str
    topic: str
    subject: str
    kind: str
    payload: dict[str, Any]
    at: datetime


@dataclass(frozen=True)
class OrderEvent:
    """An event of an order.

    ``type`` is status, step or playbook; stdout and stderr say by ``offset`` and ``size`` which part of the output file
    has arrived, and a size of None means the rest of it.
    """

    seq: int
    order_id: str
    type: str
    data: dict[str, Any]
    at: datetime


class Order(Protocol):
    """Anything that order events can refer to."""

    @property
    def id(self) -> str:
        """Its id."""

    @property
    def team_id(self) -> str:
        """The team it belongs to."""

    @property
    def agent_id(self) -> str:
        """The agent that runs it; empty if a control plane does."""


def log(tx: Tx, *, team_id: str, topic: str, subject: str, kind: str, payload: dict[str, Any], at: datetime) -> None:
    """Append an event for agents or the fleet's listeners, who are woken after the commit."""
    _begin(tx)
    row = {"team_id": team_id, "topic": topic, "subject": subject, "kind": kind, "payload": payload, "at": at}
    tx.execute(ADD, row | {"object": payload.get("record", {}).get("object")})


def emit(tx: Tx, order: Order, type_: str, data: Mapping[str, Any], at: datetime) -> None:
    """Append an event of an order; its followers are woken after the commit."""
    emit_all(tx, order, [(type_, data)], at)


def emit_all(tx: Tx, order: Order, found: Iterable[tuple[str, Mapping[str, Any]]], at: datetime) -> None:
    """Append several events of an order, given by type and data."""
    rows = [
        {"order_id": order.id, "team_id": order.team_id, "type": kind, "data": data, "at": at} for kind, data in found
    ]
    if rows:
        _begin(tx)
        tx.execute(ADD_FOR_ORDER, *rows)
        if not order.agent_id:
            wake(tx, Topic.OWN_ORDERS)


def emit_output(tx: Tx, order: Order, stream: str, size: int, at: datetime, *, earlier: int = 0) -> None:
    """Append events for the part of an output file after the last event about it.

    If that event covered the rest of the file, it ends at the ``earlier`` bytes that the file had then.
    """
    seq, offset, known = _last_output(tx, order, stream)
    if known is None:
        known = earlier - offset
        closed = update(order_events).where(order_events.c.seq == seq)
        tx.connection.execute(closed.values(data={"offset": offset, "size": known}))
    begin = offset + known
    parts = [(stream, {"offset": start, "size": min(PIECE, size - start)}) for start in range(begin, size, PIECE)]
    emit_all(tx, order, parts, at)


def emit_rest_of_outputs(tx: Tx, order: Order, at: datetime) -> None:
    """Append events for the parts of the output files after the last events about them, whatever their size."""
    last = {stream: _last_output(tx, order, stream) for stream in ("stdout", "stderr")}
    rest = [
        (stream, {"offset": begin + size, "size": None})
        for stream, (_, begin, size) in last.items()
        if size is not None
    ]
    emit_all(tx, order, rest, at)


def _last_output(tx: Tx, order: Order, stream: str) -> tuple[int, int, int | None]:
    """Return position, offset and size of the last event about an output."""
    row = tx.connection.execute(LAST_OUTPUT, {"order": order.id, "stream": stream}).first()
    return (row.seq, row.data["offset"], row.data["size"]) if row else (0, 0, 0)


def _begin(tx: Tx) -> None:
    """Lock the logs, and wake their listeners after the commit."""
    _notify(tx, Topic.EVENTS, _BEGIN)


def wake(tx: Tx, topic: Topic) -> None:
    """Wake the listeners of a topic after the commit, also in other control planes of the same database."""
    _notify(tx, topic, _NOTIFY)


def _notify(tx: Tx, topic: Topic, statement: Executable) -> None:
    if topic not in tx.topics and tx.connection.dialect.name == "postgresql":
        tx.connection.execute(statement, {"lock": LOG_LOCK, "channel": CHANNEL, "notice": f"{sender_id()} {topic}"})
    tx.topics.add(topic)


def after(
    tx: Tx, seq: int, limit: int, subject: str | None = None, subjects: Collection[str] | None = None
) -> list[Event]:
    """Return events after ``seq`` in order, of one subject, of several or of all."""
    query = AFTER if subject is None else AFTER_FOR_SUBJECT
    if subjects is not None:
        query = query.where(events.c.subject.in_(subjects))
    return [Event(*row) for row in tx.connection.execute(query, {"seq": seq, "most": limit, "subject": subject})]


def of_order(tx: Tx, order_id: str, seq: int, limit: int, *, type_: str = "") -> list[OrderEvent]:
    """Return events of an order after ``seq`` in order, of one type or of all."""
    chosen = order_events.c.order_id == order_id
    return _of_orders(tx, chosen & (order_events.c.type == type_) if type_ else chosen, seq, limit)


def outcomes_of_step(tx: Tx, order_ids: Collection[str], name: str) -> dict[str, str]:
    """Return the latest outcome of the step with this name, for those of the orders that have begun it."""
    data = order_events.c.data
    chosen = order_events.c.order_id.in_(order_ids), order_events.c.type == STEP, data["name"].as_string() == name
    query = select(order_events.c.order_id, data["outcome"].as_string()).where(*chosen).order_by(order_events.c.seq)
    return {row[0]: row[1] for row in tx.connection.execute(query)}


def _of_orders(tx: Tx, chosen: ColumnElement[bool], seq: int, limit: int) -> list[OrderEvent]:
    columns = [order_events.c[name] for name in ("seq", "order_id", "type", "data", "at")]
    query = select(*columns).where(chosen & (order_events.c.seq > seq)).order_by(order_events.c.seq).limit(limit)
    return [OrderEvent(*row) for row in tx.connection.execute(query)]


def count_of_order(tx: Tx, order_id: str, seq: int, type_: str) -> int:
    """Return how many events of a type an order has after ``seq``."""
    condition = (order_events.c.order_id == order_id) & (order_events.c.seq > seq) & (order_events.c.type == type_)
    return tx.connection.execute(select(func.count()).select_from(order_events).where(condition)).scalar_one()


def changed_orders(tx: Tx, seq: int, limit: int) -> list[tuple[int, str, str | None]]:
    """Return which orders have events after ``seq``: position, order, and its parent or for a run its owner."""
    return [(row[0], row[1], row[2]) for row in tx.connection.execute(CHANGED, {"seq": seq, "most": limit})]


def page(
    tx: Tx,
    subjects: Collection[str],
    limit: int,
    offset: int,
    *,
    kinds: Collection[str] = (),
    about: str = "",
    behind: int = 0,
    only: Collection[ColumnElement[bool]] = (),
) -> tuple[list[Event], int]:
    """Return a page of events of these subjects, newest first, and how many there are.

    ``about`` is the object that a record names; it and ``kinds`` are for events of the fleet.
    """
    chosen = and_(events.c.subject.in_(subjects), events.c.seq > behind, *only)
    if kinds or about or only:
        chosen &= events.c.object.is_not(None)
    if kinds:
        chosen &= events.c.kind.in_(kinds)
    if about:
        chosen &= events.c.object == about
    # Only the page's payloads are read; an index finds and counts the rest. Ordering by an expression keeps the
    # database from scanning all events by seq for a rare kind.
    order = events.c.seq + 0 if kinds and not (about or only) else events.c.seq
    newest = select(events.c.seq).where(chosen).order_by(order.desc()).limit(limit).offset(offset)
    rows = tx.connection.execute(select(*COLUMNS).where(events.c.seq.in_(newest)).order_by(events.c.seq.desc()))
    total = tx.connection.execute(select(func.count()).select_from(events).where(chosen)).scalar_one()
    return [Event(**row._mapping) for row in rows], total


def of_guest(guest: Any) -> ColumnElement[bool]:
    """Return the condition for the events of a stored guest; other clusters and earlier guests share its VMID.

    The events of tasks have no id of the guest, and name its cluster, or else its agent or its name.
    """
    key, cluster, name = (events.c.payload[("record", field)].as_string() for field in ("id", "cluster", "name"))
    agent_id = events.c.payload[("record", "detail", "agent_id")].as_string()
    on_its_node = (agent_id == guest.reported_by) | (agent_id.is_(None) & (name == guest.name))
    in_its_place = ((cluster == guest.scope) | (cluster.is_(None) & on_its_node)) & (events.c.at >= guest.created_at)
    return and_(events.c.object == f"{guest.kind}/{guest.vmid}", (key == guest.id) | ((key == "") & in_its_place))


def last_at(tx: Tx, subject: str, kind: str, after: datetime, flag: str, *, value: bool) -> datetime | None:
    """Return when the last fleet event of a kind had a value in its detail ``flag``; None if not ``after`` a time."""
    chosen = events.c.subject == subject, events.c.kind == kind, events.c.object.is_not(None), events.c.at > after
    query = select(events.c.at).where(*chosen, events.c.payload[("record", "detail", flag)].as_boolean() == value)
    found: datetime | None = tx.connection.execute(query.order_by(events.c.seq.desc()).limit(1)).scalar()
    return found


def last_seq(tx: Tx) -> int:
    """Return the newest ``seq``, 0 for an empty log."""
    return tx.connection.execute(LAST).scalar() or 0


def last_seqs(tx: Tx, subjects: Collection[str]) -> dict[str, int]:
    """Return the newest ``seq`` of each of these subjects that has events."""
    rows = tx.connection.execute(LAST_OF_SUBJECTS, {"subjects": list(subjects)}) if subjects else ()
    return {row[0]: row[1] for row in rows}


def last_order_seq(tx: Tx) -> int:
    """Return the newest ``seq`` of all orders' events, 0 for none."""
    return tx.connection.execute(select(func.max(order_events.c.seq))).scalar() or 0


def bounds(tx: Tx) -> tuple[int, int]:
    """Return the oldest ``seq`` that is still kept and the newest, 0 for an empty log."""
    first, last = tx.connection.execute(BOUNDS).one()
    return first or 0, last or 0


def delete_old(tx: Tx, before: datetime) -> int:
    """Drop events older than an instant, a bounded number at once; return how many."""
    return tx.connection.execute(delete(events).where(oldest(events.c.at, before))).rowcount


def delete_for_orders(tx: Tx, order_ids: Collection[str]) -> None:
    """Drop the events of orders that are dropped."""
    tx.connection.execute(delete(order_events).where(order_events.c.order_id.in_(order_ids)))
