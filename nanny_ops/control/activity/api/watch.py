"""Server-sent event streams that follow an order or a playbook run.

A reader costs only its position in the event log and one chunk of output: events are read from the log no faster than
the reader consumes them.
"""

import asyncio
import contextlib
import json
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Annotated, Any

from fastapi import Depends, Header, Request, Response
from msgspec import to_builtins
from starlette.types import Send

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.activity import watch
from nanny_ops.control.activity.api.event import PER_PERSON
from nanny_ops.control.activity.watch import PAST_END, Noun, Reader
from nanny_ops.control.http.caller import AsAgent, AsPerson, Peer, person
from nanny_ops.control.http.limit import add_quota_headers
from nanny_ops.control.http.log_response import LogResponse
from nanny_ops.control.http.problem import FLAT
from nanny_ops.control.http.router import Router
from nanny_ops.control.http.streams import HEADERS, PING, SHARED_LIFETIME, Stream, StreamResponse, greeting
from nanny_ops.control.orders.api.realtime import STREAM, position_of
from nanny_ops.control.patching import result
from nanny_ops.control.state import Control, State, outputs_of
from nanny_ops.control.support.limit import Quota
from nanny_ops.errors import NannyError, RateLimited
from nanny_ops.protocol.agents.realtime import HEARTBEAT, RETRY_MS
from nanny_ops.protocol.watch import CLOSED, END, JobSteps, WatchClosed

router = Router(tags=["watch"])
#: Seconds after which the log is polled without a wake-up (as when a target is released); and the minimum time between
#: two reads.
POLL_INTERVAL, MIN_INTERVAL = 2.0, 0.25
#: A text that is no position means the beginning.
LastId = Annotated[str | None, Header(max_length=8 * 1024)]
ANSWERS: dict[int | str, dict[str, Any]] = {
    **STREAM,
    204: {"description": "Last-Event-ID is that of the event `end`: there is nothing more to come"},
    404: {"description": "No such order or run"},
    429: {"description": f"More than {PER_PERSON} streams of one user"},
}


@dataclass(frozen=True)
class Follower:
    """The caller of a stream, and the position to resume from."""

    request: Request
    person: Person
    control: State
    peer: str
    last_event_id: str | None


async def _follower(
    request: Request, person: AsPerson, control: Control, peer: Peer, last_event_id: LastId = None
) -> Follower:
    return Follower(request, person, control, peer, last_event_id)


AsFollower = Annotated[Follower, Depends(_follower)]


@router.get("/api/patches/{operation_id}/stream", response_class=Response, responses=ANSWERS)
async def stream_patch(operation_id: str, follower: AsFollower) -> Response:
    """Follow a patch: events ``status``, ``step``, ``output`` as they come, and ``end``.

    With Last-Event-ID it resumes after that event. Output is sent to operators of the team and to the order's author.
    """
    return await follow(follower, "patch", operation_id)


@router.get("/api/reboots/{reboot_id}/stream", response_class=Response, responses=ANSWERS)
async def stream_reboot(reboot_id: str, follower: AsFollower) -> Response:
    """Follow a reboot; it has no steps and prints nothing."""
    return await follow(follower, "reboot", reboot_id)


@router.get("/api/updates/{update_id}/stream", response_class=Response, responses=ANSWERS)
async def stream_update(update_id: str, follower: AsFollower) -> Response:
    """Follow the update of an agent; it has no steps and prints nothing."""
    return await follow(follower, "update", update_id)


@router.get("/api/orders/{order_id}/stream", response_class=Response, responses=ANSWERS)
async def stream_order(order_id: str, follower: AsFollower) -> Response:
    """Follow an order of any kind."""
    return await follow(follower, "order", order_id)


@router.get("/api/playbook-runs/{run_id}/stream", status_code=200, response_class=StreamResponse, responses=ANSWERS)
async def stream_playbook_run(run_id: str, follower: AsFollower) -> Response:
    """Follow a playbook run: events ``record`` for plays, tasks and each host's results, and ``end``."""
    return await follow(follower, "playbook", run_id)


@router.post(
    "/api/operations/{operation_id}/steps",
    status_code=204,
    response_class=Response,
    responses={
        **FLAT,
        403: {"description": "Another agent's order"},
        404: {"description": "No such order"},
        409: {"description": "Its result is known"},
    },
)
async def report_steps(operation_id: str, body: JobSteps, agent: AsAgent, control: Control) -> Response:
    """Store all steps of a running job so far, for its event stream."""
    await control.database.write(
        lambda tx: result.report_steps(tx, agent, operation_id, body.steps, control.clock()), durable=False
    )
    return Response(status_code=204)


async def follow(follower: Follower, noun: Noun, key: str) -> Response:
    """Return the event stream of one order or run. Raises NotFound, RateLimited."""
    control, person = follower.control, follower.person
    position = position_of(follower.last_event_id) or 0
    position = 0 if position > PAST_END else position  # no event has such a number
    await control.database.read(lambda tx: watch.read(tx, person, noun, key, PAST_END, control.clock()))
    if position >= PAST_END:
        return Response(status_code=204)
    if control.streams.owned(person.id) >= PER_PERSON:
        add_quota_headers(follower.request.scope, Quota(PER_PERSON, 0, control.clock().timestamp() + SHARED_LIFETIME))
        raise RateLimited("You have too many open streams; close one.", retry_after=60)
    return WatchResponse(follower, noun, key, position)


class WatchResponse(LogResponse):
    """Sends one reader the events after its position, at the reader's pace, until the subject has ended."""

    def __init__(
        self, follower: Follower, noun: Noun, key: str, position: int, tick: Callable[[], float] = time.monotonic
    ) -> None:
        """Resume after ``position``."""
        control = follower.control
        super().__init__(control.streams, HEADERS, peer=follower.peer, owner=follower.person.id, key=key)
        self._follower, self._noun = follower, noun
        self._reader = Reader(control.database, outputs_of(control), control.clock, noun, key, position)
        self._tick, self._sent = tick, tick()

    async def _send_all(self, stream: Stream, send: Send) -> None:
        # The stream of a playbook run begins with a greeting.
        await self._put(send, greeting(stream.client_id) if self._noun == "playbook" else b"retry: %d\n\n" % RETRY_MS)
        more = True
        while more:
            stream.ready.clear()
            began = self._tick()
            try:
                more = await self._send_new(stream, send)
            except NannyError as error:
                closed = WatchClosed(error=error.code, error_description=error.message)
                await self._put(send, _frame(CLOSED, closed))
                return
            if more:
                await self._pause(stream, send, began)

    async def _send_new(self, stream: Stream, send: Send) -> bool:
        """Send new events; return whether more may come."""
        caller = await person(self._follower.request)
        async with contextlib.aclosing(self._reader.read(caller)) as messages:
            async for message in messages:
                await self._put(send, b"id: %d\n" % message.position + _frame(message.name, message.record))
                if stream.closed or message.name == END:
                    return False
        return not stream.closed

    async def _pause(self, stream: Stream, send: Send, began: float) -> None:
        """Wait for new events; send heartbeats meanwhile."""
        await asyncio.sleep(max(0.0, began + MIN_INTERVAL - self._tick()))
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(max(0.0, began + POLL_INTERVAL - self._tick())):
                await stream.ready.wait()
        stream.waiting.clear()  # heartbeats are sent to all streams at once, so one may come at any time
        if self._tick() - self._sent >= HEARTBEAT and not stream.closed:
            await self._put(send, PING)

    async def _put(self, send: Send, data: bytes) -> None:
        await super()._put(send, data)
        self._sent = self._tick()


def _frame(name: str, record: Any) -> bytes:
    return f"event: {name}\ndata: {json.dumps(to_builtins(record), separators=(',', ':'))}\n\n".encode()
