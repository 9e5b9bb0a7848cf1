"""What vzdump leaves out."""

import pytest

from nanny_ops.protocol.pve.volume import backup_gap, can_skip_mounts


@pytest.mark.parametrize(
    ("config", "names"),
    [
        ({"rootfs": "local:1/a.raw", "mp0": "/mnt/share,mp=/srv,backup=1", "mp1": None}, "mp0 (/srv)"),
        ({"mp0": "zfs:subvol-1,mp=/a,backup=1", "mp1": "zfs:subvol-2,mp=/b"}, "mp1 (/b)"),
        ({"scsi0": "lvm:a", "scsi1": "lvm:b,backup=0", "ide2": "none,media=cdrom,backup=0"}, "scsi1"),
        ({"rootfs": "local:1/a.raw", "scsihw": "virtio-scsi-pci"}, ""),
    ],
)
def test_mounts_and_disks_that_are_left_out_are_named(config: dict[str, str | None], names: str) -> None:
    assert backup_gap(config) == (names and f"The data of {names} is not in the backup.")


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("more", "can_skip"),
    [
        ({}, True),
        ({"mp1": "/srv/lib,mp=/var/lib"}, False),
        ({"mp1": "/srv/lib,mp=/var/lib/shop"}, True),
        ({"mp1": "a:subvol-101-disk-1,mp=/var/lib"}, True),
        ({"mp0": "a:subvol-101-disk-1,mp=/media"}, False),
        ({"rootfs": "/srv/root"}, False),
    ],
)
def test_a_snapshot_skips_bind_mounts_only_if_none_holds_the_system(more: dict[str, str], can_skip: bool) -> None:
    assert can_skip_mounts({"rootfs": "a:subvol-101-disk-0", "mp0": "/srv/media,mp=/media"} | more) is can_skip
