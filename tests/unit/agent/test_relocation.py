"""The agent follows its control plane to another address, against real TLS servers on loopback addresses."""

import asyncio
import contextlib
import json
import socket
import ssl
from dataclasses import dataclass, field
from pathlib import Path

import pytest
import trustme

from nanny_ops.agent import relocation
from nanny_ops.agent.client import ApiClient, make_tls_context
from nanny_ops.agent.static_token import FixedToken
from nanny_ops.errors import Unreachable
from nanny_ops.machine.interface.verbs import Addresses, FindControlPlane, ProxmoxAccess
from tests.fakes.machine_client import FakeMachineClient

FORMER, NEW = "127.0.0.2", "127.0.0.3"
ACCESS = ProxmoxAccess(url="https://127.0.0.1:9", token="t")
CA = trustme.CA()


@dataclass
class Outcome:
    address: str = ""
    #: The requests that the server has got.
    heads: list[str] = field(default_factory=list)


def search(
    folder: Path,
    certificate: trustme.LeafCert,
    at: str,
    *,
    begin: str = "",
    is_down: bool = True,
    guests: dict[int, list[str]] | None = None,
) -> Outcome:
    """Serve at one address, start the agent, let it search among ``guests``, and send a request with its token."""
    outcome, served = Outcome(), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    certificate.configure_cert(served)
    CA.cert_pem.write_to_path(folder / "ca.pem")
    machine = FakeMachineClient(folder)
    machine.answers[FindControlPlane] = lambda _: Addresses(by_vmid=guests or {100: [NEW]})

    async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        outcome.heads.append((await reader.readuntil(b"\r\n\r\n")).decode())
        writer.write(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\nConnection: close\r\n\r\n{}")
        writer.close()

    async def go(port: int) -> None:
        async with await asyncio.start_server(answer, at, port, ssl=served):
            context = make_tls_context(str(folder / "ca.pem"))
            client = ApiClient(f"https://{FORMER}:{port}", context=context, random=lambda: 0.5)
            client.tokens, client.address = FixedToken("s3cret"), begin
            finder = relocation.Relocation(client, machine, ACCESS, folder)
            finder.note_link(is_down=is_down)
            await finder.tick()
            with contextlib.suppress(Unreachable):
                await client.request("GET", "/api/agent", tries=1)
            outcome.address = client.address
            await client.close()

    with socket.socket() as reserved:  # so that no other test's server gets this port on all addresses
        reserved.bind(("127.0.0.1", 0))
        if (file := folder / relocation.NAME).exists():  # each search has another port
            url = f"https://{FORMER}:{reserved.getsockname()[1]}"
            file.write_text(json.dumps(json.loads(file.read_text()) | {"url": url}))
        asyncio.run(go(reserved.getsockname()[1]))
    return outcome


def test_requests_go_to_the_new_address_under_the_former_name(tmp_path: Path) -> None:
    outcome = search(tmp_path, CA.issue_cert(FORMER), NEW)
    probe, request = outcome.heads
    assert outcome.address == NEW
    assert "s3cret" not in probe
    assert "s3cret" in request
    assert f"Host: {FORMER}:" in request
    assert json.loads((tmp_path / relocation.NAME).read_text())["address"] == NEW


@pytest.mark.parametrize(("authority", "name"), [(trustme.CA(), FORMER), (CA, NEW)], ids=["other CA", "other name"])
@pytest.mark.parametrize("begin", ["", NEW])
def test_another_certificate_gets_no_request(tmp_path: Path, authority: trustme.CA, name: str, begin: str) -> None:
    assert search(tmp_path, authority.issue_cert(name), NEW, begin=begin) == Outcome(address=begin)


def test_relocation_returns_to_the_configured_address(tmp_path: Path) -> None:
    outcome = search(tmp_path, CA.issue_cert(FORMER), FORMER, begin=NEW)
    assert (outcome.address, len(outcome.heads)) == ("", 2)


@pytest.mark.parametrize(
    ("guests", "address"),
    [
        ({100: [NEW], 120: [FORMER]}, ""),
        ({100: [NEW], 120: []}, ""),
        ({100: [], 120: [NEW]}, NEW),
        ({100: [NEW]}, NEW),
    ],
    ids=["service restarts", "container stopped", "new lease", "restored under another id"],
)
def test_a_copy_is_not_followed_while_the_container_exists(
    tmp_path: Path, guests: dict[int, list[str]], address: str
) -> None:
    search(tmp_path, CA.issue_cert(FORMER), FORMER, is_down=False, guests={100: [NEW], 120: [FORMER]})
    assert search(tmp_path, CA.issue_cert(FORMER), NEW, guests=guests).address == address


def test_nothing_is_searched_while_the_link_is_up(tmp_path: Path) -> None:
    assert search(tmp_path, CA.issue_cert(FORMER), NEW, is_down=False) == Outcome()


@pytest.mark.parametrize(
    ("url", "stored_url", "stored", "found"),
    [
        ("https://192.0.2.50:8443/", "https://192.0.2.50:8443", "192.0.2.77", "192.0.2.77"),
        ("https://192.0.2.60:8443", "https://192.0.2.50:8443", "192.0.2.77", ""),
        ("https://192.0.2.50:8443", "https://192.0.2.50:8443", "ops.example.com", ""),
        ("http://192.0.2.50:8443", "http://192.0.2.50:8443", "192.0.2.77", ""),
    ],
)
def test_a_stored_address_counts_only_for_its_url_with_tls(
    tmp_path: Path, url: str, stored_url: str, stored: str, found: str
) -> None:
    (tmp_path / relocation.NAME).write_text(json.dumps({"url": stored_url, "address": stored}))
    assert relocation.read(tmp_path, url) == found
