"""The shipped example of nginx, run by a real nginx in front of a real control plane."""

import re
import ssl
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import httpx
import pytest
from websockets.sync.client import connect

from tests.integration.control.conftest import PASSWORD, Server, email, make_server
from tests.support import nginx
from tests.support.processes import TIME_LIMIT
from tests.support.served_app import PATIENCE, receive_up_to, send
from tests.support.waiting import until

#: Seconds after which uvicorn closes idle connections unless it is told otherwise.
USUAL_IDLE = 5


@dataclass(frozen=True)
class Site:
    """A proxy, a client of it, and the control plane behind it."""

    client: httpx.Client
    server: Server


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    """Run both on loopback."""
    home = tmp_path_factory.mktemp("nginx")
    server = make_server(home / "data", NANNY_BEHIND_PROXY="true")
    server.start()
    try:
        with (
            nginx.running(nginx.PROXY, home, [server.port]) as proxy,
            httpx.Client(base_url=proxy.url, verify=proxy.trust, timeout=TIME_LIMIT) as client,
        ):
            yield Site(client, server)
    finally:
        server.stop()


def connections(port: int) -> set[str]:
    """Return the open connections to a port of this machine, each by the kernel's number of its socket."""
    rows = [line.split() for line in Path("/proc/net/tcp").read_text().splitlines()[1:]]
    return {row[9] for row in rows if row[2].endswith(f":{port:04X}") and row[3] == "01"}


def test_idle_connections_stay_open_until_the_proxy_closes_them(site: Site) -> None:
    site.client.post("/api/auth/login", json={"email": email("viewer"), "password": PASSWORD}).raise_for_status()
    before = connections(site.server.port)
    assert before
    time.sleep(USUAL_IDLE + 2)
    assert connections(site.server.port) == before
    site.client.post("/api/auth/login", json={"email": email("viewer"), "password": PASSWORD}).raise_for_status()
    assert connections(site.server.port) == before


def test_proxy_passes_head_responses_and_cache_headers_through(site: Site) -> None:
    head = site.client.head("/health")
    assert (head.status_code, head.content) == (200, b"")
    token = site.client.post("/api/auth/login", json={"email": email("viewer"), "password": PASSWORD})
    assert token.headers["cache-control"] == "no-store"


@pytest.mark.parametrize("method", ["GET", "HEAD"])
def test_proxy_does_not_buffer_streams_and_head_requests_end(site: Site, method: str) -> None:
    login = site.client.post("/api/auth/login", json={"email": email("viewer"), "password": PASSWORD}).json()
    asked = {"Authorization": f"Bearer {login['access_token']}"}
    with site.client.stream(method, "/api/proxmox/events/stream", headers=asked, timeout=TIME_LIMIT) as stream:
        assert re.match("text/event-stream", stream.headers["content-type"])
        if method == "GET":
            assert next(stream.iter_lines()) == "event: connect"
        else:
            assert stream.read() == b""
    assert "Traceback" not in site.server.log()


@pytest.mark.rows("W-01")
def test_a_websocket_comes_through_and_its_token_is_not_logged(site: Site) -> None:
    login = site.client.post("/api/auth/login", json={"email": email("viewer"), "password": PASSWORD}).json()
    home, url = (
        site.server.data_dir.parent,
        f"wss://127.0.0.1:{site.client.base_url.port}/ws?token={login['access_token']}",
    )
    trust = ssl.create_default_context(cafile=home / "authority.pem")
    with connect(url, ssl=trust, proxy=None, open_timeout=PATIENCE) as connection:
        send(connection, "user_message", text="How is the fleet?")
        assert receive_up_to(connection)[-1]["payload"]["status"] == "completed"
    until(lambda: "GET /ws" in (home / "access.log").read_text())
    assert login["access_token"] not in (home / "access.log").read_text()


def test_the_session_cookie_is_for_tls_only(site: Site) -> None:
    form, origin = {"email": email("viewer"), "password": PASSWORD}, str(site.client.base_url)
    answer = site.client.post("/console/sign-in", data=form, headers={"Origin": origin})
    site.client.cookies.clear()
    assert re.fullmatch("__Host-nanny_session=.*; Secure", answer.headers["set-cookie"])
