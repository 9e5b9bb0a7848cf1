"""Snapshots that only ZFS knows: which are in the way of a rollback, and which show that a tool is at work."""

import time
from pathlib import Path

import pytest

from nanny_ops.errors import ProxmoxError, SnapshotInTheWay
from nanny_ops.machine.procedure.pve_guest import PveGuest
from nanny_ops.machine.proxmox import snapshot, zfs
from nanny_ops.machine.proxmox.power import Guest
from nanny_ops.machine.release import guest_checks
from nanny_ops.protocol.order import REASON_CAP
from tests.fakes.zfs import Zfs
from tests.unit.machine.proxmox.recorded import Recorded

pytestmark = pytest.mark.safeguard

DAY = 86_400
POOL = {"storage": "tank", "type": "zfspool", "pool": "rpool/data"}
VM = Guest("pve1", "qemu", 101)
DISKS = {"scsi0": "tank:base-900-disk-0/vm-101-disk-0,size=8G", "scsi1": "tank:vm-101-disk-1,size=8G"}
FIRST, SECOND = "rpool/data/vm-101-disk-0", "rpool/data/vm-101-disk-1"
SANOID = "autosnap_2027-01-30_03:00:01_hourly"


@pytest.fixture
def pool(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Zfs:
    made = Zfs(tmp_path / "bin", monkeypatch)
    for dataset in (FIRST, SECOND):
        made.snapshot(dataset, "before", "nanny-20270130025900-ab12", "nanny-1", at=time.time())
    return made


def node(*newer: str) -> Recorded:
    listed = [{"name": name, "snaptime": at} for at, name in enumerate(("nanny-1", *newer), 1)]
    api = Recorded().say("storage", [POOL]).say("nodes/pve1/storage/tank/status", {"type": "zfspool"})
    return api.say(f"{VM.path}/snapshot", listed).say(f"{VM.path}/snapshot/nanny-1/config", DISKS)


def test_older_snapshots_and_those_of_replication_are_not_in_the_way(pool: Zfs) -> None:
    pool.snapshot(FIRST, "__replicate_101-0_1801278000__", at=time.time())
    snapshot.check_newest(node(), VM, "nanny-1")
    assert pool.commands == {"list"}


def test_the_refusal_names_what_is_in_the_way_on_each_disk(pool: Zfs) -> None:
    pool.snapshot(FIRST, SANOID, "mine", "hourly.1", "hourly.0", at=time.time())
    pool.snapshot(SECOND, "mine", SANOID, at=time.time())
    with pytest.raises(SnapshotInTheWay) as caught:
        snapshot.check_newest(node("mine"), VM, "nanny-1")
    assert caught.value.details["newer"] == ["mine", SANOID, "hourly.1", "hourly.0"]
    assert caught.value.message.endswith(
        f"Remove each ('qm delsnapshot 101 mine', 'zfs destroy {FIRST}@{SANOID},hourly.1,hourly.0', "
        f"'zfs destroy {SECOND}@{SANOID}'), then 'nanny-ops snapshot rollback nanny-1'."
    )
    assert pool.commands == {"list"}


def test_each_listed_snapshot_gets_its_command_and_no_command_is_cut(pool: Zfs) -> None:
    pool.snapshot(FIRST, *(f"{SANOID}.{number}" for number in range(500)), at=time.time())
    with pytest.raises(SnapshotInTheWay) as caught:
        snapshot.check_newest(node("one", "two"), VM, "nanny-1")
    assert "'qm delsnapshot 101 two', 'qm delsnapshot 101 one'" in caught.value.message
    assert len(caught.value.message) < REASON_CAP


def test_a_failing_zfs_is_no_empty_list_and_prevents_no_rollback(pool: Zfs) -> None:
    pool.program.write_text("#!/bin/sh\necho 'The ZFS modules are not loaded.' >&2\nexit 1\n")
    with pytest.raises(ProxmoxError, match="modules are not loaded"):
        zfs.series_by_guest([POOL], time.time())
    snapshot.check_newest(node(), VM, "nanny-1")


@pytest.mark.parametrize(
    ("names", "days", "patterns"),
    [
        ([SANOID], 6, ["autosnap_*"]),
        (["zfs-auto-snap_frequent-2027-01-30-0315"], 0, ["zfs-auto-snap_frequent-*"]),
        (["rep_default_2027-01-30_03:00:00", "2027-01-30-030000"], 0, ["20*", "rep_default_*"]),
        (["hourly.0", "hourly.1", "hourly.2"], 0, ["hourly.*"]),
        ([SANOID], 9, []),
        (["before_20270130", "test1", "test2", "__replicate_101-0_1801278000__"], 0, []),
    ],
)
def test_a_tool_is_known_by_its_recent_snapshots(pool: Zfs, names: list[str], days: int, patterns: list[str]) -> None:
    pool.snapshot(FIRST, *names, at=time.time() - days * DAY)
    pool.snapshot("rpool/data/received/vm-102-disk-0", SANOID, at=time.time())
    storages = [POOL, POOL | {"pool": "elsewhere"}, {"storage": "ceph", "type": "rbd", "pool": "rpool/data/received"}]
    assert zfs.series_by_guest(storages, time.time()) == ({"101": patterns} if patterns else {})


def test_the_readiness_for_a_release_warns_of_such_a_tool(pool: Zfs) -> None:
    api = node().say("cluster/resources", [{"type": "qemu", "vmid": 101, "node": "pve1"}])
    api.say(f"{VM.path}/feature", {"hasFeature": 1}).say(f"{VM.path}/config", DISKS)
    guest = PveGuest(api, "pve1", 101)
    assert list(guest_checks.checks(guest, ("debian", "13"), has_systemd=True)) == []
    pool.snapshot(SECOND, SANOID, at=time.time())
    (check,) = guest_checks.checks(guest, ("debian", "13"), has_systemd=True)
    assert (check.name, check.level) == ("other-snapshots", "attention")


@pytest.fixture
def listed(monkeypatch: pytest.MonkeyPatch) -> None:
    """List snapshots without a program; each has the number 0, except for ``nanny-2``."""
    names = ("older", "nanny-1", "nanny-kept-1-zfs", "nanny-kept-1", "nightly-zfs", "nanny-2")
    output = "".join(f"{FIRST}@{name}\t{int(name == 'nanny-2')}\n" for name in names)
    monkeypatch.setattr(zfs, "_zfs_list", lambda *_: output)


@pytest.mark.usefixtures("listed")
def test_of_the_newer_snapshots_only_the_source_of_a_stream_is_not_in_the_way() -> None:
    assert zfs.newer_than(FIRST, "nanny-1") == ["nanny-kept-1", "nightly-zfs", "nanny-2"]
    assert zfs.newer_than(FIRST, "nanny-9") == []


@pytest.mark.usefixtures("listed")
def test_a_hold_counts_only_for_its_own_snapshot() -> None:
    assert [zfs.is_held(FIRST, name) for name in ("nanny-1", "nanny-2", "nanny-9")] == [False, True, False]
