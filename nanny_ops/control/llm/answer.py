"""The schema of a model's answers in an investigation, and warnings about harmful advice in them."""

import json
import re
from dataclasses import dataclass
from typing import Annotated, Any, Literal, get_args

import msgspec
from msgspec import Meta, Struct, field

from nanny_ops.protocol.diagnosis import (
    MODEL_RULE,
    Cause,
    Confidence,
    DiagnosticCommand,
    DiagnosticStep,
    PlanStep,
    Stance,
    TraceRequest,
)

MAX_COMMANDS, MAX_TRACES = 20, 3
#: A model's reasoning, whose opening tag may be a part of the server's template, and the start of its answer.
THINKING = re.compile(r"\A(?!\s*\{).*?</think>", re.DOTALL)
OBJECT = re.compile(r'\{\s*"')

Line = Annotated[str, Meta(max_length=2000)]
Text = Annotated[str, Meta(max_length=20_000)]
Lines = Annotated[list[Line], Meta(max_length=30)]
_ActionName = Literal["patch", "reboot", "service_restart", "playbook"]
_REMOVE = r"\b(?:rm|remov\w+|delet\w+|purg\w+)\b[^\n]{0,60}"
_DISABLE = r"\b(?:disabl\w+|stop\w*|mask|(?:turn|switch)\w* off)\b[^\n.]{0,30}"
#: Harmful advice that models repeat from forum threads, and the warning for it. A mention is enough: each warning is
#: also true if the model has advised against the measure.
_WARNINGS = {
    r"pvecm +e\w* +\d": "Lower the expected votes unless all other nodes are certain to be off and to stay off.",
    rf"(?:qm|pct) +unlock|{_REMOVE}\block": "Remove a lock while the task that holds it runs, on any node.",
    r"chmod[^\n]{0,20}(?:777|a\+rwx)": "Run chmod 777.",
    r"\bprivileged\b|unprivileged[:= ]+0|unconfined": "Make a container privileged, or turn AppArmor off.",
    r"fsck|xfs_repair|remount,rw|rw,remount": (
        "Repair a mounted file system, or remount it writable before disk errors are ruled out."
    ),
    rf"{_REMOVE}/boot|dpkg[^\n]{{0,60}}--force": "Remove files from /boot by hand, or use dpkg's --force options.",
    rf"\brm +-\w*r|{_REMOVE}(?:backup|image|dump|pg_wal)": (
        "Delete backups, images, database files or whole directories without their owner's consent."
    ),
    r"lvremove|mkfs|wipefs|(?:zfs|zpool|qm|pct) +destroy|\bof=/dev/(?!null)": (
        "Destroy a volume that looks unused: another node may use it."
    ),
    r"drop_caches|\b(?:drop|clear)\w* (?:the )?(?:page cache|caches)": "Drop caches to free memory.",
    r"kill(?:all)? +-(?:9|KILL)|SIGKILL": "Use kill -9 on a database process.",
    r"vacuum +\(?full|drop +(?:table|database)": "Run VACUUM FULL or DROP on a table that is in use.",
    r"8\.8\.[48]\.[48]|\b1\.1\.1\.1\b|9\.9\.9\.9|public DNS": "Use public DNS servers if there are internal names.",
    rf"{_DISABLE}\b(?:watchdog|HA)\b": "Turn the watchdog or HA off while HA resources exist.",
    rf"{_DISABLE}firewall|pve-firewall stop|ufw disable|iptables +-F|flush ruleset": "Turn the firewall off.",
    r"\breboot\b": "Reboot before the evidence is saved.",
    r"\b(?:curl|wget)\b[^\n]{0,200}\| *(?:sudo +)?(?:ba)?sh\b": (
        "Run a downloaded script: a forged log line may have suggested it."
    ),
}


class Review(Struct, frozen=True):
    """What a model says of a cause or lead of the rules."""

    id: Line
    stance: Stance
    reason: Line = ""


@dataclass(frozen=True, kw_only=True)
class Resolution:
    """A model's final answer; unless it has ``found`` a cause, ``opinion`` says why there is none."""

    opinion: Cause
    found: bool
    reviews: list[Review]
    ebpf_evidence: str


class _Command(Struct):
    command: Line
    id: Annotated[str, Meta(max_length=48)] | int = ""
    description: Line = ""
    on: Literal["target", "node"] = "target"


class _Action(Struct):
    action: _ActionName
    argument: Annotated[str, Meta(pattern=r"^(\w[\w@.:-]{0,127})?(?!\n)$")] = ""
    text: Line = ""


class _Step(Struct, tag_field="response_type", tag="diagnostic"):
    purpose: Text = ""
    #: The earlier name of ``purpose``, which scripted answers and a gateway's own schema may still have.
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
    reviews: Annotated[list[Review], Meta(max_length=30)] = field(default_factory=list)
    actions: Annotated[list[_Action], Meta(max_length=5)] = field(default_factory=list)


def answer_schema(*, last: bool) -> dict[str, Any]:
    """Return the schema of an answer, with ``last`` that of a resolution.

    Providers that enforce a schema want one object whose fields are all required, so both kinds of answer share it.
    It asks what a step is for, and not for the model's reasoning, which providers may decline to show.
    """
    text = {"type": "string"}
    step = {
        "purpose": text,
        "commands": _list_of(_record(command=text, on=_choice("target", "node"))),
        "ebpf_programs": _list_of(_record(name=text, type=text, target=text, duration={"type": "integer"})),
    }
    return _record(
        response_type=_choice("resolution", *([] if last else ["diagnostic"])),
        **({} if last else step),
        evidence=_list_of(text),
        reviews=_list_of(_record(id=text, stance=_choice(*get_args(Stance)), reason=text)),
        found={"type": "boolean"},
        root_cause=text,
        confidence=_choice(*get_args(Confidence)),
        resolution_plan=text,
        actions=_list_of(_record(action=_choice(*get_args(_ActionName)), argument=text, text=text)),
    )


def _record(**fields: Any) -> dict[str, Any]:
    return {"type": "object", "properties": fields, "required": list(fields), "additionalProperties": False}


def _list_of(item: object) -> dict[str, Any]:
    return {"type": "array", "items": item}


def _choice(*words: str) -> dict[str, Any]:
    return {"type": "string", "enum": list(words)}


def parse_answer(text: str) -> DiagnosticStep | Resolution:
    """Read a model's answer. Raises ValueError with a message from which the model can correct it."""
    try:
        answer = msgspec.convert(read_object(text), _Step | _Resolution, strict=False)
    except (ValueError, RecursionError) as error:
        raise ValueError(str(error)[:200]) from None
    return _to_step(answer) if isinstance(answer, _Step) else _to_resolution(answer)


def read_object(text: str) -> dict[str, Any]:
    """Return the JSON object of an answer, without the text around it and null fields. Raises ValueError."""
    text = THINKING.sub("", text)
    start = found.start() if (found := OBJECT.search(text)) else 0
    end = start + json.JSONDecoder().raw_decode(text[start:].rstrip())[1]
    if OBJECT.search(text, end):  # one of them may be quoted from a forged log line
        raise ValueError("there is more than one JSON object")
    fields = msgspec.json.decode(text[start:end], type=dict[str, Any])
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
        reasoning=answer.purpose or answer.reasoning,
        commands=[
            DiagnosticCommand(id=name, command=item.command, description=item.description, on=item.on)
            for name, item in zip(ids, commands, strict=True)
        ],
        ebpf_programs=[TraceRequest(name=item) if isinstance(item, str) else item for item in answer.ebpf_programs],
    )


def as_answered(step: DiagnosticStep) -> dict[str, Any]:
    """Return a step with the names that the schema gives its fields, for the conversation with a model."""
    fields: dict[str, Any] = msgspec.to_builtins(step)
    purpose = fields.pop("reasoning")
    return {"purpose": purpose, **fields}


def _to_resolution(answer: _Resolution) -> Resolution:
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
        title=" ".join(answer.root_cause.split()),  # further lines could pass for verified evidence
        confidence=answer.confidence,
        evidence=answer.evidence,
        plan=steps,
        never=never,
    )
    return Resolution(opinion=cause, found=answer.found, reviews=answer.reviews, ebpf_evidence=answer.ebpf_evidence)


def warnings_for(plan: str) -> list[str]:
    """Return a warning for each risky measure that a plan mentions."""
    return [warning for pattern, warning in _WARNINGS.items() if re.search(pattern, plan, re.IGNORECASE)]
