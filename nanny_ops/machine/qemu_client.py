"""The local proxy process for a script in a VM: relays the script's output and exit code.

Usage: ``python -m nanny_ops.machine.qemu_client JOBS MACHINE FOLDER STDOUT STDERR [SECONDS COMMAND...]``. With a
command it first starts that; otherwise it resumes at the given byte offsets of the two outputs. Killing this process
stops nothing in the VM. It waits through a restart of the guest agent and a migration of the VM.

A VM has no channel like ``pct exec``: the script's supervisor writes files, which this client polls, so a started run
does not depend on the guest agent. The scripts here are POSIX sh for dash, ash and bash.
"""

import contextlib
import sys
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import BinaryIO

from nanny_ops.errors import (
    GuestAgentSilent,
    GuestProgramLost,
    GuestProgramUnfinished,
    GuestStopped,
    MachineError,
    ProxmoxUnreachable,
)
from nanny_ops.machine.jobs.qemu import LOST, SIGN, problem_of
from nanny_ops.machine.procedure import access
from nanny_ops.machine.targets import container_scripts
from nanny_ops.machine.targets.container_scripts import ALIVE
from nanny_ops.machine.targets.target import Problem
from nanny_ops.machine.targets.vm_exec import VmExec
from nanny_ops.protocol.operation import Outcome

#: Maximum bytes of each output per poll.
CHUNK_SIZE = 256 * 1024
#: Seconds between polls: while there is output, and at most.
PAUSE, MAX_PAUSE = 1.0, 5.0
#: A pause also lasts this many times as long as its poll, up to so many seconds: each poll slows a slow VM further.
REST, MAX_REST = 3, 15.0
#: Grace period in seconds for a VM that is stopped, as during a reboot, or a run that seems to be gone.
STOPPED_GRACE, GONE_GRACE = 180.0, 10.0
#: Transient errors.
_TRANSIENT = (GuestAgentSilent, GuestProgramLost, GuestProgramUnfinished, GuestStopped, ProxmoxUnreachable)
#: Arguments: folder, SUPERVISE, seconds, command. Under systemd the script runs in its own unit, so that it survives a
#: restart of the guest agent, which it may upgrade; dollar signs are doubled to prevent expansion by systemd. Options
#: that an old systemd-run lacks are left out: --collect came with systemd 236, and RHEL 7 has 219. Idempotent.
BEGIN = """
folder=$1 supervise=$2
shift 2
mkdir "$folder/begun" 2>/dev/null || { [ -d "$folder/begun" ]; exit; }
if [ -d /run/systemd/system ] && command -v systemd-run >/dev/null; then
    count=$#
    for word in "$supervise" "$folder" "$@"; do
        word=$(printf '%s.' "$word" | sed 's/\\$/$$/g')
        set -- "$@" "${word%.}"
    done
    shift "$count"
    known=$(systemd-run --help) options=
    for option in --quiet --collect; do
        case $known in *"$option"*) options="$options $option" ;; esac
    done
    exec systemd-run $options --unit="${folder##*/}" -- sh -c "$@"
fi
setsid sh -c "$supervise" "$folder" "$@" </dev/null >/dev/null 2>&1 &
"""

#: Exit codes of POLL.
RUNNING, ENDED, GONE = 3, 4, 5

#: Arguments: folder, bytes of stdout and stderr already read, maximum bytes to send of each. The state is read before
#: the output, so no output follows once the run is reported as ended.
POLL = (
    ALIVE
    + f"""
more() {{
    {{ size=$(wc -c <"$1"); }} 2>/dev/null && [ "$size" -gt "$2" ] || return 0
    tail -c "+$(($2 + 1))" "$1" | head -c "$3"
}}
if [ -r "$1/code" ]; then state={ENDED}; elif alive "$1"; then state={RUNNING}; else state={GONE}; fi
more "$1/stdout" "$2" "$4"
more "$1/stderr" "$3" "$4" >&2
exit "$state"
"""
)


@dataclass
class Session:
    """One run in one machine; ``out`` and ``err`` count the bytes of its outputs that were relayed already."""

    inside: VmExec
    folder: str
    out: int
    err: int
    stdout: BinaryIO
    stderr: BinaryIO
    tick: Callable[[], float] = time.monotonic
    sleep: Callable[[float], None] = time.sleep

    def begin(self, command: list[str]) -> Problem | None:
        """Start the script; a retry after a lost response does not start it twice."""
        until = self.tick() + STOPPED_GRACE
        while True:
            try:
                result = self.inside.sh(BEGIN, self.folder, container_scripts.SUPERVISE, *command)
            except _TRANSIENT as error:
                if self.tick() >= until:
                    return problem_of(error)
                self.sleep(MAX_PAUSE)
            else:
                stderr = result.stderr.decode("utf-8", "replace").strip()[:300]
                return (
                    None
                    if result.exit_code == 0
                    else Problem(Outcome.AGENT_ERROR, f"It could not be started: {stderr}")
                )

    def follow(self) -> int | Problem:
        """Relay the script's output until it has ended; return its exit code, or why that is not known."""
        pause, unheard_since, gone_since = PAUSE, None, None
        while True:
            now = self.tick()
            try:
                state, has_output = self._poll()
            except _TRANSIENT as error:
                unheard_since = now if unheard_since is None else unheard_since
                if isinstance(error, GuestStopped) and now - unheard_since > STOPPED_GRACE:
                    return problem_of(error)
                self.sleep(MAX_PAUSE)
                continue
            unheard_since = None
            gone_since = None if state != GONE else now if gone_since is None else gone_since
            if state == ENDED and not has_output:
                return self._code()
            if gone_since is not None and now - gone_since > GONE_GRACE:
                return Problem(
                    Outcome.TARGET_LOST, "The script was interrupted, for example by a restart of its machine."
                )
            pause = PAUSE if has_output else min(pause * 1.5, MAX_PAUSE)
            if state != ENDED:
                self.sleep(max(pause, min(REST * (self.tick() - now), MAX_REST)))

    def _poll(self) -> tuple[int, bool]:
        """Relay new output; return the run's state and whether there was any."""
        result = self.inside.sh(POLL, self.folder, str(self.out), str(self.err), str(CHUNK_SIZE))
        if result.exit_code not in (RUNNING, ENDED, GONE):
            raise GuestProgramLost(f"Polling the script failed with exit code {result.exit_code}.")
        for stream, chunk in ((self.stdout, result.stdout), (self.stderr, result.stderr)):
            stream.write(chunk)
            stream.flush()
        self.out += len(result.stdout)
        self.err += len(result.stderr)
        return result.exit_code, bool(result.stdout or result.stderr)

    def _code(self) -> int:
        while True:
            try:
                exit_code = self.inside.run(["cat", f"{self.folder}/code"]).stdout.strip()
                return int(exit_code) if exit_code.isdigit() else LOST
            except _TRANSIENT:
                self.sleep(MAX_PAUSE)


def _problem(jobs_dir: Path, vmid: int, folder: str, known: tuple[int, int], command: list[str]) -> int | Problem:
    credentials = access.read(jobs_dir)
    if credentials is None:
        return Problem(Outcome.REFUSED, "There is no access to the Proxmox VE API, through which machines are reached.")
    with contextlib.closing(access.connect(credentials.access)) as api:
        session = Session(VmExec(api, vmid), folder, *known, sys.stdout.buffer, sys.stderr.buffer)
        return (session.begin(command) if command else None) or session.follow()


def main(argv: list[str]) -> int:
    """Begin or follow a run; return its exit code, or LOST with the reason as the last line on stderr."""
    jobs_dir, vmid, folder, out, err, *command = argv[1:]
    try:
        end = _problem(Path(jobs_dir), int(vmid), folder, (int(out), int(err)), command)
    except MachineError as error:
        end = problem_of(error)
    if isinstance(end, int):
        return end
    sys.stderr.write(f"\n{SIGN}{end.outcome.value} {end.reason}\n")
    return LOST


if __name__ == "__main__":
    sys.exit(main(sys.argv))
