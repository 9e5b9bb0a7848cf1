"""A private authority, and http and https confused, against real servers on loopback."""

import asyncio
import http.server
import ssl
import threading
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path

import pytest
from typer.testing import CliRunner, Result

from nanny_ops.agent.app import Dependencies, make_client
from nanny_ops.agent.settings import load
from nanny_ops.cli.operator.accounts import login
from nanny_ops.cli.operator.support import trusted_ca
from nanny_ops.client import Client
from nanny_ops.client.connection_error import diagnosis, explained
from nanny_ops.control.admin import certificate as admin_certificate
from nanny_ops.errors import NannyError, SettingsError, Unreachable
from tests.fakes.machine_client import FakeMachineClient


class Hello(http.server.BaseHTTPRequestHandler):
    """Answers everything like a control plane that lets everybody in."""

    def _answer(self) -> None:
        self.rfile.read(int(self.headers.get("content-length", 0)))
        body = b'{"email": "a@example.com", "access_token": "t", "refresh_token": "r"}'
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    do_GET = do_POST = _answer  # noqa: N815  the library's names

    def log_message(self, *_: object) -> None:
        """Say nothing."""


class Server(http.server.ThreadingHTTPServer):
    """Takes refused handshakes in silence."""

    def handle_error(self, *_: object) -> None:
        """Say nothing."""


def serve(certificate_file: Path | None) -> Server:
    server = Server(("127.0.0.1", 0), Hello)
    if certificate_file is not None:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(certificate_file)
        server.socket = context.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
    threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
    return server


@pytest.fixture(scope="module")
def signer() -> admin_certificate.Pair:
    return admin_certificate.make_authority(datetime.now(UTC))


@pytest.fixture(scope="module")
def secured(signer: admin_certificate.Pair, tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    """The port of a server whose certificate is by a private authority, which it sends along."""
    pair = admin_certificate.issue(signer, ["127.0.0.1"], datetime.now(UTC))
    file = tmp_path_factory.mktemp("tls") / "all.pem"
    file.write_bytes(pair.key + pair.certificate + signer.certificate)
    server = serve(file)
    yield f"127.0.0.1:{server.server_port}"
    server.shutdown()
    server.server_close()


@pytest.fixture(scope="module")
def plain() -> Iterator[str]:
    server = serve(None)
    yield f"127.0.0.1:{server.server_port}"
    server.shutdown()
    server.server_close()


def refused(url: str) -> NannyError:
    with Client(url, "t", sleep=lambda _: None) as client, pytest.raises(NannyError) as caught:
        client.me()
    return caught.value


def test_wrong_url_scheme_suggests_the_right_one(secured: str, plain: str) -> None:
    for url, right in ((f"http://{secured}", f"https://{secured}"), (f"https://{plain}", f"http://{plain}")):
        error = refused(url)
        assert isinstance(error, SettingsError)
        assert f"use {right}." in error.message


def test_unknown_ca_error_suggests_ca_file(secured: str, signer: admin_certificate.Pair) -> None:
    error = refused(f"https://{secured}")
    assert isinstance(error, Unreachable)
    assert "--ca-file" in error.message
    with Client(f"https://{secured}", authority=signer.certificate.decode()) as client:
        assert client.me()["email"] == "a@example.com"


def sign_in(tmp_path: Path, url: str, *words: str, typed: str) -> Result:
    env = {"XDG_CONFIG_HOME": str(tmp_path), "NANNY_URL": "", "NANNY_TOKEN": "", "NANNY_CA_FILE": ""}
    return CliRunner().invoke(login.app, ["--url", url, "--email", "a@example.com", *words], input=typed, env=env)


def test_a_piped_password_is_never_read_as_the_answer_about_trust(secured: str, tmp_path: Path) -> None:
    done = sign_in(tmp_path, f"https://{secured}", "--trust", "--password-stdin", typed="password\n")
    assert "both read standard input" in str(done.exception)
    assert list(tmp_path.iterdir()) == []


def test_confirming_a_certificate_stores_its_ca_for_that_url(
    secured: str, signer: admin_certificate.Pair, tmp_path: Path
) -> None:
    url = f"https://{secured}"
    done = sign_in(tmp_path, url, "--trust", typed="n\n")
    assert isinstance(done.exception, SettingsError)
    assert list(tmp_path.iterdir()) == []
    done = sign_in(tmp_path, url, "--trust", typed="y\npassword\n")
    assert done.exit_code == 0, done.output
    assert trusted_ca.fetch_certificate(url).sha256 in done.output
    assert trusted_ca.find({"XDG_CONFIG_HOME": str(tmp_path)}, url).strip() == signer.certificate.decode().strip()
    assert trusted_ca.find({"XDG_CONFIG_HOME": str(tmp_path)}, "https://127.0.0.1:1") == ""
    assert sign_in(tmp_path, url, "--password-stdin", typed="password\n").exit_code == 0


def test_a_fingerprint_is_compared(secured: str, tmp_path: Path) -> None:
    url = f"https://{secured}"
    right = trusted_ca.fetch_certificate(url).sha256.upper()
    spaced = ":".join(right[place : place + 2] for place in range(0, len(right), 2))
    assert sign_in(tmp_path, url, "--fingerprint", spaced, "--password-stdin", typed="p\n").exit_code == 0
    wrong = sign_in(tmp_path, url, "--fingerprint", "00" * 32, "--password-stdin", typed="p\n")
    assert isinstance(wrong.exception, SettingsError)


def test_agent_connection_errors_suggest_the_scheme_or_a_pin(secured: str, tmp_path: Path) -> None:
    async def ask(url: str) -> str:
        settings = load({"url": url, "state_dir": str(tmp_path)}, {}, tmp_path / "none.toml")
        client = make_client(settings, Dependencies(machine=FakeMachineClient(tmp_path)))
        try:
            with pytest.raises(Unreachable) as caught:
                await client.request("POST", "/api/auth", body={}, auth=False, tries=1)
        finally:
            await client.close()
        return explained(url, caught.value).message

    assert f"use https://{secured}." in asyncio.run(ask(f"http://{secured}"))
    assert "--pin-sha256" in asyncio.run(ask(f"https://{secured}"))


def test_the_certificate_at_the_port_of_proxmox_is_not_offered_for_trust() -> None:
    said = str(diagnosis("https://pve1.invalid:8006", ssl.SSLCertVerificationError("unknown CA")))
    assert "port of Proxmox VE itself" in said
    assert "--ca-file" not in said
