"""Whole cycles over HTTPS against labs of both releases, in good health and in every trouble that was seen."""

import time
from collections.abc import Iterator
from dataclasses import replace
from typing import Any

import pytest
from pydantic import TypeAdapter

from nanny_ops.lab.fleet import LabPlan
from nanny_ops.lab.lab import ADMIN_TOKEN, POWERLESS_TOKEN, Lab
from nanny_ops.machine.interface.verbs import ProxmoxAccess, ReadProxmox
from nanny_ops.machine.proxmox.client import Client
from nanny_ops.machine.proxmox.reader import Reader
from nanny_ops.machine.proxmox.sections import DAY
from nanny_ops.protocol.pve.inventory import InventoryReport

#: Seconds for a response: where it will come, and where the test waits in vain.
PATIENT, IMPATIENT = 120.0, 1.0
REPORT = TypeAdapter(InventoryReport)


@pytest.fixture(scope="module", params=["8.4", "9.2"])
def whole_lab(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    cache = tmp_path_factory.mktemp("cache")
    plan = LabPlan(version=request.param, real=0)
    with Lab(plan, tmp_path_factory.mktemp("lab"), cache=cache, refusal_delay=0.05) as lab:
        yield lab


@pytest.fixture
def lab(whole_lab: Lab) -> Iterator[Lab]:
    yield whole_lab
    mend(whole_lab)


def mend(lab: Lab) -> None:
    lab.faults.clear()
    for node in lab.cluster.nodes.values():
        node.stopped.clear()
        node.dropped = False


class TwoTimeouts(Client):
    """A client that gives up early on paths with the text ``hopeless``, so that a busy machine fails no other."""

    def __init__(self, access: ProxmoxAccess) -> None:
        super().__init__(access)
        self.hopeless: str | None = None
        self._impatient = Client(replace(access, timeout_seconds=IMPATIENT))

    def get(self, path: str, /, **parameters: Any) -> Any:
        return (self._impatient.get if self.hopeless and self.hopeless in path else super().get)(path, **parameters)

    def close(self) -> None:
        super().close()
        self._impatient.close()


class Agent:
    """One reader of one node's API."""

    def __init__(self, lab: Lab, token: str = ADMIN_TOKEN, node: int = 0) -> None:
        self.access = ProxmoxAccess(
            url=lab.nodes[node].url,
            token=f"{token}={lab.tokens[token].secret}",
            ca_file=str(lab.ca_file),
            timeout_seconds=PATIENT,
        )
        self.serial, self.ahead = 0, 0.0
        self.api = TwoTimeouts(self.access)
        self.reader = Reader(self.api, tick=lambda: time.monotonic() + self.ahead)

    def cycle(self, **values: Any) -> dict[str, Any]:
        order = ReadProxmox(access=self.access, acknowledged=self.serial, seconds=DAY, **values)
        found = self.reader.read(order)
        self.serial = found.serial
        REPORT.validate_python({"at": "now", **found.values})
        return found.values


def states(values: dict[str, Any]) -> dict[str, str]:
    return {one["section"]: one["state"] for one in values["facts"] if not one["object"]}


def test_healthy_cluster_is_reported_completely(lab: Lab) -> None:
    values = Agent(lab).cycle(speaks_for=[node.name for node in lab.nodes[1:]])
    assert {one["vmid"] for one in values["lxc"] + values["qemu"]} == set(lab.cluster.guests)
    assert values["cluster"]["guests"] == sorted(lab.cluster.guests)
    assert {one["name"] for one in values["nodes"]} == {node.name for node in lab.nodes}
    assert set(states(values).values()) <= {"ok", "absent"}


def test_guest_addresses_exclude_docker_bridges_and_list_the_vpn_last(lab: Lab) -> None:
    """Also one whose second card is called as Docker's bridge is."""
    inside = {"docker0": ["172.17.0.1/16"], "br-0a1b2c3d4e5f": ["172.18.0.1/16"], "tailscale0": ["100.64.0.9/32"]}
    node = lab.nodes[0].name
    own = {}
    for kind in ("lxc", "qemu"):
        guest = next(
            one for one in lab.cluster.list_guests(node=node, kind=kind)
            if lab.cluster.power.read(one).running and (kind == "lxc" or one.agent)
        )  # fmt: skip
        own[guest.vmid] = f"192.0.2.{guest.vmid % 250}"
        guest.behaviour.interfaces, guest.behaviour.address = inside, own[guest.vmid]
        if kind == "lxc":
            guest.conf["net0"] = f"name=eth0,bridge=vmbr0,hwaddr=BC:24:11:00:00:09,ip={own[guest.vmid]}/24"
            guest.conf["net1"] = "name=docker1,bridge=vmbr1,hwaddr=BC:24:11:00:00:0A,ip=172.19.0.1/16"
    values = Agent(lab).cycle()
    told = {one["vmid"]: one.get("addresses") for one in values["lxc"] + values["qemu"] if one["vmid"] in own}
    assert told == {vmid: [address, "100.64.0.9"] for vmid, address in own.items()}


def test_guest_agent_of_a_just_started_vm_is_queried_again(lab: Lab) -> None:
    node = lab.nodes[0].name
    machine = next(
        one
        for one in lab.cluster.list_guests(node=node, kind="qemu")
        if one.agent and lab.cluster.power.read(one).running
    )
    lab.cluster.power.stop(machine)
    lab.cluster.power.start(machine)
    machine.behaviour.agent_after = 3600
    agent = Agent(lab)
    values = agent.cycle()
    told = next(one for one in values["qemu"] if one["vmid"] == machine.vmid)
    lines = {(one["section"], one["object"]): one["reason"] for one in values["facts"]}
    own = lines.get(("guest.agent", f"qemu/{machine.vmid}")) or lines["guest.agent", ""]
    assert "guest_agent" not in told
    assert "guest agent does not respond yet" in own
    machine.behaviour.agent_after = 0
    agent.ahead += 300
    values = agent.cycle()
    assert next(one for one in values["qemu"] if one["vmid"] == machine.vmid)["guest_agent"]["running"]


def test_two_agents_of_a_cluster_report_disjoint_guests(lab: Lab) -> None:
    first, second = Agent(lab).cycle(), Agent(lab, node=1).cycle(reports_cluster=False)
    told = [{one["vmid"] for one in values["usage"]} for values in (first, second)]
    assert not told[0] & told[1]
    assert (first["guests"], second["guests"]) == (sorted(told[0]), sorted(told[1]))
    assert "cluster" not in second


def test_token_without_privileges_reports_no_guest_list_or_cluster(lab: Lab) -> None:
    values = Agent(lab, POWERLESS_TOKEN).cycle()
    assert values["node"] == lab.nodes[0].name, "by its certificate"
    assert (states(values)["cluster"], states(values)["rights"]) == ("forbidden", "forbidden")
    assert (values.get("guests"), values.get("cluster")) == (None, None)


@pytest.mark.rows("PVE-02")
def test_a_wrong_secret_is_named_at_once(lab: Lab) -> None:
    agent = Agent(lab)
    agent.access = ProxmoxAccess(url=agent.access.url, token=f"{ADMIN_TOKEN}=wrong", ca_file=agent.access.ca_file)
    agent.reader = Reader(Client(agent.access))
    values = agent.cycle()
    assert values.keys() == {"node", "facts"}
    assert "does not accept the API token" in values["facts"][0]["reason"]


@pytest.mark.parametrize(
    ("fault", "section", "state"),
    [
        ("status=500@/nodes/[^/]+/status", "node.status", "failed"),
        ("status=596@/nodes/[^/]+/tasks", "tasks", "failed"),
        ("half-json@/cluster/resources", "resources", "failed"),
        ("cut@/cluster/resources", "resources", "failed"),
        ("gzip", "resources", "ok"),
        ("status=403@/nodes/[^/]+/services", "node.services", "forbidden"),
        ("status=500@/nodes/[^/]+/time", "node.clock", "stale"),
        ("pvedaemon-stopped", "resources", "ok"),
        ("pvedaemon-stopped", "cluster", "failed"),
        ("pvedaemon-stopped", "guest.addresses", "stale"),
    ],
)
def test_each_api_fault_sets_its_section_state_and_then_clears(lab: Lab, fault: str, section: str, state: str) -> None:
    agent = Agent(lab)
    agent.cycle()
    agent.ahead += DAY
    lab.cause(fault)
    assert states(agent.cycle())[section] == state
    mend(lab)
    agent.ahead += DAY
    assert states(agent.cycle())[section] == "ok"


def test_a_late_response_leaves_its_section_stale(lab: Lab) -> None:
    agent = Agent(lab)
    agent.cycle()
    agent.ahead += DAY
    lab.cause("slow=20000@/nodes/[^/]+/disks/list")
    agent.api.hopeless = "/disks/list"
    assert states(agent.cycle())["node.disks"] == "stale"
    mend(lab)
    agent.api.hopeless = None
    agent.ahead += DAY
    assert states(agent.cycle())["node.disks"] == "ok"


@pytest.mark.rows("PVE-06")
def test_node_that_drops_packets_does_not_stall_the_cycle(lab: Lab) -> None:
    agent, other = Agent(lab), lab.nodes[1].name
    lab.cause(f"port-dropped={other}")
    agent.api.hopeless = f"nodes/{other}/"
    values = agent.cycle(speaks_for=[other])
    lines = {(one["section"], one["object"]): one["state"] for one in values["facts"]}
    assert lines.get(("node.status", other), states(values).get("node.status")) == "failed"
    assert {one["vmid"] for one in values["usage"]} >= set(values["guests"])


def test_without_pvestatd_guests_have_the_status_that_they_had_with_it(lab: Lab) -> None:
    def statuses(values: dict[str, Any]) -> dict[int, tuple[str, bool]]:
        return {guest["vmid"]: (guest["status"], guest["template"]) for guest in values["lxc"] + values["qemu"]}

    before = Agent(lab).cycle()
    assert before["nodes"][0]["name_servers"]
    lab.cluster.nodes[before["node"]].stopped.add("pvestatd")
    assert statuses(Agent(lab).cycle()) == statuses(before)
