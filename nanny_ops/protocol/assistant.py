"""The assistant's tools, and the results of the five steps of a run."""

from dataclasses import dataclass, field
from typing import Any, ClassVar, Literal

from nanny_ops.protocol.answer import BUILT_ON_USE

Risk = Literal["low", "medium", "high"]
ActionKind = Literal["patch_dry_run", "patch_apply", "reboot", "investigation", "proxmox_config", "manual"]


@dataclass(frozen=True, kw_only=True)
class ToolInfo:
    """A tool; ``cost`` is low if it reads the inventory, medium for history, high if it queries a machine."""

    name: str
    purpose: str
    read_only: bool
    cost: str
    input_schema: dict[str, Any]


@dataclass(frozen=True, kw_only=True)
class ToolCall:
    """A tool with its arguments; ``score`` from 0 to 1 is its relevance to the question."""

    tool: str
    arguments: dict[str, Any] = field(default_factory=dict)
    score: float = 1.0


@dataclass(frozen=True, kw_only=True)
class Recommendation:
    """A change that the data supports; ``cost_change`` is in percent of the target's cost."""

    id: str = ""
    kind: str
    target: str
    action: str
    impact: str
    current: dict[str, Any] = field(default_factory=dict)
    proposed: dict[str, Any] = field(default_factory=dict)
    monthly_saving: float | None = None
    cost_change: float | None = None
    currency: str = ""
    risk: Risk = "low"
    confidence: float = 1.0
    #: What an admin types to make the change, and to undo it.
    command: str = ""
    rollback: str = ""
    evidence: list[str] = field(default_factory=list)


@dataclass(frozen=True, kw_only=True)
class Action:
    """A step of a plan. Only steps with ``requires_approval`` are carried out, exactly as ``arguments`` says."""

    step_id: str = ""
    kind: ActionKind
    target: str
    preview: str
    risk: Risk = "low"
    requires_approval: bool = False
    rollback: str = ""
    success_metric: str = ""
    #: What a model advises to check first.
    caution: str = ""
    depends_on: list[str] = field(default_factory=list)
    team_id: str = ""
    tool: str = ""
    arguments: dict[str, Any] = field(default_factory=dict)


@dataclass(frozen=True, kw_only=True)
class ActionOutcome:
    """The outcome of an action; ``ids`` are those of the orders, rollouts or schedules that it created."""

    step_id: str
    status: Literal["done", "denied", "failed"]
    message: str = ""
    ids: list[str] = field(default_factory=list)


@dataclass(frozen=True, kw_only=True)
class ToolResult:
    """A tool's answer. ``rows`` has the first of ``total`` rows; ``sources`` are API paths with the same data."""

    __pydantic_config__: ClassVar[dict[str, bool]] = BUILT_ON_USE

    status: Literal["ok", "insufficient_data", "error"] = "ok"
    summary: str
    figures: dict[str, Any] = field(default_factory=dict)
    rows: list[dict[str, Any]] = field(default_factory=list)
    total: int = 0
    sources: list[str] = field(default_factory=list)
    #: Names of the hosts and guests that the answer is about; "them" in a follow-up means these.
    subjects: list[str] = field(default_factory=list)
    #: Names of those for which the data gives no answer.
    unknown: list[str] = field(default_factory=list)
    recommendations: list[Recommendation] = field(default_factory=list)
    actions: list[Action] = field(default_factory=list)


@dataclass(frozen=True, kw_only=True)
class Evidence:
    """A tool's result under the id, such as E1, by which a report cites it."""

    id: str
    tool: str
    arguments: dict[str, Any]
    result: ToolResult


@dataclass(frozen=True, kw_only=True)
class Triage:
    """How a question was understood; ``reply`` is the whole answer if no tool is needed or something is unclear."""

    category: str = "general"
    priority: str = "medium"
    complexity: str = "simple"
    confidence_score: float = 0.0
    entities: dict[str, list[Any]] = field(default_factory=dict)
    requires_data: bool = False
    requires_optimization: bool = False
    requires_actions: bool = False
    tool_recommendations: list[ToolCall] = field(default_factory=list)
    reply: str = ""
    #: Parts of the question that were not understood, and other remarks for the report.
    notes: list[str] = field(default_factory=list)
    provider: str = "rules"


@dataclass(frozen=True, kw_only=True)
class Findings:
    """The result of the data, optimization or actions step."""

    status: Literal["completed", "skipped", "partial", "failed"] = "completed"
    reason: str = ""
    evidence: list[Evidence] = field(default_factory=list)
    recommendations: list[Recommendation] = field(default_factory=list)
    steps: list[Action] = field(default_factory=list)


@dataclass(frozen=True, kw_only=True)
class Report:
    """The answer as Markdown; ``summary`` is its first paragraph."""

    markdown: str
    summary: str
    partial: bool = False
    provider: str = "rules"


@dataclass(frozen=True, kw_only=True)
class RunResults:
    """The result of each step that has ended."""

    triage: Triage | None = None
    data: Findings | None = None
    optimization: Findings | None = None
    actions: Findings | None = None
    report: Report | None = None
