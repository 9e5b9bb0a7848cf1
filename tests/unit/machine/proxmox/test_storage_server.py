"""The server of each type of storage, however it is written."""

import socket
from typing import Any

import pytest

from nanny_ops.machine.proxmox.storage_server import Resolver, remote_storages, running_backup
from tests.unit.machine.proxmox.recorded import Recorded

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


@pytest.mark.parametrize(("storage", "is_busy"), [("store", True), ("other", False)])
def test_the_last_backup_of_the_last_node_counts_too(storage: str, is_busy: bool) -> None:
    api = Recorded().say("cluster/status", [{"type": "node", "name": name, "online": 1} for name in ("pve1", "pve2")])
    for node, storages in {"pve1": ["other"], "pve2": ["", "other", storage]}.items():
        tasks = []
        for number, name in enumerate(storages):
            upid = f"UPID:{node}:0000000{number}:00000001:6B000000:vzdump::root@pam:"
            tasks.append({"upid": upid, "endtime": int(not name)})
            api.say(f"nodes/{node}/tasks/{upid}/log", [{"t": f"INFO: vzdump 102 --storage {name}"}])
        api.say(f"nodes/{node}/tasks", tasks)
    assert bool(running_backup(api, ["nfs", "store"])) is is_busy
