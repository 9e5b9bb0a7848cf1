"""The join line in Chromium and from the command line, and the page of an agent that lacks a token."""

import os
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from playwright.sync_api import expect

from nanny_ops.machine.run import run
from nanny_ops.protocol.text.clock import now, stamp
from tests.integration.control.conftest import PASSWORD, Server, email, enrol_by, make_server, sign_in
from tests.integration.control.guide import METRICS
from tests.support.console import OpenConsole, check_page
from tests.support.processes import TIME_LIMIT


@pytest.fixture(scope="module")
def plane(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Server]:
    home = tmp_path_factory.mktemp("join")
    (home / "nanny-agent_0.3.0_amd64.deb").write_bytes(b"!<arch>\n")
    server = make_server(home / "data", NANNY_PACKAGE_DIR=str(home))
    server.start()
    try:
        yield server
    finally:
        server.stop()


def limited_agent(plane: Server, hostname: str, **fields: str) -> str:
    """Return the page of an agent that has no token for Proxmox VE."""
    with sign_in(plane, "admin") as admin:
        agent = enrol_by(plane, admin, hostname, **fields)
    with agent.client as client:
        reading = {**METRICS, "agent_id": agent.id, "timestamp": stamp(now())}
        client.post("/api/agent", json=reading).raise_for_status()
        client.post("/api/agent-policy", json={"proxmox_error": "There is no API token."}).raise_for_status()
    return f"/console/agents/{agent.id}"


def test_limited_agent_page_offers_a_copyable_join_command(plane: Server, open_console: OpenConsole) -> None:
    page = open_console(plane.url, email("operator"), PASSWORD)
    page.context.grant_permissions(["clipboard-read", "clipboard-write"])
    page.goto(limited_agent(plane, "pve1"))
    expect(page.locator("#agent-status")).to_contain_text("limited")
    check_page(page, "agent-limited")
    expect(page.locator("#problems-1")).to_contain_text("nanny-agent join")
    page.goto(limited_agent(plane, "pve2", version="0.8.0"))  # an outdated agent cannot repair itself
    page.locator("#problems-1").get_by_role("link", name="join command").click()
    page.get_by_label("What the node allows").select_option("guests")
    check_page(page, "join")
    tokens = page.request.get("/api/enrollment-tokens").json()["total"]
    page.get_by_role("button", name="Show the join command").click()
    page.get_by_role("button", name="Copy the command").click()
    expect(page.get_by_role("button", name="Copied")).to_be_visible()
    line = page.evaluate("() => navigator.clipboard.readText()")
    assert line.startswith("curl ")
    assert line.endswith(" --allow guests --cluster")
    assert "\n" not in line
    check_page(page, "join-line")
    page.reload()
    expect(page.get_by_role("alert")).to_contain_text("already sent")
    assert page.request.get("/api/enrollment-tokens").json()["total"] == tokens + 1


@pytest.mark.parametrize("is_local", [False, True])
def test_cli_prints_only_the_join_command(plane: Server, *, is_local: bool) -> None:
    with sign_in(plane, "operator") as operator:
        remote = {"NANNY_URL": plane.url, "NANNY_TOKEN": operator.headers["authorization"].split()[1]}
    local = {**plane.env, "NANNY_DATA_DIR": str(plane.data_dir), "NANNY_PUBLIC_URL": plane.url}
    argv = [str(Path(sys.executable).parent / "nanny-ops"), "join", "--allow", "Report"]
    argv += ["--as", email("operator")] if is_local else []
    done = run(argv, timeout=TIME_LIMIT, env={"PATH": os.defpath, **(local if is_local else remote)})
    assert done.exit_code == 0, done.stderr
    (line,) = done.stdout.decode().splitlines()
    assert f"{plane.url}/api/join/script " in line
    assert line.endswith(" --allow report")
