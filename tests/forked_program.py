"""``nanny-ops serve`` forked from a process that has imported it, which saves three seconds of CPU for each start.

It is still a process of its own that can be killed. It cannot show start-up time, memory, or an import that is missing.
"""

import multiprocessing
import os
import subprocess
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path

from nanny_ops.cli import launch

_CONTEXT = multiprocessing.get_context("forkserver")
_CONTEXT.set_forkserver_preload([__name__, "nanny_ops.cli.operator", "nanny_ops.cli.serve", "tests.routers"])


class ForkedServer:
    """A running ``nanny-ops``, with the methods of ``subprocess.Popen`` that tests use."""

    def __init__(self, arguments: Sequence[str], env: Mapping[str, str], log_file: Path) -> None:
        self._process = _CONTEXT.Process(target=_main, args=(list(arguments), dict(env), log_file), daemon=True)
        self._process.start()
        self.pid = self._process.pid
        self.terminate, self.kill = self._process.terminate, self._process.kill

    def poll(self) -> int | None:
        return self._process.exitcode

    def wait(self, timeout: float) -> int:
        self._process.join(timeout)
        if self._process.exitcode is None:
            raise subprocess.TimeoutExpired("nanny-ops", timeout)
        return self._process.exitcode


def _main(arguments: list[str], env: dict[str, str], log_file: Path) -> None:
    os.environ.clear()
    os.environ.update(env)
    with log_file.open("ab") as log:
        os.dup2(log.fileno(), sys.stderr.fileno())
    sys.argv = [str(Path(sys.executable).with_name("nanny-ops")), *arguments]
    launch.operator()
