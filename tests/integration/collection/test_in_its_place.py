"""Each program names what has answered in place of the control plane."""

import os
import subprocess
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest
from ansible_collections.nanny.ops.plugins.module_utils.control_plane import ControlPlane, ControlPlaneError

from nanny_ops.agent.client import ApiClient
from nanny_ops.cli.node import status
from nanny_ops.cli.operator.main import advice
from nanny_ops.client import Client
from nanny_ops.errors import NannyError
from nanny_ops.protocol.agents import join_script

HTML = {"content-type": "text/html"}
LOGIN = b'<title>Sign in</title><input type="password">'
#: By the first part of the path: status, headers and body, and what the programs and the join script then say.
OTHERS = {
    "proxy": (502, HTML | {"server": "nginx"}, b"<title>Bad Gateway</title>", "'Bad Gateway'", "502 (server: nginx)"),
    "login": (200, HTML, LOGIN, "the login page 'Sign in'", "with a page"),
    "basic": (401, HTML, b"", "its own sign-in", "without a sign-in"),
    "proxmox": (501, {"server": "pve-api-daemon/3.0"}, b'{"data":null}', "Proxmox VE itself", "Proxmox VE itself"),
    "site": (404, {"server": "Apache", "content-type": "application/json"}, b"{}", "(server: Apache) with JSON of", ""),
    "moved": (302, {"location": "https://me:secret@sso.invalid/in?secret"}, b"", *["to https://sso.invalid/in. "] * 2),
}


class Other(BaseHTTPRequestHandler):
    """Answers as the one of ``OTHERS`` with which the path begins."""

    def do_GET(self) -> None:
        code, headers, body, *_ = OTHERS[self.path.split("/")[1]]
        self.send_response_only(code)
        for name, value in (headers | {"content-length": str(len(body))}).items():
            self.send_header(name.title(), value)
        self.end_headers()
        self.wfile.write(body)


@pytest.fixture(scope="module")
def address() -> Iterator[str]:
    with ThreadingHTTPServer(("127.0.0.1", 0), Other) as server:
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


@pytest.mark.parametrize("name", OTHERS)
def test_client_and_collection_name_it(address: str, name: str) -> None:
    with Client(f"{address}/{name}", "token", sleep=lambda _: None) as client, pytest.raises(NannyError) as refused:
        client.overview()
    assert OTHERS[name][3] in refused.value.message
    assert "login" not in advice(refused.value)
    with pytest.raises(ControlPlaneError) as failed:
        ControlPlane(f"{address}/{name}", "token", tries=1).raw("GET", "/api/agents")
    assert refused.value.message in str(failed.value)


@pytest.mark.parametrize("name", OTHERS)
async def test_the_status_of_the_agent_names_it_and_fails(address: str, name: str) -> None:
    client = ApiClient(f"{address}/{name}", random=lambda: 0.5)
    try:
        found = await status._health(client, "agent-1")
    finally:
        await client.close()
    assert OTHERS[name][3] in found["reason"], found
    assert found["exit_code"] != 0, found


@pytest.mark.parametrize("name", [name for name, other in OTHERS.items() if other[4]])
def test_the_join_script_names_it(address: str, name: str, tmp_path: Path) -> None:
    script = join_script.script(join_script.Address(f"{address}/{name}", ""), {"amd64": "0"})
    script = script.replace("/var/cache", str(tmp_path))
    on_a_node = "id() { echo 0; }; dpkg() { echo amd64; }\n"
    environ = {"PATH": os.defpath, "NANNY_JOIN_TOKEN": "nsk_1"}
    done = subprocess.run(["sh", "-c", on_a_node + script], env=environ, capture_output=True, text=True, check=False)
    assert done.returncode == 1, done.stderr
    assert OTHERS[name][4] in done.stderr, done.stderr
    assert "secret" not in done.stderr, done.stderr


@pytest.mark.parametrize(("name", "said"), [("moved", "redirects"), ("login", "did NOT match"), ("basic", "401")])
def test_the_join_line_runs_nothing_and_points_to_the_proxy(
    address: str, name: str, said: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(join_script, "SCRIPT_FILE", str(tmp_path / "join.sh"))
    line = join_script.line(join_script.Address(f"{address}/{name}", ""), "echo ours", "nsk_1", [])
    argv = ["sh", "-c", f"sh() {{ echo started; }}; {line} --yes"]
    done = subprocess.run(argv, env={"PATH": os.defpath}, capture_output=True, text=True, check=False)
    assert done.returncode == 1, done.stderr
    assert said in done.stderr, done.stderr
    assert "let /api pass" in done.stderr, done.stderr
    assert "started" not in done.stdout
    assert "secret" not in done.stderr


@pytest.mark.parametrize(("knows_it", "passed"), [(True, "--strict --allow a b"), (False, "--allow a b")])
def test_the_join_script_asks_no_older_package_for_the_strict_form(tmp_path: Path, knows_it: bool, passed: str) -> None:
    agent = tmp_path / "python"
    agent.write_text(f'#!/bin/sh\n[ "$3" = join ] || exit {int(not knows_it)}\nshift 11; echo "$@"\n')
    (tmp_path / "dpkg-deb").write_text(f'#!/bin/sh\ninstall -D {agent} "$3/opt/nanny-agent/bin/python"\n')
    (tmp_path / "dpkg-deb").chmod(0o755)
    on_a_node = f"""
        id() {{ echo 0; }}; dpkg() {{ echo amd64; }}; curl() {{ echo 200; : >"$work/head"; }}; sha256sum() {{ :; }}
        mktemp() {{ command mktemp -d -p {tmp_path}; }}
    """
    script = on_a_node + join_script.script(join_script.Address("https://ops.invalid", ""), {"amd64": "0"})
    environ = {"PATH": f"{tmp_path}:{os.defpath}", "NANNY_JOIN_TOKEN": "nsk_1"}
    argv = ["sh", "-c", script, "sh", "--strict", "--allow", "a b"]
    done = subprocess.run(argv, env=environ, capture_output=True, text=True, check=True)
    assert done.stdout.strip() == passed
    assert ("too old for a strict policy" in done.stderr) == (not knows_it)
