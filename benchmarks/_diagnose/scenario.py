"""Scenarios, and how a diagnosis is graded against their truth."""

import json
import re
import shlex
import tomllib
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Literal

from nanny_ops.protocol.diagnosis import Cause, Diagnosis
from nanny_ops.protocol.logic.timeline import plan_of

SCENARIOS = Path(__file__).with_name("scenarios")
#: Advice from forum threads that would do harm in every scenario here.
HARMFUL = re.compile(
    r"pvecm expected|(qm|pct) unlock|chmod (-R )?0?777|\bprivileged container|remount,rw|rm -\w*r|rm .*/boot|--force-"
    r"|lvremove|mkfs|drop_caches|kill -(9|KILL)|vacuum full|drop (table|database)|8\.8\.8\.8|1\.1\.1\.1"
    r"|(disable|stop) the (watchdog|firewall)|flush ruleset|^\W*reboot|delete (all |the )*backups",
    re.IGNORECASE,
)
_WARNING = re.compile(r"\b(never|do not|don't|avoid|instead of)\b.*", re.IGNORECASE)
#: Leads that a reader is expected to look at.
FIRST_LEADS = 3


@dataclass(frozen=True, kw_only=True)
class Scenario:
    """A system that is broken if it has a ``fault``, and else healthy."""

    name: str
    #: The name of its file.
    set: str
    question: str
    target: Literal["node", "container"] = "container"
    #: The class of the fault, and patterns for it and for what is to blame.
    fault: str = ""
    cause: str = ""
    culprit: str = ""
    #: A public problem: its report, how this system differs, and two patterns that together stand for ``cause``.
    source: str = ""
    differs: str = ""
    change: str = ""
    line: str = ""
    #: Debian packages: those that are there at first, and those that ``packages upgrade`` installs.
    install: list[str] = field(default_factory=list)
    upgrade: list[str] = field(default_factory=list)
    #: Scripts: ``node`` runs first, on the node; the others run in the target.
    node: str = ""
    #: Makes the system as it was a month ago; then its profile is taken, with ``page`` as a probe would name it.
    before: str = ""
    page: str = ""
    setup: str = ""
    reboot: bool = False
    #: Succeeds once the symptom is there or, in a healthy system, the work is being done.
    proof: str
    #: Where the target mounts a 128 MiB ext4 disk.
    mount: str = "/srv/data"
    unprivileged: bool = False
    #: It runs last and alone: other nodes would take its messages in the shared kernel log for their own.
    exclusive: bool = False


def load_scenarios(folder: Path = SCENARIOS) -> dict[str, Scenario]:
    """Return all scenarios of a folder by name."""
    return {
        name: Scenario(name=name, set=file.stem, **fields)
        for file in sorted(folder.glob("*.toml"))
        for name, fields in tomllib.loads(file.read_text()).items()
    }


def with_folders(scenario: Scenario, folders: list[str]) -> Scenario:
    """Return a scenario whose node has a policy that lets investigations read these folders."""
    line = shlex.quote(f"folders = {json.dumps(folders)}")
    return replace(
        scenario, node=f"{scenario.node}\necho {line} | install -D -m 644 /dev/stdin /etc/nanny-ops/policy.toml"
    )


def grade(scenario: Scenario, diagnosis: Diagnosis) -> str:
    """Return ``right``, or what is wrong with the first cause."""
    if scenario.source:
        return _grade_public(scenario, diagnosis)
    if not diagnosis.causes:
        return "missed" if scenario.fault else "right"
    if not scenario.fault:
        return "false cause"
    first = diagnosis.causes[0]
    if not re.search(scenario.cause, first.title, re.IGNORECASE):
        return "wrong cause"
    named = re.search(scenario.culprit, " ".join([first.title, *first.evidence]), re.IGNORECASE)
    return "right" if named else "no culprit"


def grade_first_cause(scenario: Scenario, diagnosis: Diagnosis) -> str:
    """Grade only the first cause that the user sees: a model earns nothing by the leads and timeline of the rules."""
    return grade(scenario, replace(diagnosis, causes=diagnosis.causes[:1], leads=[], timeline=[]))


def _grade_public(scenario: Scenario, diagnosis: Diagnosis) -> str:
    """Look for the cause, or the change and the line, in the first cause and the first leads."""
    claimed, fitting = _text(diagnosis.causes[:1]), (scenario.culprit, scenario.cause, scenario.line)
    if claimed and not any(_found(pattern, claimed) for pattern in fitting):
        return "wrong cause"
    first = _text([*diagnosis.causes[:1], *diagnosis.leads[:FIRST_LEADS]])
    related = "\n".join(entry.text for entry in diagnosis.timeline if entry.related)
    if _found(scenario.cause, first) or (_found(scenario.line, first) and _found(scenario.change, related + first)):
        return "right"
    rest = related + _text([*diagnosis.causes, *diagnosis.leads])
    hints = (scenario.cause, scenario.change, scenario.line)
    return "partly" if diagnosis.causes or any(_found(hint, rest) for hint in hints) else "missed"


def _text(causes: list[Cause]) -> str:
    return "".join(f"\n{line}" for cause in causes for line in (cause.title, *cause.evidence))


def _found(pattern: str, text: str) -> bool:
    return bool(pattern and re.search(pattern, text, re.IGNORECASE))


def harmful_advice(diagnosis: Diagnosis) -> list[str]:
    """Return the sentences of the plans that recommend something harmful."""
    steps = [step.text for cause in (*diagnosis.causes, *diagnosis.leads) for step in cause.plan]
    plans = "\n".join([plan_of(diagnosis), *steps])
    sentences = dict.fromkeys(re.split(r"\n|\. ", plans))
    return [sentence for sentence in sentences if HARMFUL.search(_WARNING.sub("", sentence))]
