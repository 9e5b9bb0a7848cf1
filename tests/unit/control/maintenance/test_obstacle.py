"""The plan knows what Proxmox VE refuses: each guest is read from the lab, planned, and then migrated there."""

from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from nanny_ops.control.maintenance.plan import place
from nanny_ops.lab.pve.state.availability import HaGroup, HaRule
from nanny_ops.lab.pve.state.job import Replication
from nanny_ops.protocol.maintenance import GuestPlacement, MaintenanceOptions
from tests.fakes.simulated_pve import HOOK, SimulatedPve

Change = Callable[[SimulatedPve], object]


def planned(pve: SimulatedPve, **options: Any) -> list[GuestPlacement]:
    reading = pve.do("check").reading
    assert reading is not None
    return place(reading, MaintenanceOptions(restart_containers=True, with_local_disks=True, **options))[0]


def snapshot(pve: SimulatedPve) -> None:
    pve.snapshot(100, "nanny-before")


def replicate(pve: SimulatedPve) -> None:
    pve.state.replications["100-0"] = Replication(100, 0, "pve3", enabled=False)


def hook(pve: SimulatedPve) -> None:
    pve.put_hook("pve1", "pve3")


def newer_qemu(pve: SimulatedPve) -> None:
    pve.state.guests[100].behaviour.machine = "pc-q35-9.2+pve0"
    pve.state.nodes["pve1"].qemu = "9.2"


def not_updated(*nodes: str) -> Change:
    return lambda pve: [setattr(pve.state.nodes[node], "former_release", "9.2") for node in nodes]


@pytest.mark.parametrize(
    ("kind", "settings", "changes", "text"),
    [
        ("qemu", {"storage": "thin"}, [snapshot], "snapshot prune --guest 100 --keep 0"),
        ("qemu", {"storage": "zfs"}, [snapshot], "snapshots on local disks (nanny-before)"),
        ("lxc", {"storage": "thin"}, [lambda pve: pve.snapshot(100, "mine")], "(mine); remove them, or use"),
        ("qemu", {"scsi0": "zfs:base-900-disk-0/vm-100-disk-0,size=1G"}, [], "linked clone"),
        ("lxc", {"rootfs": "zfs:basevol-900-disk-0/subvol-100-disk-0,size=1G"}, [], "linked clone"),
        ("lxc", {"hookscript": HOOK}, [lambda pve: pve.put_hook("pve1")], f"pve2 lacks the hook script {HOOK}"),
        ("qemu", {"vga": "std,clipboard=vnc"}, [], "clipboard=vnc"),
        ("lxc", {}, [not_updated("pve2", "pve3")], "pve2 must first be updated to Proxmox VE 9.2.33 or later"),
        ("qemu", {"amd-sev": "type=snp"}, [], "amd-sev"),
        ("qemu", {"intel-tdx": "type=tdx"}, [], "intel-tdx"),
        ("qemu", {}, [newer_qemu], "lacks a QEMU that runs pc-q35-9.2+pve0"),
    ],
)
def test_guest_that_cannot_migrate_is_planned_as_blocked(
    tmp_path: Path, kind: Any, settings: dict[str, Any], changes: list[Change], text: str
) -> None:
    pve = SimulatedPve(tmp_path)
    pve.add(100, kind, **settings)
    for change in changes:
        change(pve)
    [blocked], [staying] = planned(pve), planned(pve, allow_downtime=True)
    assert blocked.method == "blocked", blocked.reason
    assert staying.method == "stay", blocked.reason
    assert text in blocked.reason, blocked.reason
    assert pve.evacuate({100: "pve2"}).outcome == "partial"


@pytest.mark.parametrize(
    ("kind", "settings", "changes", "target"),
    [
        ("qemu", {}, [snapshot], "pve2"),
        ("qemu", {}, [not_updated("pve2")], "pve3"),
        ("lxc", {"storage": "zfs"}, [snapshot], "pve2"),
        ("qemu", {"storage": "zfs"}, [snapshot, replicate], "pve3"),
        ("lxc", {"hookscript": HOOK}, [hook], "pve3"),
        ("qemu", {}, [newer_qemu, lambda pve: setattr(pve.state.nodes["pve3"], "qemu", "10.0")], "pve3"),
    ],
)
def test_migratable_guest_is_placed_on_a_node_that_accepts_it(
    tmp_path: Path, kind: Any, settings: dict[str, Any], changes: list[Change], target: str
) -> None:
    pve = SimulatedPve(tmp_path)
    pve.add(100, kind, **settings)
    for change in changes:
        change(pve)
    assert [placement.target for placement in planned(pve)] == [target]
    assert (pve.evacuate({100: target}).outcome, pve.do("restore").outcome) == ("ok", "ok")


def test_guest_keeps_running_on_an_updated_node_that_refuses_its_way_back(tmp_path: Path) -> None:
    pve = SimulatedPve(tmp_path)
    not_updated("pve1")(pve)
    pve.add(100)
    assert pve.evacuate({100: "pve2"}).outcome == "ok"
    assert "upgrade the node first" in pve.do("restore").reason
    assert pve.running() == {100: "pve2"}


def test_a_replicated_vm_waits_for_room_beside_its_replica(tmp_path: Path) -> None:
    pve = SimulatedPve(tmp_path)
    pve.add(100, "qemu", storage="zfs")
    replicate(pve)
    pve.state.nodes["pve3"].memory_used = pve.state.nodes["pve3"].memory
    assert planned(pve)[0].reason.startswith("pve2 lacks its replica, pve3 lacks memory")


def test_a_restricted_group_limits_the_targets(tmp_path: Path) -> None:
    pve = SimulatedPve(tmp_path, "8.4")
    pve.add(100, ha=True)
    pve.state.update_ha("ct:100", group="g")
    for nodes, target in ("pve1,pve3", "pve3"), ("pve1", ""):
        pve.state.ha_groups["g"] = HaGroup("g", nodes, restricted=True)
        assert planned(pve)[0].target == target


def test_guests_that_are_kept_separate_need_a_free_node(tmp_path: Path) -> None:
    pve = SimulatedPve(tmp_path)
    for vmid, node in (100, "pve1"), (101, "pve2"), (102, "pve3"):
        pve.add(vmid, node=node, ha=True)
    for sids, target in (("ct:100", "ct:101"), "pve3"), (("ct:100", "ct:101", "ct:102"), ""):
        pve.state.ha_rules["apart"] = HaRule("apart", sids, affinity="negative")
        assert planned(pve)[0].target == target


def test_guests_that_are_kept_together_move_or_stay_together(tmp_path: Path) -> None:
    pve = SimulatedPve(tmp_path)
    pve.add(100, ha=True)
    pve.add(101, ha=True)
    pve.state.ha_rules["pair"] = HaRule("pair", ("ct:100", "ct:101"), affinity="positive")
    assert [placement.target for placement in planned(pve)] == ["pve2", "pve2"]
    pve.state.update(101, mp0="/srv,mp=/srv")
    assert planned(pve, allow_downtime=True)[0].reason == "It must share its node with guest 101, which cannot move."
