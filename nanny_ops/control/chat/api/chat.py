"""The chat API: send a message, follow the answer as server-sent events, and read the history."""

import json
from functools import partial
from typing import Annotated, Any

from fastapi import Header, Query, Request, Response

from nanny_ops.control.assistant.run_state import STEPS
from nanny_ops.control.chat import chat
from nanny_ops.control.chat.api import turn as turn_api
from nanny_ops.control.chat.api.run_stream import RETRY, STREAM, Feed, Position, RunStream, check_room, frame
from nanny_ops.control.chat.chat import ALL_CHATS
from nanny_ops.control.chat.message_input import check_key
from nanny_ops.control.chat.store.run_store import RunEvent
from nanny_ops.control.chat.turn import Question
from nanny_ops.control.http.access import MAYBE_ANONYMOUS, AsAsker, AsListener, AsUser
from nanny_ops.control.http.router import Router
from nanny_ops.control.state import Control
from nanny_ops.protocol import run
from nanny_ops.protocol.documents.chat import ChatEvent, ChatEventType, ChatReceipt, ChatRequest, ChatSession
from nanny_ops.protocol.text.clock import stamp

router = Router(tags=["chat"], dependencies=[MAYBE_ANONYMOUS])
Translation = tuple[ChatEventType, str, dict[str, Any]] | None


@router.post(
    "/api/messages", responses={409: {"description": "The chat is full, or the key was used for another message"}}
)
async def create_message(
    body: ChatRequest,
    person: AsAsker,
    control: Control,
    key: Annotated[str, Header(alias="Idempotency-Key", max_length=255)] = "",
) -> ChatReceipt:
    """Send a message to the assistant. ``/new`` starts a new thread, and ``/help`` lists what can be asked."""
    check_key("chat_id", body.chat_id)
    question = Question(
        text=body.content,
        text_field="content",
        chat_id=body.chat_id,
        references=body.references,
        metadata=(body.metadata or {}) | ({"sender_id": body.sender_id} if body.sender_id else {}),
        idempotency_key=key,
    )
    sent = await turn_api.send(control, person, question)
    return ChatReceipt(chat_id=body.chat_id, message_id=sent.message_id, run_id=sent.key, thread_id=sent.thread_id)


@router.get("/api/sessions/{session_id}", response_model_exclude_none=True)
async def get_chat_session(session_id: str, person: AsUser, control: Control) -> ChatSession:
    """Show the messages of one of your chats; an unknown chat has none."""
    check_key("session_id", session_id)
    return await control.database.read(lambda tx: chat.session(tx, person, session_id))


@router.get("/api/events/{chat_id}", response_class=Response, responses=STREAM)
async def stream_chat(
    chat_id: str,
    request: Request,
    person: AsListener,
    control: Control,
    position: Position,
    *,
    fragments: Annotated[bool, Query(description="Send each answer in pieces")] = False,
) -> Response:
    """Follow one of your chats, or as an admin with ``*`` all of your chats. Each event is a ``ChatEvent``."""
    if chat_id != ALL_CHATS:
        check_key("chat_id", chat_id)
    check_room(control, person)
    now = control.clock()
    start, has_gap = await control.database.read(lambda tx: chat.start_of_stream(tx, person, chat_id, position, now))
    metadata = {"chat_id": chat_id, **({"gap": True} if has_gap else {})}
    connected = ChatEvent(event_type="connected", content="", metadata=metadata, timestamp=stamp(now), chat_id=chat_id)
    feed = Feed(
        encode=partial(encode, fragments=fragments),
        opening=RETRY + frame(connected),
        chat_id="" if chat_id == ALL_CHATS else chat_id,
    )
    return RunStream(request, person, feed, start)


def encode(event: RunEvent, *, fragments: bool) -> bytes:
    """Encode an event of a run for a chat's stream; empty if the chat API has no such event."""
    found = _progress(event.type, event.data) or _message(event.type, event.data, fragments=fragments)
    if found is None or not event.chat_id:
        return b""
    record = ChatEvent(
        event_type=found[0],
        content=found[1],
        metadata={**found[2], "run_id": event.run_id},
        timestamp=stamp(event.at),
        chat_id=event.chat_id,
    )
    return frame(record, event.seq)


def _progress(type_: str, data: dict[str, Any]) -> Translation:
    step = {"iteration": data.get("number"), "sub_agent": data.get("sub_agent_name")}
    call = {**step, "tool": data.get("tool_name"), "tool_call_id": data.get("tool_call_id")}
    if type_ == run.STARTED:  # stands for the first step, whose own event comes a commit later
        return "thinking", "Reading the question", {"iteration": 1, "sub_agent": STEPS["triage"], "is_reasoning": False}
    if type_ == run.REASONING or (type_ == run.STEP_STARTED and data["status"] != "skipped" and data["number"] > 1):
        return "thinking", data["message"], {**step, "is_reasoning": type_ == run.REASONING}
    if type_ == run.TOOL_CALL:
        return "tool_call", "", {**call, "arguments": data["tool_args"]}
    if type_ == run.TOOL_RESULT:
        return "tool_result", json.dumps(data["result"], ensure_ascii=False), {**call, "success": data["success"]}
    return None


def _message(type_: str, data: dict[str, Any], *, fragments: bool) -> Translation:
    if type_ == run.DELTA and fragments:
        return "message", data["text"], {"final": False}
    if type_ == run.FINAL:
        rest = data["content"][data["streamed"] if fragments else 0 :]
        return "message", rest, {**data["metadata"], "message_id": data["message_id"], "final": True}
    if type_ in {run.FAILED, run.CANCELLED, run.DECIDED}:
        return "message", data["content"], {name: data[name] for name in data if name != "content"} | {"final": True}
    return None
