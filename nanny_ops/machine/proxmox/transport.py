"""An HTTPS session for proxmoxer, based on urllib3, and parallel calls over its connections.

urllib3 costs half as much as requests and allows what is needed here: one TLS context for all connections, pinned
certificates, no redirects, no settings from the environment, and a deadline for response bodies.
"""

import hashlib
import ssl
import threading
import time
from collections.abc import Callable, Hashable, Mapping
from concurrent.futures import ThreadPoolExecutor, wait
from dataclasses import dataclass
from math import ceil
from typing import Any, TypeVar
from urllib.parse import urlencode, urlsplit

import msgspec
import urllib3
from urllib3.exceptions import ConnectTimeoutError, HTTPError, NewConnectionError, ProtocolError
from urllib3.exceptions import SSLError as TlsError
from urllib3.exceptions import TimeoutError as Late

from nanny_ops.errors import ProxmoxError, ProxmoxUnreachable
from nanny_ops.machine.proxmox.certificate import Check, Trust, is_refusal

#: Maximum size of a response in bytes; a thousand guests need less than half a MiB.
CAP = 32 * 1024 * 1024
CHUNK_SIZE = 256 * 1024
#: Maximum number of connections; a node has only three workers, which also serve its users.
CONNECTIONS = 16
#: Time limit of a whole body as a multiple of the timeout for a piece of it.
BODY_TIMEOUT_FACTOR = 3
#: Calls per thread; a few calls are cheaper one after the other over a single connection.
CALLS_PER_THREAD = 4

Key = TypeVar("Key", bound=Hashable)


@dataclass(frozen=True)
class Response:
    """A response as proxmoxer expects it."""

    status_code: int
    reason: str
    content: bytes

    @property
    def text(self) -> str:
        """Return the body as text."""
        return self.content.decode("utf-8", "replace")


class Serializer:
    """Extract the data of a response for proxmoxer."""

    def __init__(self, place: str) -> None:
        """Store the server's name for messages."""
        self._place = place

    def loads(self, answer: Response) -> Any:
        """Return the data. Raises ProxmoxUnreachable if the body is not JSON of the API."""
        try:
            return msgspec.json.decode(answer.content)["data"]
        except (msgspec.DecodeError, UnicodeDecodeError, KeyError, TypeError, IndexError):
            pass
        if answer.content.lstrip()[:1] == b"{":
            raise ProxmoxUnreachable(
                f"{self._place} sent an incomplete response; the request is repeated in the next cycle."
            )
        raise ProxmoxUnreachable(f"The server at {self._place} is not the Proxmox VE API.")

    def loads_errors(self, answer: Response) -> Any:
        """Return the errors of single parameters, None if there are none."""
        try:
            return msgspec.json.decode(answer.content).get("errors")
        except (msgspec.DecodeError, UnicodeDecodeError, AttributeError):
            return None


class Transport:
    """A thread-safe pool of connections to one server."""

    def __init__(
        self,
        host: str,
        port: int,
        *,
        headers: Mapping[str, str],
        trust: Trust,
        timeout: float = 10.0,
        tick: Callable[[], float] = time.monotonic,
    ) -> None:
        """Prepare a pool without a request; ``timeout`` in seconds for the connection and each wait.

        Raises ProxmoxUnreachable if there is no way to verify certificates.
        """
        self.place, self._host, self._port = f"{host}:{port}", host.strip("[]"), port
        self._timeout, self._tick = timeout, tick
        #: SHA-256 of the server's last certificate in hex; empty before the first response.
        self.peer = ""
        self._headers, self._trust, self._check = dict(headers), trust, trust.checks()[0]
        self._lock, self._pool = threading.Lock(), self._connect(self._check)

    def close_idle(self) -> None:
        """Close idle connections, which pveproxy would close after five seconds anyway."""
        self._use(self._check, self._connect(self._check))

    def request(
        self, method: str, url: str, data: Mapping[str, Any] | None = None, params: Mapping[str, Any] | None = None
    ) -> Response:
        """Send a request; repeat a GET once if its connection was closed. Raises ProxmoxUnreachable."""
        target = urlsplit(url).path + ("?" + _form(params) if params else "")
        body = _form(data) if data else None
        try:
            return self._deliver(method, target, body)
        except ProtocolError as error:
            if method != "GET":
                raise self._to_error(error) from None
        except HTTPError as error:
            raise self._to_error(error) from None
        try:
            return self._deliver(method, target, body)
        except HTTPError as error:
            raise self._to_error(error) from None

    def _connect(self, check: Check) -> urllib3.HTTPSConnectionPool:
        wait = urllib3.Timeout(connect=self._timeout, read=self._timeout)
        pinned: dict[str, Any] = {}
        if check.fingerprint:
            pinned = {"assert_fingerprint": check.fingerprint, "assert_hostname": False}
        return urllib3.HTTPSConnectionPool(
            self._host,
            self._port,
            maxsize=CONNECTIONS,
            block=True,
            timeout=wait,
            retries=False,
            ssl_context=check.context,
            **pinned,
        )

    def _use(self, check: Check, pool: urllib3.HTTPSConnectionPool) -> None:
        with self._lock:
            used, self._pool, self._check = self._pool, pool, check
        used.close()

    def _deliver(self, method: str, target: str, body: str | None) -> Response:
        """Send a request; if the certificate is rejected, read the trusted ones again and retry."""
        try:
            return self._send(self._pool, method, target, body)
        except TlsError as error:
            if not is_refusal(error):
                raise
            refused = error
        for check in self._trust.checks():
            pool = self._connect(check)
            try:
                answer = self._send(pool, method, target, body)
            except TlsError as error:
                pool.close()
                if not is_refusal(error):
                    raise
                refused = error
            else:
                self._use(check, pool)
                return answer
        raise refused

    def _send(self, pool: urllib3.HTTPSConnectionPool, method: str, target: str, body: str | None) -> Response:
        headers = self._headers
        if body is not None:
            headers = {**headers, "Content-Type": "application/x-www-form-urlencoded"}
        with pool.urlopen(
            method, target, body=body, headers=headers, redirect=False, preload_content=False
        ) as response:
            self.peer = _digest(response) or self.peer
            if 300 <= response.status < 400:
                raise ProxmoxUnreachable(f"{self.place} redirects to another address; set pve_url to the API itself.")
            return Response(response.status, response.reason or "", self._read(response))

    def _read(self, response: urllib3.BaseHTTPResponse) -> bytes:
        until, chunks, size = self._tick() + BODY_TIMEOUT_FACTOR * self._timeout, [], 0
        while chunk := response.read(CHUNK_SIZE):
            chunks.append(chunk)
            size += len(chunk)
            if size > CAP:
                raise ProxmoxUnreachable(f"{self.place} sent more than {CAP >> 20} MiB in one response.")
            if self._tick() > until:
                raise ProxmoxUnreachable(f"{self.place} did not complete its response in time.")
        return b"".join(chunks)

    def _to_error(self, error: HTTPError) -> ProxmoxUnreachable:
        """Convert an error to a message that says what to do."""
        if isinstance(error, TlsError):
            return ProxmoxUnreachable(self._trust.explain(error, self.place))
        if isinstance(error, NewConnectionError):
            return ProxmoxUnreachable(
                f"{self.place} cannot be reached; check the address, the port (8006) and that pveproxy is running."
            )
        if isinstance(error, ConnectTimeoutError):
            return ProxmoxUnreachable(
                f"{self.place} did not respond in time; check that the node is up and the address is right."
            )
        if isinstance(error, Late):
            return ProxmoxUnreachable(
                f"{self.place} accepted the request, but did not respond in time; the node may be overloaded."
            )
        return ProxmoxUnreachable(f"{self.place} closed the connection before its response was complete.")


def _digest(response: urllib3.BaseHTTPResponse) -> str:
    sock = getattr(response.connection, "sock", None)
    raw = sock.getpeercert(binary_form=True) if isinstance(sock, ssl.SSLSocket) else None
    return hashlib.sha256(raw).hexdigest() if raw else ""


def _form(values: Mapping[str, Any]) -> str:
    plain = {key: int(value) if isinstance(value, bool) else value for key, value in values.items()}
    return urlencode(plain, doseq=True)


def gather(
    calls: Mapping[Key, Callable[[], Any]],
    until: float,
    *,
    workers: int = 0,
    tick: Callable[[], float] = time.monotonic,
) -> dict[Key, Any]:
    """Return each call's result, or the ProxmoxError that it raised; ``until`` is the deadline by ``tick``.

    The result of an unfinished call is ProxmoxUnreachable. Its thread cannot be stopped, but it ends at the latest with
    the client's own timeout and starts no further call.
    """
    if not calls:
        return {}
    workers = min(workers or ceil(len(calls) / CALLS_PER_THREAD), len(calls), CONNECTIONS)
    threads = ThreadPoolExecutor(workers, "proxmox")
    try:
        futures = {key: threads.submit(call) for key, call in calls.items()}
        wait(futures.values(), timeout=max(0.0, until - tick()))
        results: dict[Key, Any] = {}
        for key, future in futures.items():
            error = future.exception() if future.done() else ProxmoxUnreachable("The cycle's time limit was reached.")
            if error is not None and not isinstance(error, ProxmoxError):
                raise error
            results[key] = future.result() if error is None else error
        return results
    finally:
        threads.shutdown(wait=False, cancel_futures=True)
