"""The turns of an investigation: what to run, its results, and the diagnosis."""

from dataclasses import dataclass, field
from typing import Any, Literal

TargetType = Literal["node", "container", "vm"]
Confidence = Literal["High", "Medium", "Low"]
Stance = Literal["confirms", "explains", "disputes"]
#: Used as the rule's name in the answer of a model.
MODEL_RULE = "model"


@dataclass(frozen=True, kw_only=True)
class Scope:
    """What an investigation may examine; fixed at its creation."""

    type: TargetType = "node"
    vmid: int | None = None


@dataclass(frozen=True, kw_only=True)
class DiagnosticCommand:
    """A read-only command line, run in the target or on the node that hosts it."""

    id: str
    command: str
    description: str = ""
    on: Literal["target", "node"] = "target"


@dataclass(frozen=True, kw_only=True)
class CommandResult:
    """The output of a command; ``error`` says why it was refused or did not end."""

    id: str
    command: str
    on: Literal["target", "node"] = "target"
    status: Literal["exited", "refused", "missing", "timeout", "failed"] = "exited"
    #: Standard output, then standard error.
    output: str = ""
    exit_code: int = 0
    error: str = ""
    truncated: bool = False
    #: NannyAgent does not measure it.
    duration_ms: int | None = None


@dataclass(frozen=True, kw_only=True)
class TraceRequest:
    """An eBPF program to run for ``duration`` seconds."""

    name: str
    type: str = ""
    target: str = ""
    duration: int = 10
    description: str = ""


@dataclass(frozen=True, kw_only=True)
class TraceResult:
    """What an eBPF program saw; ``units`` names the unit of each numeric column of ``rows``."""

    name: str = ""
    target: str = ""
    success: bool = False
    event_count: int = 0
    duration: float = 0
    summary: str = ""
    error: str = ""
    rows: list[dict[str, Any]] = field(default_factory=list)
    units: dict[str, str] = field(default_factory=dict)
    #: ``bpftrace`` or ``bcc``.
    tracer: str = ""
    #: The cost of the trace while it was attached, in percent of all CPUs.
    cpu_percent: float | None = None
    #: Why events or rows are missing; empty if the result is complete.
    partial: str = ""


@dataclass(frozen=True, kw_only=True)
class DiagnosticStep:
    """What the agent runs before its next turn."""

    response_type: Literal["diagnostic"] = "diagnostic"
    reasoning: str = ""
    commands: list[DiagnosticCommand] = field(default_factory=list)
    ebpf_programs: list[TraceRequest] = field(default_factory=list)


@dataclass(frozen=True, kw_only=True)
class StepResults:
    """The results of a step, which the agent sends as its next turn."""

    command_results: list[CommandResult] = field(default_factory=list)
    ebpf_results: list[TraceResult] = field(default_factory=list)


@dataclass(frozen=True, kw_only=True)
class PlanStep:
    """Advice; with an ``action``, an operator can approve it to run as an order."""

    text: str
    action: Literal["patch", "reboot", "service_restart", "playbook"] | None = None
    #: The unit to restart, or the playbook to run.
    argument: str = ""
    #: Whether the step only says that its finding is not the subject of the question.
    is_aside: bool = False


@dataclass(frozen=True, kw_only=True)
class Endpoint:
    """The other end of a connection: an address or a name, and the port, which is 0 if it is unknown."""

    host: str
    port: int = 0

    def __str__(self) -> str:
        return f"{self.host} port {self.port}" if self.port else self.host


@dataclass(frozen=True, kw_only=True)
class Peer:
    """Another guest or node of the cluster to which a connection has failed."""

    name: str
    endpoint: Endpoint
    #: The investigation that has examined it, with its commands and actions; empty if it was not examined.
    investigation_id: str = ""
    has_cause: bool = False
    #: Why it was not examined, or only in part.
    reason: str = ""

    def describe(self) -> str:
        """Return which machine it is, and what has become of its examination."""
        result = "It was not examined."
        if self.investigation_id:
            result = f"{'A' if self.has_cause else 'No'} cause was found there ({self.investigation_id})."
        return f"{self.endpoint} belongs to {self.name}. {result} {self.reason}".rstrip()


@dataclass(frozen=True, kw_only=True)
class Cause:
    """A rule that matched, or the answer of a model, with its evidence."""

    rule: str
    title: str
    confidence: Confidence
    evidence: list[str] = field(default_factory=list)
    plan: list[PlanStep] = field(default_factory=list)
    never: list[str] = field(default_factory=list)
    #: What a model says of a rule's finding: it is the cause, an effect of the model's cause, or false or unrelated.
    stance: Stance | None = None
    stance_reason: str = ""
    #: What a model gave as evidence, though it stands in nothing that the model was sent.
    unverified: list[str] = field(default_factory=list)
    #: The other machine to which, by this finding, a connection has failed.
    unreachable: Endpoint | None = None
    #: The name of the peer on which it was found; empty for the target of the investigation.
    machine: str = ""

    def warnings(self) -> list[str]:
        """Return ``never`` as sentences that cannot be taken for advice, even without their heading."""
        return [f"Do not {text[:1].lower()}{text[1:]}" for text in self.never]


@dataclass(frozen=True, kw_only=True)
class TimelineEntry:
    """A recent change of the target or its node; it is a fact, and a cause only where ``causes`` says so."""

    at: str
    #: ``release``, ``packages``, ``configuration``, ``guest``, ``boot``, ``state``, or ``event`` of the control plane.
    kind: str
    text: str
    #: Whether it concerns what fails or what the question names.
    related: bool = False


@dataclass(frozen=True, kw_only=True)
class Diagnosis:
    """The answer of an investigation; ``causes`` begins with the most likely, and is empty if nothing was found."""

    response_type: Literal["resolution"] = "resolution"
    root_cause: str
    resolution_plan: str
    confidence: Confidence
    ebpf_evidence: str = ""
    causes: list[Cause] = field(default_factory=list)
    #: What was checked and is normal.
    healthy: list[str] = field(default_factory=list)
    #: What could not be checked, each with the reason.
    unchecked: list[str] = field(default_factory=list)
    #: The number of checks that ``unchecked`` names; null from an earlier release.
    unchecked_count: int | None = None
    #: Recent events of the target and its node, newest first.
    recent_changes: list[str] = field(default_factory=list)
    #: The limit that ended the investigation early; empty if it is complete.
    partial: str = ""
    #: Whether ``partial`` only names lost readings, on which no cause rests; false in diagnoses before 0.5.0.
    only_lacks_readings: bool = False
    #: Findings that are not shown to be a cause, the best first.
    leads: list[Cause] = field(default_factory=list)
    #: The most relevant changes on the target and among ``recent_changes``, newest first.
    timeline: list[TimelineEntry] = field(default_factory=list)
    #: The answer of a model; it is also among ``causes``, unless the model has found none.
    opinion: Cause | None = None
    #: Causes, then leads, of the rules that a model with verified evidence holds to be false or unrelated.
    disputed: list[Cause] = field(default_factory=list)
    #: The services, ports and sockets that were seen serving; empty if the target has no last good state.
    working: list[str] = field(default_factory=list)
    #: The guests and nodes to which a connection has failed; their findings are among ``causes`` and ``leads``.
    peers: list[Peer] = field(default_factory=list)
