"""The ports of a sealed guest. It has no network, so a port on loopback stands for each while it is asked."""

import contextlib
import socket
import threading
from collections.abc import Iterator
from dataclasses import replace
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, HTTPServer
from urllib.parse import urlsplit

from nanny_ops.lab.guests.simulated import SimulatedGuest
from nanny_ops.machine.procedure.health.asking import client
from nanny_ops.machine.procedure.network_probe import Checked, NetworkCheck

LOOPBACK = "127.0.0.1"


def check(guest: SimulatedGuest, wanted: NetworkCheck) -> Checked:
    """Run the check of a page or a port as if in the guest's network."""
    url = urlsplit(wanted.url)
    port = wanted.port or url.port or 80
    with _forwarded(guest, port) as outer:
        if not wanted.url:
            return Checked(replace(wanted, host=LOOPBACK, port=outer)().problem.replace(str(outer), str(port)))
        outer_url = url._replace(netloc=f"{LOOPBACK}:{outer}").geturl()
        result = replace(wanted, url=outer_url, address=wanted.address and LOOPBACK)()
    return result._replace(
        problem=result.problem.replace(outer_url, wanted.url), page=result.page.replace(outer_url, wanted.url)
    )


def hold(guest: SimulatedGuest, exchange: client.Exchange) -> client.Result:
    """Hold an exchange with a server as if in the guest's network."""
    with _forwarded(guest, exchange.port) as outer:
        return client.hold(exchange._replace(address=LOOPBACK, port=outer))


@contextlib.contextmanager
def _forwarded(guest: SimulatedGuest, port: int) -> Iterator[int]:
    """Yield a port of this host that answers as the guest's ``simulated-server``, and refuses if none runs."""
    record = guest.rootfs / f"proc/{port}/document"
    if not record.exists():
        with socket.socket() as closed:
            closed.bind((LOOPBACK, 0))
            yield closed.getsockname()[1]
        return
    document = guest.rootfs / record.read_text()

    class Page(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            if document.exists():
                self.send_response(HTTPStatus.OK)
                self.send_header("Content-Type", "text/html")
                self.end_headers()
                self.wfile.write(document.read_bytes())
            else:  # an application without its data takes itself for newly installed
                self.send_response(HTTPStatus.FOUND)
                self.send_header("Location", "/setup")
                self.end_headers()

        def log_message(self, *_line: object) -> None:
            """Keep requests off the screen."""

    with HTTPServer((LOOPBACK, 0), Page) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield server.server_port
        finally:
            server.shutdown()
