"""What a start needs on the node."""

from pathlib import Path
from unittest.mock import Mock

import pytest

from nanny_ops.errors import ProxmoxError
from nanny_ops.machine.procedure import start_needs
from nanny_ops.machine.proxmox.guest_location import HERE, Guest
from tests.unit.machine.procedure.stage import ended

GUEST, PCI = Guest(HERE, "lxc", 101), "/sys/bus/pci/devices/"


@pytest.mark.parametrize(
    ("conf", "paths"),
    [
        ({"dev0": "/dev/bus/usb/002/003,mode=0666"}, ["/dev/bus/usb/002/003"]),
        ({"dev1": "gid=44,path=/dev/dri/card1"}, ["/dev/dri/card1"]),
        ({"mp0": "/srv/media files,mp=/media"}, ["/srv/media files"]),
        ({"mp0": "local-lvm:vm-101-disk-1,mp=/data,size=8G", "rootfs": "local:101/vm-101-disk-0.raw"}, []),
        ({"mp0": "mp=/media,volume=/srv/media"}, ["/srv/media"]),
        ({"scsi1": "/dev/disk/by-id/ata-X,size=4T", "unused0": "/dev/sdz"}, ["/dev/disk/by-id/ata-X"]),
        (
            {"serial0": "socket", "serial1": "/dev/ttyS0", "ide2": "none,media=cdrom", "usb0": "host=1a86:7523"},
            ["/dev/ttyS0"],
        ),
        ({"hostpci0": "0000:01:00,pcie=1"}, [f"{PCI}0000:01:00.0"]),
        ({"hostpci0": "host=02:00.1;02:00.2", "hostpci1": "mapping=gpu"}, [f"{PCI}0000:02:00.1", f"{PCI}0000:02:00.2"]),
        ({"lxc": [["lxc.mount.entry", "/dev/net/tun dev/net/tun none bind,create=file"]]}, ["/dev/net/tun"]),
        (
            {
                "lxc": [
                    ["lxc.mount.entry", "/dev/ttyUSB0 dev/ttyUSB0 none bind,optional"],
                    ["lxc.mount.entry", "tmpfs a"],
                ]
            },
            [],
        ),
    ],
)
def test_the_paths_of_a_configuration(conf: dict[str, object], paths: list[str]) -> None:
    assert [path for _, path in start_needs.paths(conf)] == paths


@pytest.mark.safeguard
def test_a_missing_path_or_bridge_is_named(tmp_path: Path) -> None:
    api = Mock(get=Mock(return_value=[{"iface": "vnet7"}]))
    conf = {"mp0": f"{tmp_path},mp=/a", "net0": "name=eth0,bridge=vnet7", "net1": "name=eth1,bridge=lo"}
    assert start_needs.missing(api, GUEST, conf) == ""
    assert start_needs.missing(api, GUEST, conf | {"dev0": f"{tmp_path}/gone"}) == f"{tmp_path}/gone (dev0)"
    assert start_needs.missing(api, GUEST, conf | {"net2": "bridge=gone9"}) == "the bridge gone9 (net2)"


@pytest.mark.safeguard
@pytest.mark.parametrize("node", [HERE, "pve2"])
@pytest.mark.parametrize(
    ("setting", "value", "kind", "key"),
    [
        ("hostpci10", "mapping=my-one,pcie=1", "pci", "checks"),
        ("usb0", "usb3=1,mapping=my-one", "usb", "errors"),
        ("virtiofs0", "my-one,cache=always", "dir", "checks"),
        ("virtiofs1", "cache=always,dirid=my-one", "dir", "checks"),
    ],
)
def test_a_mapping_that_proxmox_rejects_is_named(node: str, setting: str, value: str, kind: str, key: str) -> None:
    def missing(*rows: dict[str, object]) -> str:
        def get(path: str, **parameters: str) -> object:
            if path == "cluster/status":
                return [{"type": "node", "name": "pve2", "local": 1}]
            assert (path, parameters) == (f"cluster/mapping/{kind}", {"check-node": "pve2"})
            return [{"id": "other", key: []}, *rows]

        return start_needs.missing(Mock(get=get), Guest(node, "qemu", 101), {setting: value, "usb9": "host=1-2"})

    named = f"the resource of the mapping my-one ({setting})"
    assert missing({"id": "my-one", key: []}) == ""
    assert missing({"id": "my-one", key: [{"severity": "error", "message": "Invalid configuration"}]}) == named
    assert missing({"id": "my-one", key: [{"severity": "warning", "message": "No mapping for node pve2."}]}) == named
    assert missing() == named


@pytest.mark.safeguard
def test_a_missing_path_is_found_after_one_that_exists(tmp_path: Path) -> None:
    conf = {"mp0": f"{tmp_path},mp=/a", "mp1": f"{tmp_path}/gone,mp=/b"}
    assert start_needs.missing(Mock(), GUEST, conf) == f"{tmp_path}/gone (mp1)"


@pytest.mark.safeguard
def test_what_cannot_be_read_does_not_count_as_present(monkeypatch: pytest.MonkeyPatch) -> None:
    with pytest.raises(ProxmoxError, match="No answer"):
        start_needs.missing(Mock(get=Mock(side_effect=ProxmoxError("No answer."))), GUEST, {"net0": "bridge=gone9"})
    monkeypatch.setattr(start_needs, "run", Mock(return_value=ended(-9, timed_out=True)))
    with pytest.raises(ProxmoxError, match="does not answer for /mnt/share"):
        start_needs.missing(Mock(), GUEST, {"mp0": "/mnt/share,mp=/a"})


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("conf", "missing"),
    [
        ({"hostpci0": "02:00.1;02:00.2"}, f"{PCI}0000:02:00.2 (hostpci0)"),
        (
            {"lxc": [["lxc.mount.entry", f"{one} x none bind"] for one in ("/there", "/gone")]},
            "/gone (lxc.mount.entry)",
        ),
        ({"lxc": [["lxc.hook.pre-start", "/gone"]]}, ""),
        ({"description": "bridge=gone9,mapping=gone", "unused0": "/gone"}, ""),
        ({"net0": "bridge=vmbr0"}, "the bridge vmbr0 (net0)"),
        ({"usb0": "mapping=stick"}, "the resource of the mapping stick (usb0)"),
    ],
)
def test_every_need_of_a_start_is_looked_for_and_an_empty_answer_lists_nothing(
    monkeypatch: pytest.MonkeyPatch, conf: dict[str, object], missing: str
) -> None:
    present = ("/there", f"{PCI}0000:02:00.1")
    monkeypatch.setattr(start_needs, "run", lambda argv, **_: ended(int(argv[-1] not in present)))
    assert start_needs.missing(Mock(get=Mock(return_value=None)), Guest("pve1", "lxc", 101), conf) == missing
