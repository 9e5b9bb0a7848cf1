"""A real QEMU guest agent for a lab's virtual machine, accessed over a Unix socket.

It needs no virtual machine: ``qemu-ga --method=unix-listen`` serves the same commands from any Linux with files of its
own. The protocol is JSON, a line each way (QEMU's ``qga/qapi-schema.json``).
"""

import base64
import errno
import itertools
import json
import socket
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from nanny_ops.lab.pve.refusal import Refusal
from nanny_ops.lab.pve.state.guest import Guest
from nanny_ops.lab.pve.state.guest_agent import Ended, Inside

#: Seconds for one answer, for a whole program, and between two polls.
REPLY_TIMEOUT, MAX_RUNTIME, PAUSE = 10.0, 3600.0, 0.05
#: Bytes of a file that are read with one command.
CHUNK_SIZE = 1 << 20


class AgentRefused(Exception):
    """The agent answered with an error; the text is what it says."""


@dataclass
class RealInside:
    """Guest agents of machines: real for those with a socket, delegated to ``others`` for the rest."""

    sockets: Mapping[int, Path]
    others: Inside
    closing: Callable[[], bool] = lambda: False
    _marks: "itertools.count[int]" = field(default_factory=lambda: itertools.count(1_000_000))

    def has(self, guest: Guest, program: str) -> bool:
        """Return whether there is such a program. Raises Refusal with Proxmox VE's message."""
        if guest.vmid not in self.sockets:
            return self.others.has(guest, program)
        try:
            return self._run(guest, ["sh", "-c", 'command -v "$1"', "sh", program], b"").code == 0
        except AgentRefused as error:
            raise Refusal(500, f"Agent error: {error}") from error
        except OSError as error:
            raise Refusal(500, "QEMU guest agent is not running") from error

    def run(self, guest: Guest, argv: Sequence[str], stdin: bytes) -> Ended:
        """Run a program to its end; one whose agent was restarted is lost."""
        if guest.vmid not in self.sockets:
            return self.others.run(guest, argv, stdin)
        try:
            return self._run(guest, argv, stdin)
        except (AgentRefused, OSError, ValueError):
            return Ended(None, lost=True)

    def read(self, guest: Guest, path: str) -> bytes:
        """Return a file's content. Raises OSError."""
        if guest.vmid not in self.sockets:
            return self.others.read(guest, path)
        handle, content = self._open(guest, path, "r"), bytearray()
        try:
            while True:
                answer = self.ask(guest.vmid, "guest-file-read", handle=handle, count=CHUNK_SIZE)
                content += base64.b64decode(answer["buf-b64"])
                if answer["eof"]:
                    return bytes(content)
        finally:
            self.ask(guest.vmid, "guest-file-close", handle=handle)

    def write(self, guest: Guest, path: str, content: bytes) -> None:
        """Write a file. Raises OSError."""
        if guest.vmid not in self.sockets:
            self.others.write(guest, path, content)
            return
        handle = self._open(guest, path, "w+")
        try:
            self.ask(
                guest.vmid, "guest-file-write", **{"handle": handle, "buf-b64": base64.b64encode(content).decode()}
            )
        finally:
            self.ask(guest.vmid, "guest-file-close", handle=handle)

    def ask(self, vmid: int, command: str, **arguments: Any) -> Any:
        """Return the result of one command. Raises AgentRefused, and OSError if the agent does not answer."""
        with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as line:
            line.settimeout(REPLY_TIMEOUT)
            line.connect(str(self.sockets[vmid]))
            mark = next(self._marks)
            for message in (
                {"execute": "guest-sync", "arguments": {"id": mark}},
                {"execute": command, "arguments": arguments},
            ):
                line.sendall(json.dumps(message).encode() + b"\n")
            with line.makefile("rb") as answers:
                while (answer := _answer(answers.readline())).get("return") != mark:
                    continue  # left over from a client that did not wait for it
                answer = _answer(answers.readline())
        if "error" in answer:
            raise AgentRefused(str(answer["error"].get("desc", answer["error"])))
        return answer["return"]

    def _open(self, guest: Guest, path: str, mode: str) -> int:
        try:
            return int(self.ask(guest.vmid, "guest-file-open", path=path, mode=mode))
        except AgentRefused as error:
            raise FileNotFoundError(errno.ENOENT, str(error).rpartition(": ")[2], path) from error

    def _run(self, guest: Guest, argv: Sequence[str], stdin: bytes) -> Ended:
        given = {"input-data": base64.b64encode(stdin).decode()} if stdin else {}
        pid = self.ask(
            guest.vmid, "guest-exec", **{"path": argv[0], "arg": [*argv[1:]], "capture-output": True, **given}
        )["pid"]
        until = time.monotonic() + MAX_RUNTIME
        while time.monotonic() < until and not self.closing():
            status = self.ask(guest.vmid, "guest-exec-status", pid=pid)
            if status["exited"]:
                code = -int(status["signal"]) if "signal" in status else int(status["exitcode"])
                out, err = (base64.b64decode(status.get(name, "")) for name in ("out-data", "err-data"))
                return Ended(code, out, err)
            time.sleep(PAUSE)
        return Ended(None)


def _answer(line: bytes) -> dict[str, Any]:
    """Read one line of the agent. Raises ConnectionResetError at the end of the stream."""
    if not line:
        raise ConnectionResetError(errno.ECONNRESET, "The guest agent has hung up.")
    answer: dict[str, Any] = json.loads(line)
    return answer
