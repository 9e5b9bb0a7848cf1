"""Run a real agent for each simulated node, all in one thread of this process."""

import asyncio
import contextlib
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
from nanny_ops.lab.demo.node.simulated_node import SimulatedNode
from nanny_ops.machine.launch import job_store
from nanny_ops.protocol.agents.enrollment import RegisterWithToken, TokenAnswer
from nanny_ops.protocol.text import clock

#: Seconds for the agents to end.
TIMEOUT = 120


@contextlib.contextmanager
def running(http: httpx.Client, nodes: Sequence[SimulatedNode], home: Path) -> Iterator[None]:
    """Enrol the agents with an admin's client, and run them under the ``policy.toml`` in ``home``."""
    agents, stop = [(node, _enrol(http, node, home)) for node in nodes], Event()
    with ThreadPoolExecutor(1, "agents") as pool:
        serving = pool.submit(asyncio.run, _serve(agents, stop))
        try:
            yield
        finally:
            stop.set()
            serving.result(TIMEOUT)


def state_dir(home: Path, node: str) -> Path:
    """Return the folder of a node's agent."""
    return home / f"agent-{node}"


def _enrol(http: httpx.Client, node: SimulatedNode, home: Path) -> agent_settings.Settings:
    """Register a node's agent, and return its settings; no file of this machine's own agent is read."""
    facts, folder, lab = node.facts(), state_dir(home, node.node.name), node.lab
    folder.mkdir(exist_ok=True)
    environ = {
        "NANNYAPI_URL": str(http.base_url),
        "NANNY_AGENT_STATE_DIR": str(folder),
        "NANNY_AGENT_POLICY_FILE": str(home / "policy.toml"),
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
