"""Run the commands of ``./run test``: those of a lane in order, and lanes side by side."""

import shlex
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import IO

from tests.support.tree import ROOT

#: Pytest's exit code where the options leave a call without tests.
NO_TESTS = 5


@dataclass(frozen=True)
class Step:
    """A command. Its failure does not stop the next command."""

    argv: tuple[str, ...]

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

    def run(self, lanes: Sequence[Lane]) -> bool:
        """Return whether all passed. The first lane prints as it goes, and the others after it."""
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
            code = 0 if self.dry_run else subprocess.call(step.argv, cwd=ROOT, stdout=output, stderr=output)
            if code != NO_TESTS or "pytest" not in step.argv:
                self.tested = True
                passed = passed and code == 0
        return passed
