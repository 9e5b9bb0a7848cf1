"""serve refuses what would send secrets readable, and says what is wrong with an address."""

import asyncio
import re
import resource
import socket
from contextlib import ExitStack
from datetime import UTC, datetime
from pathlib import Path

import httpx
import pytest
import uvloop
from fastapi import FastAPI
from fastapi.responses import PlainTextResponse

from nanny_ops.cli.operator.server.serve import (
    acceptors,
    allow_open_files,
    bind,
    check_certificate,
    refuse_open_bind,
    uvicorn_config,
)
from nanny_ops.control.admin import certificate as admin_certificate
from nanny_ops.control.settings import Settings
from nanny_ops.errors import SettingsError
from tests.support.processes import TIME_LIMIT
from tests.support.saved_file import SAVES


@pytest.mark.parametrize("host", ["127.0.0.1", "127.9.9.9", "::1", "localhost"])
def test_binding_to_loopback_is_allowed_without_tls(host: str) -> None:
    refuse_open_bind(Settings(host=host))


@pytest.mark.parametrize("host", ["0.0.0.0", "::", "192.0.2.1", "ops.example.com"])
def test_other_addresses_need_tls_or_a_proxy(host: str) -> None:
    with pytest.raises(SettingsError, match="--tls-cert"):
        refuse_open_bind(Settings(host=host))
    refuse_open_bind(Settings(host=host, behind_proxy=True))
    refuse_open_bind(Settings(host=host, tls_cert=Path("c"), tls_key=Path("k")))


def test_a_taken_port_is_named() -> None:
    with socket.create_server(("127.0.0.1", 0)) as taken:
        port = taken.getsockname()[1]
        with pytest.raises(SettingsError, match=f"port {port}"):
            bind(Settings(port=port))


def test_a_client_that_comes_during_the_start_is_not_refused() -> None:
    with (
        bind(Settings(port=0)) as listener,
        socket.create_connection(listener.getsockname(), timeout=TIME_LIMIT) as client,
    ):
        assert client.getpeername() == listener.getsockname()


def test_a_thousand_streams_fit_under_the_limit_of_open_files() -> None:
    before = resource.getrlimit(resource.RLIMIT_NOFILE)
    try:
        resource.setrlimit(resource.RLIMIT_NOFILE, (256, before[1]))
        allow_open_files()
        assert resource.getrlimit(resource.RLIMIT_NOFILE) == (before[1], before[1])
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, before)


def test_the_proxy_of_the_example_closes_idle_connections_first() -> None:
    example = (Path(__file__).parents[5] / "packaging/control/nginx.conf").read_text()
    found = re.search(r"^ *keepalive_timeout ([0-9]+)s;", example, re.MULTILINE)
    assert found is not None
    assert int(found[1]) + 5 < uvicorn_config(FastAPI(), Settings()).timeout_keep_alive


def test_a_certificate_that_cannot_be_used_is_named(tmp_path: Path) -> None:
    check_certificate(None, None)
    made = [admin_certificate.make_authority(datetime.now(UTC)) for _ in range(2)]
    cert, key, other = tmp_path / "cert.pem", tmp_path / "key.pem", tmp_path / "other.pem"
    cert.write_bytes(made[0].certificate)
    with pytest.raises(SettingsError, match=r"--tls-key: .*key\.pem cannot be read: No such file"):
        check_certificate(cert, key)
    key.write_bytes(made[0].key)
    check_certificate(cert, key)
    other.write_bytes(made[1].key)
    with pytest.raises(SettingsError, match=r"other\.pem do not belong together"):
        check_certificate(cert, other)


@pytest.mark.parametrize("save", SAVES)
def test_a_certificate_is_not_refused_for_how_it_was_saved(tmp_path: Path, save: str) -> None:
    made = admin_certificate.make_authority(datetime.now(UTC))
    cert, key = tmp_path / "cert.pem", tmp_path / "key.pem"
    cert.write_bytes(SAVES[save](made.certificate.decode()))
    key.write_bytes(SAVES[save](made.key.decode()))
    check_certificate(cert, key)


@pytest.mark.parametrize(
    ("peer", "client"),
    [
        ("192.0.2.7", "203.0.113.9"),
        ("::ffff:192.0.2.7", "203.0.113.9"),
        ("2001:db8::1", "203.0.113.9"),
        ("192.0.2.8", "192.0.2.8"),
    ],
)
async def test_only_a_trusted_proxy_names_the_client(peer: str, client: str) -> None:
    app = FastAPI()
    app.add_route("/", lambda request: PlainTextResponse(request.client.host))
    config = uvicorn_config(app, Settings(trusted_proxies=["192.0.2.7", "2001:db8::/64"]))
    config.load()
    transport = httpx.ASGITransport(config.loaded_app, client=(peer, 1))  # in this process; nothing connects
    async with httpx.AsyncClient(transport=transport, base_url="http://test") as proxy:
        assert (await proxy.get("/", headers={"X-Forwarded-For": "198.51.100.1, 203.0.113.9"})).text == client


@pytest.mark.parametrize("given", ["*", "0.0.0.0/0", "::/0", "proxy.example.com", "192.0.2.7/24", "192.0.2.7:443"])
def test_a_proxy_is_named_by_its_address(given: str) -> None:
    with pytest.raises(SettingsError, match="trusted_proxies"):
        refuse_open_bind(Settings(trusted_proxies=given))


def test_a_busy_loop_accepts_many_waiting_connections_in_each_round() -> None:
    accepted: list[asyncio.Protocol] = []

    def protocol() -> asyncio.Protocol:
        accepted.append(asyncio.Protocol())
        return accepted[-1]

    async def rounds_until_all_are_accepted(listener: socket.socket, waiting: int) -> int:
        loop = asyncio.get_running_loop()
        servers = [await loop.create_server(protocol, sock=each) for each in acceptors(listener)]
        with ExitStack() as stack:
            for _ in range(waiting):
                stack.enter_context(socket.create_connection(listener.getsockname(), timeout=TIME_LIMIT))
            rounds = 0
            while len(accepted) < waiting and rounds < waiting:
                rounds += 1
                await asyncio.sleep(0)
        for server in servers:
            server.close()
        return rounds

    assert uvloop.run(rounds_until_all_are_accepted(bind(Settings(port=0)), 96)) < 12
