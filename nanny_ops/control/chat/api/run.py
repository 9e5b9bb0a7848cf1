"""Runs of the assistant. The operator API calls it "agent", so these routes share a prefix with those of the nodes."""

from typing import Annotated, Any

from fastapi import Depends, Header, Request, Response

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.chat import chat_run, threads
from nanny_ops.control.chat.api import turn as turn_api
from nanny_ops.control.chat.api.run_chunk import Chunks
from nanny_ops.control.chat.api.run_stream import STREAM, Feed, Position, RunStream, check_room, frame
from nanny_ops.control.chat.store import run_store
from nanny_ops.control.chat.store.run_store import Run, RunEvent
from nanny_ops.control.chat.turn import Question
from nanny_ops.control.http.access import INVALID_IS_400, AsAsker, AsUser, count_request
from nanny_ops.control.http.caller import reader
from nanny_ops.control.http.envelope import Envelope, Slice, slice_dependency
from nanny_ops.control.http.router import Router
from nanny_ops.control.state import Control, State
from nanny_ops.errors import Forbidden, NotFound
from nanny_ops.protocol.operation import OPEN
from nanny_ops.protocol.run import (
    DECIDED,
    AgentAnswer,
    AgentQuestion,
    Decision,
    DecisionAnswer,
    RunDetail,
    RunLogEntry,
    RunProgress,
    RunRequest,
    StreamRequest,
    ThreadRuns,
)
from nanny_ops.protocol.text.clock import stamp

router = Router(prefix="/api/agent", tags=["runs"])
Responses = dict[int | str, dict[str, Any]]
Key = Annotated[str, Header(alias="Idempotency-Key", max_length=255)]
CREATE_RESPONSES: Responses = {
    403: {"description": "Another person's thread"},
    404: {"description": "No such thread"},
    409: {"description": "The thread is archived or full, or the id or key was used for another question"},
}
MISSING: Responses = {404: {"description": "You have no such run"}}
FOLLOWED: Responses = {**STREAM, **MISSING, 204: {"description": "The run has ended, and nothing follows that event"}}


@router.post("/stream", response_class=Response, responses={**STREAM, **CREATE_RESPONSES})
async def stream_answer(
    body: StreamRequest, request: Request, person: AsAsker, control: Control, key: Key = ""
) -> Response:
    """Ask a question and stream the answer. Each event is a ``StreamChunk``; a disconnect does not cancel the run."""
    check_room(control, person)
    question = Question(
        text=body.query,
        text_field="query",
        thread_id=body.id or "",
        context=body.user_request or "",
        references=body.references,
        idempotency_key=key,
    )
    run = await turn_api.send(control, person, question)
    return RunStream(request, person, Chunks(run, numbered=False).feed(None), 0)


@router.post(
    "/message",
    responses={
        **CREATE_RESPONSES,
        500: {"description": "The run failed"},
        504: {"description": "The run has not ended in time"},
    },
)
async def create_answer(body: AgentQuestion, person: AsAsker, control: Control, key: Key = "") -> AgentAnswer:
    """Ask a question and wait for the answer."""
    question = Question(
        text=body.message,
        text_field="message",
        thread_id=body.thread_id or "",
        references=body.references,
        idempotency_key=key,
    )
    return await turn_api.wait(control, person, await turn_api.send(control, person, question))


@router.post(
    "/run_agent", dependencies=[INVALID_IS_400], responses={**CREATE_RESPONSES, 400: {"description": "Invalid request"}}
)
async def create_run(body: RunRequest, person: AsAsker, control: Control, key: Key = "") -> RunProgress:
    """Ask a question and return at once. The same ``id`` and question again return the current status."""
    question = Question(
        text=body.query,
        text_field="query",
        thread_id=body.thread_id or "",
        references=body.references,
        run_id=body.id or "",
        idempotency_key="" if body.id else key,
    )
    return chat_run.to_progress(await turn_api.send(control, person, question), control.clock())


@router.get("/thread/{thread_id}/runs", responses={404: {"description": "You have no such thread"}})
async def list_thread_runs(
    thread_id: str, person: AsUser, control: Control, page: Annotated[Slice, slice_dependency(10)]
) -> ThreadRuns | Envelope[RunProgress]:
    """List the runs of one of your threads, newest first."""
    try:
        found, total = await control.database.read(
            lambda tx: run_store.page(tx, threads.get(tx, person, thread_id).id, page.limit, page.offset)
        )
    except Forbidden:
        raise NotFound(f"There is no thread '{thread_id}'.") from None
    listed = page.of([chat_run.to_progress(run, control.clock()) for run in found], total)
    return listed if isinstance(listed, Envelope) else ThreadRuns(thread_id=thread_id, runs=listed)


@router.get("/{run_id}/status", responses=MISSING)
async def get_run_status(run_id: str, person: AsUser, control: Control) -> RunProgress:
    """Show the progress of a run and its pending actions."""
    return chat_run.to_progress(
        await control.database.read(lambda tx: chat_run.get(tx, person, run_id)), control.clock()
    )


@router.get("/{run_id}/state", responses=MISSING)
async def get_run_state(run_id: str, person: AsUser, control: Control) -> RunDetail:
    """Show a run with the result of each finished step, which includes the evidence of its answer."""
    return await control.database.read(
        lambda tx: chat_run.to_detail(tx, chat_run.get(tx, person, run_id), control.clock())
    )


@router.get("/{run_id}/stream", response_class=Response, responses=FOLLOWED)
async def resume_answer(
    run_id: str, request: Request, person: AsUser, control: Control, position: Position
) -> Response:
    """Stream the answer of a run again, or continue after the chunk with this ``metadata.seq``."""
    if (run := await _unread(control, person, run_id, position, ignored=DECIDED)) is None:
        return Response(status_code=204)
    return RunStream(request, person, Chunks(run, numbered=True).feed(position), position or 0)


@router.get("/{run_id}/events", response_class=Response, responses=FOLLOWED)
async def stream_run(run_id: str, request: Request, person: AsUser, control: Control, position: Position) -> Response:
    """Follow every event of a run from its start to its end. Each event is a ``RunLogEntry``."""
    if (run := await _unread(control, person, run_id, position)) is None:
        return Response(status_code=204)
    return RunStream(request, person, Feed(encode=_encode, order_id=run.id), position or 0)


@router.post("/{run_id}/cancel", responses={**MISSING, 409: {"description": "The run has ended"}})
async def cancel_run(
    run_id: str, request: Request, person: Annotated[Person, Depends(reader)], control: Control
) -> RunProgress:
    """Cancel a run, or deny all actions that it has proposed; needs the same rights as asking."""
    count_request(request, person.id)
    await turn_api.cancel(control, person, run_id)
    return await get_run_status(run_id, person, control)


@router.post(
    "/{run_id}/approve",
    responses={
        **MISSING,
        403: {"description": "Approving needs the role operator, and with a token the scope patch"},
        409: {"description": "The action is decided, has expired, or is not in this plan"},
    },
)
async def approve_run_actions(run_id: str, body: Decision, person: AsUser, control: Control) -> DecisionAnswer:
    """Approve or deny actions that one of your runs has proposed."""
    return await turn_api.decide(control, person, run_id, body)


async def _unread(control: State, person: Person, run_id: str, position: int | None, ignored: str = "") -> Run | None:
    """Return a run, or None if the client has all its events: only status 204 stops an EventSource."""
    check_room(control, person)
    run = await control.database.read(lambda tx: chat_run.get(tx, person, run_id))
    if not position or run.status in OPEN:
        return run
    rest = await control.database.read(lambda tx: run_store.events_after(tx, position, 1, order_id=run.id))
    return run if rest and rest[0].type != ignored else None


def _encode(event: RunEvent) -> bytes:
    entry = RunLogEntry(seq=event.seq, type=event.type, data=event.data, timestamp=stamp(event.at))
    return frame(entry, event.seq)
