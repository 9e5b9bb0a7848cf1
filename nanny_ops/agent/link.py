"""The link to the control plane: an event stream that reconnects, and polling for missed orders."""

import asyncio
import contextlib
import logging
import re
import uuid
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable
from typing import Any
from urllib.parse import quote

import msgspec

from nanny_ops.agent import backoff
from nanny_ops.agent.client import ApiClient
from nanny_ops.errors import NannyError, Rejected, Unreachable
from nanny_ops.protocol.agents.realtime import (
    CHANNELS,
    SILENCE,
    About,
    Connected,
    Question,
    RecordEvent,
    Subscribe,
)
from nanny_ops.protocol.operation import OpenOperation
from nanny_ops.protocol.text.sse import Event, Reader

log = logging.getLogger(__name__)
PATH = "/api/realtime"
#: Event IDs that are valid in a header; after any other, polling for open orders finds what was missed.
_SENDABLE = re.compile(r"[!-~]{1,256}")
Submit = Callable[[str, str, dict[str, Any]], None]


class _OpenOrders(msgspec.Struct):
    """``OpenOperations`` with undecoded items, so that a malformed one does not hide the others."""

    items: list[msgspec.Raw]


class Link:
    """Receives orders and passes them on; only then does an event count as seen."""

    def __init__(
        self,
        client: ApiClient,
        submit: Submit,
        agent_id: str,
        *,
        sleep: Callable[[float], Awaitable[None]],
        random: backoff.Random,
        caught_up: Callable[[], None] = lambda: None,
        alive: Callable[[], None] = lambda: None,
        subscribed: Callable[[str], None] = lambda _reason: None,
        on_question: Callable[[About], None] = lambda _about: None,
    ) -> None:
        """Store the receiver of orders; ``caught_up`` is called after each successful poll for open orders.

        ``alive`` is called for each chunk and each reconnect. ``subscribed`` gets the reason why no events arrive, or
        an empty string once they do. ``on_question`` gets what the control plane wants reported.
        """
        self._client, self._submit, self._agent_id = client, submit, agent_id
        self._sleep, self._random, self._caught_up, self._alive = sleep, random, caught_up, alive
        self._subscribed, self._on_question = subscribed, on_question
        self._last_id, self._failures, self._was_up = "", 0, False
        #: Whether the present attempt is the first after a stream was lost.
        self._is_prompt = False
        self._first_wait, self._process = backoff.STREAM_FIRST, uuid.uuid4().hex

    async def run(self) -> None:
        """Keep the stream open until cancelled, or until the agent's identity is refused."""
        while not self._client.refused.is_set():
            self._alive()
            retry_after = 0.0
            try:
                await self._listen()
                reason = "the stream ended"
            except NannyError as error:
                reason, retry_after = error.message, error.details.get("retry_after") or 0.0
            self._subscribed(reason)
            if self._client.refused.is_set():
                return
            wait = max(self._next_wait(), retry_after)
            log.info("event=link_down wait=%.1f reason=%r", wait, reason)
            await self._sleep(wait)

    def _next_wait(self) -> float:
        """Return the seconds until the next attempt.

        When a control plane ends, all its agents lose their streams at once. They spread their first attempts over the
        whole of the first wait, which is also the soonest way to another control plane.
        """
        self._is_prompt, self._was_up = self._was_up, False
        if self._is_prompt:
            return self._first_wait * self._random()
        self._failures += 1
        cap = max(backoff.RECONNECT_CAP, self._first_wait)
        return backoff.delay(self._failures - 1, self._random, first=self._first_wait, cap=cap)

    async def pull(self) -> None:
        """Poll for open orders; a failure is ignored until the next poll."""
        path = f"/api/agent/{quote(self._agent_id, safe='')}/operations?state=open"
        try:
            for item in (await self._client.request("GET", path)).read(_OpenOrders).items:
                try:
                    order = msgspec.json.decode(item, type=OpenOperation)
                except (msgspec.MsgspecError, RecursionError) as error:
                    log.warning("event=malformed_order reason=%r", str(error))
                else:
                    self._submit(order.topic, "create", order.record)
            self._caught_up()
        except NannyError as error:
            log.info("event=pull_failed reason=%r", error.message)

    async def _catch_up(self) -> None:
        """Poll once. After a gap of seconds the stream brings what was missed, so the streams of others go first."""
        if self._is_prompt:
            await self._sleep(backoff.CATCH_UP_SPREAD * self._random())
        await self.pull()

    async def _listen(self) -> None:
        headers = {"Last-Event-ID": self._last_id} if _SENDABLE.fullmatch(self._last_id) else {}
        reader = Reader(self._last_id)
        catching_up: asyncio.Task[None] | None = None
        try:
            async with (
                self._client.stream(PATH, headers) as chunks,
                contextlib.aclosing(self._events(reader, chunks)) as events,
            ):
                await self._subscribe(await self._await_connected(events))
                self._subscribed("")
                log.info("event=link_up last_event_id=%s", self._last_id or "none")
                self._failures, self._was_up = 0, True
                catching_up = asyncio.create_task(self._catch_up(), name="pull")
                async for event in events:
                    self._handle(event)
                    self._last_id = reader.last_id
        finally:
            if catching_up is not None:
                catching_up.cancel()
                await asyncio.wait([catching_up])

    async def _events(self, reader: Reader, chunks: AsyncIterator[bytes]) -> AsyncGenerator[Event, None]:
        async for chunk in chunks:
            self._alive()
            for event in reader.feed(chunk):
                yield event
            if reader.retry_ms is not None:
                self._first_wait = min(max(reader.retry_ms / 1000, 1.0), backoff.STREAM_CAP)

    async def _await_connected(self, events: AsyncIterator[Event]) -> Connected:
        """Wait for the connect event, needed to subscribe.

        Raises Unreachable, or Rejected if other events come first.
        """
        strange = ""
        try:
            async with asyncio.timeout(SILENCE):
                async for event in events:
                    if event.name == "connect":
                        return msgspec.json.decode(event.data, type=Connected)
                    strange = strange or self._unexpected_first_event(event.name)
        except TimeoutError:
            raise (
                Rejected(strange) if strange else Unreachable(f"The stream sent no connect event within {SILENCE} s.")
            ) from None
        except msgspec.MsgspecError as error:
            raise Rejected(f"The stream's connect event is invalid: {error}") from error
        raise Rejected(strange) if strange else Unreachable("The stream ended before its connect event.")

    def _unexpected_first_event(self, name: str) -> str:
        reason = f"The stream's first event is {name[:64]!r} and not 'connect', so there is nothing to subscribe with."
        log.warning("event=not_subscribed reason=%r action='polling for open orders instead'", reason)
        self._subscribed(reason)
        return reason

    async def _subscribe(self, greeting: Connected) -> None:
        """Subscribe to all channels."""
        body = Subscribe(clientId=greeting.clientId, subscriptions=[*CHANNELS], process=self._process)
        await self._client.request("POST", PATH, body=body)

    def _handle(self, event: Event) -> None:
        if event.name == "gap":
            log.warning("event=link_gap data=%.200r action='open orders follow'", event.data)
            return
        if event.name not in {"record", "ask"}:
            log.debug("event=ignored name=%r", event.name)
            return
        try:
            if event.name == "ask":
                self._on_question(msgspec.json.decode(event.data, type=Question).about)
                return
            payload = msgspec.json.decode(event.data, type=RecordEvent)
        except (msgspec.MsgspecError, RecursionError) as error:
            log.warning("event=malformed id=%r reason=%r", event.id, str(error))
            return
        self._submit(event.name, payload.action, payload.record)
