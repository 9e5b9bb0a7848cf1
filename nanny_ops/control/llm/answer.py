"""The schema of a model's answers in an investigation, and warnings about harmful advice in them."""

import re
from typing import Annotated, Any, Literal

import msgspec
from msgspec import Meta, Struct, field

from nanny_ops.protocol.diagnosis import (
    Cause,
    Confidence,
    Diagnosis,
    DiagnosticCommand,
    DiagnosticStep,
    PlanStep,
    TraceRequest,
)

#: Used as the rule's name in a cause that a model has found.
MODEL_RULE = "model"
MAX_COMMANDS, MAX_TRACES = 20, 3
#: What models put around their JSON: their reasoning, and a Markdown fence.
THINKING = re.compile(r"\A\s*<think>.*?</think>", re.DOTALL)
FENCE = re.compile(r"```(?:json)?(.*)```", re.DOTALL)

Line = Annotated[str, Meta(max_length=2000)]
Text = Annotated[str, Meta(max_length=20_000)]
Lines = Annotated[list[Line], Meta(max_length=30)]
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


def warnings_for(plan: str) -> list[str]:
    """Return a warning for each risky measure that a plan mentions."""
    return [warning for pattern, warning in _WARNINGS.items() if re.search(pattern, plan, re.IGNORECASE)]
