"""A snapshot or backup is refused if it would fill a storage or the node's root file system."""

from collections.abc import Callable
from contextlib import nullcontext
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest

from nanny_ops.errors import ProxmoxUnreachable, SnapshotImpossible, SnapshotInTheWay
from nanny_ops.machine.interface.plan import Plan
from nanny_ops.machine.procedure import protection_check
from nanny_ops.machine.procedure.pve_guest import PveGuest
from nanny_ops.machine.proxmox import snapshot
from nanny_ops.machine.proxmox.power import Guest
from tests.fakes.zfs import Zfs
from tests.unit.machine.procedure.stage import Play, ended
from tests.unit.machine.proxmox.recorded import Recorded

GIB = 1 << 30
STATUS = "nodes/pve1/storage/pool/status"
FUSE = {"features": "nesting=1,fuse=1"}
VM = {"scsi0": "pool:vm-101-disk-0,size=500G", "ide2": "isos:iso/a.iso,media=cdrom"}


def node(kind: str, free: int, **options: Any) -> Recorded:
    """Return a node whose guest 101 is on the storage ``pool`` of 2 TiB."""
    pool = {"type": "storage", "node": "pve1", "storage": "pool", "maxdisk": 2048 * GIB, "disk": (2048 - free) * GIB}
    api = Recorded().say("cluster/resources", [{"type": kind, "vmid": 101, "node": "pve1"}, pool])
    api.say("storage", [{"storage": "pool", **options}, {"storage": "pbs", "type": "pbs"}])
    api.say(f"nodes/pve1/{kind}/101/config", VM if kind == "qemu" else {"rootfs": "pool:101/disk.raw,size=90G"})
    api.say("nodes/pve1/storage/isos/status", {"avail": 0}).say("nodes/pve1/storage/pool/content", [])
    return api.say(STATUS, {"avail": free * GIB, "total": 2048 * GIB})


def check_snapshot(folder: Path, api: Recorded) -> None:
    protection_check.before_snapshot(Play(folder).context(), PveGuest(api, "pve1", 101))


@pytest.mark.parametrize(
    ("options", "enough", "too_little"),
    [
        ({"type": "zfspool", "sparse": 1}, 50, 2),
        ({"type": "zfspool"}, 600, 510),
        ({"type": "lvm"}, 600, 510),
        ({"type": "lvm", "snapshot-as-volume-chain": 1, "saferemove": 1}, 1100, 1010),
    ],
)
def test_the_room_for_a_snapshot_depends_on_the_pool_and_not_on_an_iso(
    tmp_path: Path, options: dict[str, Any], enough: int, too_little: int
) -> None:
    check_snapshot(tmp_path / "1", node("qemu", enough, **options))
    with pytest.raises(SnapshotImpossible, match="Storage pool"):
        check_snapshot(tmp_path / "2", node("qemu", too_little, **options))


def test_a_thick_zfs_volume_claims_only_what_it_has_written(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    Zfs(tmp_path / "bin", monkeypatch).volume("tank/vm-101-disk-0", written=30 * GIB, refreservation=508 * GIB)
    check_snapshot(tmp_path / "1", node("qemu", 72, type="zfspool", pool="tank"))
    with pytest.raises(SnapshotImpossible, match="Storage pool"):
        check_snapshot(tmp_path / "2", node("qemu", 70, type="zfspool", pool="tank"))


def test_a_sleeping_share_does_not_switch_the_check_off(tmp_path: Path) -> None:
    with pytest.raises(SnapshotImpossible, match="has 0 MiB left"):
        check_snapshot(tmp_path, node("lxc", 0).say(STATUS, ProxmoxUnreachable("timed out")))


def test_the_temporary_copy_must_fit_the_root_file_system_unless_there_is_a_tmpdir(tmp_path: Path) -> None:
    api = node("lxc", 100, type="dir").say("nodes/pve1/storage/pbs/status", {"avail": 999 * GIB})
    api.say("nodes/pve1/lxc/101/status/current", {"status": "running", "disk": 60 * GIB})
    api.say("nodes/pve1/status", {"rootfs": {"avail": 30 * GIB}}).say("nodes/pve1/vzdump/defaults", {})
    context, pve = Play(tmp_path, Plan(backup_storage="pbs")).context(), PveGuest(api, "pve1", 101)
    with pytest.raises(SnapshotImpossible, match="root file system"):
        protection_check.before_backup(context, pve)
    api.say("nodes/pve1/vzdump/defaults", {"tmpdir": "/srv/tmp"})
    protection_check.before_backup(context, pve)


def test_proxmox_is_asked_whether_an_unknown_storage_needs_the_temporary_copy(tmp_path: Path) -> None:
    api = node("lxc", 100, type="plugin").say("nodes/pve1/storage/pbs/status", {"avail": 999 * GIB})
    api.say("nodes/pve1/lxc/101/status/current", {"status": "running", "disk": 60 * GIB})
    api.say("nodes/pve1/status", {"rootfs": {"avail": 30 * GIB}}).say("nodes/pve1/vzdump/defaults", {})
    context, pve = Play(tmp_path, Plan(backup_storage="pbs")).context(), PveGuest(api, "pve1", 101)
    api.say("nodes/pve1/lxc/101/feature", {"hasFeature": 1})
    protection_check.before_backup(context, pve)
    api.say("nodes/pve1/lxc/101/feature", {"hasFeature": 0})
    with pytest.raises(SnapshotImpossible, match="root file system"):
        protection_check.before_backup(context, pve)


def test_a_volume_chain_rolls_back_only_to_its_newest_snapshot() -> None:
    guest, api = Guest("pve1", "qemu", 101), node("qemu", 600, **{"type": "lvm", "snapshot-as-volume-chain": 1})
    api.say(f"{guest.path}/snapshot", [{"name": "nanny-1", "snaptime": 1}, {"name": "mine", "snaptime": 2}])
    api.say(f"{guest.path}/snapshot/nanny-1/config", VM)
    with pytest.raises(SnapshotInTheWay, match="mine came after"):
        snapshot.check_newest(api, guest, "nanny-1")


@pytest.mark.parametrize(
    ("file_system", "free", "refusal"),
    [("ext4", 100, ""), ("ext4", 50, "Storage pool"), ("zfs", 50, "root file system"), ("", 100, "root file system")],
)
def test_the_temporary_copy_needs_room_where_the_file_system_of_a_directory_puts_it(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, file_system: str, free: int, refusal: str
) -> None:
    monkeypatch.setattr(protection_check, "file_system_of", {"/srv/pool/dump": file_system}.get)
    api = node("lxc", free, type="dir").say("nodes/pve1/vzdump/defaults", {"dumpdir": "/srv/pool/dump"})
    api.say("nodes/pve1/lxc/101/status/current", {"status": "running", "disk": 60 * GIB})
    api.say("nodes/pve1/status", {"rootfs": {"avail": 30 * GIB}})
    with pytest.raises(SnapshotImpossible, match=refusal) if refusal else nullcontext():
        protection_check.before_backup(
            Play(tmp_path, Plan(backup_storage="pool")).context(), PveGuest(api, "pve1", 101)
        )


@pytest.mark.parametrize("check", [protection_check.before_snapshot, protection_check.before_backup])
@pytest.mark.parametrize(
    ("conf", "code", "mount", "refusal"),
    [
        (FUSE, 0, "drive: /mnt/my\\040drive fuse.rclone rw 0 0", "mounted /mnt/my drive by FUSE"),
        ({"dev0": "/dev/fuse"}, 0, "/dev/fuse /mnt/pool fuse rw 0 0", "mounted /mnt/pool by FUSE"),
        (FUSE, 127, "", "cannot be read"),
        (FUSE, 0, "lxcfs /proc/meminfo fuse.lxcfs rw 0 0\nfusectl /sys/fs/fuse/connections fusectl rw 0 0", ""),
        (FUSE | {"mp0": "/srv/all,mp=/media/"}, 0, "a:b /media fuse.mergerfs rw 0 0", ""),
        (FUSE, 1, "", ""),
        ({}, 127, "", ""),
    ],
)
def test_a_container_that_serves_a_fuse_mount_is_not_frozen(
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    check: Callable[..., None],
    conf: dict[str, str],
    code: int,
    mount: str,
    refusal: str,
) -> None:
    play = Play(tmp_path, Plan(backup_storage="fast"))
    play.node.conf |= conf
    monkeypatch.setattr(play.target, "one", lambda _: ended(code, mount.encode()))
    context = play.context()
    with pytest.raises(SnapshotImpossible, match=refusal) if refusal else nullcontext():
        check(context, context.pve)
    play.node.running = False
    check(context, context.pve)


@pytest.mark.parametrize("free", [50, 2])
def test_a_snapshot_needs_room_on_the_storage_of_a_mount_point_too(tmp_path: Path, free: int) -> None:
    recorded = node("lxc", 500)
    answers = {
        "nodes/pve1/lxc/101/config": {"rootfs": "pool:101/disk.raw,size=9G", "mp0": "tank:101/data.raw,mp=/srv"},
        "nodes/pve1/storage/tank/status": {"avail": free * GIB, "total": 2048 * GIB},
        "storage": [{"storage": name, "type": "btrfs"} for name in ("pool", "tank")],
    }
    api = Mock(get=lambda path, **more: answers.get(path) or recorded.get(path, **more))
    with nullcontext() if free == 50 else pytest.raises(SnapshotImpossible, match="Storage tank"):
        check_snapshot(tmp_path, api)


@pytest.mark.parametrize("code", [1, 2, None], ids=["no FUSE mount", "error", "no answer"])
def test_a_container_that_may_use_fuse_needs_a_readable_list_of_mounts(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, code: int | None
) -> None:
    play = Play(tmp_path)
    play.node.conf |= FUSE
    context = play.context()
    monkeypatch.setattr(protection_check, "run_queries", lambda *_: [Mock(code=code, output="")])
    with nullcontext() if code == 1 else pytest.raises(SnapshotImpossible, match="cannot be read"):
        protection_check.before_snapshot(context, context.pve)
