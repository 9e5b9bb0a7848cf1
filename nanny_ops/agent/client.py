"""The agent's HTTP client for the control plane, and its TLS context."""

import asyncio
import contextlib
import hashlib
import hmac
import logging
import os
import ssl
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any, BinaryIO, Protocol, TypeVar
from urllib.parse import urlsplit

import httpx
import msgspec

from nanny_ops.agent import backoff
from nanny_ops.agent.settings import is_loopback
from nanny_ops.errors import AgentRevoked, ForeignHost, IdentityRefused, RateLimited, Rejected, TooLarge, Unreachable
from nanny_ops.machine.system import ca_file as authorities
from nanny_ops.protocol.agents.realtime import SILENCE
from nanny_ops.protocol.text import intermediary
from nanny_ops.protocol.text.redaction import masked_json, masked_piece

log = logging.getLogger(__name__)
Sleep = Callable[[float], Awaitable[None]]
T = TypeVar("T")
#: Maximum size of a response in bytes.
MAX_RESPONSE_BYTES = 8 * 1024 * 1024
#: Connect, read and write timeouts of one attempt, in seconds.
CONNECT, CHUNK_SIZE = 10.0, 30.0
#: Total timeout of one attempt in seconds; enough to upload 32 MiB over a slow link.
TRY_DEADLINE = 300.0
#: Seconds for which an idle connection is used again: longer than between two readings, and shorter than balancers
#: (60 or more) and the control plane (150) keep it, since a request is lost if its connection is closed meanwhile.
KEEP_ALIVE = 50.0
#: Fields with encoded data, which masking would corrupt. Their texts are masked before they are encoded.
_OPAQUE = frozenset({"baseline", "messages"})


class TokenSource(Protocol):
    """Where the access token comes from."""

    async def access(self) -> str:
        """Return an access token that should be valid."""

    async def renew(self, stale: str) -> str:
        """Return a token other than ``stale``, asking the control plane for it once."""


@dataclass(frozen=True)
class Part:
    """One part of a multipart body; a path is streamed from disk, an absent file is empty, and a record is JSON."""

    name: str
    content: object
    type: str
    filename: str = ""
    #: Maximum number of bytes to send from a file; 0 means all.
    cap: int = 0


@dataclass(frozen=True)
class Response:
    """A successful response."""

    status: int
    body: bytes

    def read(self, kind: type[T]) -> T:
        """Decode the JSON body. Raises Rejected if it does not match the protocol."""
        try:
            return msgspec.json.decode(self.body, type=kind)
        except (msgspec.MsgspecError, UnicodeDecodeError, RecursionError) as error:
            raise Rejected(f"The control plane's response is invalid: {error}", status=self.status) from error


class ApiClient:
    """Requests with bearer token, one refresh after 401, and bounded retries.

    Once the control plane has refused the agent's identity permanently, ``refused`` is set and nothing is sent any
    more.
    """

    def __init__(
        self,
        url: str,
        *,
        context: ssl.SSLContext | None = None,
        transport: httpx.AsyncBaseTransport | None = None,
        sleep: Sleep = asyncio.sleep,
        random: backoff.Random,
        agent: str = "nanny-agent",
    ) -> None:
        """Create a client for the control plane's URL; ``transport`` replaces the network in tests."""
        self.url = url.rstrip("/")
        self.tokens: TokenSource | None = None
        #: The IP address that gets the requests instead of the URL's host; the certificate must still be for that host.
        self.address = ""
        self.refused = asyncio.Event()
        #: Set by the first successful authenticated request.
        self.connected = asyncio.Event()
        self._sleep, self._random = sleep, random
        loopback = is_loopback(urlsplit(self.url).hostname or "")
        self._http = httpx.AsyncClient(
            transport=transport,
            verify=context if context is not None else False,
            timeout=httpx.Timeout(CHUNK_SIZE, connect=CONNECT),
            limits=httpx.Limits(max_connections=8, max_keepalive_connections=4, keepalive_expiry=KEEP_ALIVE),
            follow_redirects=False,
            trust_env=not loopback,
            headers={"User-Agent": agent},
        )

    async def close(self) -> None:
        """Close all connections."""
        await self._http.aclose()

    def resolve(self, address: str) -> str:
        """Return the absolute URL of a resource on this control plane. Raises ForeignHost."""
        if any(sign <= " " or sign in "\\\x7f" for sign in address):
            raise ForeignHost(f"The address {address!r} is malformed.")
        try:
            parts, own = urlsplit(address), urlsplit(self.url)
            if parts.scheme or parts.netloc:
                if _origin(address) != _origin(self.url) or parts.username is not None:
                    raise ForeignHost(f"{address} is not on {own.scheme}://{own.netloc}.")
                return address
        except ValueError as error:
            raise ForeignHost(f"The address {address!r} is malformed: {error}.") from error
        return self.url + "/" + address.lstrip("/")

    async def request(
        self,
        method: str,
        path: str,
        *,
        body: object = None,
        parts: list[Part] | None = None,
        auth: bool = True,
        tries: int = backoff.TRIES,
        waits: bool = True,
    ) -> Response:
        """Send one request and return its 2xx response.

        ``body`` is sent as JSON, ``parts`` as multipart. Secrets are masked in both, except in a request without
        ``auth``, which presents a credential. Waits and retries after a 429 unless ``waits`` is false.
        Raises Unreachable after the last attempt and for a redirect or a page, Rejected for any other status,
        AgentRevoked, RateLimited with ``retry_after``.
        """
        url, failure = self.resolve(path), Unreachable()
        content = None if body is None else _masked_record(body) if auth else msgspec.json.encode(body)
        for attempt in range(tries):
            wait: float | None = None
            try:
                status, headers, answer = await self._authorised(method, url, content, parts, auth=auth)
            except (httpx.HTTPError, TimeoutError, ssl.SSLError, OSError) as error:
                failure = Unreachable(f"{method} {path}: {_describe_error(error)}")
                failure.__cause__ = error
            else:
                _refuse_foreign(method, path, status, headers, answer)
                if 200 <= status < 300:
                    if auth:
                        self.connected.set()
                    return Response(status, answer)
                wait = backoff.retry_after(headers)
                refusal = self._to_error(method, path, status, headers, answer, wait)
                if not backoff.is_retryable(status):
                    raise refusal
                if status == RateLimited.status and not waits:
                    raise RateLimited(refusal.message, retry_after=backoff.STREAM_CAP if wait is None else wait)
                failure = Unreachable(refusal.message, status=status)
            if attempt + 1 < tries:
                pause = backoff.delay(attempt, self._random) if wait is None else wait
                log.info("event=retry try=%d wait=%.1f reason=%r", attempt + 1, pause, failure.message)
                await self._sleep(pause)
        raise failure

    async def answers_at(self, address: str) -> bool:
        """Return whether a server with the control plane's certificate answers at an address; it gets no token.

        An empty address stands for the URL's own host.
        """
        try:
            async with asyncio.timeout(CONNECT), self._send("GET", self.resolve("/health"), address, {}):
                return True
        except (httpx.HTTPError, OSError):  # includes timeouts and TLS errors
            return False

    def _send(
        self, method: str, url: str, address: str, headers: Mapping[str, str], **options: Any
    ) -> contextlib.AbstractAsyncContextManager[httpx.Response]:
        if not address:
            return self._http.stream(method, url, headers=headers, **options)
        named = httpx.URL(url)
        return self._http.stream(
            method,
            named.copy_with(host=address),
            headers={**headers, "Host": named.netloc.decode()},
            extensions={"sni_hostname": named.host},
            **options,
        )

    @contextlib.asynccontextmanager
    async def stream(self, path: str, headers: Mapping[str, str]) -> AsyncIterator[AsyncIterator[bytes]]:
        """Open a streaming response and yield its bytes; times out after 45 s without data.

        Raises Unreachable, Rejected.
        """
        try:
            async with self._open(path, headers) as response:
                if response.status_code != 200:
                    raise await self._stream_error(path, response)
                yield response.aiter_bytes()
        except (httpx.HTTPError, httpx.StreamError, ssl.SSLError) as error:
            raise Unreachable(f"GET {path}: {_describe_error(error)}") from error

    @contextlib.asynccontextmanager
    async def download(self, path: str, begin: int) -> AsyncIterator[tuple[int, AsyncIterator[bytes]]]:
        """Open a download at a byte offset; yield its status (200 or 206) and its bytes.

        Times out after 45 s without data. Raises Unreachable, Rejected, ForeignHost.
        """
        headers = {"Accept": "application/x-tar", **({"Range": f"bytes={begin}-"} if begin else {})}
        try:
            async with self._open(path, headers) as response:
                if response.status_code not in {200, 206}:
                    raise await self._stream_error(path, response)
                yield response.status_code, response.aiter_bytes()
        except (httpx.HTTPError, httpx.StreamError, ssl.SSLError) as error:
            raise Unreachable(f"GET {path}: {_describe_error(error)}") from error

    @contextlib.asynccontextmanager
    async def _open(self, path: str, headers: Mapping[str, str]) -> AsyncIterator[httpx.Response]:
        token = await self._token()
        for second in (False, True):
            sent = {"Accept": "text/event-stream", **headers, "Accept-Encoding": "identity", **_bearer(token)}
            timeout = httpx.Timeout(CHUNK_SIZE, connect=CONNECT, read=SILENCE)
            async with self._send("GET", self.resolve(path), self.address, sent, timeout=timeout) as response:
                _refuse_foreign("GET", path, response.status_code, response.headers)
                if response.status_code != 401 or second or self.tokens is None:
                    yield response
                    return
            token = await self._renew(token)

    async def _stream_error(self, path: str, response: httpx.Response) -> Rejected | AgentRevoked:
        wait = backoff.retry_after(response.headers)
        return self._to_error("GET", path, response.status_code, response.headers, await _body(response), wait)

    async def _renew(self, stale: str) -> str:
        if self.tokens is None:
            return stale
        try:
            return await self.tokens.renew(stale)
        except IdentityRefused:
            self.refused.set()
            raise

    async def _token(self) -> str:
        if self.refused.is_set():
            raise AgentRevoked
        try:
            return await self.tokens.access() if self.tokens is not None else ""
        except IdentityRefused:
            self.refused.set()
            raise

    async def _authorised(
        self, method: str, url: str, content: bytes | None, parts: list[Part] | None, *, auth: bool
    ) -> tuple[int, Mapping[str, str], bytes]:
        token = await self._token() if auth else ""
        got = await self._send_once(method, url, content, parts, token)
        if got[0] == 401 and auth and self.tokens is not None:
            token = await self._renew(token)
            got = await self._send_once(method, url, content, parts, token)
        return got

    async def _send_once(
        self, method: str, url: str, content: bytes | None, parts: list[Part] | None, token: str
    ) -> tuple[int, Mapping[str, str], bytes]:
        headers = _bearer(token)
        if content is not None:
            headers["Content-Type"] = "application/json"
        with contextlib.ExitStack() as stack:
            files = [_field(part, stack) for part in parts] if parts is not None else None
            async with (
                asyncio.timeout(TRY_DEADLINE),
                self._send(method, url, self.address, headers, content=content, files=files) as response,
            ):
                return response.status_code, response.headers, await _body(response)

    def _to_error(
        self, method: str, path: str, status: int, headers: Mapping[str, str], body: bytes, wait: float | None = None
    ) -> Rejected | AgentRevoked:
        try:
            error_body = msgspec.json.decode(body, type=dict[str, Any])
        except (msgspec.MsgspecError, UnicodeDecodeError, RecursionError):
            error_body = {}
        if not intermediary.is_our_refusal(error_body):
            reason = f"{method} {path}: {intermediary.explain(status, headers, body)}"
            return Rejected(reason, status=status, error="", retry_after=wait)
        code, text = str(error_body.get("error", ""))[:64], str(error_body.get("error_description", ""))[:500]
        if status == 403 and code == AgentRevoked.code:
            self.refused.set()
            return AgentRevoked(text)
        return Rejected(
            f"{method} {path}: {status} {code} {text}".rstrip(), status=status, error=code, retry_after=wait
        )


def _refuse_foreign(method: str, path: str, status: int, headers: Mapping[str, str], body: bytes = b"") -> None:
    """Raise Unreachable for a redirect or a page: the control plane has neither accepted nor refused the request."""
    if intermediary.is_foreign(status, headers):
        raise Unreachable(f"{method} {path}: {intermediary.explain(status, headers, body)}", status=status)


def _origin(url: str) -> tuple[str, str, int | None]:
    parts = urlsplit(url)
    return parts.scheme, (parts.hostname or "").lower(), parts.port or {"http": 80, "https": 443}.get(parts.scheme)


def _bearer(token: str) -> dict[str, str]:
    return {"Authorization": f"Bearer {token}"} if token else {}


def _describe_error(error: BaseException) -> str:
    return f"{type(error).__name__}: {error}".rstrip(": ")


def _masked_record(record: object) -> bytes:
    """Return a record as JSON without secrets. Readings are encoded already; they have no text from inside a guest."""
    is_encoded = isinstance(record, msgspec.Raw)
    return msgspec.json.encode(record if is_encoded else masked_json(msgspec.to_builtins(record), _OPAQUE))


class _MaskedFile:
    """The first ``cap`` bytes of an open file, or all of it, without secrets."""

    def __init__(self, file: BinaryIO, cap: int) -> None:
        size = file.seek(0, os.SEEK_END)
        self._file, self._size, self._offset = file, min(size, cap or size), 0

    def tell(self) -> int:
        return self._offset

    def seek(self, offset: int, whence: int = os.SEEK_SET) -> int:
        self._offset = offset + (self._size if whence == os.SEEK_END else 0)
        return self._offset

    def read(self, size: int) -> bytes:
        chunk = masked_piece(self._file, self._offset, min(size, self._size - self._offset))
        self._offset += len(chunk)
        return chunk


def _field(part: Part, stack: contextlib.ExitStack) -> tuple[str, tuple[str | None, Any, str]]:
    content: object = b""
    if isinstance(part.content, Path):
        with contextlib.suppress(FileNotFoundError):
            content = _MaskedFile(stack.enter_context(part.content.open("rb")), part.cap)
    elif part.content is not None:
        content = _masked_record(part.content)
    return part.name, (part.filename or None, content, part.type)


async def _body(response: httpx.Response) -> bytes:
    chunks, size = [], 0
    async for chunk in response.aiter_bytes():
        size += len(chunk)
        if size > MAX_RESPONSE_BYTES:
            raise TooLarge(f"The control plane's response is larger than {MAX_RESPONSE_BYTES} bytes.")
        chunks.append(chunk)
    return b"".join(chunks)


def make_tls_context(ca_file: str = "", pin_sha256: str = "") -> ssl.SSLContext:
    """Return a client context; with a pin alone the certificate needs no authority. Raises OSError for a bad file."""
    context = authorities.make_context(ca_file)
    # Python 3.13 refuses private CAs without keyUsage, and a node that is upgraded to Debian 13 must not be cut off.
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    if pin_sha256:
        context.sslobject_class = _pinned(pin_sha256.replace(":", "").lower())
        if not ca_file:
            context.check_hostname = False
            context.verify_mode = ssl.CERT_NONE
    return context


def _pinned(pin: str) -> type[ssl.SSLObject]:
    class PinnedObject(ssl.SSLObject):
        """Fails the handshake unless the peer presents the pinned certificate."""

        def do_handshake(self) -> None:
            super().do_handshake()
            fingerprint = hashlib.sha256(self.getpeercert(binary_form=True) or b"").hexdigest()
            if not hmac.compare_digest(fingerprint, pin):
                raise ssl.SSLCertVerificationError(
                    f"the certificate's SHA-256 is {fingerprint}, which is not the pinned one"
                )

    return PinnedObject
