"""Snapshots: asked about first, followed to the end, waited for until the guest is free, and only ours are touched."""

from collections.abc import Callable
from contextlib import nullcontext
from functools import partial
from unittest.mock import Mock

import pytest

from nanny_ops import errors
from nanny_ops.machine.proxmox import snapshot, zfs
from nanny_ops.machine.proxmox.power import Guest
from tests.unit.machine.proxmox.recorded import Recorded, Time, changes, refused

pytestmark = pytest.mark.safeguard

SNAP = Guest("pve1", "lxc", 106)
ROWS = [
    {"name": "current", "description": "You are here!", "parent": "nanny-pre", "running": 1},
    {"name": "nanny-pre", "snaptime": 1795295800, "description": "before\n", "parent": "s1"},
    {"name": "s1", "snaptime": 1795295005},
]


def api(*names: str, possible: int = 1) -> Recorded:
    made = Recorded().say(f"{SNAP.path}/feature", {"hasFeature": possible})
    made.say(f"{SNAP.path}/status/current", {"status": "running", "uptime": 5}).say("nodes/pve1/tasks", [])
    made.say(f"{SNAP.path}/snapshot", ROWS).say("storage", [])
    for name in names:
        made.give(name)
    return made


def test_the_list_is_in_order_and_without_the_present() -> None:
    found = snapshot.list_snapshots(api(), SNAP)
    assert [(each.name, each.own) for each in found] == [("s1", False), ("nanny-pre", True)]
    recorded = changes()["get_lxc_snapshot_list--with_snaps"]
    told = Recorded().say(f"{SNAP.path}/snapshot", recorded["answer"])
    assert [each.name for each in snapshot.list_snapshots(told, SNAP)] == ["s1", "pre_patch_1"]


@pytest.mark.rows("PVE-31")
def test_a_snapshot_is_made_under_our_name() -> None:
    made = api("post_lxc_snapshot--ok")
    found = snapshot.create(made, SNAP, "pre", "before the patch", pace=Time().pace)
    assert (found.name, found.made) == ("nanny-pre", 1795295800)
    assert made.calls[3][2] == {"snapname": "nanny-pre", "description": "before the patch"}


@pytest.mark.rows("PVE-31")
def test_create_checks_snapshot_support_before_trying() -> None:
    made = api(possible=0)
    with pytest.raises(errors.SnapshotImpossible):
        snapshot.create(made, SNAP, "pre", pace=Time().pace)
    assert made.made("POST") == []


@pytest.mark.rows("PVE-31")
@pytest.mark.parametrize("purpose", ["", "x" * 35, "a b", "a/b", "ä", "a\n"])
def test_a_name_that_proxmox_would_not_take_is_refused(purpose: str) -> None:
    with pytest.raises(errors.ValidationFailed):
        snapshot.name_for(purpose)


def test_a_snapshot_that_is_not_in_the_list_afterwards_was_not_made() -> None:
    made = api("post_lxc_snapshot--ok").say(f"{SNAP.path}/snapshot", ROWS[:1])
    with pytest.raises(errors.TaskFailed, match="has no snapshot nanny-pre"):
        snapshot.create(made, SNAP, "pre", pace=Time().pace)


@pytest.mark.rows("PVE-32")
def test_a_rollback_does_not_ask_for_a_start_that_could_not_be_monitored() -> None:
    path = f"{SNAP.path}/snapshot/nanny-pre/rollback"
    made = api().say(path, changes()["post_lxc_rollback--ok_start"]["answer"], method="POST")
    assert snapshot.begin_rollback(made, SNAP, "nanny-pre").kind == "vzrollback"
    assert made.calls == [("POST", path, {})]


@pytest.mark.rows("PVE-32")
def test_a_busy_guest_is_waited_for_before_and_after() -> None:
    time, made = Time(), api("post_lxc_snapshot--ok")
    free = {"status": "running"}
    made.say(f"{SNAP.path}/status/current", free | {"lock": "rollback"}, free, free | {"lock": "snapshot"}, free)
    snapshot.create(made, SNAP, "pre", pace=time.pace)
    assert time.slept.count(1.0) >= 2


@pytest.mark.parametrize("name", ["s1", "current", "vzdump", "nanny", "nanny-../x", "-nanny-"])
def test_foreign_snapshot_is_never_deleted_or_rolled_back_to(name: str) -> None:
    made = api()
    for change in (
        lambda: snapshot.delete(made, SNAP, name),
        lambda: snapshot.begin_rollback(made, SNAP, name),
    ):
        with pytest.raises(errors.ValidationFailed):
            change()
    assert made.calls == []


def test_a_snapshot_that_is_gone_already_is_deleted() -> None:
    made, entry = api("delete_qemu_snapshot"), changes()["delete_qemu_snapshot"]
    made.say(f"{SNAP.path}/snapshot/nanny-s1", entry["answer"], method="DELETE")
    snapshot.delete(made, SNAP, "nanny-s1", pace=Time().pace)


@pytest.mark.rows("PVE-32")
def test_delete_during_another_task_raises_guest_locked() -> None:
    made, entry = api("delete_lxc_snapshot--ok"), changes()["delete_lxc_snapshot--ok"]
    made.say(f"{SNAP.path}/snapshot/nanny-s1", entry["answer"], method="DELETE")
    with pytest.raises(errors.GuestLocked, match="another task"):
        snapshot.delete(made, SNAP, "nanny-s1", pace=Time().pace)


def test_a_missing_privilege_is_named() -> None:
    made = api().say(
        f"{SNAP.path}/snapshot", refused(403, "Permission check failed (/vms/106, VM.Snapshot)"), method="POST"
    )
    with pytest.raises(errors.ProxmoxForbidden, match=r"lacks VM\.Snapshot on /vms/106"):
        snapshot.create(made, SNAP, "pre", pace=Time().pace)


@pytest.mark.parametrize(
    ("lock", "state", "tasks", "is_cleared"),
    [
        ("snapshot", "prepare", [], True),
        ("backup", "prepare", [], False),
        ("snapshot", "", [], False),
        ("snapshot", "prepare", [{"id": "106", "type": "vzsnapshot"}], False),
    ],
)
def test_a_lock_is_cleared_only_if_an_ended_task_of_ours_has_left_it(
    lock: str, state: str, tasks: list, is_cleared: bool
) -> None:
    made = api().say(f"{SNAP.path}/status/current", {"lock": lock})
    made.say(f"{SNAP.path}/snapshot", [ROWS[1] | {"snapstate": state}])
    root = Mock(get=Mock(return_value=tasks))
    assert snapshot.clear_own_lock(made, SNAP, root) is is_cleared
    assert root.unlock.called is is_cleared


def on_two_datasets() -> Recorded:
    conf = {"rootfs": "tank:subvol-106-disk-0,size=4G", "mp0": "tank:subvol-106-disk-1,mp=/srv,size=4G"}
    made = Recorded().say(f"{SNAP.path}/snapshot", ROWS).say(f"{SNAP.path}/snapshot/nanny-pre/config", conf)
    return made.say("storage", [{"storage": "tank", "type": "zfspool", "pool": "tank"}])


def test_a_hold_on_the_second_disk_postpones_the_removal(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(zfs, "is_held", lambda dataset, _: dataset.endswith("disk-1"))
    with pytest.raises(errors.SnapshotHeld, match="tank/subvol-106-disk-1@nanny-pre"):
        snapshot.delete(on_two_datasets(), SNAP, "nanny-pre")


def test_a_newer_zfs_snapshot_of_the_second_disk_forbids_the_rollback(monkeypatch: pytest.MonkeyPatch) -> None:
    newer: dict[str, list[str]] = {}
    monkeypatch.setattr(zfs, "newer_than", lambda dataset, _: newer.get(dataset, []))
    snapshot.check_newest(on_two_datasets(), SNAP, "nanny-pre")
    newer["tank/subvol-106-disk-1"] = ["hourly"]
    with pytest.raises(errors.SnapshotInTheWay, match="tank/subvol-106-disk-1@hourly"):
        snapshot.check_newest(on_two_datasets(), SNAP, "nanny-pre")


@pytest.mark.parametrize("key", ["scsi1", "virtio0", "sata0", "ide0", "efidisk0", "tpmstate0"])
def test_the_storage_of_every_kind_of_vm_disk_belongs_to_the_snapshot(key: str) -> None:
    conf = {key: "fast:vm-106-disk-1,size=4M", "ide2": "isos:iso/a.iso,media=cdrom", "unused0": "old:vm-106-disk-9"}
    assert snapshot.storages_of(Guest("pve1", "qemu", 106), conf) == ["fast"]


BIND = "nanny-pre-bind"


@pytest.mark.parametrize(
    ("held", "is_allowed"),
    [
        ({"/vms/106": {"VM.Snapshot": 1}}, True),
        ({"/vms/106": {"VM.Audit": 1}}, False),
        ({"/vms/107": {"VM.Snapshot": 1}}, False),
        (None, False),
    ],
)
@pytest.mark.parametrize(
    "change",
    [
        partial(snapshot.create, purpose="pre-bind"),
        partial(snapshot.begin_rollback, name=BIND),
        partial(snapshot.delete, name=BIND),
    ],
    ids=["create", "rollback", "delete"],
)
def test_root_changes_a_snapshot_without_bind_mounts_only_if_the_token_could(
    change: Callable[..., object], held: dict | None, is_allowed: bool
) -> None:
    root = Mock(bind_snapshot=Mock(side_effect=errors.ProxmoxError("The task did not start.")))
    with pytest.raises(errors.ProxmoxError) as caught:
        change(api().say("access/permissions", held), SNAP, root=root)
    assert root.bind_snapshot.called is is_allowed
    assert isinstance(caught.value, errors.ProxmoxForbidden) is not is_allowed


@pytest.mark.parametrize(("unfinished", "verb"), [(BIND, "force-delete"), ("s1", "delete")])
def test_a_removal_is_forced_only_if_that_very_snapshot_is_unfinished(unfinished: str, verb: str) -> None:
    rows = [{"name": name, "snaptime": 1, "snapstate": "delete" * (name == unfinished)} for name in ("s1", BIND)]
    made = api().say(f"{SNAP.path}/snapshot", rows).say("access/permissions", {"/vms/106": {"VM.Snapshot": 1}})
    snapshot._begin_removal(made, root := Mock(), SNAP, BIND, force=False)
    root.bind_snapshot.assert_called_once_with(verb, SNAP, BIND)


@pytest.mark.parametrize(
    ("unfinished", "just_failed", "is_cleared"),
    [
        ("nanny-a nanny-b", "", True),
        ("other", "", False),
        ("nanny-a other", "", False),
        ("nanny-a other", "nanny-a", True),
        ("nanny-a other", "nanny-b", False),
    ],
)
def test_a_lock_that_may_be_that_of_another_snapshot_stays(unfinished: str, just_failed: str, is_cleared: bool) -> None:
    rows = [{"name": name, "snaptime": 1, "snapstate": "delete"} for name in unfinished.split()]
    made = api().say(f"{SNAP.path}/status/current", {"lock": "snapshot-delete"}).say(f"{SNAP.path}/snapshot", rows)
    root = Mock(get=Mock(return_value=[]))
    snapshot.clear_own_lock(made, SNAP, root, just_failed=just_failed)
    assert root.unlock.called is is_cleared


@pytest.mark.parametrize(
    ("other", "second_type", "is_in_the_way"),
    [
        ({"snaptime": 6}, "linstor", True),
        ({"snaptime": 5, "parent": "nanny-pre"}, "linstor", True),
        ({"snaptime": 5}, "linstor", False),
        ({"snaptime": 6}, "rbd", False),
    ],
)
def test_a_newer_snapshot_forbids_the_rollback_if_the_second_storage_could_lose_it(
    other: dict[str, object], second_type: str, is_in_the_way: bool
) -> None:
    made = api().say(f"{SNAP.path}/snapshot", [{"name": "nanny-pre", "snaptime": 5}, {"name": "mine", **other}])
    made.say(f"{SNAP.path}/snapshot/nanny-pre/config", {"rootfs": "a:vm-106-disk-0", "mp0": "b:vm-106-disk-1,mp=/b"})
    made.say("nodes/pve1/storage/a/status", {"type": "lvmthin"}).say(
        "nodes/pve1/storage/b/status", {"type": second_type}
    )
    with pytest.raises(errors.SnapshotInTheWay) if is_in_the_way else nullcontext():
        snapshot.check_newest(made, SNAP, "nanny-pre")


@pytest.mark.safeguard
@pytest.mark.parametrize("unread", [f"{SNAP.path}/snapshot/nanny-pre/config", "nodes/pve1/storage/a/status"])
def test_a_storage_that_cannot_be_read_forbids_the_rollback_past_a_newer_snapshot(unread: str) -> None:
    made = api().say(f"{SNAP.path}/snapshot", [{"name": "nanny-pre", "snaptime": 5}, {"name": "mine", "snaptime": 6}])
    answers = {
        f"{SNAP.path}/snapshot/nanny-pre/config": {"rootfs": "a:vm-106-disk-0"},
        "nodes/pve1/storage/a/status": {"type": "lvmthin"},
        unread: errors.ProxmoxUnreachable("The API does not answer."),
    }
    for path, answer in answers.items():
        made.say(path, answer)
    with pytest.raises(errors.ProxmoxUnreachable):
        snapshot.check_newest(made, SNAP, "nanny-pre")
