"""The server of each type of storage, however it is written."""

import socket
from typing import Any

import pytest

from nanny_ops.machine.proxmox.storage_server import Resolver, remote_storages

pytestmark = pytest.mark.safeguard


def resolver(names: dict[str, list[str]]) -> Resolver:
    def look_up(name: str) -> list[str]:
        if name not in names:
            raise socket.gaierror
        return names[name]

    return Resolver(look_up)


@pytest.mark.parametrize(
    ("row", "expected"),
    [
        ({"type": "pbs", "server": "nas.example", "port": 8008}, [["192.0.2.9"]]),
        ({"type": "nfs", "server": "2001:DB8:0::9"}, [["2001:db8::9"]]),
        ({"type": "cifs", "server": "gone.example"}, [None]),
        ({"type": "iscsi", "portal": "192.0.2.8:3260"}, [["192.0.2.8"]]),
        ({"type": "iscsidirect", "portal": "[2001:db8::9]:3260"}, [["2001:db8::9"]]),
        ({"type": "zfs", "portal": "nas.example:3260"}, [["192.0.2.9"]]),
        ({"type": "nfs", "server": "192.0.2.8", "disable": 1}, []),
        ({"type": "esxi", "server": "192.0.2.8"}, []),
    ],
)
def test_the_addresses_of_a_server(row: dict[str, Any], expected: list) -> None:
    rows = [{"storage": "local", "type": "dir"}, {"storage": "far"} | row]
    assert [one.addresses for one in remote_storages(rows, resolver({"nas.example": ["192.0.2.9"]}))] == expected


@pytest.mark.parametrize(("content", "takes_disks"), [("images", True), ("rootdir", True), ("iso,vztmpl", False)])
def test_a_share_takes_the_disks_of_vms_or_of_containers(content: str, takes_disks: bool) -> None:
    row = {"storage": "share", "type": "nfs", "server": "192.0.2.9", "content": content}
    assert [one.takes_disks for one in remote_storages([row], resolver({}))] == [takes_disks]


def test_lvm_on_iscsi_has_the_server_of_its_base() -> None:
    rows = [
        {"storage": "luns", "type": "iscsi", "portal": "192.0.2.8", "content": "none"},
        {"storage": "on-luns", "type": "lvm", "base": "luns:0.0.0.scsi-36", "content": "rootdir"},
        {"storage": "own", "type": "lvm", "content": "images"},
        {"storage": "share", "type": "nfs", "server": "192.0.2.9", "content": "iso,backup"},
    ]
    assert [(one.server, one.takes_disks, one.takes_backups) for one in remote_storages(rows, resolver({}))] == [
        ("192.0.2.8", False, False),
        ("192.0.2.8", True, False),
        ("192.0.2.9", False, True),
    ]


def test_a_failed_lookup_keeps_the_last_answer() -> None:
    names = {"nas": ["192.0.2.9"]}
    known = resolver(names)
    known.addresses("nas")
    names.clear()
    assert known.addresses("nas") == ["192.0.2.9"]
