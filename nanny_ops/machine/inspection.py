"""Run a step of an investigation: check its commands, run them in the target and on its node, and run its traces.

As a program, it reads a RunStep as JSON from standard input and writes the reply frame to standard output; its
argument is the state directory, which has the profiles.
"""

import os
import sys
import time
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

import msgspec

from nanny_ops.diagnosis.catalogue import Pipeline, builtin, parse
from nanny_ops.diagnosis.catalogue.peers import SOURCES, Peers, read_peers
from nanny_ops.errors import CommandRefused, MachineError, VerbRefused
from nanny_ops.machine.interface.frame import write_reply
from nanny_ops.machine.interface.verbs import RunStep
from nanny_ops.machine.investigation.command_batch import Batch, batches
from nanny_ops.machine.launch.profile_store import ProfileStore
from nanny_ops.machine.run import run
from nanny_ops.machine.targets.scope_exec import ScopeExec, error_text
from nanny_ops.machine.targets.target import Run
from nanny_ops.machine.trust import command_policy
from nanny_ops.machine.trust.policy import Policy
from nanny_ops.protocol.diagnosis import CommandResult, DiagnosticCommand, Scope, StepResults, TraceRequest, TraceResult
from nanny_ops.protocol.operation import Outcome

MAX_COMMANDS, MAX_TRACES = 128, 3
#: Seconds for all commands of a step.
STEP_SECONDS = 80
#: Bytes of all outputs of a step, as JSON.
MAX_STEP_BYTES = 4 * 1024 * 1024


def run_step(request: RunStep, *, path: str, run: Run = run, profiles: ProfileStore | None = None) -> StepResults:
    """Return a result for each command and trace; ``path`` is where programs of the node are searched first.

    The commands in a stopped guest fail, and those on its node still run. Raises VerbRefused, with an outcome, if the
    guest does not exist here.
    """
    return _Inspection(request, ScopeExec(request.scope, path, run), profiles).run()


class _Inspection:
    def __init__(self, request: RunStep, target: ScopeExec, profiles: ProfileStore | None) -> None:
        self._request, self._target, self._profiles = request, target, profiles
        self._deadline = time.monotonic() + STEP_SECONDS
        self._policy = Policy(
            targets=None if request.targets is None else frozenset(request.targets),
            commands=None if request.commands is None else frozenset(request.commands),
        )

    def run(self) -> StepResults:
        step, results, accepted = self._request.step, dict[int, CommandResult](), dict[int, Pipeline]()
        for index, command in enumerate(step.commands):
            try:
                accepted[index] = self._accept(index, command)
            except CommandRefused as error:
                results[index] = _refused(error.message)
        kept = {
            key: subject for key, line in accepted.items() if (subject := builtin.kept_subject(line.stages[0].argv))
        }
        accepted = {key: line for key, line in accepted.items() if key not in kept}
        places = [{key: line for key, line in accepted.items() if line.on_node is side} for side in (False, True)]
        with ThreadPoolExecutor(len(places) + MAX_TRACES) as pool:
            commands = pool.map(self._run_commands, (self._target, replace(self._target, scope=Scope())), places)
            results |= {key: self._from_profiles(word) for key, word in kept.items()}
            traces = list(pool.map(self._trace, range(len(step.ebpf_programs)), step.ebpf_programs))
            for part in commands:
                results |= part
        labelled = [
            replace(results[index], id=command.id, command=command.command, on=command.on)
            for index, command in enumerate(step.commands)
        ]
        return StepResults(command_results=_fit(labelled), ebpf_results=traces)

    def _accept(self, index: int, command: DiagnosticCommand) -> Pipeline:
        if index >= MAX_COMMANDS:
            raise CommandRefused(f"A step may have {MAX_COMMANDS} commands.")
        pipeline = parse(command.command, self._request.scope, command.on, self._request.folders)
        if forbidden := command_policy.refusal(self._policy, pipeline, self._request.target):
            raise CommandRefused(forbidden)
        if len(pipeline.stages) > 1 and any(builtin.kept_subject(stage.argv) for stage in pipeline.stages):
            raise CommandRefused("The agent itself answers 'profile kept', 'pages' and 'patches'; give each alone.")
        return pipeline

    def _run_commands(self, place: ScopeExec, pipelines: Mapping[int, Pipeline]) -> dict[int, CommandResult]:
        peers = Peers()
        if any(map(peers.refusal, pipelines.values())):
            sources = self._run_batch(place, Batch([parse(line, Scope()) for line in SOURCES]))
            if sources[0].status == "failed":
                return dict.fromkeys(pipelines, sources[0])
            peers = read_peers([result.output for result in sources])
        refused = {key: _refused(reason) for key, line in pipelines.items() if (reason := peers.refusal(line))}
        permitted = {key: line for key, line in pipelines.items() if key not in refused}
        guest = self._request.scope.vmid if place.scope.type == "node" else None
        calls = batches([*permitted.values()], guest, self._request.folders)
        results = [result for batch in calls for result in self._run_batch(place, batch)]
        return refused | dict(zip(permitted, results, strict=True))

    def _run_batch(self, place: ScopeExec, batch: Batch) -> list[CommandResult]:
        seconds = min(int(self._deadline - time.monotonic()), 10 + sum(line.seconds + 1 for line in batch.pipelines))
        problem = f"Not run: the step reached its limit of {STEP_SECONDS} s."
        if seconds < 1:
            return batch.results(b"", problem)
        try:
            result = place.execute(batch.argv(place.search_path, seconds), seconds + 2)
        except VerbRefused as error:
            if error.details["outcome"] in {Outcome.TARGET_UNKNOWN, Outcome.NO_PROXMOX}:
                raise
            return batch.results(b"", error.message)
        except OSError as error:
            return batch.results(b"", f"The command could not be started: {error.strerror}.")
        if result.timed_out:
            problem = f"The {place.name} does not respond; it may be frozen or overloaded."
        elif result.stdout_truncated:
            problem = "The step's output is too large."
        elif result.exit_code != 0 or result.seconds < seconds - max(line.seconds for line in batch.pipelines) - 1:
            problem = (
                f"The {place.name} cannot run commands: {error_text(result) or 'it may lack processes or memory'}."
            )
        return batch.results(result.stdout, problem)

    def _from_profiles(self, subject: str) -> CommandResult:
        from nanny_ops.machine.investigation.profile_reading import (
            answer,
        )  # it loads an HTTP client, which most steps do not need

        return answer(subject, self._target, self._profiles, may_read_logs=self._policy.commands is None)

    def _trace(self, index: int, request: TraceRequest) -> TraceResult:
        from nanny_ops.machine.ebpf import run_trace  # most steps have no trace

        kind, pid = self._request.scope.type, None
        problem = self._policy.refuses_command(command_policy.TRACE, self._request.target)
        if index >= MAX_TRACES:
            problem = f"A step may have {MAX_TRACES} traces."
        elif kind == "vm":
            problem = "A virtual machine has its own kernel; install the agent in it to trace it."
        elif kind == "container" and not problem and (pid := self._target.pid()) is None:
            problem = f"The {self._target.name} has no process to trace."
        if problem:
            return TraceResult(name=request.name, target=request.target, error=problem)
        return run_trace(request, init_pid=pid)


def _refused(reason: str) -> CommandResult:
    return CommandResult(id="", command="", status="refused", exit_code=126, error=reason)


def _fit(results: Sequence[CommandResult]) -> list[CommandResult]:
    """Shorten the longest outputs until all fit into a turn."""
    limit = max((len(result.output) for result in results), default=0)
    while len(msgspec.json.encode([result.output[:limit] for result in results])) > MAX_STEP_BYTES:
        limit //= 2
    return [
        replace(result, output=result.output[:limit], truncated=True) if len(result.output) > limit else result
        for result in results
    ]


def main() -> None:
    """Answer the request on standard input."""
    request = msgspec.json.decode(sys.stdin.buffer.read(), type=RunStep)
    profiles = ProfileStore(Path(sys.argv[1])) if sys.argv[1:] else None
    try:
        reply = write_reply(run_step(request, path=os.environ["PATH"], profiles=profiles))
    except MachineError as error:
        reply = write_reply(error)
    sys.stdout.buffer.write(reply)


if __name__ == "__main__":
    main()
