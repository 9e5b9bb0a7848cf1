"""Which other guests use a volume."""

import random

import pytest

from nanny_ops.protocol.pve.shared_volume import Users, describe, volumes_of

#: The ways in which a configuration reaches disk {1} of guest {0}.
WAYS = (
    lambda *disk: {"mp0": "tank:subvol-{}-disk-{},mp=/data".format(*disk)},
    lambda *disk: {"mp1": "volume=tank:subvol-{}-disk-{},mp=/data".format(*disk)},
    lambda *disk: {"mp2": "/tank/subvol-{}-disk-{}/photos,mp=/data".format(*disk)},
    lambda *disk: {"lxc": [["lxc.mount.entry", "/tank/subvol-{}-disk-{} data none bind 0 0".format(*disk)]]},
)


@pytest.mark.parametrize("seed", range(20))
def test_exactly_the_guests_that_reach_a_volume_are_its_users(seed: int) -> None:
    rng, users, expected = random.Random(seed), Users(), []
    own = {"rootfs": "tank:subvol-101-disk-1,size=1G", "mp0": "/mnt/share,mp=/share"}
    users.add_guest("own", own)
    for number in range(10):
        disk = rng.choice([101, 1010, 10]), rng.choice([1, 10, 11])
        users.add_guest(f"g{number}", rng.choice(WAYS)(*disk))
        expected += [f"g{number}"] * (disk == (101, 1))
    users.add_guest("former", {"unused0": "tank:subvol-101-disk-1"})
    assert users.beside("own", volumes_of(own).values()) == ({"tank:subvol-101-disk-1": expected} if expected else {})


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("volume", "config", "is_shared"),
    [
        ("thin:vm-101-disk-1", {"scsi0": "thin:vm-102-disk-0", "scsi1": "thin:vm-101-disk-1,size=1G"}, True),
        ("thin:vm-101-disk-1", {"virtio0": "file=thin:vm-101-disk-1"}, True),
        ("thin:vm-101-disk-1", {"scsi0": "/dev/mapper/pve-vm--101--disk--1"}, True),
        ("tank:vm-101-disk-1", {"mp0": "/dev/zvol/tank/vm-101-disk-1-part2,mp=/a"}, True),
        ("dir:101/vm-101-disk-1.qcow2", {"scsi0": "/srv/images/101/vm-101-disk-1.qcow2"}, True),
        ("fast:101/subvol-101-disk-1.subvol", {"mp0": "/fast/images/101/subvol-101-disk-1/a,mp=/a"}, True),
        ("tank:base-900-disk-0/vm-101-disk-1", {"scsi0": "/dev/zvol/tank/vm-101-disk-1"}, True),
        ("thin:vm-101-disk-1", {"mp0": "/mnt/vm-102-disk-0/vm-101-disk-1,mp=/a"}, True),
        ("thin:vm-101-disk-1", {"lxc": [["lxc.mount.entry", f"/{at} a none"] for at in ("a", "vm-101-disk-1")]}, True),
        ("thin:vm-101-disk-1", {"scsi0": "other:vm-101-disk-1"}, False),
        ("thin:vm-101-disk-1", {"ide2": "thin:vm-101-disk-1,media=cdrom"}, False),
        ("thin:vm-101-disk-1", {"lxc": [["lxc.hook.mount", "/mnt/vm-101-disk-1/hook"]]}, False),
        ("thin:vm-101-disk-1", {"lxc": [["lxc.mount.entry", "/srv mnt/vm-101-disk-1 none bind"]]}, False),
        ("thin:vm-101-disk-1", {"lxc": None, "mp0": None}, False),
    ],
)
def test_a_later_volume_is_shared_by_its_id_on_the_same_storage_or_by_its_path(
    volume: str, config: dict[str, object], is_shared: bool
) -> None:
    users, own = Users(), {"scsi0": "thin:vm-101-disk-0", "scsi1": volume}
    users.add_guest("own", own)
    users.add_guest("other", config)
    shared = users.beside("own", volumes_of(own).values())
    assert shared == ({volume: ["other"]} if is_shared else {})
    assert bool(describe(shared)) is is_shared


@pytest.mark.safeguard
def test_all_users_of_all_shared_volumes_are_found() -> None:
    users, volumes = Users(), ["thin:vm-101-disk-0", "thin:vm-101-disk-1"]
    users.add_guest("first", {"mp0": volumes[0], "mp1": volumes[1]})
    users.add_path("second", "/mnt/vm-101-disk-1")
    assert users.beside("own", volumes) == {volumes[0]: ["first"], volumes[1]: ["first", "second"]}


@pytest.mark.safeguard
def test_a_snapshot_holds_every_attached_volume_and_no_bind_mount() -> None:
    volumes = {"rootfs": "a:vm-101-disk-0", "mp1": "b:vm-101-disk-1"}
    assert volumes_of(volumes | {"mp0": "/srv/a:b,mp=/a", "unused0": "a:vm-101-disk-2"}) == volumes
