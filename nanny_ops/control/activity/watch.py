"""Following an order: the reader of its event log."""

import asyncio
from collections.abc import AsyncGenerator, Callable, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from os import SEEK_END
from typing import Any, BinaryIO, Literal

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.events.store import event_store
from nanny_ops.control.events.store.event_store import PIECE, OrderEvent
from nanny_ops.control.orders import output
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.orders.store.output_store import STREAMS, Outputs, Stream, read_text
from nanny_ops.errors import NotFound
from nanny_ops.protocol.agents.realtime import RecordEvent
from nanny_ops.protocol.operation import ENDED, AnyKind
from nanny_ops.protocol.text.clock import EPOCH, stamp_optional
from nanny_ops.protocol.watch import END, OUTPUT, RECORD, STATUS, STEP, WatchEnd, WatchOutput, WatchStatus, WatchStep

#: What can be followed; an ``order`` is one of any kind.
Noun = AnyKind | Literal["order"]
#: Events read at once.
PAGE = 200
#: The position after the last event: a reader at it has read everything. JavaScript's largest safe integer.
PAST_END = 2**53 - 1


@dataclass(frozen=True)
class Message:
    """One event as followers get it; ``position`` is where to resume."""

    position: int
    name: str
    record: WatchStatus | WatchStep | WatchOutput | WatchEnd | RecordEvent


@dataclass(frozen=True)
class Page:
    """Events after a position, with their order; ``readable`` if their output may be read."""

    readable: bool
    events: Sequence[OrderEvent]
    order: StoredOrder
    #: The outcome of the order with the count 1, once nothing more will happen.
    summary: dict[str, int] | None


def read(tx: Tx, person: Person, noun: Noun, key: str, position: int, now: datetime) -> Page:
    """Return the events after a position. Raises NotFound."""
    order = order_store.find(tx, key)
    if order is None or order.team_id not in person.teams or noun not in ("order", order.kind):
        raise NotFound(f"There is no {'run' if noun == 'playbook' else noun} '{key[:64]}'.")
    # The stream of a playbook run has no events about its status.
    found = event_store.of_order(tx, key, position, PAGE, type_="playbook" if noun == "playbook" else "")
    summary = {order.outcome or order.status: 1} if len(found) < PAGE and _is_final(order, now) else None
    return Page(_may_read(tx, person, order, found, now), found, order, summary)


class Reader:
    """Reads the events of one order from a position; it keeps only the position."""

    def __init__(
        self, database: Database, outputs: Outputs, clock: Callable[[], datetime], noun: Noun, key: str, position: int
    ) -> None:
        """Resume after ``position``; 0 is the beginning."""
        self._database, self._outputs, self._clock = database, outputs, clock
        self._noun, self._key, self.position = noun, key, position

    async def read(self, person: Person) -> AsyncGenerator[Message, None]:
        """Yield the events since the last call; the very last message is ``end``. Raises NotFound."""
        more = True
        while more:
            page = await self._database.read(
                lambda tx: read(tx, person, self._noun, self._key, self.position, self._clock())
            )
            for event in page.events:
                async for message in self._messages(page, event):
                    yield message
                self.position = event.seq
            if page.summary is not None:
                self.position = PAST_END
                yield Message(PAST_END, END, WatchEnd(id=self._key, summary=page.summary))
                return
            more = len(page.events) == PAGE

    async def _messages(self, page: Page, event: OrderEvent) -> AsyncGenerator[Message, None]:
        if event.type in STREAMS:
            if page.readable:
                async for message in self._output(page.order, event.type, event):
                    yield message
        elif event.type in {STATUS, STEP, "playbook"}:  # transcripts and conversations have readers of their own
            shown = event if page.readable else replace(event, data=output.without_message(event.data))
            name, record = to_record(shown, page.order)
            yield Message(event.seq, name, record)

    async def _output(self, order: StoredOrder, stream: Stream, event: OrderEvent) -> AsyncGenerator[Message, None]:
        """Yield a part of an output; if it takes several messages, only the last one moves the position."""
        file = await self._open(order, stream)
        if file is None:  # dropped because of its age
            return
        with file:
            begin, size = event.data["offset"], event.data["size"]
            end = await asyncio.to_thread(file.seek, 0, SEEK_END)
            end = end if size is None else min(end, begin + size)
            while begin < end:
                offset, text = await asyncio.to_thread(read_text, file, begin, min(PIECE, end - begin))
                begin += PIECE
                position = event.seq if begin >= end else self.position
                decoded = text.decode("utf-8", "replace")
                yield Message(
                    position, OUTPUT, WatchOutput(operation_id=order.id, stream=stream, offset=offset, text=decoded)
                )

    async def _open(self, order: StoredOrder, stream: Stream) -> BinaryIO | None:
        """Open an output; that of the result, if one has arrived since the order was read."""
        file = await asyncio.to_thread(self._outputs.open, order.id, order.receipt, stream)
        if file is None and order.result is None:
            known = await self._database.read(lambda tx: order_store.find(tx, order.id))
            if known is not None:
                file = await asyncio.to_thread(self._outputs.open, order.id, known.receipt, stream)
        return file


def to_record(event: OrderEvent, order: StoredOrder) -> tuple[str, WatchStatus | WatchStep | RecordEvent]:
    """Return an event's name and its record on the wire."""
    if event.type == "playbook":
        return RECORD, RecordEvent(action="create", record={"run_id": event.order_id, **event.data})
    if event.type == STEP:
        return STEP, WatchStep(operation_id=order.id, **event.data)
    about: dict[str, Any] = {"kind": order.kind, "agent_id": order.agent_id, "target": order.target}
    return STATUS, WatchStatus(operation_id=order.id, at=stamp_optional(event.at), **about, **event.data)


def _is_final(order: StoredOrder, now: datetime) -> bool:
    """Return whether an order is final: it has ended, and no job is known to be running on its target."""
    return order.status in ENDED and (order.held_until or EPOCH) <= now


def _may_read(tx: Tx, person: Person, order: StoredOrder, found: Sequence[OrderEvent], now: datetime) -> bool:
    """Return whether these events have output that the person may read."""
    has_output = any(event.type in STREAMS or output.has_message(event.data) for event in found)
    return has_output and output.admit(tx, person, order, "live", now)
