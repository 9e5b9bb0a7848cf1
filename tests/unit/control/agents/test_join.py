"""The join line, its script and package, and what a node reads afterwards."""

import hashlib
import html
import re
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any

import pytest
from fastapi.testclient import TestClient

from nanny_ops.control.admin import certificate as admin_certificate
from nanny_ops.installer import answer
from nanny_ops.protocol.agents import join_script
from tests.support.operator_client import sign_in_as, submit

URL = "https://ops.example.com:8443"
PACKAGE = b"!<arch>\n"


def configure(fleet: TestClient, **values: Any) -> None:
    control = fleet.app.state.control
    control.settings = control.settings.model_copy(update=values)


@pytest.fixture
def authority(fleet: TestClient, tmp_path: Path, now: datetime) -> str:
    """Give the control plane a package and a certificate, and return its CA."""
    made = admin_certificate.make_authority(now)
    (tmp_path / "cert.pem").write_bytes(
        admin_certificate.issue(made, ["ops.example.com"], now).certificate + made.certificate
    )
    (tmp_path / "nanny-agent_0.3.0_amd64.deb").write_bytes(PACKAGE)
    configure(fleet, package_dir=tmp_path, public_url=URL, tls_cert=tmp_path / "cert.pem")
    return made.certificate.decode()


def test_join_command_pins_the_script_ca_and_package(fleet: TestClient, authority: str) -> None:
    line = fleet.post("/api/join", json={"allow": "guests", "cluster": True}).json()["line"]
    script = TestClient(fleet.app).get("/api/join/script").text
    assert hashlib.sha256(script.encode()).hexdigest() in line
    assert authority in script
    assert f"amd64 {hashlib.sha256(PACKAGE).hexdigest()}" in script
    assert re.fullmatch(
        r"curl -fsSko \S+ https://\S+/script .* && \w+=nsk_\S+ sh \S+ --strict --allow guests --cluster", line
    )
    assert line.count("nsk_") == 1
    assert "nsk_" not in script


def test_the_installer_arrives_at_the_same_line(fleet: TestClient, authority: str) -> None:
    invitation = answer.invitation(fleet.post("/api/join", json={"cluster": True}).text)
    script = join_script.script(invitation.address, {"amd64": hashlib.sha256(PACKAGE).hexdigest()})
    assert invitation.address == join_script.Address(URL, authority)
    assert join_script.line(invitation.address, script, invitation.token, ["--cluster"]) == invitation.line


@pytest.mark.usefixtures("authority")
@pytest.mark.parametrize("is_issuer", [True, False])
def test_a_ca_beside_the_certificate_counts_if_it_is_the_issuer(
    fleet: TestClient, tmp_path: Path, now: datetime, is_issuer: bool
) -> None:
    issuer = admin_certificate.make_authority(now)
    beside = issuer if is_issuer else admin_certificate.make_authority(now)
    (tmp_path / "cert.pem").write_bytes(admin_certificate.issue(issuer, ["ops.example.com"], now).certificate)
    (tmp_path / "ca.pem").write_bytes(beside.certificate)
    assert (beside.certificate.decode() in fleet.get("/api/join/script").text) == is_issuer


@pytest.mark.usefixtures("authority")
def test_the_package_needs_the_token_which_ends_after_an_hour(fleet: TestClient, now: datetime) -> None:
    token = re.findall(r"nsk_\S+", fleet.post("/api/join", json={}).json()["line"])[0]
    node = TestClient(fleet.app, headers={"Authorization": f"Bearer {token}"})
    assert node.get("/api/join/package").content == PACKAGE
    assert node.get("/api/join/package?architecture=../amd64").status_code == 404
    assert [client.get("/api/join/package").status_code for client in (fleet, TestClient(fleet.app))] == [401, 401]
    fleet.app.state.control.clock = lambda: now + timedelta(hours=1)
    assert node.get("/api/join/package").status_code == 401


@pytest.mark.usefixtures("authority")
def test_behind_a_proxy_curl_verifies_the_certificate(fleet: TestClient) -> None:
    configure(fleet, trusted_proxies="192.0.2.7", public_url="https://example.org/nanny")
    assert "curl -fsSo /run/nanny-join.sh https://example.org/nanny/api/" in fleet.post("/api/join", json={}).text
    assert "BEGIN CERTIFICATE" not in fleet.get("/api/join/script").text


@pytest.mark.usefixtures("authority")
@pytest.mark.parametrize(
    ("values", "advice"),
    [
        ({"package_dir": Path("/nowhere")}, "Run its installer again"),
        ({"public_url": "", "host": "0.0.0.0"}, "set public_url"),
        ({"public_url": "http://ops.example.com"}, "set public_url"),
    ],
)
def test_join_command_is_refused_when_it_could_not_work(fleet: TestClient, values: dict[str, Any], advice: str) -> None:
    configure(fleet, **values)
    refused = fleet.post("/api/join", json={})
    assert refused.status_code == 409
    assert advice in refused.text
    assert fleet.get("/api/enrollment-tokens").json()["total"] == 0


@pytest.mark.usefixtures("authority")
def test_console_shows_the_join_command_to_operators(console: TestClient, fleet: TestClient) -> None:
    page = submit(console, "/console/join", "/console/join", allow="node", cluster="true").text
    assert re.search(r">curl -fsSko .* --strict --allow node --cluster</pre>", html.unescape(page))
    assert submit(sign_in_as(fleet, "viewer"), "/console/join", "/console/join").status_code == 403


def test_a_node_reads_which_checks_are_to_come(fleet: TestClient) -> None:
    found = fleet.get("/api/join/progress").json()
    assert [(agent["node"], agent["settled"]) for agent in found["agents"]] == [("pve1", False), ("pve2", False)]
    checks = {check["name"]: check["why"] or check["state"] for check in found["checks"]}
    assert (checks["web1"], checks["db1"], checks["far"]) == (
        "waiting",
        "The guest is not running.",
        "Its node has no agent.",
    )


def test_an_agent_that_leaves_is_revoked(fleet: TestClient) -> None:
    assert fleet.post("/api/join/leave").status_code == 204
    assert [agent["status"] for agent in fleet.get("/api/agents").json()["items"]] == ["revoked", "active"]
