"""What a clone of a container copies, refuses and leaves behind, as pve-container's source has it."""

import json
import threading

import pytest

from nanny_ops.lab.pve.conf import render
from nanny_ops.lab.pve.state.access import Grant
from nanny_ops.lab.pve.state.availability import HaResource
from nanny_ops.lab.pve.state.storage import Storage
from nanny_ops.lab.pve.state.task import FastPace, Interrupted, Killed
from tests.unit.lab.pve.pretended import LIMITED, Asking, asking

SOURCE, NEW = "/nodes/pve1/lxc/101", "/nodes/pve1/lxc/130"
CLONE = f"{SOURCE}/clone?newid=130&snapname=s1&pool=copies"


def with_snapshot(kind: str = "lvmthin") -> Asking:
    asked = asking("9.2")
    asked.api.cluster.storages["disks"] = Storage("disks", kind)
    asked.api.cluster.update(101, rootfs="disks:vm-101-disk-0,size=4G", onboot=1, protection=1)
    assert asked.reply("POST", "/pools?poolid=copies").status == 200
    assert asked.task(f"{SOURCE}/snapshot?snapname=s1") == "OK"
    return asked


def end_tasks(asked: Asking, monkeypatch: pytest.MonkeyPatch, error: type[Exception], at: int) -> None:
    waits = iter(range(100))

    def wait(_self: FastPace, _seconds: float, _interrupted: threading.Event) -> None:
        if next(waits) == at:
            raise error

    monkeypatch.setattr(type(asked.api.tasks.pace), "wait", wait)


def test_a_clone_copies_the_settings_of_the_snapshot_but_not_its_mac_address() -> None:
    asked = with_snapshot()
    more = {"hookscript": "local:snippets/h.sh", "dev0": "/dev/ttyUSB0", "lxc": [["lxc.mount.entry", "/srv srv"]]}
    asked.api.cluster.guests[101].snapshots["s1"] |= more | {"unused0": "disks:vm-101-disk-9"}
    asked.api.cluster.update(101, onboot=None)
    assert asked.task(CLONE) == "OK"
    new = asked.get(f"{NEW}/config")
    assert new.items() >= (more | {"onboot": 1, "protection": 1, "tags": "prod;web", "hostname": "web1"}).items()
    assert not new.keys() & {"unused0", "lock", "snaptime", "parent"}
    assert new["net0"] != asked.get(f"{SOURCE}/config")["net0"]
    assert render(asked.api.cluster.guests[130]).endswith("lxc.mount.entry: /srv srv\n")
    assert asked.api.cluster.pools["copies"].vmids == {130}


@pytest.mark.parametrize(("kind", "links"), [("lvmthin", 1), ("rbd", 1), ("btrfs", 1), ("zfspool", 0)])
def test_a_snapshot_has_linked_clones_except_on_zfs(kind: str, links: int) -> None:
    asked = with_snapshot(kind)
    assert asked.get(f"{SOURCE}/feature?feature=clone&snapname=s1") == {"hasFeature": links}
    assert asked.reply("POST", f"{CLONE}&full=0").status == (200 if links else 500)


@pytest.mark.parametrize(("source", "kind"), [("/srv/share", "bind"), ("/dev/sdb1", "device")])
def test_a_bind_or_device_mount_refuses_the_clone_and_leaves_no_lock(source: str, kind: str) -> None:
    asked = with_snapshot()
    asked.api.cluster.guests[101].snapshots["s1"]["mp0"] = f"{source},mp=/data"
    assert asked.refusal("POST", CLONE) == (500, f"unable to clone mountpoint 'mp0' (type {kind})")
    assert asked.api.cluster.guests[101].lock == ""
    assert 130 not in asked.api.cluster.guests


@pytest.mark.parametrize(
    ("lacking", "path"),
    [
        ("VM.Clone", "/vms/101"),
        ("VM.Allocate", "/pool/copies"),
        ("Datastore.AllocateSpace", "/storage/disks"),
        ("SDN.Use", "/sdn/zones/localnetwork/vmbr0"),
    ],
)
def test_a_clone_needs_four_privileges(lacking: str, path: str) -> None:
    asked = with_snapshot()
    access = asked.api.access
    access.custom["Cloner"] = frozenset({"VM.Clone", "VM.Allocate", "Datastore.AllocateSpace", "SDN.Use"} - {lacking})
    access.grants[:] = [Grant("/", "limited@pve", "Cloner")]
    assert asked.refusal("POST", CLONE, LIMITED) == (403, f"Permission check failed ({path}, {lacking})")


@pytest.mark.parametrize("name", ["hookscript", "dev0"])
def test_only_root_removes_a_hook_script_or_a_device(name: str) -> None:
    status, reason = with_snapshot().refusal("PUT", f"{SOURCE}/config?delete={name}")
    assert status == 403
    assert "only allowed for root@pam" in reason


def test_a_killed_clone_leaves_both_locks_a_loose_disk_and_no_member_of_the_pool(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    asked = with_snapshot()
    end_tasks(asked, monkeypatch, Killed, 0)
    assert asked.task(CLONE) == "unexpected status"
    cluster = asked.api.cluster
    assert (cluster.guests[101].lock, cluster.guests[130].lock, cluster.guests[130].onboot) == ("disk", "create", True)
    assert (cluster.guests[130].volumes, cluster.pools["copies"].vmids) == ([], set())
    assert [row["volid"] for row in asked.get("/nodes/pve1/storage/disks/content?vmid=130")] == ["disks:vm-130-disk-0"]
    cluster.update(130, protection=None)
    assert asked.refusal("DELETE", f"{NEW}?force=1") == (500, "CT is locked (create)")


def test_an_aborted_clone_undoes_everything(monkeypatch: pytest.MonkeyPatch) -> None:
    asked = with_snapshot()
    end_tasks(asked, monkeypatch, Interrupted, 0)
    assert asked.task(CLONE) == "clone failed: interrupted by signal"
    assert asked.api.cluster.guests[101].lock == ""
    assert 130 not in asked.api.cluster.guests
    assert asked.get("/nodes/pve1/storage/disks/content?vmid=130") == []


def test_a_killed_removal_leaves_a_lone_lock(monkeypatch: pytest.MonkeyPatch) -> None:
    asked = asking()
    end_tasks(asked, monkeypatch, Killed, 1)
    assert asked.task("/nodes/pve1/lxc/103", method="DELETE") == "unexpected status"
    assert asked.api.cluster.guests[103].conf == {"lock": "destroyed"}


def test_a_guest_of_ha_is_removed_only_with_purge_and_takes_its_grants_along() -> None:
    asked = asking()
    asked.api.cluster.ha["ct:101"] = HaResource("ct:101")
    assert "used in HA resources" in asked.refusal("DELETE", f"{SOURCE}?force=1")[1]
    assert asked.task(f"{SOURCE}?force=1&purge=1", method="DELETE") == "OK"
    assert (asked.api.cluster.ha, [grant.path for grant in asked.api.access.grants]) == ({}, ["/"])


def test_a_pool_is_made_once_and_removed_only_when_empty() -> None:
    asked = with_snapshot()
    assert asked.refusal("POST", "/pools?poolid=copies") == (500, "create pool failed: pool 'copies' already exists")
    asked.api.cluster.pools["copies"].vmids.add(103)
    assert "is not empty (contains VM 103)" in asked.refusal("DELETE", "/pools/copies")[1]
    asked.api.cluster.pools["copies"].vmids.clear()
    assert json.loads(asked.reply("DELETE", "/pools?poolid=copies").body) == {"data": None}
    assert asked.get("/pools") == []
