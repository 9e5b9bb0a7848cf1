"""Which other guests use a volume."""

import random

import pytest

from nanny_ops.protocol.pve.shared_volume import Users, volumes_of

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
