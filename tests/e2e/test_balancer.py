"""Two control planes with a data directory each, behind the shipped nginx: real agents go on when either is killed."""

import re
import shutil
import tomllib
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass
from datetime import timedelta
from pathlib import Path
from typing import Any

import httpx
import pytest
from websockets.sync.client import connect

from nanny_ops.cli.operator.server.serve import proxies
from nanny_ops.control.settings import Settings
from nanny_ops.lab.guests.lxc import Container
from nanny_ops.lab.lab import Lab
from nanny_ops.protocol.text.clock import now, stamp
from tests.e2e.agent_process import AgentProcess
from tests.integration.control.conftest import ANSWER, PASSWORD, Server, email, make_server
from tests.support import nginx, served_app
from tests.support.bare import bare
from tests.support.ports import free_port
from tests.support.processes import TIME_LIMIT
from tests.support.tree import ROOT
from tests.support.waiting import until
from tests.unit.control.conftest import emptied

pytestmark = [pytest.mark.lxc, pytest.mark.postgres]
STEPS = (ROOT / "docs/reference/installation.md").read_text().partition("## Several control planes")[2]
EXAMPLE = tomllib.loads(re.findall(r"```toml\n(.*?)```", STEPS, re.DOTALL)[0])
#: It prints more than nginx accepts by default, once the test lets it go on.
SCRIPT = """#!/bin/sh
[ "$1" = --dry-run ] && echo '[]' && exit
echo ran >>/var/log/balanced-runs
echo waiting
while [ ! -e /var/log/balanced-go ]; do sleep 0.3; done
seq 200000 >&2
echo finished
echo '[]'
"""
NUMBERS = "".join(f"{number}\n" for number in range(1, 200_001))


@dataclass
class Balanced:
    """The installation; ``admin`` talks to nginx, ``direct`` to each control plane."""

    planes: list[Server]
    proxy: nginx.Nginx
    admin: httpx.Client
    direct: list[httpx.Client]
    agents: list[AgentProcess]
    #: The container of each agent's node, by its vmid.
    logs: dict[int, Path]

    def rows(self, path: str, **query: Any) -> list[dict[str, Any]]:
        return list(self.admin.get(path, params=query).raise_for_status().json()["items"])


@pytest.fixture(scope="module")
def site(lab: Lab, postgres_url: str, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Balanced]:
    """Start both control planes at the same moment on an empty database."""
    home, port = tmp_path_factory.mktemp("balanced"), free_port()
    env = nginx.certify(home) | {"NANNY_DATABASE_URL": emptied(postgres_url), "NANNY_SECRET_KEY": "k" * 64}
    env["NANNY_PUBLIC_URL"] = str(httpx.URL(EXAMPLE["public_url"]).copy_with(host="127.0.0.1", port=port))
    trust = nginx.Nginx(home, 0, 0).trust
    planes = [Server(home / name, env, authorities=trust) for name in ("one", "two")]
    with ExitStack() as stack, ThreadPoolExecutor(2) as threads:
        for plane in planes:
            stack.callback(plane.kill)
        list(threads.map(Server.start, planes))
        make_server(planes[0].data_dir, **env)
        proxy = stack.enter_context(nginx.running(nginx.BALANCER, home, [plane.port for plane in planes], port))
        admin, *direct = (
            stack.enter_context(httpx.Client(base_url=one.url, verify=trust, timeout=ANSWER))
            for one in (proxy, *planes)
        )
        login = admin.post("/api/auth/login", json={"email": email("admin"), "password": PASSWORD}).json()
        for client in (admin, *direct):
            client.headers["Authorization"] = f"Bearer {login['access_token']}"
        # Without polling, only the stream brings an order.
        settings = {"NANNY_AGENT_CA_FILE": str(proxy.ca_file), "NANNY_AGENT_PULL_INTERVAL": "3600"}
        agents = [AgentProcess(lab, node, home / node.name, proxy.url, settings) for node in lab.nodes[:2]]

        def enlist(agent: AgentProcess) -> None:
            stack.callback(agent.close)
            agent.register(lambda code: admin.post("/api/auth", json={"action": "authorize", "user_code": code}))
            agent.start()

        list(threads.map(enlist, agents))
        yield Balanced(planes, proxy, admin, direct, agents, _log_directories(lab, agents))


def _log_directories(lab: Lab, agents: list[AgentProcess]) -> dict[int, Path]:
    found = {}
    for agent in agents:
        vmid = next(vmid for vmid in lab.real_vmids() if lab.cluster.guests[vmid].node == agent.node.name)
        container = lab.guest(vmid)
        assert isinstance(container, Container)
        found[vmid] = container.rootfs / "var/log"
    return found


def schedule(site: Balanced, name: str, terms: dict[str, Any]) -> None:
    """Add a schedule whose window opens in a moment, and stays open over all restarts."""
    window = {"name": name, "at": stamp(now() + timedelta(seconds=3)), "duration_seconds": 3600}
    site.admin.post("/api/windows", json=window).raise_for_status()
    answer = site.admin.post("/api/schedules", json={"name": name, "window": name, **terms})
    assert answer.status_code == 201, answer.text


def test_a_rollout_goes_on_while_either_plane_is_killed(site: Balanced, lab: Lab) -> None:
    vmids, agents = list(site.logs), {agent.id for agent in site.agents}
    until(lambda: {row["agent_id"] for row in site.rows("/api/proxmox/guests")} >= agents, "each agent has reported")
    script = site.admin.post("/api/scripts", json={"name": "balanced", "content": SCRIPT}).json()["id"]
    terms = bare({"select": {"vmids": vmids}, "policy": {"mode": "apply", "script_id": script}})
    schedule(site, "first", terms | {"rings": [{"names": [lab.cluster.guests[vmids[0]].name], "bake_seconds": 0}]})

    for number, (vmid, plane) in enumerate(zip(vmids, site.planes, strict=True), 1):
        until((site.logs[vmid] / "balanced-runs").exists, "the patch")
        path = f"/api/patches/{site.rows('/api/patches', mode='apply')[0]['id']}"
        until(lambda: all("waiting" in one.get(f"{path}/stdout").text for one in site.direct), "its live output")  # noqa: B023
        plane.kill()
        (site.logs[vmid] / "balanced-go").touch()
        until(lambda: site.admin.get(path).json()["status"] == "completed", "its result")  # noqa: B023
        if number == 1:  # the other control plane alone opens the next ring, and gets its order to the agent
            until((site.logs[vmids[1]] / "balanced-runs").exists, "the next ring")
        else:
            until(lambda: site.rows("/api/rollouts")[0]["state"] == "completed", "the end")
        plane.start()

    for order in site.rows("/api/patches", mode="apply"):
        for client in site.direct:
            assert client.get(f"/api/patches/{order['id']}/stdout").text == "waiting\nfinished\n[]\n"
            assert client.get(f"/api/patches/{order['id']}/stderr").text.endswith(NUMBERS)
    assert not [file for plane in site.planes for file in plane.data_dir.glob("results/*")]

    # Both control planes see this window open, and the first one is still open after their restarts.
    nodes = {agent.node.name for agent in site.agents}
    others = [one.vmid for one in lab.cluster.list_guests(kind="lxc") if one.node in nodes and one.vmid not in vmids]
    schedule(site, "second", {"select": {"vmids": others[:1]}, "policy": {"mode": "dry-run", "script_id": script}})
    until(lambda: [row["state"] for row in site.rows("/api/rollouts")] == ["completed"] * 2, "the second window")
    assert [len(site.rows(f"/api/schedules/{name}/runs")) for name in ("first", "second")] == [1, 1]
    assert [(logs / "balanced-runs").read_text() for logs in site.logs.values()] == ["ran\n"] * 2
    assert len(site.rows("/api/patches", mode="apply")) == 2
    assert not [agent for agent in site.rows("/api/agents") if agent["duplicate_identity"]]
    assert not re.search(r'"POST /api/realtime [^"]*" 404', (site.proxy.home / "access.log").read_text())
    assert not site.rows("/api/audit", action="audit.broken")


def test_subscription_works_when_the_stream_is_on_another_control_plane(site: Balanced, tmp_path: Path) -> None:
    """The balancer does that by chance; this nginx always does."""
    agent, (one, two) = site.agents[0], site.planes
    split = f"map $request_method $plane {{ GET 127.0.0.1:{one.port}; default 127.0.0.1:{two.port}; }}\n"
    example = tmp_path / "split.conf"
    example.write_text(split + nginx.BALANCER.read_text().replace("https://nanny_ops", "https://$plane"))
    for file in site.proxy.home.glob("*.pem"):
        shutil.copy(file, tmp_path)
    with nginx.running(example, tmp_path, [one.port, two.port]) as proxy:
        agent.stop()
        agent.url = proxy.url
        agent.start()
        script = site.admin.post("/api/scripts", json={"name": "balanced", "content": SCRIPT}).json()["id"]
        wanted = {"agent_id": agent.id, "vmid": str(next(iter(site.logs))), "mode": "dry-run", "script_id": script}
        path = f"/api/patches/{site.admin.post('/api/patches', json=wanted).raise_for_status().json()['id']}"
        until(lambda: site.admin.get(path).json()["status"] == "completed", "the order")
        agent.stop()
    assert re.search(rf'"POST /api/realtime [^"]*" 204 .*:{two.port}"', (tmp_path / "access.log").read_text())


def test_planes_that_start_together_have_one_signing_key(site: Balanced) -> None:
    assert len(site.admin.get("/api/signing-keys").json()) == 1
    assert len({(plane.data_dir / "signing.key").read_bytes() for plane in site.planes}) == 1


def test_console_session_is_shared_between_control_planes(site: Balanced) -> None:
    one, two = (plane.url for plane in site.planes)
    with httpx.Client(verify=site.proxy.trust, timeout=ANSWER) as browser:
        browser.post(f"{one}/console/sign-in", data={"email": email("viewer"), "password": PASSWORD})
        cookies = dict(browser.cookies)
        csrf = re.findall(r'name="csrf" value="(\w+)"', browser.get(f"{one}/console").text)[0]
        assert browser.post(f"{two}/console/sign-out", data={"csrf": csrf}).status_code == 303
        browser.cookies.update(cookies)
        until(lambda: browser.get(f"{one}/console").status_code == 303, "the end of the session")


def test_websocket_works_through_the_load_balancer(site: Balanced) -> None:
    url = f"wss://127.0.0.1:{site.proxy.port}/ws?token={site.admin.headers['Authorization'].split()[1]}"
    with connect(url, ssl=site.proxy.trust, proxy=None, open_timeout=TIME_LIMIT) as connection:
        served_app.send(connection, "user_message", text="How is the fleet?")
        assert served_app.receive_up_to(connection)[-1]["payload"]["status"] == "completed"


def test_forged_x_forwarded_for_does_not_change_the_audited_address(site: Balanced) -> None:
    transport = httpx.HTTPTransport(local_address="127.0.0.7", verify=site.proxy.trust)
    with httpx.Client(transport=transport, headers={"X-Forwarded-For": "192.0.2.99"}, timeout=ANSWER) as client:
        login = {"email": email("viewer"), "password": PASSWORD}
        client.post(f"{site.proxy.url}/api/auth/login", json=login).raise_for_status()
    assert site.rows("/api/audit", action="login")[0]["peer"] == "127.0.0.7"


def test_the_settings_of_the_manual_are_valid() -> None:
    assert proxies(Settings.model_validate(EXAMPLE))[0] == "192.0.2.10/32"
