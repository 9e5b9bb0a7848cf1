"""Scripts in a virtual machine, through its QEMU guest agent.

:mod:`nanny_ops.machine.qemu_client` is to VMs what ``pct exec`` is to containers: a local process that relays the
script's output and exit code. The script itself does not depend on it.
"""

import os
import sys
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, ClassVar

import nanny_ops
from nanny_ops.errors import (
    GuestAgentError,
    GuestAgentForbids,
    GuestAgentFrozen,
    GuestAgentOff,
    GuestAgentSilent,
    GuestFileDamaged,
    GuestProgramLost,
    GuestProgramMissing,
    GuestProgramUnfinished,
    GuestStopped,
    MachineError,
    ProxmoxForbidden,
    ProxmoxGone,
    ProxmoxUnreachable,
)
from nanny_ops.machine.interface.verbs import ProxmoxAccess
from nanny_ops.machine.procedure import access
from nanny_ops.machine.procedure.access import ApiClient
from nanny_ops.machine.proxmox.guest_agent import Ended
from nanny_ops.machine.run import ProcessResult
from nanny_ops.machine.targets import agent_restriction, container_scripts
from nanny_ops.machine.targets.target import (
    COMMAND_MARGIN,
    MARGIN,
    MAX_ARGUMENTS_OF_VM,
    SCRIPT_ENVIRONMENT,
    STANDARD_PATH,
    Call,
    Problem,
    RunState,
    folder,
    interpreter_missing,
    parse_fields,
)
from nanny_ops.machine.targets.vm_exec import VmExec
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.operation import Outcome

#: Seconds to wait for the guest agent before a script is copied; it may be busy with a freeze.
READY = 60.0
#: Attempts to copy a script; an overloaded guest agent misses a call now and then.
COPIES = 3
#: The client's exit code if the script's is unknown, and the prefix of its last stderr line in that case.
LOST, SIGN = 255, "nanny-vm "
#: Seconds until a run that seems to be gone is checked again: it may just be starting.
RECHECK_DELAY = 5.0
_DISK_FULL = "No space left on device"
_OUTCOMES: tuple[tuple[type[MachineError], Outcome], ...] = (
    (GuestStopped, Outcome.TARGET_STOPPED),
    (ProxmoxGone, Outcome.TARGET_UNKNOWN),
    (GuestFileDamaged, Outcome.CHECKSUM_MISMATCH),
    (GuestAgentFrozen, Outcome.BLOCKED),
    (GuestAgentOff, Outcome.NO_GUEST_AGENT),
    (GuestAgentSilent, Outcome.NO_GUEST_AGENT),
    (GuestAgentForbids, Outcome.NO_GUEST_AGENT),
    (GuestProgramMissing, Outcome.UNSUPPORTED),
    (GuestAgentError, Outcome.AGENT_ERROR),
    (ProxmoxForbidden, Outcome.REFUSED),
    (ProxmoxUnreachable, Outcome.NO_PROXMOX),
)


def problem_of(error: MachineError) -> Problem:
    """Convert an error in reaching a VM to a job's outcome and reason."""
    outcome = next((word for kind, word in _OUTCOMES if isinstance(error, kind)), Outcome.AGENT_ERROR)
    return Problem(outcome, error.message, end=StepEnd.NODE_NOT_READY if isinstance(error, GuestAgentFrozen) else None)


class UnavailableApi:
    """A placeholder for an unavailable API; every request raises the reason."""

    def __init__(self, error: MachineError) -> None:
        """Store the reason."""
        self._error = error

    def get(self, path: str, /, **parameters: Any) -> Any:
        """Raise the reason."""
        del path, parameters
        raise self._error

    post = put = delete = get

    def close(self) -> None:
        """Do nothing."""


def connect_api(jobs_dir: Path, connect: Callable[[ProxmoxAccess], ApiClient]) -> ApiClient:
    """Return the API client for jobs, or a placeholder that raises the reason why there is none."""
    try:
        credentials = access.read(jobs_dir)
        if credentials is None:
            raise ProxmoxUnreachable("Virtual machines are reached through Proxmox VE's API; jobs here have none.")
        return connect(credentials.access)
    except MachineError as error:
        return UnavailableApi(error)


@dataclass(frozen=True)
class Qemu:
    """A VM of this cluster; ``jobs_dir`` locates the API settings for the client process."""

    max_arguments: ClassVar[int] = MAX_ARGUMENTS_OF_VM
    vmid: int
    inside: VmExec
    jobs_dir: Path
    environ: Mapping[str, str]
    sleep: Callable[[float], None] = time.sleep

    def stage(self, call: Call) -> Problem | None:
        """Make a private folder in the machine, write the script, and verify it there by its checksum."""
        try:
            self.inside.await_ready(READY)
            for _ in range(COPIES - 1):
                try:
                    return self._copy(call)
                except GuestAgentFrozen:  # it was waited for already
                    raise
                except (GuestAgentSilent, GuestProgramLost):
                    self.inside.await_ready(READY)
            return self._copy(call)
        except MachineError as error:
            return problem_of(error)

    def argv(self, call: Call) -> list[str]:
        """Return the client command that starts the script under a timeout in the VM and relays its output."""
        environment = {**SCRIPT_ENVIRONMENT, "PATH": STANDARD_PATH}
        words = [f"{name}={value}" for name, value in environment.items()]
        inner = [*call.interpreter.argv, f"{folder(call.job_id)}/script", *call.arguments]
        return [*self.follow(call.job_id, (0, 0)), str(call.timeout), "env", "-i", *words, *inner]

    def hand_over(self, call: Call) -> None:
        """Return None, so :meth:`stage` is used: the guest agent limits input to 64 KiB, and calls are cheap."""

    def deadline(self, call: Call) -> float:
        """Return the order's limit and a margin for the machine's own timeout to act."""
        return call.timeout + MARGIN

    def environment(self) -> dict[str, str]:
        """Return the client's environment; the script gets a clean one in the machine."""
        return {
            "PATH": self.environ.get("PATH", os.defpath),
            "LC_ALL": "C",
            "PYTHONPATH": str(Path(nanny_ops.__file__).parents[1]),
        }

    def halt(self, job_id: str) -> None:
        """Kill the script's whole session inside the machine. Raises MachineError."""
        self.inside.sh(container_scripts.HALT, folder(job_id))

    def explain(self, result: ProcessResult) -> Problem | None:
        """Return the client's explanation if it could not determine the script's result."""
        if result.exit_code != LOST:
            return None
        last = result.stderr.decode("utf-8", "replace").strip().splitlines()[-1:]
        if not last or not last[0].startswith(SIGN):
            return None
        word, _, reason = last[0].removeprefix(SIGN).partition(" ")
        outcomes = {outcome for _, outcome in _OUTCOMES} | {Outcome.TARGET_LOST}
        return Problem(Outcome(word), plain(reason)) if word in outcomes else None

    def unstage(self, call: Call) -> None:
        """Remove the folder. Raises MachineError."""
        self.inside.run(["rm", "-rf", "--", folder(call.job_id)])

    def run_state(self, job_id: str) -> RunState:
        """Query the VM; a run counts as gone only after two queries."""
        first = self._query_state(job_id)
        if first is not RunState.GONE:
            return first
        self.sleep(RECHECK_DELAY)
        return self._query_state(job_id)

    def follow(self, job_id: str, known: tuple[int, int]) -> list[str]:
        """Return the client command that relays the rest of a run's output and its exit code."""
        client = [sys.executable, "-P", "-m", "nanny_ops.machine.qemu_client"]
        return [*client, str(self.jobs_dir), str(self.vmid), folder(job_id), *map(str, known)]

    def command(self, argv: Sequence[str], seconds: float) -> ProcessResult:
        """Run a short command under a timeout in the VM; it has no exit code if the VM cannot be reached."""
        limit = ["timeout", "-k", "2", str(max(1, round(seconds)))]
        words, start_time = ["env", f"PATH={STANDARD_PATH}", "LC_ALL=C", *limit, *argv], time.monotonic()
        try:
            ended = self.inside.run(words, seconds=seconds + COMMAND_MARGIN)
        except MachineError as error:
            code, stdout, stderr = None, b"", error.message.encode()
            timed_out = isinstance(error, GuestProgramUnfinished)
        else:
            code, stdout, stderr, timed_out = _code(ended), ended.stdout, ended.stderr, False
        passed = time.monotonic() - start_time
        return ProcessResult(
            argv=tuple(argv), exit_code=code, stdout=stdout, stderr=stderr, timed_out=timed_out, seconds=passed
        )

    def _copy(self, call: Call) -> Problem | None:
        if problem := agent_restriction.find(self.inside):
            return problem
        place = folder(call.job_id)
        result = self.inside.sh(container_scripts.PREPARE, place)
        if problem := self._failure(result, "a private folder could not be created in /var/tmp"):
            return problem
        self.inside.write(f"{place}/script", call.script.read_bytes())
        return self._verify(call)

    def _verify(self, call: Call) -> Problem | None:
        place, wanted = folder(call.job_id), call.interpreter.looked_up
        chmod = self.inside.run(["chmod", "0700", f"{place}/script"])
        verify = f"PATH={STANDARD_PATH}\n{container_scripts.VERIFY}"
        completed = self.inside.sh(verify, f"{place}/script", call.interpreter.path, wanted)
        for result in (chmod, completed):
            if problem := self._failure(result, "the script could not be verified"):
                return problem
        values = parse_fields(completed.stdout)
        if "lacks" in values:
            return Problem(Outcome.UNSUPPORTED, f"Machine {self.vmid} lacks the program {plain(values['lacks'])}.")
        if values.get("sha256") != call.sha256:
            reason = f"The script that arrived in machine {self.vmid} is not the one that was sent."
            return Problem(Outcome.CHECKSUM_MISMATCH, reason)
        if values.get("interpreter") != "yes":
            return interpreter_missing(wanted or call.interpreter.path, f"machine {self.vmid}")
        return None

    def _failure(self, result: Ended, subject: str) -> Problem | None:
        if result.exit_code == 0:
            return None
        stderr = result.stderr.decode("utf-8", "replace").strip()
        if _DISK_FULL in stderr:
            return Problem(Outcome.DISK_FULL, f"Machine {self.vmid} has no space left in /var/tmp.")
        message = f"In machine {self.vmid} {subject} (exit code {_code(result)}): {plain(stderr[:300])}"
        return Problem(Outcome.AGENT_ERROR, message)

    def _query_state(self, job_id: str) -> RunState:
        try:
            result = self.inside.sh(container_scripts.RUN_STATE, folder(job_id))
        except MachineError:
            return RunState.UNHEARD
        state = result.stdout.decode("utf-8", "replace").strip()
        return RunState(state) if result.exit_code == 0 and state in set(RunState) else RunState.UNHEARD


def _code(ended: Ended) -> int | None:
    return ended.exit_code if ended.signal is None else -ended.signal
