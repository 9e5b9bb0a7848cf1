"""The control plane's API for programs: one method per call, typed answers, named errors."""

from __future__ import annotations

import ipaddress
import random
import ssl
import sys
import time
from collections.abc import Callable, Iterator, Mapping
from functools import partial
from types import TracebackType
from typing import IO, Any
from urllib.parse import urlsplit

import httpx

from nanny_ops import __version__
from nanny_ops.client.agent import AgentCalls
from nanny_ops.client.api_error import MAX_WAIT, is_answer, refusal, wait_of
from nanny_ops.client.authority import context
from nanny_ops.client.call import PAGE
from nanny_ops.client.connection_error import diagnosis, misunderstood
from nanny_ops.client.cve import CveCalls
from nanny_ops.client.downgrade import DowngradeCalls
from nanny_ops.client.enrollment import EnrollmentCalls
from nanny_ops.client.finding import FindingCalls
from nanny_ops.client.fleet import FleetCalls
from nanny_ops.client.investigation import InvestigationCalls
from nanny_ops.client.loss import LossCalls
from nanny_ops.client.maintenance import MaintenanceCalls
from nanny_ops.client.notification import NotificationCalls
from nanny_ops.client.order import OrderCalls
from nanny_ops.client.patch import PatchCalls
from nanny_ops.client.pause import PauseCalls
from nanny_ops.client.playbook import PlaybookCalls
from nanny_ops.client.reboot import RebootCalls
from nanny_ops.client.release_upgrade import ReleaseUpgradeCalls
from nanny_ops.client.report import ReportCalls
from nanny_ops.client.response import decode
from nanny_ops.client.rollout import RolloutCalls
from nanny_ops.client.run import RunCalls
from nanny_ops.client.schedule import ScheduleCalls
from nanny_ops.client.script import ScriptCalls
from nanny_ops.client.snapshot import SnapshotCalls
from nanny_ops.client.supply import SupplyCalls
from nanny_ops.client.team import TeamCalls
from nanny_ops.client.thread import ThreadCalls
from nanny_ops.client.token import TokenCalls
from nanny_ops.client.tool import ToolCalls
from nanny_ops.client.update import UpdateCalls
from nanny_ops.client.user import UserCalls
from nanny_ops.client.watch import WatchCalls
from nanny_ops.client.window import WindowCalls
from nanny_ops.errors import (
    LoginFailed,
    NannyError,
    RateLimited,
    SettingsError,
    Unauthorized,
    Unavailable,
    Unreachable,
)

#: Connect and read timeouts of one attempt, in seconds.
CONNECT, CHUNK_SIZE = 10.0, 30.0
#: Attempts of an idempotent request, and the longest delay between them in seconds.
TRIES, MAX_PAUSE = 4, 8.0


class Client(
    AgentCalls,
    CveCalls,
    EnrollmentCalls,
    FindingCalls,
    FleetCalls,
    InvestigationCalls,
    LossCalls,
    MaintenanceCalls,
    NotificationCalls,
    OrderCalls,
    PatchCalls,
    PlaybookCalls,
    RebootCalls,
    ReleaseUpgradeCalls,
    DowngradeCalls,
    ReportCalls,
    RolloutCalls,
    RunCalls,
    ScheduleCalls,
    ScriptCalls,
    SnapshotCalls,
    SupplyCalls,
    TeamCalls,
    ThreadCalls,
    TokenCalls,
    ToolCalls,
    UpdateCalls,
    UserCalls,
    PauseCalls,
    WindowCalls,
    WatchCalls,
):
    """An API client for one user. Use it in a ``with`` statement, or call :meth:`close`."""

    def __init__(
        self,
        url: str,
        token: str = "",
        team: str = "",
        *,
        authority: str = "",
        renewal: httpx.Auth | None = None,
        transport: httpx.BaseTransport | None = None,
        sleep: Callable[[float], None] = time.sleep,
        jitter: Callable[[], float] = random.random,
    ) -> None:
        """Create a client for a URL and token; ``transport`` replaces the network. Raises SettingsError for a bad URL.

        ``team`` limits all requests to that team. ``authority`` is the PEM of the control plane's CA, if the system
        does not trust it; ``renewal`` sends the token and renews it.
        """
        self.url = _checked(url)
        self._sleep, self._jitter = sleep, jitter
        loopback = is_loopback(urlsplit(self.url).hostname or "")
        verify: ssl.SSLContext | bool = context(authority) if self.url.startswith("https:") else False
        self._renews = renewal is not None
        self._http = httpx.Client(
            auth=renewal,
            base_url=self.url,
            transport=transport,
            verify=verify,
            timeout=httpx.Timeout(CHUNK_SIZE, connect=CONNECT),
            trust_env=not loopback,
            headers=_headers(token, team),
        )

    def __enter__(self) -> Client:
        """Return itself."""
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        """Close all connections."""
        self.close()

    def close(self) -> None:
        """Close all connections."""
        self._http.close()

    def login(self, email: str, password: str, code: str = "") -> tuple[str, str]:
        """Sign in; return the token and the refresh token.

        ``code`` is that of a second factor. Raises LoginFailed, or its kinds CodeRequired, CodeRefused and
        SecondFactorMissing.
        """
        credentials = {"email": email, "password": password} | ({"code": code} if code else {})
        try:
            answer = self._send("POST", "/api/auth/login", body=credentials)
        except LoginFailed:
            raise
        except Unauthorized as error:
            raise LoginFailed(error.message) from error
        body = self._fields(answer, "access_token", "refresh_token")
        self._http.headers["Authorization"] = f"Bearer {body['access_token']}"
        return body["access_token"], body["refresh_token"]

    def ids(self, place: str, beginning: str = "") -> Iterator[str]:
        """Yield the IDs listed at a path below ``/api``, such as ``patches``.

        Long lists are filtered by the prefix; other lists return all IDs.
        """
        if place == "signing-keys":
            yield from (key.key_id for key in self.signing_keys())
            return
        filters = {"id": beginning, "past": "true" if place == "snapshots" else ""}
        for row in self._every(f"/api/{place}", filters, sys.maxsize):
            yield row["agent_id" if place == "agents" else "id"]

    def rows(self, path: str, limit: int = PAGE, **filters: str) -> Iterator[dict[str, Any]]:
        """Yield the raw rows of an API list."""
        yield from self._every(path, filters, limit)

    def _download(self, path: str, filters: Mapping[str, str]) -> Iterator[bytes]:
        """Yield a response in pieces, as they come. Raises NannyError, also if it ends early."""
        given = {name: value for name, value in filters.items() if value}
        try:
            with self._http.stream("GET", path, params=given) as answer:
                if not answer.is_success or "text/html" in answer.headers.get("content-type", ""):
                    answer.read()
                    raise misunderstood(self.url, answer) or refusal(answer)
                yield from answer.iter_bytes()
        except httpx.TransportError as error:
            raise Unreachable(
                f"The download from {self.url} failed: {str(error) or type(error).__name__}. Try again."
            ) from error

    def _every(self, path: str, filters: Mapping[str, str], limit: int) -> Iterator[dict[str, Any]]:
        given, offset = {name: value for name, value in filters.items() if value}, 0
        while offset < limit:
            query = {**given, "limit": str(min(PAGE, limit - offset)), "offset": str(offset)}
            page = decode(self._send("GET", path, query=query, repeatable=True))
            if isinstance(page, list):  # short lists have no pages
                yield from page[:limit]
                return
            if not isinstance(page, dict) or not page.keys() >= {"items", "total"}:
                raise SettingsError(f"{self.url}{path} is not the address of a list.")
            yield from page["items"]
            offset += len(page["items"])
            if not page["items"] or offset >= page["total"]:
                return

    def _send(
        self,
        method: str,
        path: str,
        *,
        body: object = None,
        content: IO[bytes] | None = None,
        query: Mapping[str, str] | None = None,
        headers: Mapping[str, str] | None = None,
        repeatable: bool = False,
        timeout: float | None = None,
    ) -> httpx.Response:
        """Send a request, and retry it if it is ``repeatable``. Raises NannyError."""
        wait = self._http.timeout if timeout is None else httpx.Timeout(timeout, connect=CONNECT)
        request = partial(
            self._http.request, method, path, content=content, json=body, params=query, headers=headers, timeout=wait
        )
        return self._try(request, TRIES if repeatable else 1)

    def _try(self, send: Callable[[], httpx.Response], tries: int) -> httpx.Response:
        """Send a request; retry it after a broken connection, 429 or 503. Raises NannyError."""
        for attempt in range(tries):
            try:
                answer = send()
            except httpx.TransportError as error:
                if known := diagnosis(self.url, error):
                    raise known from error
                problem: NannyError = Unreachable(
                    f"{self.url} cannot be reached: {str(error) or type(error).__name__}."
                )
            except (
                ValueError,
                TypeError,
                RecursionError,
            ) as error:  # such as NaN or a list that holds itself
                raise SettingsError(f"The request cannot be sent: {error}.") from error
            else:
                if is_answer(answer):
                    return answer
                problem = misunderstood(self.url, answer) or refusal(answer)
                if (
                    answer.is_success
                    or not isinstance(problem, Unavailable | RateLimited)
                    or wait_of(problem) > MAX_WAIT
                ):
                    break
            if attempt + 1 < tries:
                pause = min(MAX_PAUSE, 2.0**attempt) * (0.5 + self._jitter() / 2)
                self._sleep(max(pause, wait_of(problem)))
        raise problem


def _headers(token: str, team: str) -> dict[str, str]:
    if not team.isascii() or not team.isprintable():
        raise SettingsError(f"'{team}' is not a valid team name.")
    # By its name, the control plane tells this client from older ones that fail on values which they do not know.
    headers = {"User-Agent": f"nanny-ops/{__version__}"}
    if token:
        headers["Authorization"] = f"Bearer {token}"
    if team:
        headers["Nanny-Team"] = team
    return headers


def is_loopback(host: str) -> bool:
    """Return whether a URL's host is a loopback address."""
    if host == "localhost":
        return True
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return False


def _checked(url: str) -> str:
    try:
        parts = urlsplit(url)
        host = parts.hostname or ""
    except ValueError:
        host, parts = "", urlsplit("")
    if parts.scheme not in {"http", "https"} or not host:
        raise SettingsError(f"'{url}' is not an address; write it as https://nanny.example.com.")
    if parts.scheme == "http" and not is_loopback(host):
        raise SettingsError(f"Refusing plain http to {host}: the token would be sent unencrypted; use https.")
    return url.rstrip("/")
