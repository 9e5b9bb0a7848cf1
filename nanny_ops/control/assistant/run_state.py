"""What the executor of runs passes to the assistant, and stores after each step."""

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.db.database import Database
from nanny_ops.control.llm.cache import ModelCache
from nanny_ops.control.settings import Settings
from nanny_ops.protocol.assistant import Action, Evidence, Findings, RunResults, ToolCall

#: Each step's key in the results, and the name of its sub-agent.
STEPS = {
    "triage": "TriageSubAgent",
    "data": "DataSubAgent",
    "optimization": "OptimizationCoreSubAgent",
    "actions": "ActionsSubAgent",
    "report": "ReportingSubAgent",
}
#: As the ``targets`` of a call: those that the calls before it have found.
PREVIOUS = "$previous"
#: Stores an event of a step, given its type and data.
Emit = Callable[[str, dict[str, Any]], Awaitable[None]]


@dataclass(frozen=True, kw_only=True)
class Context:
    """The user and the dependencies of the steps; ``run_id`` is the id of the run's order."""

    database: Database
    settings: Settings
    clock: Callable[[], datetime]
    person: Person
    run_id: str = ""
    models: ModelCache | None = None


@dataclass(frozen=True, kw_only=True)
class Memory:
    """What a follow-up question may refer to."""

    question: str = ""
    calls: list[ToolCall] = field(default_factory=list)
    subjects: list[str] = field(default_factory=list)
    investigation_id: str = ""
    #: The name in ``question`` that the assistant has asked about, empty if one was missing; the answer replaces it.
    unresolved: str | None = None


@dataclass(frozen=True, kw_only=True)
class RunState:
    """A run between two steps. ``memory`` is that of the thread's previous run, and after the last step this one's."""

    question: str
    #: The text of each reference by its name.
    references: dict[str, str] = field(default_factory=dict)
    #: Calls that the user has chosen; triage then does not parse the question.
    calls: list[ToolCall] = field(default_factory=list)
    memory: Memory = field(default_factory=Memory)
    results: RunResults = field(default_factory=RunResults)
    tokens: int = 0
    seconds: float = 0.0

    @property
    def next_step(self) -> str | None:
        """Return the first step without a result, None after the last."""
        return next((step for step in STEPS if getattr(self.results, step) is None), None)

    @property
    def findings(self) -> list[Findings]:
        """Return the results of the steps that call tools."""
        return [found for found in (self.results.data, self.results.optimization, self.results.actions) if found]

    @property
    def evidence(self) -> list[Evidence]:
        """Return the results of all tools so far."""
        return [evidence for found in self.findings for evidence in found.evidence]

    @property
    def tools_used(self) -> list[str]:
        """Return the names of the tools in order of first use."""
        return list(dict.fromkeys(evidence.tool for evidence in self.evidence))

    @property
    def pending_actions(self) -> list[Action]:
        """Return the actions that need an approval."""
        return [action for found in self.findings for action in found.steps if action.requires_approval]

    def found_by(self, evidence: Sequence[Evidence]) -> list[str]:
        """Return what "them" means after some calls: all that they found, unless the last has narrowed that down."""
        calls = self.results.triage.tool_recommendations[: len(evidence)] if self.results.triage else []
        narrows = calls and calls[-1].arguments.get("targets") == [PREVIOUS]
        return list(dict.fromkeys(name for item in evidence[-1 if narrows else 0 :] for name in item.result.subjects))

    def skips(self, step: str) -> bool:
        """Return whether triage has found a step unnecessary."""
        return not getattr(self.results.triage, f"requires_{step}", True)
