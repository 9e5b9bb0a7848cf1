"""The schema of a model's answers in an investigation."""

import re
from typing import Annotated, Any, Literal

import msgspec
from msgspec import Meta, Struct, field

from nanny_ops.control.llm.advice import warnings_for
from nanny_ops.protocol.diagnosis import (
    Cause,
    Confidence,
    Diagnosis,
    DiagnosticCommand,
    DiagnosticStep,
    PlanStep,
    TraceRequest,
)

#: Takes the place of a rule's name in a cause that a model has found.
MODEL_RULE = "model"
MAX_COMMANDS, MAX_TRACES = 20, 3
#: What models put around their JSON: their reasoning, and a Markdown fence.
THINKING = re.compile(r"\A\s*<think>.*?</think>", re.DOTALL)
FENCE = re.compile(r"```(?:json)?(.*)```", re.DOTALL)

Line = Annotated[str, Meta(max_length=2000)]
Text = Annotated[str, Meta(max_length=20_000)]
Lines = Annotated[list[Line], Meta(max_length=30)]


class _Command(Struct):
    command: Line
    id: Annotated[str, Meta(max_length=48)] | int = ""
    description: Line = ""
    on: Literal["target", "node"] = "target"


class _Action(Struct):
    action: Literal["patch", "reboot", "service_restart", "playbook"]
    argument: Annotated[str, Meta(pattern=r"^(\w[\w@.:-]{0,127})?(?!\n)$")] = ""
    text: Line = ""


class _Step(Struct, tag_field="response_type", tag="diagnostic"):
    reasoning: Text = ""
    commands: Annotated[list[Line | _Command], Meta(max_length=MAX_COMMANDS)] = field(default_factory=list)
    ebpf_programs: Annotated[list[Line | TraceRequest], Meta(max_length=MAX_TRACES)] = field(default_factory=list)


class _Resolution(Struct, tag_field="response_type", tag="resolution"):
    root_cause: Annotated[str, Meta(max_length=4000)]
    resolution_plan: Text | Lines
    confidence: Confidence
    ebpf_evidence: Text = ""
    found: bool = True
    evidence: Lines = field(default_factory=list)
    actions: Annotated[list[_Action], Meta(max_length=5)] = field(default_factory=list)


def parse_answer(text: str) -> DiagnosticStep | Diagnosis:
    """Read a model's answer. Raises ValueError with a message from which the model can correct it."""
    try:
        answer = msgspec.convert(read_object(text), _Step | _Resolution, strict=False)
    except (msgspec.DecodeError, RecursionError) as error:
        raise ValueError(str(error)[:200]) from None
    return _to_step(answer) if isinstance(answer, _Step) else _to_diagnosis(answer)


def read_object(text: str) -> dict[str, Any]:
    """Return the JSON object of an answer, without reasoning, code fence and null fields. Raises ValueError."""
    text = THINKING.sub("", text).strip()
    if not text.startswith("{") and (fenced := FENCE.search(text)):
        text = fenced[1]
    fields = msgspec.json.decode(text, type=dict[str, Any])
    if isinstance(fields.get("confidence"), str):
        fields["confidence"] = fields["confidence"].capitalize()
    return {name: value for name, value in fields.items() if value is not None}


def _to_step(answer: _Step) -> DiagnosticStep:
    if not (answer.commands or answer.ebpf_programs):
        raise ValueError("a diagnostic answer needs commands or ebpf_programs")
    commands = [_Command(item) if isinstance(item, str) else item for item in answer.commands]
    ids = [str(command.id) for command in commands]
    if len({name for name in ids if name.isascii() and name.isidentifier()}) < len(ids):
        ids = [f"cmd_{number}" for number in range(1, len(ids) + 1)]
    return DiagnosticStep(
        reasoning=answer.reasoning,
        commands=[
            DiagnosticCommand(id=name, command=item.command, description=item.description, on=item.on)
            for name, item in zip(ids, commands, strict=True)
        ],
        ebpf_programs=[TraceRequest(name=item) if isinstance(item, str) else item for item in answer.ebpf_programs],
    )


def _to_diagnosis(answer: _Resolution) -> Diagnosis:
    if not answer.root_cause.strip():
        raise ValueError("root_cause is empty")
    plan = answer.resolution_plan if isinstance(answer.resolution_plan, str) else "\n".join(answer.resolution_plan)
    steps = [PlanStep(text=line) for line in plan.splitlines() if line.strip()]
    steps += [
        PlanStep(text=item.text or item.action, action=item.action, argument=item.argument) for item in answer.actions
    ]
    never = warnings_for("\n".join(step.text for step in steps))
    cause = Cause(
        rule=MODEL_RULE,
        title=answer.root_cause,
        confidence=answer.confidence,
        evidence=answer.evidence,
        plan=steps,
        never=never,
    )
    return Diagnosis(
        root_cause=answer.root_cause,
        resolution_plan="\nNever: ".join([plan or "No action is proposed.", *never]),
        confidence=answer.confidence,
        ebpf_evidence=answer.ebpf_evidence,
        causes=[cause] if answer.found else [],
    )
