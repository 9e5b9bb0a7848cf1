"""Refusals that follow Proxmox's sources; the recorded ones are in test_maintenance_recordings.py."""

from pathlib import Path

import pytest

from nanny_ops.lab.pve.migration_check import check_guest
from nanny_ops.lab.pve.refusal import Refusal
from nanny_ops.lab.pve.state.job import Replication
from tests.fakes.simulated_pve import Direct, SimulatedPve
from tests.unit.lab.pve.pretended import ADMIN


def test_a_replicated_vm_leaves_its_replicas_only_by_force(tmp_path: Path) -> None:
    pve = SimulatedPve(tmp_path)
    guest = pve.add(100, "qemu", storage="zfs")
    pve.state.replications["100-0"] = Replication(100, 0, "pve3")
    check_guest(pve.state, guest, "pve2", force=True)
    with pytest.raises(Refusal, match="not a replication target"):
        check_guest(pve.state, guest, "pve2", force=False)


def test_a_container_is_shut_down_before_its_snapshot_is_refused(tmp_path: Path) -> None:
    pve = SimulatedPve(tmp_path)
    guest = pve.add(100, storage="thin")
    pve.snapshot(100, "before")
    Direct(pve, "pve1", ADMIN).post("nodes/pve1/lxc/100/migrate", target="pve2", restart=1)
    assert (pve.done("vzmigrate"), pve.running()) == ([("vzmigrate", 100, "migration aborted")], {100: "pve1"})
    assert pve.state.power.read(guest).uptime == 0
