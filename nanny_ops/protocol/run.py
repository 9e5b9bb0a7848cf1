"""Runs of the assistant: one for each question, with its events and the actions that it proposes."""

from dataclasses import dataclass, field, fields
from typing import Annotated, Any, ClassVar, Literal

from annotated_types import MaxLen, MinLen

from nanny_ops.protocol.answer import BUILT_ON_USE
from nanny_ops.protocol.assistant import Action, ActionOutcome, RunResults

TOTAL_STEPS = len(fields(RunResults))
RunPhase = Literal["started", "processing", "requires_action", "completed", "failed", "cancelled", "expired"]
ReferenceNames = Annotated[list[Annotated[str, MaxLen(300)]], MaxLen(20)]

#: Types of a run's events.
STARTED, STEP_STARTED, STEP_FINISHED = "run.started", "step.started", "step.finished"
REASONING, TOOL_CALL, TOOL_RESULT = "reasoning", "tool.call", "tool.result"
DELTA, FINAL, DECIDED = "message.delta", "message.final", "action.decided"
COMPLETED, FAILED, CANCELLED = "run.completed", "run.failed", "run.cancelled"
#: Each run has exactly one of these; only decisions follow it.
TERMINAL = frozenset({COMPLETED, FAILED, CANCELLED})


@dataclass(frozen=True, kw_only=True)
class AgentQuestion:
    """A question whose answer is awaited; without ``thread_id`` it starts a thread."""

    message: str
    thread_id: Annotated[str, MaxLen(64)] | None = None
    references: ReferenceNames = field(default_factory=list)


@dataclass(frozen=True, kw_only=True)
class StreamRequest:
    """A question whose answer is streamed; ``id`` names a thread, and ``user_request`` adds context."""

    query: str
    id: Annotated[str, MaxLen(64)] | None = None
    user_request: str | None = None
    references: ReferenceNames = field(default_factory=list)


@dataclass(frozen=True, kw_only=True)
class RunRequest:
    """A question that is answered in the background; ``id`` names the run, so that the request can be repeated."""

    query: str
    id: Annotated[str, MaxLen(64)] | None = None
    thread_id: Annotated[str, MaxLen(64)] | None = None
    references: ReferenceNames = field(default_factory=list)


@dataclass(frozen=True, kw_only=True)
class PendingAction(Action):
    """An action that waits for a decision; its ``id`` is a hash of the run and of all that the action would do."""

    id: str
    expires_at: str


@dataclass(frozen=True, kw_only=True)
class RunProgress:
    """The status of a run; ``current_step`` counts finished and skipped steps."""

    __pydantic_config__: ClassVar[dict[str, bool]] = BUILT_ON_USE

    run_id: str
    status: RunPhase
    current_step: int
    total_steps: int = TOTAL_STEPS
    thread_id: str
    created_at: str
    completed_at: str | None
    pending_actions: list[PendingAction]
    plan_hash: str


@dataclass(frozen=True, kw_only=True)
class AgentAnswer:
    """An answer in Markdown, with the actions that it proposes."""

    __pydantic_config__: ClassVar[dict[str, bool]] = BUILT_ON_USE

    response: str
    agent: Literal["supervisor"] = "supervisor"
    status: Literal["success"] = "success"
    thread_id: str
    run_id: str
    tools_used: list[str]
    pending_actions: list[PendingAction]
    plan_hash: str


@dataclass(frozen=True, kw_only=True)
class AgentState:
    """What a run was asked, the result of each finished step, and the outcomes of its actions."""

    status: RunPhase
    current_sub_agent: str
    context: dict[str, Any]
    results: RunResults
    pending_actions: list[PendingAction]
    plan_hash: str
    outcomes: list[ActionOutcome]
    error: dict[str, Any] | None


@dataclass(frozen=True, kw_only=True)
class RunDetail:
    """A run with its whole state."""

    __pydantic_config__: ClassVar[dict[str, bool]] = BUILT_ON_USE

    run_id: str
    state: AgentState


@dataclass(frozen=True, kw_only=True)
class ThreadRuns:
    """Runs of a thread, newest first."""

    thread_id: str
    runs: list[RunProgress]


@dataclass(frozen=True, kw_only=True)
class Decision:
    """Approve or deny pending actions, all or none of those named; ``plan_hash`` must match if it is given."""

    action_ids: Annotated[list[Annotated[str, MaxLen(64)]], MinLen(1), MaxLen(1000)]
    decision: Literal["approve", "deny"]
    reason: Annotated[str, MaxLen(1000)] = ""
    plan_hash: Annotated[str, MaxLen(64)] = ""


@dataclass(frozen=True, kw_only=True)
class DecisionAnswer:
    """The outcomes of the decided actions, and those that are still pending."""

    run_id: str
    status: RunPhase
    outcomes: list[ActionOutcome]
    pending_actions: list[PendingAction]


@dataclass(frozen=True, kw_only=True)
class RunLogEntry:
    """An event of a run as it is stored; ``seq`` is the same in every stream."""

    seq: int
    type: str
    data: dict[str, Any]
    timestamp: str


@dataclass(frozen=True, kw_only=True)
class StreamChunk:
    """An event of a streamed answer."""

    id: str
    type: Literal["stream_start", "data", "stream_end", "error"]
    data: str | dict[str, Any]
    metadata: dict[str, Any]
    timestamp: str
