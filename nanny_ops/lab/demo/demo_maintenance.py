"""``./run demo --maintenance``: a cluster of simulated nodes, whose maintenance can be planned and followed.

Control plane, agents, gates and migrations are the real code; :mod:`nanny_ops.lab.demo.simulated_node` says what is
not. It needs no root.
"""

import asyncio
import contextlib
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict
from pathlib import Path
from threading import Event

import httpx
import msgspec

import nanny_ops
from nanny_ops.agent import app as agent_app
from nanny_ops.agent import enrollment
from nanny_ops.agent import settings as agent_settings
from nanny_ops.agent.machine_client import InProcessClient
from nanny_ops.errors import MachineError
from nanny_ops.lab.demo.simulated_node import SimulatedNode
from nanny_ops.lab.fleet import LabPlan
from nanny_ops.lab.lab import Lab
from nanny_ops.lab.pve.state.access import Grant
from nanny_ops.lab.pve.state.cluster import Ceph
from nanny_ops.machine.launch import job_store
from nanny_ops.protocol.agents.enrollment import RegisterWithToken, TokenAnswer
from nanny_ops.protocol.text import clock

PLAN = LabPlan(nodes=3, guests=6, real=0)
POLICY = 'operations = ["patch", "reboot", "drain"]\n'
#: Of the control plane: the guests of this cluster cannot be checked for updates.
SETTINGS = {"NANNY_SURVEY_HOURS": "0"}
#: Seconds that a simulated patch or reboot takes, and seconds until the agents must have reported.
STEP_SECONDS, TIMEOUT = 6.0, 120
TOUR = """\
  1. Maintenance: choose "Plan a maintenance", tick the nodes and make the plan. It says which guests cannot move.
  2. Choose "Change the plan", allow the restart of containers, and make the plan again.
  3. Start it, and follow each node as it is drained, patched, rebooted and refilled. Try Pause and Abort."""
COMMANDS = (
    "nanny-ops node patch pve1 pve2 pve3 --restart-containers",
    "nanny-ops node patch pve1 pve2 pve3 --restart-containers --apply --watch",
)


@contextlib.contextmanager
def running(http: httpx.Client, home: Path, seconds: float = STEP_SECONDS) -> Iterator[list[SimulatedNode]]:
    """Run the cluster and its agents for the control plane of an admin's client. Raises MachineError."""
    with Lab(PLAN, home, refusal_delay=0) as lab, ThreadPoolExecutor(1, "agents") as pool:
        lab.cluster.ceph, lab.cluster.storages["local"].shared = Ceph(), True
        lab.access.grants.append(Grant("/", lab.token_id.partition("!")[0], "Administrator"))
        nodes = [SimulatedNode(lab, node, seconds) for node in lab.nodes]
        agents, stop = [(node, _enrol(http, node, home)) for node in nodes], Event()
        serving = pool.submit(asyncio.run, _serve(agents, stop))
        try:
            _await_agents(http, lab)
            yield nodes
        finally:
            stop.set()
            serving.result(TIMEOUT)


def _enrol(http: httpx.Client, node: SimulatedNode, home: Path) -> agent_settings.Settings:
    """Register a node's agent, and return its settings; no file of this machine's own agent is read."""
    facts, folder, lab = node.facts(), home / f"agent-{node.node.name}", node.lab
    folder.mkdir()
    (folder / "policy.toml").write_text(POLICY)
    environ = {
        "NANNYAPI_URL": str(http.base_url),
        "NANNY_AGENT_STATE_DIR": str(folder),
        "NANNY_AGENT_POLICY_FILE": str(folder / "policy.toml"),
        "NANNY_AGENT_PVE_URL": node.node.url,
        "NANNY_AGENT_PMXCFS_ROOT": str(lab.pmxcfs_root(node.node.name)),
        "NANNY_AGENT_PVE_TOKEN": f"{lab.token_id}={lab.token_secret}",
        "NANNY_AGENT_PVE_CA_FILE": str(lab.ca_file),
        "NANNY_AGENT_PROXMOX_INTERVAL": "30",
    }
    settings = agent_settings.load({}, environ, folder / "agent.toml")
    token = http.post("/api/enrollment-tokens", json={"name": facts.hostname}).raise_for_status().json()["token"]
    claim = RegisterWithToken(
        hostname=facts.hostname,
        platform=facts.platform,
        platform_family=facts.platform_family,
        version=nanny_ops.__version__,
        primary_ip=facts.primary_ip,
    )
    answer = http.post(enrollment.PATH, json=asdict(claim), headers={"Authorization": f"Bearer {token}"})
    tokens = msgspec.json.decode(answer.raise_for_status().content, type=TokenAnswer)
    enrollment.TokenStore(settings.token_path).save(enrollment.to_file(tokens, clock.now()))
    return settings


async def _serve(agents: Sequence[tuple[SimulatedNode, agent_settings.Settings]], stop: Event) -> None:
    stopped = asyncio.Event()
    async with asyncio.TaskGroup() as group:
        for node, settings in agents:
            machine = InProcessClient(node.perform, jobs_dir=settings.state_dir / job_store.FOLDER)
            group.create_task(agent_app.serve(settings, agent_app.Dependencies(machine=machine), stopped))
        await asyncio.to_thread(stop.wait)
        stopped.set()


def _await_agents(http: httpx.Client, lab: Lab) -> None:
    deadline = time.monotonic() + TIMEOUT
    while time.monotonic() < deadline:
        agents, guests = (http.get(path).raise_for_status().json() for path in ("/api/agents", "/api/proxmox/guests"))
        if guests["total"] == len(lab.cluster.list_guests()) and all(agent["features"] for agent in agents["items"]):
            return
        time.sleep(0.3)
    raise MachineError(f"the agents have not reported within {TIMEOUT} s")
