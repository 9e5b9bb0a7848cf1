"""Check ports and pages from this node, or from inside a container's network.

``python -m nanny_ops.machine.procedure.network_probe`` reads a JSON list of checks from stdin and prints a list with
the result of each.
"""

import html
import http.client
import json
import re
import select
import socket
import ssl
import sys
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict, dataclass
from enum import StrEnum
from typing import NamedTuple
from urllib.parse import urlsplit

from nanny_ops.diagnosis import profile
from nanny_ops.diagnosis.page_flaws import FLAWS, HEAD, USER_AGENT, flaw_of
from nanny_ops.machine.procedure import setup_page
from nanny_ops.protocol.text.example_address import WHY, is_example
from nanny_ops.protocol.text.redaction import masked

#: Maximum number of bytes of a page to search.
CAP = 1024 * 1024
#: Characters of a page's text that are kept as evidence.
EXCERPT = 300
#: Bytes that are read of a page of the health check, and such pages that are fetched at once.
BEGINNING, AT_ONCE = 2 * HEAD, 4
#: Seconds for which an unknown server may speak first; a web server never does.
GREETING_SECONDS = 1.0
_MARKUP = re.compile(r"<(script|style)\b.*?(</\1>|\Z)|<[^<>]*(>|\Z)", re.DOTALL | re.IGNORECASE)


class Failure(StrEnum):
    """Why a page has no answer, where that says what to try next."""

    REFUSED = "refused"
    #: The server has ended the connection or sent something else, as one for TLS does.
    CLOSED = "closed"
    GREETED = "greeted"


class Checked(NamedTuple):
    """An error message, which is empty if the check passed, and the row and the text of a page that was requested."""

    problem: str
    page: str = ""
    text: str = ""
    #: Of a page of the health check: where it redirects to, whether it is a setup page, and a :class:`Failure`.
    location: str = ""
    is_setup: bool = False
    failure: str = ""


@dataclass(frozen=True, kw_only=True)
class NetworkCheck:
    """A check of a page, or of a port if ``url`` is empty; see :class:`nanny_ops.protocol.probe.Probe`."""

    seconds: int
    url: str = ""
    status: int = 0
    body: str = ""
    host: str = ""
    port: int = 0
    #: The address at which the server of ``url`` is asked, whatever its name resolves to; the row then names a flaw.
    address: str = ""
    #: Whether the request is left out if that server speaks first.
    listens_first: bool = False

    def __call__(self) -> Checked:
        """Run the check."""
        if self.address:
            return ask_at(self.address, self.url, self.seconds, listens_first=self.listens_first)
        if self.url:
            return check_page(self.url, self.status, self.seconds, self.body)
        return Checked(check_port(self.host, self.port, self.seconds))


def check_port(host: str, port: int, seconds: float) -> str:
    """Connect to a port and return an error message, empty on success."""
    try:
        _refuse_examples(host, port)
        with socket.create_connection((host, port), timeout=seconds):
            return ""
    except OSError as error:
        return f"{host} port {port}: {error.strerror or error}."


def check_page(url: str, status: int, seconds: float, contains: str = "") -> Checked:
    """Fetch a page and check that it is as expected; a ``status`` of 0 accepts any below 400.

    Redirects are not followed. Certificates are not verified, since many targets have self-signed ones.
    """
    until = time.monotonic() + seconds
    parts = urlsplit(url)
    try:
        _refuse_examples(parts.hostname or "", parts.port or 0)
        connection = _connect(parts.scheme, parts.hostname or "", parts.port, seconds)
        try:
            connection.request("GET", (parts.path or "/") + (f"?{parts.query}" if parts.query else ""))
            answer = connection.getresponse()
            body = _read(answer, until) if contains else b""
        finally:
            connection.close()
    except (OSError, ValueError, http.client.HTTPException) as error:
        return Checked(f"{url}: {str(error)[:200] or type(error).__name__}.", profile.page(url, None, "").row)
    row = profile.page(url, answer.status, answer.getheader("Content-Type", "")).row
    if (status and answer.status != status) or (not status and answer.status >= 400):
        return Checked(f"{url} answered {answer.status}.", row)
    return Checked("" if contains.encode() in body else f"{url} does not contain the expected text.", row)


def ask_at(address: str, url: str, seconds: float, *, listens_first: bool = False) -> Checked:
    """Send the request for a URL to an address; the row has the answer's status, type and flaw."""
    until, parts = time.monotonic() + seconds, urlsplit(url)
    unanswered = profile.page(url, None, "").row
    try:
        _refuse_examples(address, 0)
        port = parts.port or (443 if parts.scheme == "https" else 80)
        connection = http.client.HTTPConnection(parts.hostname or "", port, timeout=seconds)
        try:
            connection.sock = socket.create_connection((address, port), timeout=seconds)
            if listens_first and select.select([connection.sock], [], [], GREETING_SECONDS)[0]:
                return Checked(f"{url}: the server speaks first.", unanswered, failure=Failure.GREETED)
            if parts.scheme == "https":
                connection.sock = _unverified().wrap_socket(connection.sock, server_hostname=parts.hostname)
            headers = {"Host": parts.netloc, "User-Agent": USER_AGENT, "Accept": "*/*"}
            connection.request("GET", (parts.path or "/") + (f"?{parts.query}" if parts.query else ""), headers=headers)
            with connection.getresponse() as answer:
                body = _beginning(answer, until)
        finally:
            connection.close()
    except (OSError, ValueError, http.client.HTTPException) as error:
        return Checked(f"{url}: {str(error)[:200] or type(error).__name__}.", unanswered, failure=_failure(error))
    flaw = flaw_of(answer.status, body[:HEAD])
    return Checked(
        problem="",
        page=profile.page(url, answer.status, answer.getheader("Content-Type", ""), flaw).row,
        text=excerpt(body),
        location=answer.getheader("Location", "")[:2000] if answer.status // 100 == 3 else "",
        is_setup=answer.status == http.client.OK and setup_page.is_content(body),
    )


def _failure(error: Exception) -> str:
    if isinstance(error, ConnectionRefusedError):
        return Failure.REFUSED
    return Failure.CLOSED if isinstance(error, ConnectionError | http.client.HTTPException) else ""


def excerpt(body: str) -> str:
    """Return the first words that a page shows, or those around a program's error; none of a program's source."""
    if "<?php" in body or "\0" in body:
        return ""
    text = " ".join(html.unescape(_MARKUP.sub(" ", body[:HEAD].replace("</b>:", ":"))).split())
    error = FLAWS["error"].search(text)
    return masked(text[error.start() if error else 0 :].encode())[:EXCERPT].decode("utf-8", "ignore")


def _beginning(answer: http.client.HTTPResponse, until: float) -> str:
    """Return the beginning of a page, which may be a stream without an end.

    Raises OSError or HTTPException only if the status is 200 and nothing follows; another status has said enough.
    """
    if answer.status // 100 == 3:
        return ""
    body = b""
    try:
        while len(body) < BEGINNING and (chunk := answer.read1(BEGINNING - len(body))):
            body += chunk
            if answer.status != http.client.OK or time.monotonic() >= until:
                break
    except (OSError, http.client.HTTPException):
        if answer.status == http.client.OK and not body:
            raise
    return body.decode("utf-8", "replace")


def _refuse_examples(host: str, port: int) -> None:
    """Raise OSError if a host has no address, or one reserved for documentation as lab machines have."""
    for *_, place in socket.getaddrinfo(host, port, type=socket.SOCK_STREAM):
        if is_example(str(place[0])):
            raise ConnectionRefusedError(f"{place[0]} {WHY}")


def _connect(scheme: str, host: str, port: int | None, seconds: float) -> http.client.HTTPConnection:
    if scheme == "http":
        return http.client.HTTPConnection(host, port, timeout=seconds)
    if scheme != "https":
        raise ValueError("only http and https are supported")
    return http.client.HTTPSConnection(host, port, timeout=seconds, context=_unverified())


def _unverified() -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    return context


def _read(answer: http.client.HTTPResponse, until: float) -> bytes:
    body = b""
    while len(body) < CAP and time.monotonic() < until and (chunk := answer.read(65536)):
        body += chunk
    return body


def run_all(checks: Sequence[NetworkCheck]) -> list[Checked]:
    """Run checks, and return their results in the same order; a proxy may have dozens of pages."""
    with ThreadPoolExecutor(AT_ONCE if all(check.address for check in checks) else 1) as pool:
        return list(pool.map(NetworkCheck.__call__, checks))


def encode(checks: Sequence[NetworkCheck]) -> bytes:
    """Encode checks as the program's input."""
    return json.dumps([asdict(check) for check in checks]).encode()


def decode(output: bytes, count: int) -> list[Checked] | None:
    """Decode the program's output; return None unless it holds one result for each check."""
    try:
        results = [Checked._make(fields) for fields in json.loads(output)]
    except (ValueError, TypeError):
        return None
    return results if len(results) == count else None


def main() -> int:
    """Run the checks given on stdin, print the result of each, and return the exit code."""
    json.dump(run_all([NetworkCheck(**check) for check in json.load(sys.stdin)]), sys.stdout)
    return 0


if __name__ == "__main__":
    sys.exit(main())
