"""The command results of an investigation, which can be replayed without a container after the rules have changed.

On a node, ``python -m benchmarks._diagnose.recording QUESTION [VMID]`` does what ``nanny-agent diagnose`` does, and
prints the diagnosis with the results.
"""

import os
import sys
from dataclasses import dataclass, field, replace
from pathlib import Path

import msgspec

from nanny_ops.cli.node.diagnose import investigate
from nanny_ops.diagnosis import engine
from nanny_ops.diagnosis.rule import load_rules
from nanny_ops.machine.inspection import run_step
from nanny_ops.machine.interface.verbs import RunStep
from nanny_ops.machine.launch.profile_store import ProfileStore
from nanny_ops.protocol.diagnosis import CommandResult, Diagnosis, DiagnosticCommand, Scope, StepResults

#: The agent's state on a node of the benchmark.
STATE_DIR = Path("/var/lib/nannyagent")
#: The agent answers these from the profiles that it has kept, and with nothing if it has none.
FROM_PROFILES = ("profile kept", "profile pages")


@dataclass(frozen=True)
class Exchange:
    """A request to a model, and its answer."""

    request: str
    answer: str


@dataclass(frozen=True)
class Recording:
    """A diagnosis; ``results`` is empty unless they were recorded."""

    diagnosis: Diagnosis
    results: list[CommandResult] = field(default_factory=list)
    #: With a model: what the rules alone make of the same results, and the results of the model's own commands.
    by_rules: Diagnosis | None = None
    model_results: list[CommandResult] = field(default_factory=list)
    #: Empty unless the model has answered in files.
    exchanges: list[Exchange] = field(default_factory=list)


def record(question: str, scope: Scope) -> Recording:
    """Investigate this machine or a guest of it."""
    results: list[CommandResult] = []

    def run(step: RunStep) -> StepResults:
        done = run_step(step, path=os.environ["PATH"], profiles=ProfileStore(STATE_DIR))
        results.extend(done.command_results)
        return done

    return Recording(investigate(question, scope, load_rules(), run), results)


def replay(question: str, scope: Scope, results: list[CommandResult], *, profile: bool) -> tuple[Diagnosis, list[str]]:
    """Return the diagnosis of today's rules, and the commands that they asked for in vain. Traces are left out."""
    readings: dict[tuple[str, str], list[CommandResult]] = {}
    for result in results:
        kept = result if profile or result.command not in FROM_PROFILES else replace(result, output="")
        readings.setdefault((result.command, result.on), []).append(kept)
    lacking: list[str] = []

    def answer(command: DiagnosticCommand) -> CommandResult:
        if left := readings.get((command.command, command.on)):
            return replace(left.pop(0) if len(left) > 1 else left[0], id=command.id)
        lacking.append(command.command)
        return CommandResult(id=command.id, command=command.command, status="failed", error="not recorded")

    rules, history = load_rules(), list[StepResults]()
    while not isinstance(step := engine.next_step(question, scope, history, rules), Diagnosis):
        history.append(StepResults(command_results=[answer(command) for command in step.commands]))
    return step, lacking


if __name__ == "__main__":
    target = Scope(type="container", vmid=int(sys.argv[2])) if sys.argv[2:] else Scope()
    sys.stdout.buffer.write(msgspec.json.encode(record(sys.argv[1], target)))
