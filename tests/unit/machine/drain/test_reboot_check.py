"""The check before a node's reboot, for a single order and for one that nobody attends."""

from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock

import pytest

from nanny_ops.errors import ProxmoxError, ProxmoxUnreachable
from nanny_ops.lab.pve.ha_manager import IDLE_ROUNDS
from nanny_ops.lab.pve.state.ceph import Ceph
from nanny_ops.machine.drain import qdevice, reading, reboot_check
from nanny_ops.machine.drain.gate import read_gate
from nanny_ops.machine.interface.verbs import RebootJob
from nanny_ops.machine.proxmox.storage_server import Resolver
from nanny_ops.machine.trust.policy import Policy
from nanny_ops.protocol.drain import DrainSpec, Votes
from tests.fakes.simulated_pve import NODES, SimulatedPve
from tests.unit.control.sqlite_store import NOW

pytestmark = pytest.mark.safeguard
SIX = {"osds": 6, "osds_up": 6, "osds_in": 6}


def closed(pve: SimulatedPve, **terms: bool) -> str:
    return " ".join(f"{gate.name} {gate.state}" for gate in reboot_check.closed_gates(pve.access(), **terms))


def cluster_of(size: int, tmp_path: Path, release: str = "9.2") -> SimulatedPve:
    pve = SimulatedPve(tmp_path, release)
    for name in NODES[size:]:
        del pve.state.nodes[name]
    return pve


def lose(pve: SimulatedPve, part: str) -> None:
    def fail(_method: str, path: str) -> None:
        if part in path:
            raise ProxmoxUnreachable("No answer.")

    pve.before_request = fail


@pytest.mark.parametrize(
    ("state", "single", "unattended"),
    [
        ({}, "", ""),
        ({"dead": {"osd.0"}}, "", "ceph waiting"),  # its own: a reboot may be the cure
        ({"dead": {"mon.pve1"}}, "", "ceph waiting"),
        ({"flags": {"norebalance"}}, "", "ceph waiting"),
        ({"dead": {"osd.5"}}, "ceph waiting", "ceph waiting"),
        ({"dead": {"osd.5"}, "muted": {"OSD_DOWN", "PG_DEGRADED"}}, "ceph waiting", "ceph waiting"),
        ({"dead": {"osd.5"}, "pools": {"vms": (3, 1)}}, "", "ceph waiting"),
        ({"osds_up": 5, "osds_in": 5}, "", ""),
        ({"dead": {"mon.pve3"}}, "ceph waiting", "ceph waiting"),
        ({"monitors": ("a", "b")}, "ceph failed", "ceph failed"),
        ({"monitors": ("a", "b", "c", "d")}, "ceph failed", "ceph failed"),
        ({"pools": {"vms": (3, 2), "tight": (2, 2)}}, "ceph failed", "ceph failed"),
        ({"metadata_servers": ("pve1", "pve2")}, "", ""),
        ({"metadata_servers": ("pve2",)}, "", ""),
        ({"metadata_servers": ("pve1", "pve2"), "dead": {"mds.pve2"}}, "ceph waiting", "ceph waiting"),
        ({"metadata_servers": ("pve1", "pve1")}, "ceph failed", "ceph failed"),
        ({"metadata_servers": ("pve1", "pve1", "pve2")}, "", ""),
        ({"metadata_servers": ("pve1", "pve1", "pve2"), "dead": {"mds.pve2"}}, "ceph waiting", "ceph waiting"),
        ({"metadata_servers": ("pve1",)}, "ceph failed", "ceph failed"),
        ({"managers": ("a",), "dead": {"mgr.a"}}, "ceph unknown", "ceph unknown"),
        ({"managers": ("a",), "dead": {"mgr.a"}, "osds": 0}, "", "ceph waiting"),
        ({"dead": {"mon.pve2", "mon.pve3"}}, "ceph unknown", "ceph unknown"),
    ],
)
def test_ceph_must_keep_its_data_online(tmp_path: Path, state: dict, single: str, unattended: str) -> None:
    pve = cluster_of(3, tmp_path)
    pve.state.ceph = Ceph(**SIX | state)
    assert closed(pve) == single
    assert closed(pve, keep_quorum=True) == unattended
    pve.reboot("pve1")
    assert single or not pve.outages


@pytest.mark.parametrize(
    ("size", "offline", "has_ha", "refused"),
    [
        (1, 0, True, []),
        (2, 0, False, ["unattended"]),
        (2, 0, True, ["single", "unattended", "loss allowed"]),
        (3, 0, True, []),
        (3, 1, False, ["unattended", "loss allowed"]),
        (3, 1, True, ["single", "unattended", "loss allowed"]),
        (3, 2, True, ["unattended", "loss allowed"]),  # it has no quorum to lose
    ],
)
def test_no_other_node_may_be_fenced(tmp_path: Path, size: int, offline: int, has_ha: bool, refused: list) -> None:
    pve = cluster_of(size, tmp_path)
    pve.add(200, ha=has_ha)
    for name in NODES[size - offline : size]:
        pve.state.set_online(name, online=False)
    answers = {
        "single": closed(pve),
        "unattended": closed(pve, keep_quorum=True),
        "loss allowed": closed(pve, keep_quorum=True, allow_quorum_loss=True),
    }
    assert {way: answer for way, answer in answers.items() if answer} == dict.fromkeys(refused, "quorum waiting")


def refusals(pve: SimulatedPve) -> list[bool]:
    """Return whether HA forbids a single order, an order that may lose quorum, and a maintenance that may."""
    allowed = closed(pve, keep_quorum=True, allow_quorum_loss=True)
    return [bool(closed(pve)), bool(allowed), bool(reading.read(pve.access(), []).has_ha)]


@pytest.mark.parametrize("release", ["8.4", "9.2"])
@pytest.mark.parametrize("change", ["ignored", "removed"])
def test_a_reboot_is_refused_until_the_other_node_has_released_its_watchdog(tmp_path: Path, release, change) -> None:
    pve = cluster_of(2, tmp_path, release)
    pve.add(200, node="pve2", ha=True)
    pve.rounds(1)
    pve.state.update_ha("ct:200", wanted="ignored")
    if change == "removed":
        pve.state.ha.clear()
    pve.rounds(IDLE_ROUNDS - 1)
    assert refusals(pve) == [True] * 3
    assert "watchdog is still armed on pve2" in reboot_check.closed_gates(pve.access())[0].reason
    pve.rounds(1)
    assert refusals(pve) == [False] * 3


def test_the_watchdog_of_the_rebooting_node_does_not_forbid_its_reboot(tmp_path: Path) -> None:
    pve = cluster_of(2, tmp_path)
    pve.state.ha_watchdog_rounds = {"pve1": IDLE_ROUNDS}
    assert refusals(pve) == [False] * 3


def test_a_reboot_is_allowed_once_ha_is_disarmed(tmp_path: Path) -> None:
    pve = cluster_of(2, tmp_path)
    pve.add(200, node="pve2", ha=True)
    assert refusals(pve) == [True] * 3
    pve.state.ha_disarmed = True
    assert refusals(pve) == [False] * 3


def with_qdevice(tmp_path: Path, kind: str = "lxc", node: str = "pve1", **settings: str) -> SimulatedPve:
    """Return two nodes with HA, whose QDevice runs in guest 300."""
    pve = cluster_of(2, tmp_path)
    pve.add(200, node="pve2", ha=True)
    pve.add(299).behaviour.interfaces = {"eth0": ["192.0.2.199/24"]}
    pve.add(300, kind, node).behaviour.interfaces = {"eth0": ["192.0.2.200/24"]}
    pve.state.update(300, **settings)
    pve.state.qdevice = "192.0.2.200"
    return pve


@pytest.mark.parametrize(("kind", "settings"), [("lxc", {}), ("qemu", {"agent": "1"})])
@pytest.mark.parametrize(("node", "answer"), [("pve1", "quorum waiting"), ("pve2", "")])
def test_a_qdevice_in_a_guest_of_the_rebooting_node_does_not_count(
    tmp_path: Path, kind, settings, node, answer
) -> None:
    pve = with_qdevice(tmp_path, kind, node, **settings)
    assert closed(pve) == closed(pve, keep_quorum=True) == answer
    assert closed(pve, keep_quorum=True, allow_quorum_loss=True) == answer
    reasons = "".join(gate.reason for gate in reboot_check.closed_gates(pve.access()))
    assert ("1 of 3 votes, and quorum needs 2. The QDevice runs in guest 300" in reasons) is bool(answer)


def test_a_qdevice_counts_if_it_is_external_but_not_if_it_runs_on_the_node(tmp_path: Path) -> None:
    pve = with_qdevice(tmp_path)
    pve.state.qdevice = "203.0.113.9"
    assert closed(pve) == ""
    pve.state.qdevice = next(row["ip"] for row in pve.access().status if row["name"] == "pve1")
    assert "The QDevice runs on this node" in reboot_check.closed_gates(pve.access())[0].reason


@pytest.mark.parametrize(("host", "answer"), [("g300.example", "quorum waiting"), ("other.example", "")])
def test_a_vm_without_a_guest_agent_is_recognized_as_the_qdevice_by_its_name(
    tmp_path, monkeypatch, host, answer
) -> None:
    monkeypatch.setattr(qdevice, "RESOLVER", Resolver(lambda _name: ["203.0.113.9"]))
    pve = with_qdevice(tmp_path, "qemu", agent="1")
    pve.state.update(300, agent="0")
    pve.state.qdevice = host
    assert closed(pve) == answer


@pytest.mark.parametrize("part", ["config/qdevice", "299/interfaces"])
def test_a_qdevice_whose_place_cannot_be_read_closes_the_gate(tmp_path: Path, part: str) -> None:
    pve = with_qdevice(tmp_path, node="pve2")
    lose(pve, part)
    assert closed(pve) == "quorum unknown"
    assert reboot_check.dry_run(pve.access()).votes is None


def test_a_single_node_reboots_whatever_its_ceph_says(tmp_path: Path) -> None:
    pve = cluster_of(1, tmp_path)
    pve.state.ceph = Ceph(dead={"osd.0"})
    assert closed(pve) == closed(pve, keep_quorum=True) == ""
    pve.state.ceph = Ceph(pools={"vms": (1, 1)})
    assert read_gate(pve.access(), "ceph").state == "ok"


def test_a_guest_reboots_although_its_node_could_not(tmp_path: Path) -> None:
    pve, job = cluster_of(3, tmp_path), RebootJob(job_id="r", vmid=None, reason="", timeout_seconds=60)
    pve.state.ceph = Ceph(dead={"osd.2"})
    assert reboot_check.objection_to(job, pve.access())
    assert not reboot_check.objection_to(replace(job, vmid=101), pve.access())


@pytest.mark.parametrize(
    ("ceph", "error", "states"),
    [(None, "corosync is down", []), (SIX, "Error EBUSY: unsafe", ["failed"]), (SIX, "timed out", ["unknown"])],
)
def test_only_a_program_whose_answer_matters_can_forbid_a_single_order(tmp_path: Path, ceph, error, states) -> None:
    pve = cluster_of(3, tmp_path)
    pve.state.ceph, cluster = ceph and Ceph(**ceph), pve.access()
    cluster.output = Mock(side_effect=ProxmoxError(error))
    assert [gate.state for gate in reboot_check.closed_gates(cluster)] == states


def test_an_osd_that_fails_during_the_check_is_no_fault_of_the_layout(tmp_path: Path) -> None:
    pve = cluster_of(3, tmp_path)
    pve.state.ceph = ceph = Ceph()
    pve.before_request = lambda _method, path: ceph.dead.update(["osd.2"] if "cmd-safety" in path else [])
    assert closed(pve) == "ceph waiting"


@pytest.mark.parametrize(("part", "answer"), [("ha/status", "quorum unknown"), ("cmd-safety", "ceph unknown")])
def test_a_lost_answer_closes_its_gate(tmp_path: Path, part: str, answer: str) -> None:
    pve = cluster_of(3, tmp_path)
    pve.state.ceph = Ceph()
    lose(pve, part)
    assert closed(pve) == answer


@pytest.mark.parametrize(("absent", "answer"), [("", "quorum unknown"), ("COROSYNC_CONF", ""), ("PVE_DATABASE", "")])
def test_without_the_api_only_a_member_of_a_cluster_is_refused(tmp_path: Path, monkeypatch, absent, answer) -> None:
    for name in ("COROSYNC_CONF", "PVE_DATABASE"):
        monkeypatch.setattr(reboot_check, name, tmp_path / "absent" if name == absent else tmp_path)
    pve = cluster_of(3, tmp_path)
    lose(pve, "")
    assert closed(pve) == answer
    assert closed(pve, keep_quorum=True) == "quorum unknown"


@pytest.mark.parametrize(("operation", "allowed"), [("reboot", ["reboot-check"]), ("drain", ["check", "start"])])
def test_the_right_to_reboot_allows_its_dry_run_and_no_other_drain_order(operation: str, allowed: list) -> None:
    policy = Policy(operations=frozenset({operation}))
    specs = [DrainSpec(action=action, maintenance_id="m") for action in ("reboot-check", "check", "start")]
    assert [spec.action for spec in specs if not policy.refuses_drain(spec, NOW)] == allowed


@pytest.mark.parametrize("answer", [None, {}])
def test_a_needed_qdevice_without_an_address_is_not_taken_for_an_external_one(answer: dict | None) -> None:
    cluster = Mock(root=lambda: Mock(get=lambda _: answer))
    with pytest.raises(ProxmoxError):
        qdevice.locate(cluster, Mock(Votes, needed=2, after_reboot=2, qdevice=1))
