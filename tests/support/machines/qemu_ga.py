"""A real QEMU guest agent for a lab's virtual machine, accessed over a Unix socket.

It needs no virtual machine: ``qemu-ga --method=unix-listen`` serves the same commands from any Linux with files of its
own. The protocol is JSON, a line each way (QEMU's ``qga/qapi-schema.json``).
"""

import base64
import errno
import itertools
import json
import socket
import threading
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from nanny_ops.lab.pve.refusal import Refusal
from nanny_ops.lab.pve.state.guest import Guest
from nanny_ops.lab.pve.state.guest_agent import Ended, Inside, Programs, to_status

#: Seconds for the agent to show that it is there, and then for its answer.
SYNC_TIMEOUT, REPLY_TIMEOUT = 10.0, 120.0
#: Bytes of a file that are read with one command.
CHUNK_SIZE = 1 << 20


class AgentRefused(Exception):
    """The agent answered with an error; the text is what it says."""


@dataclass
class RealInside:
    """Guest agents of machines: real for those with a socket, delegated to ``others`` for the rest."""

    sockets: Mapping[int, Path]
    others: Inside
    #: The port serves one client at a time.
    _lock: threading.Lock = field(default_factory=threading.Lock)
    _marks: "itertools.count[int]" = field(default_factory=lambda: itertools.count(1_000_000))

    def has(self, guest: Guest, program: str) -> bool:
        """Return whether a simulated machine has such a program; :class:`RealPrograms` asks the real ones."""
        return self.others.has(guest, program)

    def run(self, guest: Guest, argv: Sequence[str], stdin: bytes) -> Ended:
        """Run a program of a simulated machine to its end."""
        return self.others.run(guest, argv, stdin)

    @contextmanager
    def frozen(self, vmid: int) -> Iterator[None]:
        """Keep the file systems of a whole machine frozen; the agent of a container would freeze this host's."""
        self.ask(vmid, "guest-fsfreeze-freeze")
        try:
            yield
        finally:
            self.ask(vmid, "guest-fsfreeze-thaw")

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
        with self._lock, socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as line:
            line.settimeout(SYNC_TIMEOUT)
            line.connect(str(self.sockets[vmid]))
            mark = next(self._marks)
            line.sendall(_request("guest-sync", {"id": mark}))
            with line.makefile("rb") as answers:
                while (answer := _answer(answers.readline())).get("return") != mark:
                    continue  # left over from a client that did not wait for it
                line.settimeout(REPLY_TIMEOUT)
                line.sendall(_request(command, arguments))
                answer = _answer(answers.readline())
        if "error" in answer:
            raise AgentRefused(str(answer["error"].get("desc", answer["error"])))
        return answer["return"]

    def _open(self, guest: Guest, path: str, mode: str) -> int:
        with _as_proxmox():
            return int(self.ask(guest.vmid, "guest-file-open", path=path, mode=mode))


@dataclass
class RealPrograms(Programs):
    """Passes each call for a machine with a socket on to its agent, and the agent's own errors back."""

    inside: RealInside

    def start(self, guest: Guest, argv: Sequence[str], stdin: bytes) -> int:
        if guest.vmid not in self.inside.sockets:
            return super().start(guest, argv, stdin)
        arguments = {"path": argv[0], "arg": [*argv[1:]], "capture-output": True}
        if stdin:
            arguments["input-data"] = base64.b64encode(stdin).decode()
        with _as_proxmox():
            return int(self.inside.ask(guest.vmid, "guest-exec", **arguments)["pid"])

    def result(self, guest: Guest, pid: int) -> dict[str, Any]:
        if guest.vmid not in self.inside.sockets:
            return super().result(guest, pid)
        with _as_proxmox():
            status = self.inside.ask(guest.vmid, "guest-exec-status", pid=pid)
        if not status["exited"]:
            return {"exited": 0}
        code = -int(status["signal"]) if "signal" in status else int(status["exitcode"])
        out, err = (base64.b64decode(status.get(name, "")) for name in ("out-data", "err-data"))
        return to_status(Ended(code, out, err))

    def reply(self, guest: Guest, command: str, simulated: Any) -> Any:
        if guest.vmid not in self.inside.sockets:
            return simulated
        with _as_proxmox():
            try:
                return self.inside.ask(guest.vmid, f"guest-{command}")
            except AgentRefused as error:
                return {"error": {"desc": str(error)}}


@contextmanager
def _as_proxmox() -> Iterator[None]:
    try:
        yield
    except AgentRefused as error:
        if not str(error).isascii():  # the real worker crashes on the quotation marks around a missing program
            raise Refusal(596, "Broken pipe") from error
        raise Refusal(500, f"Agent error: {error}") from error
    except (OSError, ValueError) as error:
        raise Refusal(500, "QEMU guest agent is not running") from error


def _request(command: str, arguments: Mapping[str, Any]) -> bytes:
    return json.dumps({"execute": command, "arguments": arguments}).encode() + b"\n"


def _answer(line: bytes) -> dict[str, Any]:
    """Read one line of the agent. Raises ConnectionResetError at the end of the stream."""
    if not line:
        raise ConnectionResetError(errno.ECONNRESET, "The guest agent has hung up.")
    answer: dict[str, Any] = json.loads(line)
    return answer
