"""Plans from readings of the lab: rules that avoid nodes, and replication jobs that fail."""

from dataclasses import replace
from pathlib import Path

import pytest

from nanny_ops.control.maintenance.plan import notes, place
from nanny_ops.lab.pve.state.availability import HaRule
from nanny_ops.lab.pve.state.job import Replication
from nanny_ops.machine.drain.reading import read
from nanny_ops.protocol.drain import Gate
from nanny_ops.protocol.maintenance import GuestPlacement, MaintenanceNode, MaintenanceOptions
from tests.fakes.simulated_pve import SimulatedPve

OPTIONS = MaintenanceOptions(with_local_disks=True, restart_containers=True)
FULL = "out of space"
BROKEN = Replication(101, 0, "pve2", fail_count=40, error=FULL, fault=FULL)


@pytest.fixture
def pve(tmp_path: Path) -> SimulatedPve:
    return SimulatedPve(tmp_path)


def planned(pve: SimulatedPve) -> tuple[GuestPlacement, Gate]:
    """Return the placement of the only guest, and the gate ``guests``."""
    (placement,), gates = place(read(pve.access(), []), OPTIONS)
    return placement, gates[-1]


@pytest.mark.parametrize("strict", [False, True])
@pytest.mark.parametrize(("avoided", "target"), [("pve2", "pve3"), ("pve3", "pve2")])
def test_a_guest_does_not_move_to_a_node_that_its_rule_avoids(
    pve: SimulatedPve, avoided: str, target: str, strict: bool
) -> None:
    pve.add(101, "qemu", ha=True)
    pve.state.ha_rules["avoid"] = HaRule("avoid", ("vm:101",), avoided, strict=strict, affinity="negative")
    assert planned(pve)[0].target == target
    assert pve.evacuate({101: target}).outcome == "ok"
    pve.rounds(3)
    assert pve.running() == {101: target}
    pve.do("restore", guests=[101], timeout_seconds=7200)
    assert pve.running() == {101: "pve1"}


def test_a_vm_whose_replication_keeps_failing_blocks_the_plan(pve: SimulatedPve) -> None:
    pve.add(101, "qemu", storage="zfs")
    pve.state.replications["101-0"] = BROKEN
    placement, gate = planned(pve)
    assert (placement.method, gate.state) == ("blocked", "failed")
    assert f"the replication 101-0 to pve2 fails (40 times so far: {FULL})" in gate.reason
    assert FULL in pve.evacuate({101: "pve2"}).reason
    assert pve.running() == {101: "pve1"}


@pytest.mark.parametrize("job", [BROKEN, replace(BROKEN, fail_count=1, enabled=False)])
def test_a_container_whose_replication_keeps_failing_moves_elsewhere(pve: SimulatedPve, job: Replication) -> None:
    pve.add(101, storage="zfs")
    pve.state.replications["101-0"] = job
    placement, gate = planned(pve)
    assert (placement.target, gate.state) == ("pve3", "ok")
    (note,) = notes(MaintenanceNode(name="pve1", agent_id="a", guests=[placement]), read(pve.access(), []))
    assert "replication 101-0 to pve2 fails" in note
    assert pve.evacuate({101: "pve3"}).outcome == "ok"


def test_a_failure_after_the_reboot_of_the_target_is_waited_out(pve: SimulatedPve) -> None:
    pve.add(101, "qemu", storage="zfs")
    pve.state.replications["101-0"] = Replication(101, 0, "pve2", fail_count=2, error="No route to host")
    placement, gate = planned(pve)
    assert placement.target == "pve2"
    assert gate.state == "waiting"
    assert "No route to host" in gate.reason
    pve.state.replications["101-0"] = Replication(101, 0, "pve2")
    assert planned(pve)[1].state == "ok"
