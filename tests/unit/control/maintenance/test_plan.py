"""Where guests go."""

from dataclasses import replace
from typing import Any

import pytest

from nanny_ops.control.maintenance.plan import OwnSnapshots, cluster_gates, place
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


@pytest.mark.safeguard
@pytest.mark.parametrize(("total", "state"), [(2, "ok"), (1, "waiting")])
def test_one_of_two_nodes_is_patched_only_while_the_other_is_up(total: int, state: str) -> None:
    two = replace(READING, votes=Votes(expected=2, total=total, needed=2, own=1))
    assert cluster_gates(two, rebooting=False)[0].state == state


@pytest.mark.safeguard
@pytest.mark.parametrize(("has_ha", "state"), [(False, "ok"), (True, "failed")])
def test_quorum_loss_is_allowed_only_without_ha(has_ha: bool, state: str) -> None:
    two = replace(READING, votes=Votes(expected=2, total=2, needed=2, own=1), has_ha=has_ha)
    assert cluster_gates(two, allow_quorum_loss=True)[0].state == state
    assert cluster_gates(two)[0].state == "failed"


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("guest", "state"),
    [
        ({}, "waiting"),
        ({"running": False, "onboot": True}, "waiting"),
        ({"running": False}, "ok"),
        ({"node": "b"}, "ok"),
    ],
)
def test_the_lock_of_each_guest_that_a_maintenance_changes_is_waited_for(guest: dict[str, Any], state: str) -> None:
    reading = replace(READING, guests=[replace(VM, lock="backup", **guest)])
    assert place(reading, MaintenanceOptions(), rebooting=True)[1][-1].state == state


@pytest.mark.safeguard
def test_placed_disks_use_up_the_space_of_a_storage() -> None:
    guests = [replace(VM, vmid=vmid, memory=1, disks=[replace(DISK, volume="zfs:a")]) for vmid in (100, 101, 102)]
    placements, _ = place(replace(READING, guests=guests), MaintenanceOptions(**COPY))
    assert [placement.target for placement in placements] == ["b", "c", ""]


@pytest.mark.safeguard
@pytest.mark.parametrize("is_ours", [True, False])
@pytest.mark.parametrize("is_allowed", [True, False])
def test_a_snapshot_is_planned_for_removal_only_if_it_is_ours_and_the_option_is_set(
    is_ours: bool, is_allowed: bool
) -> None:
    reading = replace(READING, guests=[replace(VM, disks=[replace(DISK, snapshots=["nanny-1"])])])
    own = OwnSnapshots(removable={100: ["nanny-1"]} if is_ours else {})
    (placement,), _ = place(reading, MaintenanceOptions(**COPY, remove_snapshots=is_allowed), own=own)
    expected = ("live", ["nanny-1"]) if is_ours and is_allowed else ("blocked", [])
    assert (placement.method, placement.snapshots_to_remove) == expected


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("disk", "method"),
    [
        ({"snapshots": ["mine"], "replicate": True}, "live"),
        ({"snapshots": ["mine"], "replicate": False}, "blocked"),
        ({"volume": "zfs:vm-101-disk-0"}, "blocked"),
    ],
)
def test_a_second_disk_that_cannot_migrate_keeps_its_guest_on_the_node(disk: dict[str, Any], method: str) -> None:
    guest = replace(VM, replicas=["b"], disks=[replace(DISK, size=1), replace(DISK, **disk)])
    assert place(replace(READING, guests=[guest]), MaintenanceOptions(**COPY))[0][0].method == method
