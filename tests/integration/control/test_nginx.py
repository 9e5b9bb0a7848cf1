"""The shipped example of nginx, run by a real nginx in front of a real control plane."""

import os
import re
import shutil
import socket
import ssl
import subprocess
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import httpx
import pytest
from websockets.sync.client import connect

from nanny_ops.control.admin.certificate import issue, make_authority
from nanny_ops.protocol.clock import now
from tests.integration.control.conftest import PASSWORD, Server, email, make_server
from tests.support.processes import TIME_LIMIT
from tests.support.served_app import PATIENCE, send, until, wait_for

EXAMPLE = Path(__file__).parents[3] / "packaging/control/nginx.conf"
#: Debian's nginx is in /usr/sbin, which is not on everybody's path.
PROGRAM = shutil.which("nginx", path=f"{os.environ.get('PATH', '')}:/usr/sbin")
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
    if PROGRAM is None:
        why = "no nginx; ./run setup installs one"
        pytest.fail(why) if os.environ.get("CI") == "true" else pytest.skip(why)
    home = tmp_path_factory.mktemp("nginx")
    server = make_server(home / "data", NANNY_BEHIND_PROXY="true")
    server.start()
    port = free_port()
    main = configure(home, port, server.port)
    subprocess.run([PROGRAM, "-t", "-e", home / "error.log", "-c", main], check=True, timeout=TIME_LIMIT)
    proxy = subprocess.Popen([PROGRAM, "-e", home / "error.log", "-c", main])
    try:
        with httpx.Client(base_url=f"https://127.0.0.1:{port}", verify=False, timeout=20) as client:
            await_answer(client)
            yield Site(client, server)
    finally:
        proxy.terminate()
        proxy.wait(20)
        server.stop()


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as taken:
        port: int = taken.getsockname()[1]
        return port


def configure(home: Path, port: int, behind: int) -> Path:
    """Write the example with other ports and a certificate, and what Debian's own configuration has around it."""
    authority = make_authority(now())
    (home / "authority.pem").write_bytes(authority.certificate)
    made = issue(authority, ["127.0.0.1"], now())
    (home / "fullchain.pem").write_bytes(made.certificate)
    (home / "key.pem").write_bytes(made.key)
    text = EXAMPLE.read_text().replace("/etc/ssl/nanny-ops", str(home)).replace("127.0.0.1:8443", f"127.0.0.1:{behind}")
    text = text.replace("listen 443 ssl", f"listen 127.0.0.1:{port} ssl").replace("listen [::]:443 ssl;", "")
    (home / "site.conf").write_text(text.replace("/var/log/nginx", str(home)))
    temporary = "".join(
        f"{kind}_temp_path {home}/{kind};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")
    )
    main = home / "nginx.conf"
    around = f"daemon off; worker_processes 1; pid {home}/pid; events {{}} http {{ access_log off; {temporary}"
    main.write_text(f"{around} include {home}/site.conf; }}")
    return main


def await_answer(client: httpx.Client) -> None:
    deadline = time.monotonic() + 20
    while True:
        try:
            client.get("/health").raise_for_status()
            return
        except httpx.HTTPError:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.1)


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


def test_it_passes_on_what_the_control_plane_says(site: Site) -> None:
    head = site.client.head("/health")
    assert (head.status_code, head.content) == (200, b"")
    token = site.client.post("/api/auth/login", json={"email": email("viewer"), "password": PASSWORD})
    assert token.headers["cache-control"] == "no-store"


@pytest.mark.parametrize("method", ["GET", "HEAD"])
def test_streams_come_through_at_once_and_end_for_who_wants_the_headers_alone(site: Site, method: str) -> None:
    login = site.client.post("/api/auth/login", json={"email": email("viewer"), "password": PASSWORD}).json()
    asked = {"Authorization": f"Bearer {login['access_token']}"}
    with site.client.stream(method, "/api/proxmox/events/stream", headers=asked, timeout=10) as stream:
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
        assert until(connection)[-1]["payload"]["status"] == "completed"
    wait_for(lambda: "GET /ws" in (home / "access.log").read_text())
    assert login["access_token"] not in (home / "access.log").read_text()


def test_the_session_cookie_is_for_tls_only(site: Site) -> None:
    form, origin = {"email": email("viewer"), "password": PASSWORD}, str(site.client.base_url)
    answer = site.client.post("/console/sign-in", data=form, headers={"Origin": origin})
    site.client.cookies.clear()
    assert re.fullmatch("__Host-nanny_session=.*; Secure", answer.headers["set-cookie"])
