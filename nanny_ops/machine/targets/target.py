"""Where a script runs: on this host, or in a container through ``pct exec``."""

import os
import re
import shutil
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum
from pathlib import Path
from typing import ClassVar, Protocol

from nanny_ops.errors import ProgramMissing
from nanny_ops.machine.run import ProcessResult, run
from nanny_ops.machine.system.shebang import Interpreter
from nanny_ops.machine.targets import container_scripts
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.operation import Outcome

Run = Callable[..., ProcessResult]

#: Timeout in seconds of a short pct call; each starts a large Perl program, and a frozen container never responds.
PCT_TIMEOUT = 60.0
#: Seconds allowed for the container's own ``timeout`` to act before the ``pct exec`` client is killed.
MARGIN = 30.0
#: Seconds beyond those of a short command, for ``pct`` itself.
COMMAND_MARGIN = 10.0
#: Bytes of each stream of a short command that are kept.
COMMAND_CAP = 1088 * 1024
#: Bytes of arguments for a command. Linux takes 2 MiB with the usual stack, and 128 KiB in one argument. The API of the
#: QEMU guest agent accepts only 64 KiB after encoding.
MAX_ARGUMENTS, MAX_ARGUMENTS_OF_VM = 200_000, 19_000
#: Where programs are looked for, in a container always and on the host after the agent's own PATH.
STANDARD_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
#: C.UTF-8 and not C: scripts in Python or Perl may print names that are not ASCII, and messages stay English.
SCRIPT_ENVIRONMENT = {
    "HOME": "/root",
    "LANG": "C.UTF-8",
    "LC_ALL": "C.UTF-8",
    "TERM": "dumb",
    "DEBIAN_FRONTEND": "noninteractive",
}

_STOPPED = re.compile(r"container '\d+' not running!|can only push files to a running CT")
_UNKNOWN = re.compile(r"Configuration file '\S*\d+\.conf' does not exist|400 Parameter verification failed\.")
_DISK_FULL = "No space left on device"
_NOT_COPIED = "the script could not be copied to a private folder in /var/tmp"


@dataclass(frozen=True)
class Problem:
    """Why a script cannot be run, or could not be run to its end."""

    outcome: Outcome
    reason: str
    #: Whether the call that met it has started no script.
    not_run: bool = False
    #: The end of a job that meets it before its script, if the outcome does not tell.
    end: StepEnd | None = None


class RunState(StrEnum):
    """The state of a run."""

    RUNNING = "running"
    ENDED = "ended"
    #: It no longer runs, and its exit code is unknown.
    GONE = "gone"
    #: Its hand-over was cut off, so it has not begun.
    TORN = "torn"
    #: The target does not answer.
    UNHEARD = "unheard"


@dataclass(frozen=True, kw_only=True)
class Call:
    """A script to run: its local path, its invocation, and its time limit in seconds.

    ``sealed`` holds the verified, immutable bytes; ``script`` is the file to copy to a guest, where it is verified
    again. A ``dry_run`` can be given up and ordered again, so less is spent on never losing its result.
    """

    job_id: str
    script: Path
    sealed: Path
    sha256: str
    interpreter: Interpreter
    arguments: Sequence[str]
    timeout: int
    dry_run: bool = False


class Target(Protocol):
    """A place where a script can be run."""

    #: Bytes of arguments that :meth:`command` can take.
    max_arguments: ClassVar[int]

    def stage(self, call: Call, /) -> Problem | None:
        """Copy the script to the target and check that it can run, without executing it."""

    def argv(self, call: Call, /) -> list[str]:
        """Return the local command that runs the script in the target."""

    def hand_over(self, call: Call, /) -> tuple[list[str], bytes] | None:
        """Return a command and its input that copy, verify and run the script in one call.

        None to use :meth:`stage`.
        """

    def deadline(self, call: Call, /) -> float:
        """Return the timeout of the local command in seconds."""

    def environment(self) -> Mapping[str, str]:
        """Return the environment of the local command."""

    def halt(self, job_id: str, /) -> None:
        """Kill the script and its children, if killing the local process does not."""

    def explain(self, result: ProcessResult, /) -> Problem | None:
        """Return the cause of a failure if it is the target's and not the script's."""

    def unstage(self, call: Call, /) -> None:
        """Remove what :meth:`stage` left there."""

    def run_state(self, job_id: str, /) -> RunState:
        """Return the state of a run whose connection was lost."""

    def follow(self, job_id: str, known: tuple[int, int], /) -> list[str]:
        """Return the local command that relays the rest of a run; ``known`` bytes of its outputs were already read."""

    def command(self, argv: Sequence[str], seconds: float, /) -> ProcessResult:
        """Run a short command in the target, leaving no process behind. Raises ProgramMissing."""


@dataclass(frozen=True)
class Host:
    """This host."""

    max_arguments: ClassVar[int] = MAX_ARGUMENTS
    path: str = os.defpath

    def stage(self, call: Call) -> Problem | None:
        """Check that the interpreter exists."""
        if not os.access(call.interpreter.path, os.X_OK):
            return interpreter_missing(call.interpreter.path, "this host")
        wanted = call.interpreter.looked_up
        if wanted and shutil.which(wanted, path=self.environment()["PATH"]) is None:
            return interpreter_missing(wanted, "this host")
        return None

    def argv(self, call: Call) -> list[str]:
        """Return the interpreter's command line."""
        return [*call.interpreter.argv, str(call.sealed), *call.arguments]

    def hand_over(self, call: Call) -> None:
        """Return None, so :meth:`stage` is used, which costs nothing on the host."""

    def deadline(self, call: Call) -> float:
        """Return the order's own limit."""
        return call.timeout

    def environment(self) -> dict[str, str]:
        """Return a clean environment: nothing of the agent's own but PATH reaches a script."""
        own = self.path.split(":")
        more = [folder for folder in STANDARD_PATH.split(":") if folder not in own]
        return {**SCRIPT_ENVIRONMENT, "PATH": ":".join(own + more)}

    def halt(self, job_id: str) -> None:
        """Do nothing: the script's session was killed with the local process."""

    def explain(self, result: ProcessResult) -> Problem | None:
        """Return None: the host has no causes outside the script."""

    def unstage(self, call: Call) -> None:
        """Do nothing: the script was never copied."""

    def run_state(self, job_id: str) -> RunState:
        """Report the run as gone: on the host, only the process that started a script receives its output."""
        del job_id
        return RunState.GONE

    def follow(self, job_id: str, known: tuple[int, int]) -> list[str]:
        """Return a command that ends at once; see :meth:`run_state`."""
        del job_id, known
        return ["false"]

    def command(self, argv: Sequence[str], seconds: float) -> ProcessResult:
        """Run a short command. Raises ProgramMissing."""
        return run(argv, timeout=seconds, env=self.environment(), cwd="/", cap=COMMAND_CAP)


@dataclass(frozen=True)
class Lxc:
    """A container of this Proxmox VE node."""

    max_arguments: ClassVar[int] = MAX_ARGUMENTS
    vmid: int
    environ: Mapping[str, str]
    run: Run = run

    def stage(self, call: Call) -> Problem | None:
        """Copy the script into a private folder of the container and verify it there, all in one ``pct exec``."""
        try:
            return self._receive(call)
        except ProgramMissing:
            return Problem(Outcome.NO_PROXMOX, "pct is not installed here: this is not a Proxmox VE node.")

    def argv(self, call: Call) -> list[str]:
        """Return the ``pct exec`` that runs the script under the container's own deadline."""
        launcher = [
            "sh",
            "-c",
            container_scripts.LAUNCH,
            "sh",
            container_scripts.SUPERVISE,
            folder(call.job_id),
            str(call.timeout),
        ]
        return self._exec(*self._clean(), *launcher, *self._inner(call))

    def hand_over(self, call: Call) -> tuple[list[str], bytes] | None:
        """Return the ``pct exec`` that reads the verified bytes from stdin, verifies them again, and runs them.

        None without ``pct``, which :meth:`stage` reports.
        """
        if shutil.which("pct", path=self.environ.get("PATH")) is None:
            return None
        arguments = [folder(call.job_id), call.interpreter.path, call.interpreter.looked_up, call.sha256]
        words = [
            "sh",
            "-c",
            container_scripts.HAND_OVER,
            "sh",
            *arguments,
            "tidy" if call.dry_run else "",
            container_scripts.SUPERVISE,
            str(call.timeout),
        ]
        return self._exec(*self._clean(), *words, *self._inner(call)), call.sealed.read_bytes()

    def deadline(self, call: Call) -> float:
        """Return the order's limit and a margin for the container's own timeout to act."""
        return call.timeout + MARGIN

    def environment(self) -> Mapping[str, str]:
        """Return pct's own environment; the script gets a clean one in the container."""
        return self.environ

    def halt(self, job_id: str) -> None:
        """Kill the script's whole session inside the container; killing ``pct exec`` does not."""
        self._run_pct(*self._exec("sh", "-c", container_scripts.HALT, "sh", folder(job_id)))

    def explain(self, result: ProcessResult) -> Problem | None:
        """Distinguish a container that stopped, vanished or froze from a script that failed."""
        stderr = result.stderr.decode("utf-8", "replace").strip()
        if result.exit_code in (2, 255) and len(stderr.splitlines()) == 1 and (problem := self._pct_problem(stderr)):
            return replace(problem, not_run=True)
        not_run = result.exit_code == container_scripts.NO_PIPES and stderr.startswith(
            container_scripts.HAND_OVER_PREFIX
        )
        if result.exit_code == container_scripts.NO_PIPES and _DISK_FULL in stderr:
            return Problem(Outcome.DISK_FULL, f"Container {self.vmid} has no space left in /var/tmp.", not_run)
        if not_run:
            return replace(self._not_run(stderr.removeprefix(container_scripts.HAND_OVER_PREFIX)), not_run=True)
        if result.exit_code is not None and 0 <= result.exit_code < 126:
            return None
        status = self._run_pct("pct", "status", str(self.vmid))
        if status.timed_out or (status.exit_code == 0 and b"stopped" not in status.stdout):
            return None  # a cluster file system that hangs says nothing about the container
        state = "was stopped" if status.exit_code == 0 else "left this node"
        return Problem(Outcome.TARGET_LOST, f"Container {self.vmid} {state} while the script ran.")

    def unstage(self, call: Call) -> None:
        """Remove the folder; a container that is gone keeps nothing."""
        self._run_pct(*self._exec("rm", "-rf", "--", folder(call.job_id)))

    def run_state(self, job_id: str) -> RunState:
        """Query the container."""
        result = self._run_pct(*self._exec("sh", "-c", container_scripts.RUN_STATE, "sh", folder(job_id)))
        state = result.stdout.decode("utf-8", "replace").strip()
        return RunState(state) if result.exit_code == 0 and state in set(RunState) else RunState.UNHEARD

    def follow(self, job_id: str, known: tuple[int, int]) -> list[str]:
        """Return the ``pct exec`` that prints the rest of a run's files."""
        return self._exec("sh", "-c", container_scripts.FOLLOW, "sh", folder(job_id), *map(str, known))

    def command(self, argv: Sequence[str], seconds: float) -> ProcessResult:
        """Run a short command under the container's own deadline. Raises ProgramMissing."""
        limit = ["timeout", "-k", "2", str(max(1, round(seconds)))]
        argv = self._exec("env", f"PATH={STANDARD_PATH}", "LC_ALL=C", *limit, *argv)
        return self.run(argv, timeout=seconds + COMMAND_MARGIN, env=self.environ, cwd="/", cap=COMMAND_CAP)

    def _receive(self, call: Call) -> Problem | None:
        """Send the verified bytes on stdin; a checksum detects truncation."""
        wanted = call.interpreter.looked_up
        arguments = [folder(call.job_id), call.interpreter.path, wanted]
        receive = self._exec("env", f"PATH={STANDARD_PATH}", "sh", "-c", container_scripts.RECEIVE, "sh", *arguments)
        script = call.sealed.read_bytes()
        result = self.run(receive, stdin=script, timeout=PCT_TIMEOUT, env=self.environ, cwd="/", cap=65536)
        if problem := self._failure(result, _NOT_COPIED):
            return problem
        values = parse_fields(result.stdout)
        if "lacks" in values:
            return Problem(Outcome.UNSUPPORTED, f"Container {self.vmid} lacks the program {plain(values['lacks'])}.")
        if values.get("sha256") != call.sha256:
            return self._checksum_problem()
        if values.get("interpreter") != "yes":
            return interpreter_missing(wanted or call.interpreter.path, f"container {self.vmid}")
        return None

    def _not_run(self, stderr: str) -> Problem:
        """Return why a script that was handed over has not been run."""
        word, _, more = stderr.partition(" ")
        if word == "torn":
            return self._checksum_problem()
        if word == "copy":
            return Problem(Outcome.AGENT_ERROR, f"In container {self.vmid} {_NOT_COPIED}: {plain(more[:300])}")
        if word == "interpreter":  # the full stop protects a carriage return at the end of the name
            return interpreter_missing(more[:300].removesuffix("."), f"container {self.vmid}")
        return Problem(Outcome.UNSUPPORTED, f"Container {self.vmid} lacks the program {plain(more[:64])}.")

    def _checksum_problem(self) -> Problem:
        message = f"The script that arrived in container {self.vmid} is not the one that was sent."
        return Problem(Outcome.CHECKSUM_MISMATCH, message)

    def _clean(self) -> list[str]:
        """Return the call that gives a script its environment and nothing of pct's."""
        return [
            "env",
            "-i",
            *(f"{name}={value}" for name, value in SCRIPT_ENVIRONMENT.items()),
            f"PATH={STANDARD_PATH}",
        ]

    def _inner(self, call: Call) -> list[str]:
        return [*call.interpreter.argv, f"{folder(call.job_id)}/script", *call.arguments]

    def _failure(self, result: ProcessResult, subject: str) -> Problem | None:
        stderr = result.stderr.decode("utf-8", "replace").strip()
        if result.timed_out:
            reason = f"Container {self.vmid} does not answer; it may be frozen by a backup."
            return Problem(Outcome.TARGET_STOPPED, reason)
        if result.exit_code == 0:
            return None
        if _DISK_FULL in stderr:
            return Problem(Outcome.DISK_FULL, f"Container {self.vmid} has no space left in /var/tmp.")
        return self._pct_problem(stderr) or Problem(
            Outcome.AGENT_ERROR,
            f"In container {self.vmid} {subject} (exit code {result.exit_code}): {plain(stderr[:300])}",
        )

    def _pct_problem(self, stderr: str) -> Problem | None:
        if _STOPPED.search(stderr):
            return Problem(Outcome.TARGET_STOPPED, f"Container {self.vmid} is not running.")
        if _UNKNOWN.search(stderr):
            return Problem(Outcome.TARGET_UNKNOWN, f"There is no container {self.vmid} on this node.")
        if stderr == "please run as root":
            return Problem(Outcome.NO_PROXMOX, "pct refuses: the agent must run as root to reach containers.")
        return None

    def _exec(self, *inner: str) -> list[str]:
        return ["pct", "exec", str(self.vmid), "--", *inner]

    def _run_pct(self, *argv: str) -> ProcessResult:
        return self.run(argv, timeout=PCT_TIMEOUT, env=self.environ, cwd="/", cap=65536)


def parse_fields(stdout: bytes) -> dict[str, str]:
    """Parse the keys and values that VERIFY prints."""
    pairs = (line.partition(" ") for line in stdout.decode("utf-8", "replace").splitlines())
    return {word: value for word, _, value in pairs}


def folder(job_id: str) -> str:
    """Return the path of a job's script in a container."""
    return f"/var/tmp/nanny-ops-{job_id}"  # noqa: S108  made with mkdir -m 0700, which fails on a planted one


def interpreter_missing(name: str, where: str) -> Problem:
    """Return the problem that the script's ``#!`` interpreter does not exist."""
    hint = " It has Windows line endings." if name.endswith("\r") else ""
    return Problem(Outcome.INTERPRETER_MISSING, f"The script needs {name.rstrip()}, which {where} does not have.{hint}")


def choose(vmid: int | None, environ: Mapping[str, str], run: Run = run) -> Target:
    """Return an order's target; ``environ`` is the supervisor's environment, ``run`` runs short commands.

    pct passes its environment to the container, whose root can read it, so it gets only PATH from ours.
    """
    path = environ.get("PATH", os.defpath)
    return Host(path) if vmid is None else Lxc(vmid, {"PATH": path, "LC_ALL": "C"}, run)
