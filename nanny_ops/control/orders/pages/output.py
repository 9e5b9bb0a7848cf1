"""Steps, progress and the end of the output of a patch."""

import asyncio
import contextlib
import re
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from fastapi.responses import StreamingResponse

from nanny_ops.control.console.page import Visit
from nanny_ops.control.events.store import event_store
from nanny_ops.control.orders.api import output as output_api
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.orders.store.output_store import STREAMS, Stream
from nanny_ops.control.patching import kind as patch_kind
from nanny_ops.control.state import outputs_of
from nanny_ops.errors import Forbidden, NotFound
from nanny_ops.protocol.logic.progress import FOR_PROGRAMS, Meter, planned
from nanny_ops.protocol.operation import OPEN
from nanny_ops.protocol.patch_report import MAX_STEPS
from nanny_ops.protocol.watch import STEP

#: Bytes of each output on a page.
TAIL = 64 * 1024
_ESCAPES = re.compile(r"\x1b(?:\[[0-9;?]*[A-Za-z]|[78])")


class Tail(NamedTuple):
    """The end of an output."""

    stream: Stream
    text: str
    is_cut: bool


@dataclass
class Progress:
    """How far a patch is; ``refusal`` says why there is no output."""

    order_id: str
    is_open: bool
    meter: Meter
    steps: list[dict[str, Any]]
    outputs: list[Tail] = field(default_factory=list)
    refusal: str = ""


async def read_progress(visit: Visit, order: StoredOrder) -> Progress:
    """Return the progress of a patch; outputs need the same rights as in the API, and reading them is audited."""
    logged = await visit.control.database.read(
        lambda tx: event_store.of_order(tx, order.id, 0, 2 * MAX_STEPS, type_=STEP)
    )
    steps = list({event.data["number"]: event.data for event in logged}.values())
    progress = Progress(order.id, order.status in OPEN, Meter(planned(patch_kind.to_response(order))), steps)
    for step in steps:
        progress.meter.record_step(step)
    for stream in STREAMS:
        try:
            with contextlib.suppress(FileNotFoundError):  # the result has just replaced it, and causes a refresh
                if (tail := await _read_tail(visit, order, stream)).text:
                    progress.outputs.append(tail)
        except Forbidden:
            progress.refusal = "You need the operator role to read the output."
        except NotFound as error:
            progress.refusal = error.message if order.outputs_dropped_at else ""
    for line in (line for tail in progress.outputs for line in tail.text.splitlines()):
        progress.meter.read(line)
    return progress


async def _read_tail(visit: Visit, order: StoredOrder, stream: Stream) -> Tail:
    sizes = await asyncio.to_thread(outputs_of(visit.control).sizes, order.id, order.receipt)
    offset = max(0, sizes[stream] - TAIL)
    get = output_api.get_patch_stdout if stream == "stdout" else output_api.get_patch_stderr
    response = await get(order.id, visit.person, visit.control, offset)
    pieces = [piece async for piece in response.body_iterator] if isinstance(response, StreamingResponse) else []
    text = b"".join(piece for piece in pieces if isinstance(piece, bytes))[-TAIL:].decode(errors="replace")
    return Tail(stream, to_plain_text(text), offset > 0)


def to_plain_text(text: str) -> str:
    """Drop colors, what a carriage return has overwritten, and the JSON that scripts print for the agent."""
    lines = (line.rstrip("\r").rpartition("\r")[2] for line in _ESCAPES.sub("", text).split("\n"))
    return "\n".join(line for line in lines if not line.startswith(FOR_PROGRAMS))
