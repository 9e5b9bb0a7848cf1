"""Hold short exchanges with the servers of the network in which this program runs; it knows no protocol.

Its argument is a JSON list of :class:`Exchange`, and it prints one of :class:`Result`. A virtual machine gets this text
as an argument for its own Python, so it is short, imports only the standard library, and runs on Python 3.8. Bytes are
text in Latin-1.
"""

from __future__ import annotations

import contextlib
import json
import re
import socket
import ssl
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

#: Seconds for a step and for a whole exchange; postscreen and Exim take 5 or 6 before they greet.
STEP_SECONDS, SECONDS = 10, 25
#: Bytes that are read of a reply, and that are reported of it.
MAX_REPLY, MAX_SAID = 16_384, 600


class Step(NamedTuple):
    """What is sent, and the pattern of a good reply; a reply that only matches ``end`` is complete and bad."""

    name: str
    send: str
    good: str
    end: str = ""
    #: The step is left out unless the replies so far have this pattern.
    offer: str = ""
    starts_tls: bool = False


class Exchange(NamedTuple):
    """A connection and its steps; it ends after a bad first step, and otherwise with ``goodbye``."""

    address: str
    port: int
    steps: list[Step]
    goodbye: str = ""
    is_udp: bool = False
    is_tls: bool = False
    server_name: str = ""


class Result(NamedTuple):
    """For each step that was reached its name, a problem that is empty if it passed, and the server's words."""

    steps: list[tuple[str, str, str]]
    certificate: str = ""


class Client:
    """One exchange in progress."""

    def __init__(self, exchange: Exchange, connection: socket.socket) -> None:
        """Begin with a socket that is not connected."""
        self.exchange, self.connection = exchange, connection
        self.until = time.monotonic() + SECONDS
        self.steps: list[tuple[str, str, str]] = []
        self.certificate = self.heard = self.unread = ""

    def hold(self) -> None:
        """Take all steps. A step that breaks the connection is the last."""
        exchange = self.exchange
        name = exchange.steps[0].name if exchange.steps else "accepts connections"
        try:
            self.connection.settimeout(STEP_SECONDS)
            self.connection.connect((exchange.address, exchange.port))
            if exchange.is_tls:
                self.start_tls()
            for step in exchange.steps:
                name = step.name
                self.take(step)
                if self.steps[0][1]:
                    break
            if not exchange.steps:
                self.steps.append((name, "", ""))
        except socket.timeout:  # noqa: UP041  it is TimeoutError only from Python 3.10
            self.steps.append((name, "it gives no answer in time", self.unread[:MAX_SAID]))
        except (OSError, ValueError) as error:  # the latter for a server name that is none
            why = getattr(error, "reason", "") or getattr(error, "strerror", "") or error
            self.steps.append((name, f"the connection fails ({str(why).lower()[:100]})", self.unread[:MAX_SAID]))
        else:
            self.leave()

    def take(self, step: Step) -> None:
        """Send a request and read its reply."""
        if not re.search(step.offer, self.heard):
            self.steps.append((step.name, "it does not offer that", ""))
            return
        if step.send:
            self.connection.sendall(step.send.encode("latin-1"))
        until = min(self.until, time.monotonic() + STEP_SECONDS)
        while not (match := re.search(step.good, self.unread)):
            if len(self.unread) >= MAX_REPLY or (step.end and re.search(step.end, self.unread)):
                self.steps.append((step.name, "it refuses", self.unread[:MAX_SAID]))
                self.unread = ""
                return
            if (left := until - time.monotonic()) <= 0:
                raise socket.timeout  # noqa: UP041
            self.connection.settimeout(left)
            if not (data := self.connection.recv(MAX_REPLY)):
                raise OSError(0, "closed by the server")
            self.unread += data.decode("latin-1")
        said = self.unread[: match.end()]
        self.heard += said
        self.unread = "" if self.exchange.is_udp else self.unread[match.end() :]
        if step.starts_tls:
            self.start_tls()
        self.steps.append((step.name, "", said[:MAX_SAID]))

    def start_tls(self) -> None:
        """Shake hands; the certificate is compared with the one before the patch, not verified."""
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
        name = self.exchange.server_name.encode("idna")  # wrap_socket would leave its socket open if this fails
        secured = context.wrap_socket(self.connection, server_hostname=name or None)
        self.connection = secured
        self.certificate = ssl.DER_cert_to_PEM_cert(secured.getpeercert(binary_form=True) or b"")[:MAX_REPLY]

    def leave(self) -> None:
        """End as the protocol has it, since servers and their guards count a connection that is just dropped."""
        with contextlib.suppress(OSError):
            self.connection.settimeout(1)
            if self.exchange.goodbye:
                self.connection.sendall(self.exchange.goodbye.encode("latin-1"))
                self.connection.recv(MAX_REPLY)
            if isinstance(self.connection, ssl.SSLSocket):
                self.connection.unwrap()


def hold(exchange: Exchange) -> Result:
    """Hold an exchange; the result has no steps if the address is not one of this machine."""
    family = socket.AF_INET6 if ":" in exchange.address else socket.AF_INET
    if not _is_own(family, exchange.address):
        return Result([])
    client = Client(exchange, socket.socket(family, socket.SOCK_DGRAM if exchange.is_udp else socket.SOCK_STREAM))
    try:
        client.hold()
    finally:
        client.connection.close()
    return Result(client.steps, client.certificate)


def _is_own(family: int, address: str) -> bool:
    """Ask the routing table, which sends nothing; a standby server may listen on the address of the active one."""
    try:
        with socket.socket(family, socket.SOCK_DGRAM) as route:
            route.connect((address, 9))
            return address.startswith("127.") or route.getsockname()[0] == route.getpeername()[0]
    except OSError:
        return False


def main(text: str) -> None:
    """Hold all exchanges side by side, and print their results."""
    listed = [Exchange(*values) for values in json.loads(text)]
    exchanges = [one._replace(steps=[Step._make(values) for values in one.steps]) for one in listed]
    with ThreadPoolExecutor(max(1, len(exchanges))) as pool:
        json.dump(list(pool.map(hold, exchanges)), sys.stdout)


if __name__ == "__main__":
    main(sys.argv[1])
