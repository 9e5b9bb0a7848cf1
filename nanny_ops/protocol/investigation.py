"""Orders to investigate problems of a machine, and the chat completions that carry their turns."""

from dataclasses import dataclass, field
from typing import Annotated, ClassVar, Literal

from annotated_types import Ge, Le, MaxLen, MinLen

from nanny_ops.protocol.answer import BUILT_ON_USE
from nanny_ops.protocol.diagnosis import Diagnosis, DiagnosticStep, Scope, StepResults
from nanny_ops.protocol.operation import Claim

Priority = Literal["low", "medium", "high"]
#: Minimum and maximum length of a question.
MIN_ISSUE, MAX_ISSUE = 10, 2000
#: Seconds from the start of an investigation to its answer: default and maximum.
DEFAULT_TIMEOUT, MAX_TIMEOUT = 300, 3600
#: The status ``running`` of other orders.
IN_PROGRESS = "in_progress"
EFFECTS = {
    "patch": "install all updates",
    "reboot": "reboot",
    "service_restart": "restart {}",
    "playbook": "run the playbook {}",
}


@dataclass(frozen=True, kw_only=True)
class InvestigationRequest:
    """Request an investigation of a host, or with ``vmid`` of one of its guests."""

    agent_id: Annotated[str, MinLen(1), MaxLen(64)]
    issue: Annotated[str, MinLen(MIN_ISSUE), MaxLen(MAX_ISSUE)]
    priority: Priority = "medium"
    vmid: Annotated[str, MaxLen(64)] | int = ""
    #: Seconds after which it ends with a partial result; 0 uses the control plane's setting.
    timeout_seconds: Annotated[int, Ge(0), Le(MAX_TIMEOUT)] = 0
    #: When it expires if its agent has not started it.
    expires_at: Annotated[str, MaxLen(64)] = ""


@dataclass(frozen=True, kw_only=True)
class InvestigationRecord:
    """The order that is sent to the agent."""

    id: str
    agent_id: str
    kind: Literal["investigation"] = "investigation"
    user_prompt: str
    status: str
    priority: Priority
    created_at: str
    scope: Scope = field(default_factory=Scope)
    #: ``host``, ``lxc:<vmid>`` or ``qemu:<vmid>``.
    target: str = "host"
    vmid: str = ""
    timeout_seconds: int = DEFAULT_TIMEOUT
    expires_at: str = ""


@dataclass(frozen=True, kw_only=True)
class ChatMessage:
    """A message of a chat."""

    role: Annotated[str, MaxLen(32)] = "user"
    content: str


@dataclass(frozen=True, kw_only=True)
class InvestigationTurn:
    """An agent's turn; only the last message of the role ``user`` is used.

    Turn 0 describes the system, turn N has the results of step N as JSON. Without ``turn``, the messages are
    counted, and commands are written for a shell.
    """

    investigation_id: Annotated[str, MaxLen(64)] = ""
    messages: Annotated[list[ChatMessage], MinLen(1), MaxLen(200)]
    model: Annotated[str, MaxLen(200)] = ""
    turn: Annotated[int, Ge(0), Le(1000)] | None = None


@dataclass(frozen=True, kw_only=True)
class ChatChoice:
    """The answer to a turn; its content is a DiagnosticStep or a Diagnosis as JSON."""

    index: int = 0
    message: ChatMessage
    finish_reason: str = "stop"


@dataclass(frozen=True, kw_only=True)
class TokenUsage:
    """The tokens that a model has read and written; 0 for rules."""

    prompt_tokens: int = 0
    completion_tokens: int = 0
    total_tokens: int = 0


@dataclass(frozen=True, kw_only=True)
class ChatCompletion:
    """The response to a turn; ``turn`` is the number to send with the results."""

    id: str
    object: Literal["chat.completion"] = "chat.completion"
    created: int
    model: str
    choices: list[ChatChoice]
    usage: TokenUsage = field(default_factory=TokenUsage)
    episode_id: str = ""
    turn: int = 0


@dataclass(frozen=True, kw_only=True)
class InvestigationStep:
    """A step of an investigation: what ``provider`` has requested, and its result."""

    number: int
    #: ``rules``, or the name of a model.
    provider: str
    started_at: str
    requested: DiagnosticStep
    #: What the agent was given; null if everything was refused.
    permitted: DiagnosticStep | None
    refused: StepResults
    #: Includes what was refused; null while the agent runs the step.
    results: StepResults | None = None


@dataclass(frozen=True, kw_only=True)
class ProposedAction:
    """A change that a diagnosis proposes; it runs only after an operator's approval and a new check of the target."""

    number: int
    action: str
    argument: str
    text: str
    #: The cause that it is meant to remove.
    rule: str
    state: Literal["proposed", "checking", "ordered", "dropped"] = "proposed"
    #: Why it was dropped.
    reason: str = ""
    #: The investigation that checks the target again.
    check_id: str = ""
    #: The order or playbook run that carries it out.
    order_id: str = ""


@dataclass(frozen=True, kw_only=True)
class Investigation:
    """An investigation; ``resolution`` is the cause and the plan of ``diagnosis`` as text."""

    __pydantic_config__: ClassVar[dict[str, bool]] = BUILT_ON_USE

    id: str
    agent_id: str
    issue: str
    user_prompt: str
    status: str
    outcome: str | None
    reason: str
    priority: Priority
    created_at: str
    updated_at: str
    resolution: str | None
    target: str = "host"
    #: The id of a user or agent, ``schedule`` or ``failed-patch``.
    created_by: str = ""
    finished_at: str | None = None
    diagnosis: Diagnosis | None = None
    actions: list[ProposedAction] = field(default_factory=list)
    #: ``rules``, or the model that wrote the diagnosis.
    provider: str = ""
    steps: int = 0
    tokens: int = 0


@dataclass(frozen=True, kw_only=True)
class InvestigationReport:
    """Why an agent cannot start or finish an investigation."""

    status: Literal["failed"] = "failed"
    outcome: Literal[
        "unsupported",
        "refused",
        "agent_error",
        "blocked",
        "timed_out",
        "target_unknown",
        "target_stopped",
        "target_lost",
        "no_proxmox",
        "no_guest_agent",
    ] = "unsupported"
    reason: Annotated[str, MaxLen(2000)] = ""
    lease: Annotated[int, Ge(0), Le(2**31 - 1)] = 0
    claim: Claim = ""


def effect(action: ProposedAction) -> str:
    """Return what an action does; never its text, in which a model could claim something else."""
    return EFFECTS.get(action.action, action.action).format(action.argument)


def as_issue(question: str) -> str:
    """Return a typed question as the issue of a request, which must not be shorter than ``MIN_ISSUE``."""
    return f"Problem: {question}" if 0 < len(question) < MIN_ISSUE else question
