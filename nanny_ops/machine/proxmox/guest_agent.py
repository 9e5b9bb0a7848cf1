"""Run programs and write files in a VM through its QEMU guest agent.

The agent returns a program's result only once. It has no time limits: a program continues after this module gives up.
A restart of the agent, as by an upgrade of its package, loses all results; a program that must survive that has to
write its result to a file.

Each snapshot, backup or replication freezes the VM's file systems for a moment. The agent then refuses programs and
files in the same words as when its settings forbid them, so every call here waits for the thaw.
"""

import base64
import hashlib
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any

from nanny_ops.errors import (
    GuestAgentForbids,
    GuestAgentFrozen,
    GuestAgentSilent,
    GuestFileDamaged,
    GuestProgramMissing,
    GuestProgramUnfinished,
    ProxmoxForbidden,
    ProxmoxUnreachable,
    ValidationFailed,
)
from nanny_ops.machine.proxmox.power import Guest
from nanny_ops.machine.proxmox.task import PACE, Api, Pace
from nanny_ops.machine.system.printf import escaped
from nanny_ops.protocol.pve.guest import agent_lacks

#: Maximum number of characters of a file's content, and of a program's input, in a call.
MAX_CONTENT, MAX_INPUT = 61_440, 65_536
#: Bytes of a file that are written with one call; the content is sent as base64.
WRITTEN = MAX_CONTENT // 4 * 3
#: First and maximum seconds between two status requests.
FIRST_PAUSE, MAX_PAUSE = 0.1, 2.0
#: Seconds between two pings, and time limit of short commands in the guest.
PING, COMMAND_TIMEOUT = 2.0, 60.0
#: Status with which Proxmox VE reports that the worker process of the call died.
_WORKER_DIED = 596
#: Seconds for which a freeze is waited for; a snapshot of a large qcow2 file takes minutes.
THAW = 600.0
#: Runs its arguments after it has undone their escapes; the full stop protects line ends at the end of a word.
_UNESCAPE = r"""
for word; do
    case $word in *\\*) word=$(printf '%b.' "$word") && word=${word%.} ;; esac
    shift
    set -- "$@" "$word"
done
exec "$@"
"""
_APPEND = 'cat "$1" >> "$2" && rm -f "$1"'


@dataclass(frozen=True)
class Ended:
    """The result of a program: exit code or signal, and output; the agent keeps 16 MiB of each stream."""

    exit_code: int | None
    signal: int | None
    stdout: bytes
    stderr: bytes
    stdout_truncated: bool = False
    stderr_truncated: bool = False


def await_ready(api: Api, guest: Guest, seconds: float, *, pace: Pace = PACE) -> None:
    """Wait until the guest agent responds, for at most ``seconds``.

    Raises at once if waiting does not help: GuestAgentOff, GuestStopped, ProxmoxForbidden with all privileges needed to
    run a program in the VM (VM.Monitor on 8.x, VM.GuestAgent.Unrestricted on 9.x); after ``seconds`` GuestAgentSilent
    or ProxmoxUnreachable.
    """
    until = pace.tick() + seconds
    while True:
        try:
            api.post(f"{guest.path}/agent/ping")
        except ProxmoxForbidden as error:
            if lacking := str(error.details.get("privilege") or ""):
                raise ProxmoxForbidden(agent_lacks(lacking, guest.vmid), **error.details) from error
            raise
        except (GuestAgentSilent, ProxmoxUnreachable):
            if pace.tick() >= until:
                raise
            pace.sleep(PING)
        else:
            return


def run(api: Api, guest: Guest, argv: Sequence[str], *, seconds: float, stdin: str = "", pace: Pace = PACE) -> Ended:
    """Run a program for at most ``seconds`` and return its result.

    ``argv`` is a list; ``stdin`` is ASCII. Raises ValidationFailed, GuestProgramMissing, GuestProgramLost (its result
    is unknown), GuestProgramUnfinished with the ``pid`` (it keeps running), the other GuestAgentErrors, GuestStopped,
    and what the client raises.
    """
    if isinstance(argv, str) or not argv:
        raise ValidationFailed("argv must be a list with the program and its arguments.", field="argv")
    if not stdin.isascii() or len(stdin) > MAX_INPUT:
        raise ValidationFailed(f"stdin must be ASCII with at most {MAX_INPUT} characters.", field="stdin")
    pid, _ = _when_thawed(api, guest, lambda: _begin(api, guest, _in_ascii(argv), stdin), pace)
    until, pause = pace.tick() + seconds, FIRST_PAUSE
    while True:
        status, frozen_seconds = _when_thawed(api, guest, lambda: _get_status(api, guest, pid), pace)
        until += frozen_seconds
        if status.get("exited"):
            return _ended(status)
        if pace.tick() >= until:
            raise GuestProgramUnfinished(f"{argv[0]} in {guest} has not ended after {seconds:.0f} s.", pid=pid)
        pace.sleep(min(pause * (0.75 + pace.random() / 2), max(0.05, until - pace.tick())))
        pause = min(pause * 1.5, MAX_PAUSE)


def write_file(api: Api, guest: Guest, path: str, data: bytes, *, pace: Pace = PACE) -> None:
    """Write a file, in pieces where it is large, and verify it there by its checksum.

    The agent can only overwrite a file, so every further piece is written beside it and appended by a program. Needs
    ``cat``, ``rm`` and ``sha256sum`` in the guest. Raises GuestFileDamaged and as :func:`run`.
    """
    _absolute(path)
    chunks = [data[start : start + WRITTEN] for start in range(0, len(data), WRITTEN)] or [b""]
    _write(api, guest, path, chunks[0], pace)
    for chunk in chunks[1:]:
        _write(api, guest, f"{path}.part", chunk, pace)
        result = run(api, guest, ["sh", "-c", _APPEND, "sh", f"{path}.part", path], seconds=COMMAND_TIMEOUT, pace=pace)
        if result.exit_code != 0:
            stderr = result.stderr.decode("utf-8", "replace").strip()[:300]
            raise GuestFileDamaged(f"{path} in {guest} could not be written completely: {stderr}", path=path)
    result = run(api, guest, ["sha256sum", path], seconds=COMMAND_TIMEOUT, pace=pace)
    if result.stdout.split()[:1] != [hashlib.sha256(data).hexdigest().encode()]:
        raise GuestFileDamaged(f"{path} in {guest} differs from the data that was written.", path=path)


def _when_thawed(api: Api, guest: Guest, call: Callable[[], Any], pace: Pace) -> tuple[Any, float]:
    """Return the result of a call, and the seconds for which a freeze has delayed it.

    Raises GuestAgentFrozen, and GuestAgentForbids only if it is the agent's settings that refuse the call.
    """
    began, was_thawed = pace.tick(), False
    while True:
        waited = pace.tick() - began
        try:
            return call(), waited
        except GuestAgentForbids as error:
            is_thawed = not _may_be_frozen(api, guest)
            if is_thawed and was_thawed:  # the first time, the freeze may have ended since the call
                raise
            if waited >= THAW:
                command = f"qm guest cmd {guest.vmid} fsfreeze-thaw"
                raise GuestAgentFrozen(
                    f"The file systems of the {guest} are still frozen after {THAW:.0f} s. "
                    f"If no snapshot or backup is running, thaw them with '{command}'."
                ) from error
            was_thawed = is_thawed
        pace.sleep(FIRST_PAUSE if is_thawed else PING)


def _may_be_frozen(api: Api, guest: Guest) -> bool:
    try:
        return bool(api.post(f"{guest.path}/agent/fsfreeze-status")["result"] == "frozen")
    except GuestAgentForbids:  # no freeze forbids this question
        return False
    except (GuestAgentSilent, ProxmoxUnreachable):  # QEMU pauses the VM while it makes the snapshot
        return True


def _in_ascii(argv: Sequence[str]) -> Sequence[str]:
    """Return a call with the same effect in ASCII; Proxmox VE garbles other words, which can hang the guest agent."""
    if all(word.isascii() for word in argv):
        return argv
    return ["sh", "-c", _UNESCAPE, "sh", *map(escaped, argv)]


def _begin(api: Api, guest: Guest, argv: Sequence[str], stdin: str) -> int:
    more = {"input-data": stdin} if stdin else {}
    try:
        answer = api.post(f"{guest.path}/agent/exec", command=list(argv), **more)
    except ProxmoxUnreachable as error:
        if error.details.get("status") != _WORKER_DIED:
            raise
        # The worker crashes on the quotation marks in the agent's message about a missing program.
        raise GuestProgramMissing(f"{argv[0]} cannot be started in {guest}; check that it is installed.") from error
    return int(answer["pid"])


def _get_status(api: Api, guest: Guest, pid: int) -> dict[str, Any]:
    """Return a program's status; it counts as running while the agent does not respond."""
    try:
        status: dict[str, Any] = api.get(f"{guest.path}/agent/exec-status", pid=pid)
    except (GuestAgentSilent, ProxmoxUnreachable):
        return {"exited": 0}
    return status


def _ended(status: dict[str, Any]) -> Ended:
    return Ended(
        status.get("exitcode"),
        status.get("signal"),
        _bytes(str(status.get("out-data", ""))),
        _bytes(str(status.get("err-data", ""))),
        bool(status.get("out-truncated")),
        bool(status.get("err-truncated")),
    )


def _bytes(text: str) -> bytes:
    """Return the bytes of a stream, which Proxmox VE encodes as one character per byte."""
    try:
        return text.encode("latin-1")
    except UnicodeEncodeError:
        return text.encode("utf-8", "replace")


def _write(api: Api, guest: Guest, path: str, chunk: bytes, pace: Pace) -> None:
    content = base64.b64encode(chunk).decode()
    address = f"{guest.path}/agent/file-write"
    _when_thawed(api, guest, lambda: api.post(address, file=path, content=content, encode=0), pace)


def _absolute(path: str) -> None:
    if not path.startswith("/") or "\0" in path:
        raise ValidationFailed("The path of a file in a guest must be absolute.", field="path")
