"""Run the commands of ``./run test``: those of a lane in order, and lanes side by side."""

import shlex
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from typing import IO

from tests.support.tree import ROOT

#: Pytest's exit codes where tests have failed, and where the options leave a call without tests.
TESTS_FAILED, NO_TESTS = 1, 5
#: More failed files than these are no chance, and get no second try.
MAX_TRIED_AGAIN = 5


@dataclass(frozen=True)
class Step:
    """A command. If one that ``prepares`` fails, its lane ends; any other failure does not stop the next command."""

    argv: tuple[str, ...]
    prepares: bool = False
    #: The call of pytest, without paths, that gives failed files a second try; empty if they get none.
    again: tuple[str, ...] = ()

    def __str__(self) -> str:
        return shlex.join(self.argv).replace(f"{ROOT}/", "")


Lane = Sequence[Step]


@dataclass
class Runner:
    """Runs lanes, and remembers whether any test ran."""

    #: Print the commands, and run none.
    dry_run: bool = False
    tested: bool = False
    #: Set by Ctrl-C, which also reaches the running commands. They are waited for, as they remove their containers.
    interrupted: bool = False
    #: The files that failed, and passed at their second try.
    flaky: list[str] = field(default_factory=list)

    def run(self, lanes: Sequence[Lane]) -> bool:
        """Return whether all passed. The first lane prints as it goes, and the others after it."""
        if not lanes:
            return True
        with ThreadPoolExecutor(len(lanes)) as pool:
            beside = [pool.submit(self._run_quietly, lane) for lane in lanes[1:]]
            passed = self._run_lane(lanes[0], sys.stdout)
            for future in beside:
                if not future.done() and not self.dry_run:
                    print("\nWaiting for the tests that run beside these.", flush=True)
                passed_too, output = future.result()
                print(f"\nBeside that:\n{output}", end="", flush=True)
                passed = passed and passed_too
        return passed

    def _run_quietly(self, lane: Lane) -> tuple[bool, str]:
        with tempfile.TemporaryFile("a+", errors="replace") as output:
            passed = self._run_lane(lane, output)
            output.seek(0)
            return passed, output.read()

    def _run_lane(self, lane: Lane, output: IO[str]) -> bool:
        passed = True
        for step in lane:
            if self.interrupted:
                return False
            print(f"$ {step}", file=output, flush=True)
            code = 0 if self.dry_run else self._call(step, output)
            if step.prepares:
                if code != 0:
                    return False
            elif code != NO_TESTS or "pytest" not in step.argv:
                self.tested = True
                passed = passed and code == 0
        return passed

    def _call(self, step: Step, output: IO[str]) -> int:
        """Return the exit code. A file is tried again as a whole, since its tests share servers and machines."""
        if not step.again:
            return subprocess.call(step.argv, cwd=ROOT, stdout=output, stderr=output)
        with tempfile.NamedTemporaryFile("r") as listing:
            code = self._call(Step((*step.argv, f"--failed-files={listing.name}")), output)
            files = listing.read().splitlines()
        if code != TESTS_FAILED or not files or len(files) > MAX_TRIED_AGAIN or self.interrupted:
            return code
        second_try = Step((*step.again, *files))
        print(f"A second try:\n$ {second_try}", file=output, flush=True)
        if self._call(second_try, output) != 0:
            return code
        self.flaky += files
        return 0
