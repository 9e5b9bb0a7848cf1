"""Investigate a recording, in which a test may replace outputs by composed ones."""

import functools
import re
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from nanny_ops.diagnosis import catalogue, engine
from nanny_ops.diagnosis.rule import Rule, load_rules
from nanny_ops.diagnosis.survey import PAUSE, Survey
from nanny_ops.protocol.diagnosis import CommandResult, Diagnosis, DiagnosticCommand, DiagnosticStep, Scope, StepResults
from tests.diagnosis_faults.play import FAULTS
from tests.diagnosis_faults.record import read_recordings

#: Recordings of healthy systems.
CONTAINER, MACHINE = "worker-pool", "healthy-machine"
#: What older agents refuse to run.
DENIED = re.compile(
    r"(rm|mv|dd|kill|umount|unmount|wget|curl)\s|\| (dd|rm|mv)|>|mkfs|fdisk|parted|shutdown|reboot|halt|poweroff|passwd"
    r"|userdel|usermod|chmod|chown|chgrp|killall|pkill|crontab -[re]|(systemctl|service) (stop|disable|mask)"
)
#: By an expression that is found in a command: its output, fields of its result, or a list with one for each reading.
Outputs = Mapping[str, Any]
recordings = functools.cache(read_recordings)


@dataclass(frozen=True)
class Replay:
    diagnosis: Diagnosis
    steps: list[DiagnosticStep]
    history: list[StepResults]
    survey: Survey

    @property
    def causes(self) -> list[str]:
        return [cause.rule for cause in self.diagnosis.causes]

    def rows(self, probe: str) -> list[dict[str, Any]]:
        return engine.examine(self.survey, [rule for rule in load_rules() if rule.probe == probe]).measures[probe]


@functools.cache
def check_permitted(command: str, scope: Scope, on: str) -> None:
    """Fail if the catalogue, or on a node an older agent, would refuse a command."""
    line = catalogue.parse(command, scope, on).to_shell()
    assert scope.type != "node" or not DENIED.search(line.lower()), line


def replay(
    name: str,
    outputs: Outputs | None = None,
    *,
    question: str = "",
    scope: Scope | None = None,
    rules: Sequence[Rule] = (),
) -> Replay:
    question, scope = question or FAULTS[name].question, scope or FAULTS[name].scope
    steps, history, readings = [], [], Counter[tuple[str, str]]()
    while isinstance(step := engine.next_step(question, scope, history, rules or load_rules()), DiagnosticStep):
        results = []
        for command in step.commands:
            check_permitted(command.command, scope, command.on)
            choices = _results(command, name, outputs or {})
            results.append(
                replace(choices[min(readings[command.command, command.on], len(choices) - 1)], id=command.id)
            )
            readings[command.command, command.on] += 1
        steps.append(step)
        history.append(StepResults(command_results=results))
    return Replay(step, steps, history, Survey(question, scope, history, final=True))


def _results(command: DiagnosticCommand, name: str, outputs: Outputs) -> list[CommandResult]:
    empty = CommandResult(id="", command=command.command)
    for expression, given in outputs.items():
        if re.search(expression, f"{command.command} on {command.on}"):
            readings = given if isinstance(given, list) else [given]
            return [replace(empty, **({"output": item} if isinstance(item, str) else item)) for item in readings]
    recorded = [result for result in recordings()[name] if (result.command, result.on) == (command.command, command.on)]
    return recorded or [empty if command.command == PAUSE else replace(empty, status="refused", error="not recorded")]


def readings(before: str, after: str) -> list[str]:
    """Return two outputs of a sampling command, two seconds apart."""
    return [f"/proc/uptime:100.00 0\n{before}\n", f"/proc/uptime:102.00 0\n{after}\n"]


def stat_line(pid: int, name: str, state: str = "S", *, parent: int = 1, session: int = 1) -> str:
    return f"{pid} ({name}) {state} {parent} 1 {session} 0 -1 0 0 0 0 0 0 0 0 0 20 0 1 0 500 0 100\n"
