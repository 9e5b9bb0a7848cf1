"""Events of the streams ``.../stream`` of orders and playbook runs.

The ``id`` of an event is a number, with which a client resumes the stream.
"""

from dataclasses import dataclass
from typing import Annotated, Literal

from annotated_types import MaxLen

from nanny_ops.protocol.patch_report import MAX_STEPS, Step

#: Names of the events. ``record`` is an event of a playbook run, ``end`` the last event; ``closed`` is sent if a stream
#: ends early.
STATUS, STEP, OUTPUT, RECORD, END, CLOSED = "status", "step", "output", "record", "end", "closed"


@dataclass(frozen=True, kw_only=True)
class JobSteps:
    """The steps of a running job so far; the current one has the outcome ``running``."""

    steps: Annotated[list[Step], MaxLen(MAX_STEPS)]


@dataclass(frozen=True, kw_only=True)
class WatchStatus:
    """The status of an order or its reason has changed; ``at`` is the time of the status in UTC."""

    operation_id: str
    kind: str
    agent_id: str
    target: str
    status: str
    outcome: str | None = None
    reason: str = ""
    at: str | None = None
    #: Time of the last report, if the agent that runs it stopped reporting.
    silent_since: str | None = None


@dataclass(frozen=True, kw_only=True)
class WatchStep:
    """A step of a job has started (``outcome`` is running) or ended; ``number`` counts the steps from 1."""

    operation_id: str
    number: int
    name: str
    outcome: str
    reason: str = ""
    started_at: str = ""
    duration_ms: int = 0


@dataclass(frozen=True, kw_only=True)
class WatchOutput:
    """A piece of the script's output with masked secrets; ``offset`` counts bytes from its start."""

    operation_id: str
    stream: Literal["stdout", "stderr"]
    offset: int
    text: str


@dataclass(frozen=True, kw_only=True)
class WatchEnd:
    """The order has ended and all events were sent."""

    id: str
    #: Number of orders by outcome.
    summary: dict[str, int]


@dataclass(frozen=True, kw_only=True)
class WatchClosed:
    """The stream ends early, for example because the token was revoked."""

    error: str
    error_description: str
