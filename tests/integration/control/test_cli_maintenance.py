"""The commands of node maintenance against a control plane, with an agent that answers at once."""

import json
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict

import httpx
import pytest
from typer.testing import CliRunner

from nanny_ops.cli.operator.fleet.proxmox import node
from nanny_ops.protocol.drain import HaRules
from tests.fakes.simulated_cluster import SimulatedCluster
from tests.integration.control.conftest import Agent, Server
from tests.integration.control.listener import deliver
from tests.integration.control.test_maintenance_api import node_agent


@pytest.fixture
def cluster(server: Server, operator: httpx.Client, enrol: Callable[..., Agent]) -> Iterator[SimulatedCluster]:
    made, over = SimulatedCluster(["blade1", "blade2", "blade3"], {100: "blade1"}), threading.Event()
    agent = node_agent(server, enrol, "blade1")

    def answer() -> None:
        while not over.wait(0.1):
            for order in operator.get(f"/api/orders?agent_id={agent.id}&status=pending").json()["items"]:
                if order["kind"] == "patch":
                    deliver(agent, order["id"], package_list=[{"name": "vim", "version": "9"}])
                else:
                    result = asdict(made.answer("blade1", order["spec"]))
                    agent.client.post(f"/api/drains/{order['id']}/result", json=result)

    with ThreadPoolExecutor() as pool:
        running = pool.submit(answer)
        yield made
        over.set()
        running.result()


def test_plan_halt_and_resume(server: Server, operator: httpx.Client, cluster: SimulatedCluster) -> None:
    env = {"NANNY_URL": server.url, "NANNY_TOKEN": operator.headers["Authorization"].removeprefix("Bearer ")}

    def run(line: str, code: int = 0) -> str:
        result = CliRunner().invoke(node, ["patch", *line.split()], env=env)
        assert result.exit_code == code, (result.output, result.exception)
        return result.stdout

    assert run("blade1").split()[-4:] == ["100", "blade1", "live", "blade2"]
    for line in ("blade1 --dry-run", "blade1"):
        plan = " ".join(run(f"{line} --kernel-trial --parallel 3").split())
        assert "trial boot" in plan
        assert "'nanny-ops node patch run blade1 --kernel-trial --parallel 3 --apply' runs it." in plan
    cluster.stuck.add(100)
    halted = json.loads(run("--apply blade1 --reboot never --parallel 3 --watch --json", 1).splitlines()[-1])
    assert halted["request"]["policy"]["save_packages"]
    assert not json.loads(run("blade1 --no-save-packages --json").splitlines()[-1])["request"]["policy"][
        "save_packages"
    ]
    assert (halted["state"], halted["request"]["parallel"]) == ("halted", 3)
    assert "Guest 100 did not move." in run(f"show {halted['id'][:20]}")
    cluster.stuck.clear()
    assert "1 of 1 node is done." in run(f"resume {halted['id']} --watch")
    assert halted["id"] in run("list --wide")
    cluster.unusual[100] = {"ha": True, "downtime_seconds": 45, "ha_rules": HaRules(failback=True)}
    shown = run("blade1")
    assert "unplanned downtime" in shown
    assert "blade1: HA failback is disabled for these guests during the maintenance: 100." in shown
