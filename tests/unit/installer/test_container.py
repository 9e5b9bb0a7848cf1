"""The container is planned from what the node has, and a failure leaves none behind; tests/machines runs a real one."""

import os
import signal
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

import pytest

from nanny_ops.errors import MachineError, SettingsError
from nanny_ops.installer import __main__ as installer
from nanny_ops.installer import container, on_node
from nanny_ops.installer.answer import Invitation
from nanny_ops.installer.bundle import Package
from nanny_ops.installer.container import NOTE, Plan
from nanny_ops.installer.host import Host
from nanny_ops.installer.options import Options
from nanny_ops.installer.proxmox import Network, Node
from nanny_ops.installer.terminal import Terminal
from nanny_ops.lab.fleet import LabPlan
from nanny_ops.lab.lab import Lab
from nanny_ops.lab.pve.state.draft import draft
from nanny_ops.lab.pve.state.node import GIB
from nanny_ops.lab.pve.state.storage import Storage, Volume
from nanny_ops.machine.run import ProcessResult
from nanny_ops.protocol.agents.join_script import Address
from tests.unit.lab.pve.pretended import Asking, asking

DEBIAN_12, DEBIAN_13 = (f"debian-{name}_amd64.tar.zst" for name in ("12-standard_12.12-1", "13-standard_13.1-2"))
OFFERED = (DEBIAN_12, DEBIAN_13, "debian-12-standard_12.7-1_amd64.tar.zst", "debian-13-standard_13.6-1_arm64.tar.zst")


@dataclass(frozen=True)
class Amd64(Host):
    """A node of that architecture on which no other program runs; ``answering`` are the addresses in use."""

    answering: tuple[str, ...] = ()
    apt_config: str = ""

    def run(self, *argv: str, **_options: Any) -> ProcessResult:
        printed = {"dpkg": "amd64\n", "apt-config": self.apt_config}[argv[0]]
        return ProcessResult(argv=argv, exit_code=0, stdout=printed.encode(), stderr=b"")

    def succeeds(self, *argv: str) -> bool:
        return argv[0] == "ping" and argv[-1] in self.answering


@dataclass(frozen=True)
class Pretended(Node):
    """Asks the lab's API in this process; ``interfaces`` and ``answers``, by path, replace those of the lab."""

    asked: Asking
    interfaces: tuple[dict[str, Any], ...] = ()
    answers: dict[str, Any] = field(default_factory=dict)

    def get(self, path: str, *options: str) -> Any:
        if path in self.answers:
            return self.answers[path]
        if self.interfaces and path.endswith("/network"):
            return [row for row in self.interfaces if not options or row["type"] == "bridge"]
        query = urlencode({name[2:]: value for name, value in zip(options[::2], options[1::2], strict=True)})
        return self.asked.get(f"{path}?{query}")


def planned(asked: Asking, **given: Any) -> Plan:
    return container.plan(Pretended(Amd64({}), asked), Options(Path(), **given))


@pytest.mark.parametrize(("release", "template"), [("8.4", DEBIAN_12), ("9.2", DEBIAN_13)])
def test_the_plan_has_the_next_id_the_newest_fitting_template_and_a_storage_with_snapshots(
    release: str, template: str
) -> None:
    asked = asking(release)
    storages = asked.api.cluster.storages
    storages["local"].volumes["pve1"] = [Volume(f"local:vztmpl/{name}", "vztmpl", "tzst", 1, 0) for name in OFFERED]
    for name, content, free in (("thin", "rootdir", 9), ("full", "rootdir", 7), ("machines", "images", 900)):
        storages[name] = Storage(name, "lvmthin", content=(content,), usage={"pve1": (free * GIB, 0)})
    plan = planned(asked)
    assert (plan.vmid, plan.storage, plan.template) == (100, "thin", f"local:vztmpl/{template}")
    assert plan.network.setting == "name=eth0,bridge=vmbr0,ip=dhcp"
    assert planned(asked, address="192.0.2.50").network.setting.endswith(",ip=192.0.2.50/24,gw=192.0.2.1")
    assert planned(asked, address="198.51.100.5/24").network.gateway is None


@pytest.mark.parametrize(
    ("given", "said"),
    [
        ({"vmid": 104}, "There is a guest 104"),
        ({"storage": "none"}, r"For --storage there is: local \(160 GiB free\)"),
        ({"template": "local:vztmpl/none.tar.zst"}, "has no template"),
        ({"bridge": "vmbr9"}, "as --bridge: vmbr0"),
        ({"address": "192.0.2.11"}, "the address of the node"),
        ({"address": "198.51.100.5"}, "add its prefix length"),
        ({"address": "192.0.2.50/24,ip6=auto"}, "Give IPv4 addresses"),
        ({"address": "192.0.2.50", "gateway": "198.51.100.1"}, "not in the network"),
        ({"gateway": "192.0.2.1"}, "needs --address"),
    ],
)
def test_plan_rejects_a_taken_vmid_or_resources_the_node_lacks(given: dict[str, Any], said: str) -> None:
    with pytest.raises(SettingsError, match=said):
        planned(asking("8.4"), **given)


@pytest.mark.parametrize(
    "device",
    [
        {"iface": "vmbr1.20"},
        {"iface": "m", "vlan-raw-device": "vmbr1", "vlan-id": "20"},
        {"iface": "m", "ovs_bridge": "vmbr1", "ovs_tag": "20"},
    ],
)
def test_the_container_is_in_the_vlan_of_the_nodes_gateway(device: dict[str, str]) -> None:
    bridges = ({"iface": "vmbr0", "type": "bridge", "cidr": "198.51.100.2/24"}, {"iface": "vmbr1", "type": "bridge"})
    own = device | {"type": "vlan", "cidr": "192.0.2.11/24", "gateway": "192.0.2.1"}
    node = Pretended(Amd64({}), asking("9.2"), (*bridges, own))
    assert node.network(Options(Path())).setting == "name=eth0,bridge=vmbr1,tag=20,ip=dhcp"
    assert node.network(Options(Path(), vlan=30)).setting == "name=eth0,bridge=vmbr1,tag=30,ip=dhcp"
    assert node.network(Options(Path(), bridge="vmbr0")).setting == "name=eth0,bridge=vmbr0,ip=dhcp"


@pytest.mark.parametrize("address", ["192.0.2.12/24", "192.0.2.60/24"])
def test_an_address_in_use_is_refused(address: str) -> None:
    node = Pretended(Amd64({}, answering=("192.0.2.60",)), asking("8.4"))
    node.demand_free(Network("vmbr0").with_address("192.0.2.61/24"))
    with pytest.raises(SettingsError, match="Another machine"):
        node.demand_free(Network("vmbr0").with_address(address))


def test_only_the_installers_own_container_is_found() -> None:
    asked = asking("8.4")
    asked.api.cluster.update(101, tags="nanny-ops")
    assert container.find(Pretended(Amd64({}), asked)) is None, "the guest of a database has the tag too"
    asked.api.cluster.update(104, tags="mine;nanny-ops", description=f"{NOTE}\nMy notes.\n")
    with pytest.raises(SettingsError, match="container 104 on pve2; run this there"):
        container.find(Pretended(Amd64({}), asked))
    asked.api.cluster.migrate(104, "pve1")
    assert container.find(Pretended(Amd64({}), asked)) == 104


@pytest.mark.parametrize(
    ("copy", "running", "found"),
    [
        (103, [106], 106),
        (103, [103], 103),
        (103, [], "any of the containers 103 on pve1, 106 on pve1"),
        (103, [103, 106], "any of the containers 103 on pve1, 106 on pve1"),
        (104, [106], 106),
        (104, [104], "container 104 on pve2; run this there"),
    ],
)
def test_of_a_container_and_its_copy_only_the_one_that_runs_is_taken(
    copy: int, running: list[int], found: int | str
) -> None:
    asked = asking("8.4")
    cluster, node = asked.api.cluster, Pretended(Amd64({}), asked)
    cluster.create(draft(106, "lxc", "pve1", "nanny-ops"))
    for vmid in (copy, 106):
        cluster.update(vmid, tags="nanny-ops", description=NOTE)
    for vmid in running:
        cluster.power.start(cluster.guests[vmid])
    if isinstance(found, int):
        assert container.find(node) == found
        return
    with pytest.raises(SettingsError, match=found):
        container.find(node)


def test_a_stopped_copy_is_not_taken_while_the_node_of_the_other_is_down() -> None:
    asked = asking("8.4")
    cluster = asked.api.cluster
    for vmid in (103, 104):
        cluster.update(vmid, tags="nanny-ops", description=NOTE)
    cluster.set_online("pve2", online=False)
    with pytest.raises(MachineError, match="may be container 104 on pve2, which is down"):
        container.find(Pretended(Amd64({}), asked))
    cluster.power.start(cluster.guests[103])
    assert container.find(Pretended(Amd64({}), asked)) == 103


def test_what_pvesh_prints_instead_of_json_is_shown() -> None:
    with pytest.raises(MachineError, match="'pvesh get /version' gave no answer: ipcc_send_rec"):
        Node(Host({"PATH": os.defpath}, ("sh", "-c", "echo ipcc_send_rec failed"))).get("/version")


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    plan, cache = LabPlan(nodes=2, guests=1, real=0, version="9.2"), tmp_path_factory.mktemp("cache")
    with Lab(plan, tmp_path_factory.mktemp("lab"), cache=cache, pace=0.01) as opened:
        yield opened


def host_of(lab: Lab) -> Host:
    return Host.local({"PATH": str(lab.nodes[0].bin_dir)})


@pytest.mark.process
def test_nothing_is_created_without_a_yes_or_without_quorum(lab: Lab) -> None:
    wanted = Options(Path(), email="you@example.com", no_join=True)
    answers = iter(["perhaps", "No"])
    with pytest.raises(SettingsError, match="Nothing was changed"):
        on_node.install(host_of(lab), wanted, Terminal(True, lambda _: next(answers)))
    assert next(answers, None) is None
    lab.cluster.set_online("pve2", online=False)
    with pytest.raises(MachineError, match="no quorum"):
        on_node.install(host_of(lab), wanted, Terminal(False))
    lab.cluster.set_online("pve2", online=True)
    assert list(lab.cluster.guests) == [101]


@pytest.mark.process
def test_a_failure_leaves_neither_container_nor_template(lab: Lab, monkeypatch: pytest.MonkeyPatch) -> None:
    node, plan, own = Node(host_of(lab)), Plan(100, "local", "", Network("vmbr0")), lab.cluster.nodes["pve1"]
    own.appliances, own.downloads = OFFERED, False
    with pytest.raises(MachineError, match=r"(?s)could be downloaded:\n +\| download failed.*--template"):
        container.created(node, plan, Terminal(False)).__enter__()
    own.downloads = True
    monkeypatch.setattr(container, "BOOT_DEADLINE", 0.0)  # a simulated container has no systemd
    with pytest.raises(MachineError, match=r"(?s)container 100.*run './run install' again"):
        container.created(node, plan, Terminal(False)).__enter__()
    assert (list(lab.cluster.guests), lab.cluster.storages["local"].volumes_on("pve1")) == ([101], [])


#: A running container whose boot ends when the file ``waits`` is gone.
BOOTING = """#!/bin/sh
case "${0##*/} $*" in
    "pct status"*) echo "status: running" ;;
    "pct exec"*) shift 5; exec "$@" ;;
    "hostname -I") echo 192.0.2.50 ;;
    *is-system-running) if [ -e "$HOME/waits" ]; then echo "$STATE"; else echo running; fi ;;
    *"is-enabled systemd-networkd.service") echo "$NETWORKD" ;;
    *"disable --now systemd-networkd-wait-online.service") rm -f "$HOME/waits" ;;
esac
"""


@pytest.mark.process
@pytest.mark.parametrize(
    ("networkd", "state"), [("disabled", "starting"), ("disabled", "running"), ("enabled", "running")]
)
def test_the_container_waits_only_for_a_network_manager_that_it_uses(
    networkd: str, state: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name in ("pct", "hostname", "systemctl"):
        (tmp_path / name).write_text(BOOTING)
        (tmp_path / name).chmod(0o755)
    (tmp_path / "waits").touch()
    monkeypatch.setattr(container, "PAUSE", 0.0)
    environ = {"PATH": f"{tmp_path}:{os.defpath}", "HOME": str(tmp_path), "NETWORKD": networkd, "STATE": state}
    container.start(Host(environ), 100)
    assert (tmp_path / "waits").exists() == (networkd == "enabled")


def test_a_strict_umask_is_not_passed_on(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(signal, "signal", lambda *_: None)
    before = os.umask(0o077)
    try:
        assert installer.main(["--source", ".", "--port", "1"]) == 2
    finally:
        used = os.umask(before)
    assert used == 0o022


@dataclass(frozen=True)
class Upgraded(Host):
    """A node with these files, whose control plane has an admin; it keeps the options of each join."""

    files: tuple[str, ...] = ()
    lines: list[str] = field(default_factory=list)

    def succeeds(self, *argv: str) -> bool:
        return argv[-1] in self.files

    def read(self, path: str) -> str:
        return ""

    def files_in(self, directory: str) -> list[str]:
        return []

    def follow(self, script: str, _stdin: bytes, _show: object) -> bool:
        self.lines.append(script.rpartition(" --cluster ")[2].strip())
        return True


@pytest.mark.parametrize(
    ("files", "given", "flags"),
    [
        ((), {}, None),
        ((), {"yes": True}, "--yes --allow guests"),
        ((), {"allow": "report", "auditor_only": True}, "--yes --allow report --auditor-only"),
        ((on_node.IDENTITY, on_node.POLICY), {}, "--yes --auditor-only"),
    ],
)
def test_an_upgrade_neither_joins_nor_grants_unasked(
    files: tuple[str, ...], given: dict[str, Any], flags: str | None, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(container, "start", lambda *_: None)
    host, terminal = Upgraded({}, files=files), Terminal(False)
    node = Pretended(host, asking("8.4"))
    wanted = on_node._resume(node, 100, Options(Path(), email="you@example.com", **given), terminal)
    if not wanted.no_join:
        on_node._join(node, Invitation(Address("", ""), "", ""), Package("", b"", ""), wanted, terminal)
    assert host.lines == ([flags] if flags else [])


@pytest.mark.parametrize(("release", "for_machines"), [("8.4", "VM.Monitor"), ("9.2", "VM.GuestAgent.Unrestricted")])
def test_the_privileges_are_shown_before_a_node_is_joined(
    release: str, for_machines: str, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(container, "start", lambda *_: None)
    node, wanted = Pretended(Upgraded({}, files=()), asking(release)), Options(Path(), email="you@example.com")
    on_node._resume(node, 100, wanted, Terminal(False))
    planned = container.Plan(100, "local", "template", on_node.Network("vmbr0"))
    for shown in (capsys.readouterr().out, str(on_node._described(node, planned, wanted))):
        assert all(name in shown for name in ("PVEAuditor", "VM.Backup", "VM.Snapshot", for_machines))
