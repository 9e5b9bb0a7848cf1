"""``./run demo --maintenance``: a cluster of simulated nodes, whose maintenance can be planned and followed.

Control plane, agents, gates and migrations are the real code; ``node/simulated_node.py`` says what is
not. It needs no root.
"""

import contextlib
import time
from collections.abc import Iterator
from pathlib import Path

import httpx

from nanny_ops.errors import MachineError
from nanny_ops.lab.demo.node import agents
from nanny_ops.lab.demo.node.simulated_node import SimulatedNode
from nanny_ops.lab.fleet import LabPlan
from nanny_ops.lab.lab import Lab
from nanny_ops.lab.pve.release import NEWEST
from nanny_ops.lab.pve.state.access import Grant
from nanny_ops.lab.pve.state.cluster import Ceph

PLAN = LabPlan(nodes=3, guests=6, real=0, version=NEWEST)
POLICY = 'operations = ["patch", "reboot", "drain"]\n'
#: Of the control plane: the guests of this cluster cannot be checked for updates.
SETTINGS = {"NANNY_SURVEY_HOURS": "0"}
#: Seconds that a simulated patch or reboot takes, and seconds until the agents must have reported.
STEP_SECONDS, TIMEOUT = 6.0, 120
TOUR = """\
  1. Maintenance: choose "Plan a maintenance", select the nodes, and create the plan. It lists blocked guests.
  2. Choose "Change the plan", allow the restart of containers, and create the plan again.
  3. Start it, and follow each node as it is drained, patched and rebooted. Try Pause and Abort."""
COMMANDS = (
    "nanny-ops node patch pve1 pve2 pve3 --restart-containers",
    "nanny-ops node patch pve1 pve2 pve3 --restart-containers --apply --watch",
)


@contextlib.contextmanager
def running(http: httpx.Client, home: Path, seconds: float = STEP_SECONDS) -> Iterator[list[SimulatedNode]]:
    """Run the cluster and its agents for the control plane of an admin's client. Raises MachineError."""
    with Lab(PLAN, home, refusal_delay=0) as lab:
        lab.cluster.ceph, lab.cluster.storages["local"].shared = Ceph(), True
        lab.access.grants.append(Grant("/", lab.token_id.partition("!")[0], "Administrator"))
        nodes = [SimulatedNode(lab, node, seconds) for node in lab.nodes]
        (home / "policy.toml").write_text(POLICY)
        with agents.running(http, nodes, home):
            _await_agents(http, lab)
            yield nodes


def _await_agents(http: httpx.Client, lab: Lab) -> None:
    deadline = time.monotonic() + TIMEOUT
    while time.monotonic() < deadline:
        hosts, guests = (http.get(path).raise_for_status().json() for path in ("/api/agents", "/api/proxmox/guests"))
        if guests["total"] == len(lab.cluster.list_guests()) and all(host["last_seen"] for host in hosts["items"]):
            return
        time.sleep(0.3)
    raise MachineError(f"the agents have not reported within {TIMEOUT} s")
