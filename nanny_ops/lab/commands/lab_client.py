"""How the simulated ``pct``, ``qm``, ``pvesh`` and ``pveum`` reach the lab: as root, on a port without faults.

The real programs change the installation directly; these call the lab's process, which holds its state.
"""

import http.client
import json
import ssl
import time
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any
from urllib.parse import quote, urlencode

from nanny_ops.lab.commands.command_line import Refused

#: The file in the lab's directory with the address of this port.
FILE = "access.json"
#: Header with the node on which the simulated program runs.
NODE_HEADER = "X-Lab-Node"
#: Prefixes of the paths that are not part of Proxmox VE's API, and the header that they require.
UNLOCK, HA_MODE, PASSWORD_HEADER = "/lab/unlock/", "/lab/ha-mode/", "X-Lab-Password"
BIND_SNAPSHOT = "/lab/bind-snapshot"
OWN_PATHS = (UNLOCK, HA_MODE, BIND_SNAPSHOT)
#: Seconds for one answer, for a whole task, and between two polls.
REQUEST_TIMEOUT, TASK_TIMEOUT, PAUSE = 60.0, 600.0, 0.05
#: Prefix of Proxmox VE's message -> exit code, which is a leftover errno.
CODES = {
    "Configuration file ": 2,
    "unable to open file ": 2,
    "snapshot ": 255,
    "hostname lookup ": 11,
    "Agent error: ": 29,
    "No QEMU guest agent configured": 2,
    "QEMU guest agent is not running": 2,
    "cfs-lock ": 13,
    "generating token failed: cfs-lock ": 13,
}


class ApiError(Refused):
    """The API has refused a call; ``status`` is its status, ``errors`` the wrong parameters by name."""

    def __init__(self, text: str, status: int, errors: dict[str, str]) -> None:
        """Store the message and its details."""
        self.status = status
        self.errors = errors
        super().__init__(text, next((code for head, code in CODES.items() if text.startswith(head)), 255))


@dataclass(frozen=True)
class Key:
    """The credentials for the lab: the port of ``host``, root's password, and the release."""

    port: int
    ca_file: str
    password: str
    release: str
    host: str = "127.0.0.1"

    def write(self, directory: Path) -> None:
        """Keep it where only the lab's owner can read it."""
        path = directory / FILE
        path.touch(mode=0o600)
        path.write_text(json.dumps(asdict(self)))


class LabClient:
    """The API as seen by a program on one node."""

    def __init__(self, directory: Path, node: str) -> None:
        """Read the key; nothing is sent. Raises Refused when the lab is not open."""
        try:
            self.key = Key(**json.loads((directory / FILE).read_text()))
        except FileNotFoundError as error:
            raise Refused("the lab is not open") from error
        self.node = node
        self._ticket: dict[str, str] = {}

    def ask(self, method: str, path: str, parameters: dict[str, Any] | None = None) -> Any:
        """Return the ``data`` of a call. Raises ApiError."""
        if not self._ticket:
            answer = self._send("POST", "/access/ticket", {"username": "root@pam", "password": self.key.password}, {})
            cookie = f"PVEAuthCookie={quote(answer['ticket'], safe='')}"
            self._ticket = {"Cookie": cookie, "CSRFPreventionToken": answer["CSRFPreventionToken"]}
        return self._send(method, path, parameters or {}, self._ticket)

    def run_task(self, method: str, path: str, parameters: dict[str, Any] | None = None) -> list[str]:
        """Make a call, wait for the task that it begins, and return its output. Raises ApiError, Refused."""
        data = self.ask(method, path, parameters)
        return self.finish(data) if isinstance(data, str) and data.startswith("UPID:") else []

    def unlock(self, vmid: int, kind: str) -> None:
        """Remove a guest's lock, which no call of the API can do. Raises ApiError."""
        if "lock" not in self.ask("GET", f"/nodes/{self.node}/{kind}/{vmid}/config"):
            raise Refused("no lock found trying to remove any lock")
        self._send("POST", f"{UNLOCK}{vmid}", {}, {PASSWORD_HEADER: self.key.password})

    def bind_snapshot(self, verb: str, vmid: int, name: str, description: str) -> str:
        """Start a task for a snapshot that leaves out bind mounts, and return its UPID. Raises ApiError."""
        form = {"node": self.node, "verb": verb, "vmid": vmid, "name": name, "description": description}
        return str(self._send("POST", BIND_SNAPSHOT, form, {PASSWORD_HEADER: self.key.password}))

    def set_ha_mode(self, verb: str, node: str) -> None:
        """Enable or disable a node's HA maintenance mode, which no call of the API can do. Raises ApiError."""
        self._send("POST", f"{HA_MODE}{verb}/{quote(node, safe='')}", {}, {PASSWORD_HEADER: self.key.password})

    def finish(self, upid: str) -> list[str]:
        """Wait until a task has ended and return its output. Raises Refused with its failure."""
        place = f"/nodes/{upid.split(':')[1]}/tasks/{quote(upid, safe=':@!')}"
        until = time.monotonic() + TASK_TIMEOUT
        while (status := self.ask("GET", f"{place}/status"))["status"] != "stopped":
            if time.monotonic() > until:
                raise Refused(f"the task {upid} does not end")
            time.sleep(PAUSE)
        lines = [str(row["t"]) for row in self.ask("GET", f"{place}/log", {"limit": 5000})]
        output = [line for line in lines if not line.startswith(("TASK ", "no content"))]
        if status["exitstatus"] != "OK" and not status["exitstatus"].startswith("WARNINGS: "):
            raise TaskFailed(status["exitstatus"], output)
        return output

    def _send(self, method: str, path: str, parameters: dict[str, Any], headers: dict[str, str]) -> Any:
        context = ssl.create_default_context(cafile=self.key.ca_file)
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT  # the lab's CA has no keyUsage, as most clusters' CAs
        connection = http.client.HTTPSConnection(self.key.host, self.key.port, timeout=REQUEST_TIMEOUT, context=context)
        form = urlencode(parameters, doseq=True)
        target = (path if path.startswith(OWN_PATHS) else f"/api2/json{path}") + (
            f"?{form}" if form and method in {"GET", "DELETE"} else ""
        )
        body = form if method in {"POST", "PUT"} else None
        kind = {"Content-Type": "application/x-www-form-urlencoded"} if body else {}
        try:
            connection.request(method, target, body, {NODE_HEADER: self.node, **kind, **headers})
            reply = connection.getresponse()
            content = reply.read()
        except OSError as error:
            raise Refused("the lab does not answer") from error
        finally:
            connection.close()
        payload = json.loads(content) if content else {}
        if reply.status >= 400:
            raise ApiError(reply.reason, reply.status, payload.get("errors") or {})
        return payload.get("data")


class TaskFailed(Refused):
    """A task failed; ``output`` is its log so far."""

    def __init__(self, text: str, output: list[str]) -> None:
        """Store the exit status and the log."""
        self.output = output
        super().__init__(text)
