"""Rollbacks and removals of snapshots fail in the lab as they did on real LVM-thin and ZFS."""

from pathlib import Path

import pytest

from nanny_ops.lab.pve.state.storage import Storage
from nanny_ops.machine.proxmox import task
from nanny_ops.machine.proxmox.task import Upid
from tests.fakes.simulated_pve import SimulatedPve
from tests.recorded.snapshot_failures import RECORDED

THIN, HELD = "nanny-20261230014046-6b18", "nanny-20261230014109-989a"
#: Size and used bytes of the metadata at which LVM refused.
SHORT = (4194304, 3350410)


def recorded_node(folder: Path) -> SimulatedPve:
    """Return the node of the recordings: container 101 on LVM-thin, and 102 on ZFS with a second disk on LVM-thin."""
    pve = SimulatedPve(folder)
    pve.state.storages["local-lvm"] = Storage("local-lvm", "lvmthin")
    pve.state.storages["local-zfs"] = Storage("local-zfs", "zfspool", options={"pool": "rpool/data", "sparse": "1"})
    pve.add(101)
    pve.add(102)
    pve.state.update(101, rootfs="local-lvm:vm-101-disk-0,size=1G")
    pve.state.update(102, rootfs="local-zfs:subvol-102-disk-0,size=1G", mp0="local-lvm:vm-102-disk-0,mp=/srv,size=1G")
    pve.snapshot(101, THIN)
    pve.snapshot(102, HELD)
    return pve


@pytest.fixture
def pve(tmp_path: Path) -> SimulatedPve:
    return recorded_node(tmp_path)


def replay(pve: SimulatedPve, name: str) -> None:
    """Send a recorded request, and compare the log of its task."""
    recorded, api = RECORDED[name], pve.access().root()
    send = api.delete if recorded["method"] == "DELETE" else api.post
    upid = Upid.parse(send(recorded["path"].removeprefix("/")))
    assert task.log(api, upid) == recorded["task"]["log"]


def test_a_rollback_replaces_a_thin_volume(pve: SimulatedPve) -> None:
    replay(pve, "post_rollback_zfs_and_lvmthin")


def test_a_rollback_on_a_short_pool_loses_the_volume_and_leaves_its_lock(pve: SimulatedPve) -> None:
    pool = pve.state.storages["local-lvm"]
    pool.metadata["pve1"] = SHORT
    replay(pve, "post_rollback_metadata_80")
    replay(pve, "post_start_after_failed_rollback")
    pool.metadata.clear()
    pve.state.update(101, lock=None)
    replay(pve, "post_rollback_repeated_with_room")


def test_the_removal_of_a_held_snapshot_leaves_its_lock(pve: SimulatedPve) -> None:
    pve.stop(102)
    pve.state.guests[102].behaviour.held_snapshots.add(HELD)
    replay(pve, "delete_snapshot_held_on_zfs")
    replay(pve, "post_start_after_failed_delete")
    recorded = RECORDED["get_snapshots_after_failed_delete"]
    rows = pve.access().root().get(recorded["path"].removeprefix("/"))
    states = {row["name"]: row.get("snapstate") for row in rows}
    assert states == {row["name"]: row.get("snapstate") for row in recorded["body"]["data"]}
