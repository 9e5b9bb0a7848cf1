"""A clone starts only if nothing in its configuration reaches the network, the node or the disks of the original."""

import pytest

from nanny_ops.machine.rehearsal import isolation

pytestmark = pytest.mark.safeguard
ISOLATED = {
    "unprivileged": 1,
    "rootfs": "thin:vm-900-disk-0,size=4G",
    "mp0": "thin:vm-900-disk-1,mp=/srv,size=4G",
    "net0": "name=eth0,bridge=vmbr0,link_down=1",
}


def test_an_isolated_clone_has_no_leak() -> None:
    assert isolation.leaks(ISOLATED, 900) == []


@pytest.mark.parametrize(
    ("key", "value", "named"),
    [
        ("unprivileged", None, "privileged"),
        ("unprivileged", 0, "privileged"),
        ("net1", "name=eth1,bridge=vmbr0", "net1 is connected"),
        ("net1", "name=eth1,bridge=vmbr0,link_down=0", "net1 is connected"),
        ("rootfs", "thin:vm-101-disk-0,size=4G", "vm-101-disk-0 is not its own"),
        ("mp0", "thin:vm-101-disk-1,mp=/srv", "vm-101-disk-1 is not its own"),
        ("mp1", "/tank,mp=/media", "directory or device of the node"),
        ("dev0", "/dev/dri/card0", "device of the node"),
        ("hookscript", "local:snippets/hook.sh", "hook script"),
        ("lxc", [["lxc.mount.entry", "/tank tank none bind"]], "raw LXC settings"),
        ("onboot", 1, "onboot"),
        ("new_setting", 1, "not known"),
    ],
)
def test_one_unsafe_or_missing_setting_is_a_leak(key: str, value: object, named: str) -> None:
    conf = {name: setting for name, setting in (ISOLATED | {key: value}).items() if setting is not None}
    assert named in " ".join(isolation.leaks(conf, 900))
