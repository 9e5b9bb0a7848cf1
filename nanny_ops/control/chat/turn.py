"""A turn of a conversation begins: the question is stored as a message, and a run is ordered to answer it."""

import hashlib
from collections.abc import Sequence
from dataclasses import asdict, dataclass, field, replace
from datetime import datetime
from typing import Any

from nanny_ops.control.accounts import request_key
from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.accounts.request_key import RequestKey
from nanny_ops.control.chat import threads
from nanny_ops.control.chat.message_input import check_key, check_metadata, check_text
from nanny_ops.control.chat.store import run_store, thread_store
from nanny_ops.control.chat.store.run_store import Run
from nanny_ops.control.chat.store.thread_store import Thread
from nanny_ops.control.db.database import Tx
from nanny_ops.control.orders import jobs, lifecycle, order_service
from nanny_ops.control.settings import Settings
from nanny_ops.errors import Conflict, RecordExists, ValidationFailed
from nanny_ops.protocol.assistant import Triage
from nanny_ops.protocol.thread import ThreadRequest

#: In a chat, archives the thread and starts another.
NEW = "/new"
NEW_REPLY = "New conversation started. The previous one is archived."


@dataclass(frozen=True, kw_only=True)
class Question:
    """A question from any interface; without ``thread_id`` and ``chat_id`` it starts a thread."""

    text: str
    thread_id: str = ""
    #: The thread if the user names none; it may differ when a question is repeated.
    default_thread_id: str = ""
    chat_id: str = ""
    references: list[str] = field(default_factory=list)
    context: str = ""
    #: Calls of tools that the user has chosen.
    calls: list[dict[str, Any]] = field(default_factory=list)
    metadata: dict[str, Any] = field(default_factory=dict)
    #: With either of these, the same question again returns the same run.
    run_id: str = ""
    idempotency_key: str = ""
    #: The name of the text's field in errors.
    text_field: str = "text"

    @property
    def restarts_chat(self) -> bool:
        """Whether it is the command that starts a new thread in a chat."""
        return bool(self.chat_id) and self.text.strip().lower() == NEW


def check(question: Question, settings: Settings) -> None:
    """Raise ValidationFailed for a question that cannot be stored."""
    name = question.text_field
    check_text(name, question.text, settings.max_message_length)
    if not question.text.strip():
        raise ValidationFailed(f"{name}: write a question, such as 'Which guests need updates?'", field=name)
    check_text("user_request", question.context, settings.max_message_length)
    check_text("references", "".join(question.references), 8192)
    check_metadata(question.metadata)
    if question.run_id:
        check_key("id", question.run_id)


def place(
    tx: Tx, person: Person, question: Question, references: Sequence[dict[str, Any]], settings: Settings, now: datetime
) -> Run:
    """Store a checked question with its resolved references. Raises NotFound, Forbidden, Conflict, RecordExists."""
    person.allow("read")
    thread_store.lock(tx)
    key = request_key.read(person, question.idempotency_key, replace(question, default_thread_id=""))
    if (earlier := _find_repeated(tx, person, question, key, now)) is not None:
        threads.get(tx, person, earlier.thread_id)
        return earlier
    thread = _open_thread(tx, person, question, settings, now)
    scopes = None if person.scopes is None else sorted(person.scopes)
    rights = {"teams": sorted(person.teams), "scopes": scopes, "token_id": person.token_id, "chosen": person.chosen}
    order = jobs.build("run", thread.team_id, person.id, {"rights": rights}, now, _target(thread))
    run_id = question.run_id or order.id
    given = {"references": list(references), "user_request": question.context}
    metadata = question.metadata | {name: value for name, value in given.items() if value}
    message = threads.append(tx, thread.id, run_id, "user", question.text, metadata, now)
    lifecycle.create(tx, replace(order, created_at=message.created_at, request_key=key.name, request_digest=key.digest))
    run_store.add(
        tx,
        operation_id=order.id,
        team_id=thread.team_id,
        owner_id=person.id,
        key=run_id,
        thread_id=thread.id,
        message_id=message.id,
        state=_first_state(question, references),
    )
    if question.restarts_chat:
        threads.archive(tx, person, thread.id, now)
        threads.create(tx, person, ThreadRequest(), now, question.chat_id)
    return run_store.get(tx, order.id)


def _find_repeated(tx: Tx, person: Person, question: Question, key: RequestKey, now: datetime) -> Run | None:
    if question.run_id and (named := run_store.by_key(tx, person.id, question.run_id)):
        if named.request_digest != key.digest:
            raise RecordExists(f"Your run '{named.key}' has another question; choose another id.", field="id")
        return named
    earlier = order_service.find_repeated(tx, "run", key, now)
    return run_store.get(tx, earlier.id) if earlier else None


def _open_thread(tx: Tx, person: Person, question: Question, settings: Settings, now: datetime) -> Thread:
    """Return the thread for a question; from now on it may have data of all the person's teams."""
    thread = threads.of_chat(tx, person, question.chat_id) if question.chat_id else None
    if thread_id := question.thread_id or question.default_thread_id:
        thread = threads.get(tx, person, thread_id)
    if thread is None:
        return threads.create(tx, person, ThreadRequest(), now, question.chat_id)
    if thread.archived_at is not None:
        raise Conflict("This thread is archived; start a new one, or set its metadata.status to 'active'.")
    limit = settings.max_thread_messages
    if thread.message_count + run_store.count_open(tx, _target(thread)) >= limit and not question.restarts_chat:
        remedy = f"send {NEW}" if question.chat_id else "start a new one"
        raise Conflict(f"This thread has reached its limit of {limit} messages; {remedy}.", limit=limit)
    if (teams := " ".join(sorted(person.teams))) != thread.teams:
        thread_store.change(tx, thread.id, teams=teams)
    return thread


def _target(thread: Thread) -> str:
    """Return the target that makes the runs of a thread, or of all threads of a chat, run in sequence."""
    name = f"{thread.owner_id} {thread.chat_id}" if thread.chat_id else thread.id
    # Without a colon, after which clients expect the number of a guest.
    return f"thread-{hashlib.sha256(name.encode()).hexdigest()[:16]}"


def _first_state(question: Question, references: Sequence[dict[str, Any]]) -> dict[str, Any]:
    # Context is material, like a reference; read as part of the question it would select other tools.
    context = {} if question.context.strip() in {"", question.text.strip()} else {"user_request": question.context}
    return {
        "question": question.text,
        "references": {item["name"]: item["content"] for item in references} | context,
        "calls": question.calls,
        "results": {"triage": asdict(Triage(reply=NEW_REPLY, confidence_score=1.0))} if question.restarts_chat else {},
    }
