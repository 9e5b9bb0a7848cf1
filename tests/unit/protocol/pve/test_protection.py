"""Which storages allow a second snapshot, and when a backup can keep the state of a guest."""

import pytest

from nanny_ops.protocol.pve import protection
from nanny_ops.protocol.pve.protection import StorageSetup

pytestmark = pytest.mark.safeguard


@pytest.mark.parametrize(
    ("row", "is_newest_only"),
    [
        *(({"type": kind}, False) for kind in ("lvmthin", "rbd", "btrfs", "dir", "nfs")),
        *(({"type": kind}, True) for kind in ("zfspool", "zfs", "linstor")),
        ({"type": "dir", "snapshot-as-volume-chain": 1}, True),
        ({}, True),
    ],
)
def test_an_older_snapshot_is_safe_only_on_a_storage_that_is_known_to_keep_the_newer(
    row: dict[str, object], is_newest_only: bool
) -> None:
    assert StorageSetup.of({"storage": "a", **row}).is_newest_only is is_newest_only


@pytest.mark.parametrize(
    ("types", "needs_backup"),
    [
        ("lvmthin rbd", False),
        ("zfspool zfspool", False),
        ("zfs", True),
        ("lvmthin zfspool", True),
        ("zfspool lvmthin", True),
        ("zfspool linstor", True),
    ],
)
def test_only_a_backup_keeps_the_state_unless_all_storages_take_a_snapshot_or_all_a_stream(
    types: str, needs_backup: bool
) -> None:
    setups = [StorageSetup(name=f"s{number}", type=kind) for number, kind in enumerate(types.split())]
    assert bool(protection.why_only_backup(setups)) is needs_backup


@pytest.mark.parametrize(
    ("more", "storage", "is_possible"),
    [
        ({}, "store", True),
        ({}, "", False),
        ({"mp1": "/srv/share,mp=/share"}, "store", True),  # a rollback leaves it alone
        ({"mp1": "a:subvol-101-disk-2,mp=/b"}, "store", False),
        ({"scsi1": "a:vm-101-disk-2,backup=0"}, "store", False),
    ],
)
def test_a_backup_keeps_the_state_only_with_a_storage_and_with_every_volume(
    more: dict[str, str], storage: str, is_possible: bool
) -> None:
    config = {"rootfs": "a:subvol-101-disk-0", "mp0": "a:subvol-101-disk-1,mp=/a,backup=1"} | more
    assert (protection.why_no_backup(config, storage) == "") is is_possible
