"""``nanny-ops`` and ``nanny-agent``, forked from a process that has imported them.

Tests start hundreds of these programs, and importing takes seconds of CPU at each start: without forks the suite would
not fit into CI. Each is still a process of its own that can be killed. A fork cannot show start-up time, memory, or
an import that is missing, and ``/proc`` has the command line and environment of its parent.
"""

import faulthandler
import importlib
import multiprocessing.connection
import os
import secrets
import subprocess
import sys
import threading
from collections.abc import Mapping, Sequence
from functools import partial
from pathlib import Path

from argon2 import PasswordHasher
from argon2.profiles import CHEAPEST

from nanny_ops.cli import launch
from nanny_ops.control.accounts import users
from nanny_ops.machine.launch import launcher
from tests.support import job_server
from tests.support.tiers import is_full

BIN = Path(sys.executable).parent
#: The programs, and what they import only when they need it.
PRELOADED = (
    *("nanny_ops.cli.operator.main", "nanny_ops.cli.operator.server.serve", "nanny_ops.cli.node.main"),
    *("nanny_ops.control.app", "nanny_ops.control.routes"),
    *("uvloop", "uvicorn.protocols.http.httptools_impl", "httpcore"),
    *("sqlalchemy.dialects.sqlite", "sqlalchemy.dialects.postgresql", "psycopg"),
)
_CONTEXT = multiprocessing.get_context("forkserver")
_CONTEXT.set_forkserver_preload([__name__, *PRELOADED])
#: An exit code can be read once, and each start reads those of all other children: a second thread would get 255.
_REAPING = threading.Lock()


class ForkedProgram:
    """A running program, with the methods of ``subprocess.Popen`` that tests use."""

    def __init__(self, argv: Sequence[str], env: Mapping[str, str], log_file: Path) -> None:
        self._process = _CONTEXT.Process(target=_main, args=(list(argv), dict(env), log_file), daemon=True)
        with _REAPING:
            self._process.start()
        self.pid = self._process.pid
        self.terminate, self.kill = self._process.terminate, self._process.kill

    def poll(self) -> int | None:
        with _REAPING:
            return self._process.exitcode

    def wait(self, timeout: float) -> int:
        multiprocessing.connection.wait([self._process.sentinel], timeout)
        if (code := self.poll()) is None:
            raise subprocess.TimeoutExpired(str(self.pid), timeout)
        return code


Process = subprocess.Popen[bytes] | ForkedProgram


def start(
    argv: Sequence[str], env: Mapping[str, str], log_file: Path, *, installed: bool = False, prefix: Sequence[str] = ()
) -> Process:
    """Start a program, with its output appended to a file; ``./run test full`` always starts the installed one."""
    with log_file.open("ab") as log:
        if installed or prefix or is_full() or "CLOCK_AHEAD" in env:  # the clock is replaced before any import
            command = [*prefix, BIN / argv[0], *argv[1:]]
            return subprocess.Popen(command, env=env, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
    return ForkedProgram(argv, env, log_file)


def _main(argv: list[str], env: dict[str, str], log_file: Path) -> None:
    os.environ.clear()
    os.environ.update(env)
    with log_file.open("ab") as log:
        os.dup2(log.fileno(), sys.stdout.fileno())
        os.dup2(log.fileno(), sys.stderr.fileno())
    faulthandler.enable()  # or a crash in an extension leaves nothing in the log
    # At their real cost, each new account and each sign-in with an unknown name takes a fifth of a second.
    users._hasher = PasswordHasher.from_parameters(CHEAPEST)
    users._NOBODY = users.hash_password(secrets.token_hex())
    launcher._fork_server = partial(job_server.command, env.get(job_server.VARIABLE, job_server.SPEED))
    if "STEP_GATE" in env:
        importlib.import_module("tests.step_gate.sitecustomize")
    sys.argv = [str(BIN / argv[0]), *argv[1:]]
    {"nanny-ops": launch.operator, "nanny-agent": launch.node}[argv[0]]()
