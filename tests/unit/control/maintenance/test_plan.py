"""Where guests go."""

from dataclasses import replace
from typing import Any

import pytest

from nanny_ops.control.maintenance.plan import cluster_gates, place
from nanny_ops.protocol.drain import ClusterReading, DrainDisk, DrainGuest, DrainPeer, Votes
from nanny_ops.protocol.maintenance import MaintenanceOptions

VM = DrainGuest(vmid=100, kind="qemu", node="a", running=True, memory=40)
DISK = DrainDisk(volume="zfs:vm-100-disk-0", storage="zfs", size=10, shared=False)
PEER = DrainPeer(name="b", cpus=8, memory=100, memory_used=10, storages={"zfs": 15}, missing_bridges=["vmbr1"])
PEERS = [PEER, replace(PEER, name="c", memory_used=20)]
READING = ClusterReading(
    node="a", votes=Votes(expected=3, total=3, needed=2, own=1), gates=[], peers=PEERS, guests=[VM]
)
COPY, STAY = {"with_local_disks": True}, {"allow_downtime": True}


@pytest.mark.parametrize(
    ("guest", "options", "method", "text"),
    [
        ({}, {}, "live", "b"),
        ({"kind": "lxc"}, {}, "blocked", "use --restart-containers or --allow-downtime"),
        ({"kind": "lxc"}, {"restart_containers": True}, "restart", "b"),
        ({"disks": [DISK]}, {}, "blocked", "local disks (zfs:vm-100-disk-0)"),
        ({"disks": [DISK, DISK]}, COPY, "blocked", "b lacks space on zfs"),
        ({"disks": [DISK], "replicas": ["c"]}, COPY, "live", "c"),
        ({"disks": [replace(DISK, storage="nfs", shared=True)]}, {}, "blocked", "lacks the storage nfs"),
        ({"bridges": ["vmbr1"]}, {}, "blocked", "lacks the bridge vmbr1"),
        ({"cpus": 16}, STAY, "stay", "lacks CPUs"),
        ({"local_resources": ["hostpci0"]}, STAY, "stay", "hostpci0"),
        ({"local_resources": ["hostpci0"], "ha": True}, STAY, "stay", "hostpci0"),
        ({"ha": True}, {}, "ha", "b"),
    ],
)
def test_guest_placement_depends_on_kind_and_options(
    guest: dict[str, Any], options: dict[str, Any], method: str, text: str
) -> None:
    (placement,), gates = place(replace(READING, guests=[replace(VM, **guest)]), MaintenanceOptions(**options))
    assert placement.method == method
    assert text in (placement.target or placement.reason)
    assert all(gate.state == "ok" for gate in gates) == (method != "blocked")


@pytest.mark.parametrize(("host_cpu", "target"), [(False, "b"), (True, "c")])
def test_a_vm_with_the_cpu_of_its_host_avoids_a_lesser_one(host_cpu: bool, target: str) -> None:
    peers, guests = [replace(PEER, lesser_cpu=True), PEERS[1]], [replace(VM, host_cpu=host_cpu)]
    assert place(replace(READING, peers=peers, guests=guests), MaintenanceOptions())[0][0].target == target


def test_an_outdated_agent_cannot_keep_an_ha_guest_on_its_node() -> None:
    reading = replace(READING, guests=[replace(VM, ha=True, local_resources=["hostpci0"])])
    [placement], _ = place(reading, MaintenanceOptions(**STAY), outdated=True)
    assert placement.method == "blocked"
    assert placement.reason.endswith("stop it first.")


def test_placed_guests_use_up_the_room() -> None:
    guests = [replace(VM, vmid=vmid, running=vmid < 104) for vmid in range(100, 105)]
    placements, _ = place(replace(READING, guests=guests), MaintenanceOptions())
    assert [placement.target for placement in placements] == ["b", "c", "b", ""]


def test_guests_of_a_standalone_node_need_consent() -> None:
    alone = replace(READING, votes=None, peers=[])
    assert place(alone, MaintenanceOptions())[0][0].reason == "It has no other node; use --allow-downtime."


@pytest.mark.rows("F17")
def test_a_gate_that_was_not_reported_is_unknown() -> None:
    assert [gate.state for gate in cluster_gates(READING)] == ["ok", *["unknown"] * 5]


def test_quorum_loss_is_refused_if_the_agent_does_not_report_ha() -> None:
    two = replace(READING, votes=Votes(expected=2, total=2, needed=2, own=1))
    found = cluster_gates(two, allow_quorum_loss=True)[0]
    assert found.state == "failed"
    assert "needs a newer agent" in found.reason
