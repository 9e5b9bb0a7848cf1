"""Threads and their messages."""

from collections.abc import Collection
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any

from sqlalchemy import bindparam, delete, func, insert, select, update

from nanny_ops.control.accounts.store import team_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import users
from nanny_ops.control.db.tables.thread import messages, runs, threads
from nanny_ops.control.db.transaction import total_of
from nanny_ops.control.events.store.event_store import LOG_LOCK
from nanny_ops.control.orders.store import retention_store
from nanny_ops.protocol.thread import MessageRole

#: Old threads that one transaction deletes.
DELETE_BATCH = 200
_ADD, _ADD_MESSAGE = insert(threads), insert(messages)
_FIND = select(threads).where(threads.c.id == bindparam("thread_id"))
_CHANGE = update(threads).where(threads.c.id == bindparam("thread_id"))
_NEWEST = select(threads).order_by(threads.c.created_at.desc(), threads.c.id)
_OF_CHAT = _NEWEST.where(
    threads.c.owner_id == bindparam("owner"), threads.c.chat_id == bindparam("chat"), threads.c.archived_at.is_(None)
)


@dataclass(frozen=True, kw_only=True)
class Thread:
    """A thread. ``teams`` has, separated by spaces, each team whose data it may contain; a reader needs them all."""

    id: str
    team_id: str
    owner_id: str
    teams: str
    chat_id: str = ""
    title: str = ""
    metadata: dict[str, Any] = field(default_factory=dict)
    #: What the assistant remembers of the last answer.
    memory: dict[str, Any] = field(default_factory=dict)
    message_count: int = 0
    created_at: datetime
    updated_at: datetime
    archived_at: datetime | None = None


@dataclass(frozen=True, kw_only=True)
class Message:
    """A message; ``position`` counts from 0 within its thread."""

    thread_id: str
    position: int
    team_id: str
    id: str
    run_key: str
    role: MessageRole
    content: str
    metadata: dict[str, Any]
    created_at: datetime


def lock(tx: Tx) -> None:
    """Serialize changes of conversations between control planes.

    Nearly all of them log an event, so this takes the lock of the event log: a second lock could deadlock with it.
    """
    if tx.connection.dialect.name == "postgresql":
        tx.connection.execute(select(func.pg_advisory_xact_lock(LOG_LOCK)))


def add(tx: Tx, thread: Thread) -> None:
    """Write a new thread."""
    tx.execute(_ADD, vars(thread))


def change(tx: Tx, thread_id: str, **values: Any) -> None:
    """Change fields of a thread."""
    tx.connection.execute(_CHANGE, {"thread_id": thread_id, **values})


def find(tx: Tx, thread_id: str) -> Thread | None:
    """Find a thread of anybody."""
    row = tx.connection.execute(_FIND, {"thread_id": thread_id}).first()
    return None if row is None else Thread(**row._mapping)


def of_chat(tx: Tx, owner_id: str, chat_id: str) -> list[Thread]:
    """Return the active threads of a chat, newest first."""
    return [Thread(**row._mapping) for row in tx.connection.execute(_OF_CHAT, {"owner": owner_id, "chat": chat_id})]


def required_teams(tx: Tx, joined: str) -> frozenset[str]:
    """Return the teams that the reader of a thread must be in; nobody is in one that was removed."""
    found = frozenset(joined.split())
    return found if len(found) == 1 else found.intersection(tx.found(("team names",), lambda: team_store.names(tx)))


def page(
    tx: Tx, owner_id: str, team_ids: Collection[str], limit: int, offset: int, *, archived: bool = False
) -> tuple[list[Thread], int]:
    """Return a page of the threads that their owner may read within these teams, newest first, and their number."""
    chosen = threads.c.owner_id == owner_id
    known = tx.connection.execute(select(threads.c.teams).where(chosen).distinct()).scalars().all()
    chosen &= threads.c.teams.in_([joined for joined in known if required_teams(tx, joined).issubset(team_ids)])
    if not archived:
        chosen &= threads.c.archived_at.is_(None)
    rows = tx.connection.execute(_NEWEST.where(chosen).limit(limit).offset(offset))
    found = [Thread(**row._mapping) for row in rows]
    return found, total_of(tx, threads, chosen, len(found), limit, offset)


def add_message(tx: Tx, message: Message) -> None:
    """Write a new message."""
    tx.execute(_ADD_MESSAGE, vars(message))


def list_messages(tx: Tx, thread_id: str, limit: int, offset: int) -> list[Message]:
    """Return messages of a thread, oldest first."""
    query = select(messages).where(messages.c.thread_id == thread_id).order_by(messages.c.position)
    return [Message(**row._mapping) for row in tx.connection.execute(query.limit(limit).offset(offset))]


def delete_old(tx: Tx, before: datetime) -> None:
    """Delete some threads that are unused since an instant or whose owner was removed, with their runs."""
    due = (threads.c.updated_at < before) | threads.c.owner_id.not_in(select(users.c.id))
    oldest = select(threads.c.id).where(due).limit(DELETE_BATCH)
    for thread_id in tx.connection.execute(tx.held(oldest, pass_over=True)).scalars().all():
        orders = select(runs.c.operation_id).where(runs.c.thread_id == thread_id)
        retention_store.drop(tx, tx.connection.execute(orders).scalars().all())
        tx.connection.execute(delete(messages).where(messages.c.thread_id == thread_id))
        tx.connection.execute(delete(threads).where(threads.c.id == thread_id))
