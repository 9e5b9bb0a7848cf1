"""Run one updater by a script that outlives its supervisor, as a patch's does."""

import hashlib
import re
import shlex
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path

from nanny_ops.machine.launch.integrity import sealed
from nanny_ops.machine.procedure import target_query
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.target_query import Query
from nanny_ops.machine.procedure.updaters import transcript
from nanny_ops.machine.procedure.updaters.holds import Holds
from nanny_ops.machine.procedure.updaters.survey import LOGIN, Found
from nanny_ops.machine.system.shebang import parse as parse_shebang
from nanny_ops.machine.targets.script_run import RunResult
from nanny_ops.machine.targets.target import Call
from nanny_ops.patch_scripts.assembled import FOLDER
from nanny_ops.protocol.operation import Outcome

_EXIT = re.compile(rb"^exit (\d{1,3})$", re.MULTILINE)
_LOST = "The updater was interrupted, for example by a restart of the machine, and was not run again."
#: Removes the folder of ``launch.sh`` after a run that was killed.
_REMOVE = 'root=${NANNY_ROOT:-}; rm -rf -- "$root/var/lib/nanny-ops-updater"'


@dataclass(frozen=True)
class Ended:
    """How an updater has ended. Without an exit code of its own, ``outcome`` and ``reason`` say why."""

    exit_code: int | None
    lines: list[str]
    outcome: Outcome = Outcome.OK
    reason: str = ""


@dataclass(frozen=True)
class Launch:
    """The run of one updater; ``label`` begins the names of its files in the job's folder."""

    context: JobContext
    label: str
    found: Found
    holds: Holds
    seconds: int

    def start(self, on_start: Callable[[], None]) -> Ended:
        """Run the updater to its end; ``on_start`` is called just before it begins. Raises OSError."""
        with self._call() as call:
            runner = replace(self.context.scripts, at_once=True)
            return self._ended(runner.run(call, on_start=on_start, prefix=f"{self.label}."))

    def follow(self) -> Ended:
        """Wait for the updater that an earlier supervisor has started. Raises OSError."""
        with self._call() as call:
            result = self.context.scripts.resume(call, prefix=f"{self.label}.")
        return self._ended(result or RunResult(Outcome.UNKNOWN, _LOST))

    @contextmanager
    def _call(self) -> Iterator[Call]:
        script = script_for(self.found, self.holds).encode()
        path = self.context.directory / self.label
        path.write_bytes(script)
        interpreter = parse_shebang(script)
        assert interpreter is not None  # noqa: S101  it is our own
        with sealed(script) as fixed:
            yield Call(
                job_id=f"{self.context.job.job_id}-{self.label}",
                script=path,
                sealed=fixed,
                sha256=hashlib.sha256(script).hexdigest(),
                interpreter=interpreter,
                arguments=[],
                timeout=self.seconds,
            )

    def _ended(self, result: RunResult) -> Ended:
        lines = transcript.lines_of(self._output("stderr"))
        if match := _EXIT.search(self._output("stdout")):
            if result.outcome not in (Outcome.CANCELLED, Outcome.TIMED_OUT):
                return Ended(int(match[1]), lines)
        else:
            target_query.run_queries(self.context.target, [Query(argv=["sh", "-c", _REMOVE], seconds=10)])
        return Ended(None, lines, result.outcome, result.reason)

    def _output(self, stream: str) -> bytes:
        try:
            return (self.context.directory / f"{self.label}.{stream}").read_bytes()
        except FileNotFoundError:
            return b""


def script_for(found: Found, holds: Holds) -> str:
    """Return the script that runs an updater, which gets no argument, and no variable with a value of the order."""
    names = "".join(f"{name}\n" for name in holds.staying)
    call = shlex.join(["launch", found.updater.kind, found.path, holds.preferences(), names])
    parts = [path.read_text("ascii") for path in (FOLDER / "proxy.sh", LOGIN, Path(__file__).with_suffix(".sh"))]
    return "\n".join(["#!/bin/sh", *parts, call, ""])
