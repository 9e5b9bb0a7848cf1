"""How the state of a guest is kept on each kind of storage, and when a rollback is refused for lack of a way."""

import os
import time
from contextlib import nullcontext
from dataclasses import replace
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest

from nanny_ops.errors import (
    GuestLocked,
    NoQuorum,
    ProxmoxError,
    ProxmoxForbidden,
    ProxmoxGone,
    ProxmoxUnreachable,
    SnapshotHeld,
    StateNotKept,
)
from nanny_ops.lab.pve.state.storage import Storage
from nanny_ops.machine.procedure import protection, protection_check, rollback
from nanny_ops.machine.procedure.downgrade import reboot
from nanny_ops.machine.procedure.kept_state import expiry, keeping, method, patch_job, recovery, sharing
from nanny_ops.machine.procedure.pve_guest import PveGuest
from nanny_ops.machine.procedure.snapshot_record import BACKUPS, KEPT_STATES, Record, Records
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.proxmox import backup, pending, zfs, zfs_stream
from nanny_ops.machine.proxmox.guest_location import Guest
from nanny_ops.machine.proxmox.pmxcfs import Pmxcfs
from nanny_ops.protocol import data_loss, kept_state
from nanny_ops.protocol.kept_state import LIFETIME, is_kept_state
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.patch_report import Protection
from nanny_ops.protocol.prune import Doomed
from nanny_ops.protocol.pve.volume import MIN_FREE_BYTES
from nanny_ops.protocol.snapshot import backup_name, backup_note
from tests.fakes.kept_state_node import Node
from tests.unit.machine.procedure.downgrade.job_state import kept
from tests.unit.machine.procedure.stage import Play, ended

pytestmark = pytest.mark.safeguard
THIN, ON_ZFS = "thin:vm-101-disk-0", "zfs:subvol-101-disk-1"
CHANGES = ("vzshutdown", "vzsnapshot", "vzdump", "vzrollback", "vzstart")


@pytest.fixture
def node(tmp_path: Path) -> Node:
    return Node(tmp_path)


def patched(node: Node, **volumes: str) -> None:
    node.add(101, **volumes)
    node.take_snapshot(101)


def changes(node: Node) -> list[str]:
    """Return the tasks after the snapshot of the patch."""
    return [kind.removeprefix("vz") for kind, _, _ in node.pve.done(*CHANGES)][1:]


def test_the_guest_is_shut_down_before_its_state_is_kept(node: Node) -> None:
    patched(node, rootfs=THIN)
    result = node.roll_back(101)
    (state,) = result.kept_states
    assert (result.outcome, changes(node)) == ("ok", ["shutdown", "snapshot", "rollback", "start"])
    assert state.name in result.reason
    assert state.name in node.pve.state.guests[101].snapshots


def test_two_kinds_of_storage_need_a_backup_which_the_token_can_make_and_remove(node: Node) -> None:
    patched(node, rootfs=THIN, mp0=f"{ON_ZFS},backup=1")
    (state,) = node.roll_back(101, backup_storage="local").kept_states
    assert (state.method, changes(node)) == ("backup", ["shutdown", "dump", "rollback", "start"])
    assert "--onboot 0" in state.open_command
    assert "start" not in state.open_command
    doomed = Doomed(name=backup_name(state.name), operation_id="rollback-1", volume=state.name)
    assert [one.outcome for one in node.prune(101, doomed).removals] == ["removed"]


@pytest.mark.parametrize(
    ("kind", "way"),
    [
        *((kind, "snapshot") for kind in ("lvmthin", "rbd", "btrfs")),
        *((kind, "backup") for kind in ("zfs", "truenasplugin", "drbd", "of-a-later-release")),
    ],
)
def test_a_second_snapshot_is_used_only_where_a_rollback_is_known_to_leave_it(node: Node, kind: str, way: str) -> None:
    patched(node, rootfs=THIN)
    node.pve.state.storages["thin"].kind = kind
    assert method.choose(replace(site_of(node), backup_storage="local")).method == way


def test_a_newer_snapshot_on_an_unknown_storage_prevents_the_rollback_that_might_destroy_it(node: Node) -> None:
    patched(node, rootfs=THIN)
    node.take_snapshot(101, 2)
    node.pve.state.storages["thin"].kind = "truenasplugin"
    result = node.roll_back(101, backup_storage="local")
    assert (result.outcome, changes(node)) == ("refused", ["snapshot"])
    assert "nanny-2" in result.reason


def test_a_kept_state_that_the_rollback_has_destroyed_is_not_offered_for_recovery(node: Node) -> None:
    def destroy(method: str, path: str) -> None:
        if method == "POST" and path.endswith("/rollback"):
            snapshots = node.pve.state.guests[101].snapshots
            del snapshots[next(filter(is_kept_state, snapshots))]

    patched(node, rootfs=THIN)
    node.pve.before_request = destroy
    result = node.roll_back(101)
    assert [state.is_lost for state in result.kept_states] == [True]
    assert "destroyed" in result.reason
    told = data_loss.kept(result.kept_states)
    assert [bool(told.values(name)) for name in ("data_loss", "kept_state", "recovery")] == [True, False, False]


@pytest.mark.parametrize(("storage", "says"), [("", "No storage is available"), ("local", "A backup would lack mp0")])
@pytest.mark.parametrize("is_unattended", [True, False])
def test_a_guest_whose_state_cannot_be_kept_is_not_touched(
    node: Node, storage: str, says: str, is_unattended: bool
) -> None:
    patched(node, rootfs=THIN, mp0=ON_ZFS)
    result = node.roll_back(101, backup_storage=storage, is_unattended=is_unattended)
    assert (result.outcome, changes(node)) == ("refused", [])
    assert says in result.reason


def test_a_job_gives_up_such_a_rollback_at_once(node: Node) -> None:
    patched(node, rootfs=THIN, mp0=ON_ZFS)
    began = node.pve.time
    with pytest.raises(StepFailed, match="cannot be kept"):
        rollback.roll_back(node.patch(101))
    assert changes(node) == []
    assert node.pve.time - began < rollback.PAUSE


def test_such_a_guest_can_still_be_downgraded(node: Node) -> None:
    patched(node, rootfs=THIN, mp0=ON_ZFS)
    assert patch_job.obstacles(node.patch(101)).not_kept
    assert (node.keep_before_downgrade(101).method, changes(node)) == ("snapshot", ["snapshot"])


def test_the_guest_runs_again_unchanged_if_the_copy_fails_after_the_shutdown(node: Node) -> None:
    def refuse(method: str, path: str) -> None:
        if method == "POST" and path.endswith("/snapshot"):
            raise ProxmoxError("No space left on device.")

    patched(node, rootfs=THIN)
    node.pve.before_request = refuse
    result = node.roll_back(101)
    assert (result.outcome, result.kept_states, changes(node)) == ("refused", [], ["shutdown", "start"])


@pytest.mark.parametrize("source", ["thin:vm-101-disk-1", "/dev/mapper/pve-vm--101--disk--1"])
def test_a_volume_of_another_guest_is_rolled_back_only_on_request_while_that_is_stopped(
    node: Node, source: str
) -> None:
    patched(node, rootfs=THIN, mp0="thin:vm-101-disk-1")
    node.add(102, mp0=source)
    assert "guest 102 on thin:vm-101-disk-1" in patch_job.obstacles(node.patch(101)).shared_volume
    assert node.roll_back(101).outcome == "refused"
    node.pve.stop(102)
    assert (node.roll_back(101, is_unattended=True).outcome, changes(node)) == ("refused", [])
    assert node.roll_back(101).outcome == "ok"


@pytest.mark.parametrize(
    ("storage", "kind", "disk", "reader"),
    [
        (Storage("tank2", "rbd", shared=True), "lxc", "vm-101-disk-0", "rbd map"),
        (Storage("tank2", "rbd", shared=True, options={"monhost": "192.0.2.9"}), "lxc", "vm-101-disk-0", "pct clone"),
        (Storage("tank2", "lvmthin"), "qemu", "vm-101-disk-0", "guestmount --ro"),
        (Storage("tank2", "dir"), "qemu", "101/vm-101-disk-0.qcow2", "qemu-img convert"),
    ],
)
def test_no_command_starts_a_guest(node: Node, storage: Storage, kind: str, disk: str, reader: str) -> None:
    node.pve.state.storages["tank2"] = storage
    node.add(101, kind, **{"rootfs" if kind == "lxc" else "scsi0": f"tank2:{disk}"})
    node.take_snapshot(101)
    result = node.roll_back(101)
    assert result.outcome == "ok", result.reason
    (state,) = result.kept_states
    assert reader in state.open_command
    assert "start" not in state.open_command + state.close_command


def test_a_later_patch_removes_no_kept_state_at_any_age(node: Node) -> None:
    patched(node, rootfs=THIN)
    (state,) = node.roll_back(101).kept_states
    node.pve.time += 400 * 86400
    context = node.patch(101, 2)
    strict = replace(context.plan, keep_snapshots=1, keep_snapshot_hours=1)
    protection.release(replace(context, plan=strict), needless=False)
    assert state.name in node.pve.state.guests[101].snapshots
    assert state.name not in context.journal.facts.strays


@pytest.mark.parametrize("job", ["patch", "prune"])
def test_saved_pending_changes_of_any_guest_expire_like_a_kept_state(node: Node, job: str) -> None:
    patched(node, rootfs=THIN)
    context = node.patch(101, 2)
    now = context.now().timestamp() if job == "patch" else time.time()
    (folder := node.jobs.parent / pending.FOLDER).mkdir()
    for name, more in (("102.old.json", 1), ("102.recent.json", -600)):
        (folder / name).touch()
        os.utime(folder / name, (now, now - LIFETIME.total_seconds() - more))
    if job == "patch":
        protection.release(replace(context, plan=replace(context.plan, keep_snapshot_hours=1)), needless=False)
    else:
        assert node.prune(101, Doomed(name="nanny-1", operation_id="patch-1")).outcome == "ok"
    assert [file.name for file in folder.iterdir()] == ["102.recent.json"]


@pytest.mark.parametrize("needed", [[], ["nanny-1"]])
def test_a_patch_removes_no_snapshot_that_its_order_names_as_needed(node: Node, needed: list[str]) -> None:
    patched(node, rootfs=THIN)
    context = node.patch(101, 2)
    context.records.add(Record(vmid=101, name="nanny-1", job_id="patch-1", made=1))
    strict = replace(context.plan, keep_snapshots=0, keep_snapshot_hours=1, needed_copies=needed)
    protection.release(replace(context, plan=strict), needless=False)
    assert [name for name in node.pve.state.guests[101].snapshots if name == "nanny-1"] == needed


@pytest.mark.parametrize(
    ("vmlist", "file", "days", "stays"),
    [
        ('{"version": 3, "ids": {"102": {"node": "pve2", "type": "lxc"}}}', "rootfs.zfs", 400, True),
        ('{"version": 3, "ids": {"102": {"node": "pve1", "type": "lxc"}}}', zfs_stream.LOG, 15, False),
        ('{"version": 3, "ids": {"102": {"node": "pve1", "type": "lxc"}}}', zfs_stream.LOG, 0, True),
        ('{"version": 3, "ids": {"101": {"node": "pve1", "type": "lxc"}}}', "rootfs.zfs", 15, False),
        ("", "rootfs.zfs", 400, True),
    ],
    ids=["moved", "killed job", "running job", "destroyed", "guests unknown"],
)
def test_a_node_removes_a_stream_by_itself_only_if_nobody_can_read_it(
    tmp_path: Path, vmlist: str, file: str, days: int, stays: bool
) -> None:
    (folder := tmp_path / "nanny-kept/nanny-kept-1-zfs").mkdir(parents=True)
    (folder / file).touch()
    (tmp_path / ".vmlist").write_text(vmlist)
    record = Record(vmid=102, name=folder.name, job_id="job", made=0, base="nanny-1", folders=[str(folder)])
    Records(tmp_path / "jobs", KEPT_STATES).add(record)
    expiry.remove_unreadable_streams(tmp_path / "jobs", Pmxcfs(tmp_path).vmids(), days * 86400)
    assert folder.exists() is stays


def test_the_snapshot_of_a_stream_stays_until_the_stream_goes(node: Node, tmp_path: Path) -> None:
    patched(node, rootfs=THIN)
    name = "nanny-kept-1-zfs"
    (folder := tmp_path / "nanny-kept" / name).mkdir(parents=True)
    record = Record(vmid=101, name=name, job_id="rollback-1", made=1, base="nanny-1", folders=[str(folder)])
    Records(node.jobs, KEPT_STATES).add(record)
    base = Doomed(name="nanny-1", operation_id="patch-1")
    of_other = node.prune(101, base, Doomed(name=name, operation_id="rollback-2"))
    assert [one.outcome for one in of_other.removals] == ["refused", "left"]
    assert node.prune(101, base, Doomed(name=name, operation_id="rollback-1")).outcome == "ok"
    assert not folder.exists()


def test_any_stream_of_the_guest_holds_its_own_snapshot(tmp_path: Path) -> None:
    jobs = tmp_path / "jobs"
    for number, folders in enumerate((["gone"], ["gone", "."], ["."])):
        paths, name = [str(tmp_path / one) for one in folders], f"nanny-kept-{number}-zfs"
        record = Record(vmid=101, name=name, job_id="job", made=number, base=f"nanny-{number}", folders=paths)
        Records(jobs, KEPT_STATES).add(record)
    expiry.check_not_needed(jobs, 101, "nanny-0")
    expiry.check_not_needed(jobs, 102, "nanny-1")
    for name in ("nanny-1", "nanny-2"):
        with pytest.raises(SnapshotHeld):
            expiry.check_not_needed(jobs, 101, name)


def test_a_stream_on_a_dataset_that_is_not_mounted_holds_its_snapshot(tmp_path: Path) -> None:
    folders = [str(tmp_path / "nanny-kept/nanny-kept-1-zfs")]
    record = Record(vmid=101, name="nanny-kept-1-zfs", job_id="job", made=1, base="nanny-1", folders=folders)
    Records(tmp_path / "jobs", KEPT_STATES).add(record)
    with pytest.raises(SnapshotHeld):
        expiry.check_not_needed(tmp_path / "jobs", 101, "nanny-1")


@pytest.mark.parametrize("content", [b"", b"\xff", b'{"vmid": 101}'])
def test_a_stream_whose_record_cannot_be_read_is_not_gone_and_holds_the_snapshots(node: Node, content: bytes) -> None:
    patched(node, rootfs=THIN)
    record = node.jobs.parent / KEPT_STATES / "101.nanny-kept-1-zfs.json"
    record.parent.mkdir(exist_ok=True)
    record.write_bytes(content)
    base = Doomed(name="nanny-1", operation_id="patch-1")
    result = node.prune(101, base, Doomed(name="nanny-kept-1-zfs", operation_id="rollback-1"))
    assert [one.outcome for one in result.removals] == ["failed", "left"]
    assert all(str(record) in one.reason for one in result.removals)
    record.rename(record.with_name("101.nanny-kept-1.json"))  # a snapshot needs no other
    assert node.prune(101, base).outcome == "ok"


def shared(node: Node) -> sharing.Sharing:
    return sharing.find(PveGuest(node.api, "pve1", 101, node.pace), node.root, Pmxcfs(node.folder / "none"), "nanny-1")


@pytest.mark.parametrize("unread", ["storage", "cluster/resources", "/102/config", "/snapshot/nanny-1/config"])
def test_a_guest_is_not_rolled_back_while_the_other_users_of_its_volumes_are_unknown(node: Node, unread: str) -> None:
    def fail(_method: str, path: str) -> None:
        if path.endswith(unread):
            raise ProxmoxError("The request timed out.")

    patched(node, rootfs=THIN)
    node.add(102)
    node.pve.before_request = fail
    with pytest.raises(ProxmoxError):
        shared(node)
    assert node.roll_back(101).outcome != "ok"
    assert changes(node) == []


def test_a_storage_within_a_volume_prevents_the_rollback(node: Node) -> None:
    patched(node, rootfs=THIN, mp0="thin:vm-101-disk-1")
    node.pve.state.storages["within"] = Storage("within", path="/mnt/vm-101-disk-1/dump")
    result = node.roll_back(101)
    assert (result.outcome, changes(node)) == ("refused", [])
    assert "the storage within" in result.reason


@pytest.mark.parametrize(("status", "is_in_use"), [("stopped", False), ("running", True), ("unknown", True)])
def test_the_last_user_of_the_last_volume_may_be_writing_unless_it_is_known_to_be_stopped(
    node: Node, monkeypatch: pytest.MonkeyPatch, status: str, is_in_use: bool
) -> None:
    def get(path: str, /, **parameters: Any) -> Any:
        found = real(path, **parameters)
        if path != "cluster/resources":
            return found
        return [row | {"status": status if row["vmid"] == 104 else "stopped"} for row in found]

    patched(node, rootfs=THIN, mp0="thin:vm-101-disk-1", mp1="thin:vm-101-disk-2")
    for vmid, disk in ((102, 1), (103, 2), (104, 2)):
        node.add(vmid, mp0=f"thin:vm-101-disk-{disk}")
    real = node.api.get
    monkeypatch.setattr(node.api, "get", get)
    assert shared(node).is_in_use is is_in_use


def site_of(node: Node, backup_storage: str = "") -> method.Site:
    pve = PveGuest(node.api, "pve1", 101, node.pace)
    return method.Site(pve=pve, root=node.root, base="nanny-1", backup_storage=backup_storage)


@pytest.mark.parametrize(
    ("answers", "says"),
    [
        ({}, ""),
        ({"available": str(MIN_FREE_BYTES + 2199)}, "MiB left"),  # either volume alone would fit
        ({"available": "-"}, "no value of available"),
        ({"written@nanny-1": "-"}, "no value of written"),
        ({"written@nanny-1": None}, "'zfs get' failed"),
        ({"mounted": "no"}, "is not mounted"),
        ({"mountpoint": "legacy"}, "is not mounted"),
    ],
)
def test_a_stream_is_chosen_only_if_the_changes_of_all_volumes_are_known_to_fit(
    node: Node, monkeypatch: pytest.MonkeyPatch, answers: dict[str, str | None], says: str
) -> None:
    def zfs(argv: list[str], **_: object) -> object:
        value = (usual | answers)[argv[-2]]
        return replace(ended(int(value is None), (value or "0").encode()), argv=tuple(argv))

    usual = {
        "mountpoint": "/tank",
        "mounted": "yes",
        "available": str(MIN_FREE_BYTES + 2200),
        "written@nanny-1": "1000",
    }
    monkeypatch.setattr(zfs_stream, "run", zfs)
    node.pve.state.storages["zfs"].options["pool"] = "tank"
    patched(node, rootfs="zfs:subvol-101-disk-0", mp0=ON_ZFS)
    if says:
        with pytest.raises(StateNotKept, match=says):
            method.choose(site_of(node))
    else:
        assert sorted(method.choose(site_of(node)).sources) == ["mp0", "rootfs"]


@pytest.mark.parametrize("fault", ["is not active", "has only"])
def test_a_backup_is_not_chosen_on_a_storage_that_is_offline_or_full(node: Node, fault: str) -> None:
    patched(node, rootfs=THIN, mp0=f"{ON_ZFS},backup=1")
    if fault == "is not active":
        node.pve.state.storages["local"].offline.add("pve1")
    else:
        node.pve.state.storages["local"].usage["pve1"] = (1 << 40, (1 << 40) - MIN_FREE_BYTES + 1)
    with pytest.raises(StateNotKept, match=fault):
        method.choose(site_of(node, "local"))


def test_a_guest_that_could_not_start_again_is_not_rebooted_after_its_downgrade(node: Node) -> None:
    patched(node, rootfs="pool:vm-101-disk-0", mp0="thin:vm-101-disk-1")
    node.pve.state.storages["thin"].offline.add("pve1")
    with pytest.raises(ProxmoxError, match="Storage thin is not active"):
        reboot.run(node.patch(101))
    assert node.pve.done("vzreboot", "vzshutdown", "vzstop") == []


@pytest.mark.parametrize(("is_sparse", "way"), [(True, "stream"), (False, "backup")])
def test_a_stream_of_a_thick_volume_needs_room_for_its_temporary_snapshot_too(
    node: Node, monkeypatch: pytest.MonkeyPatch, is_sparse: bool, way: str
) -> None:
    def answer(argv: list[str], **_: object) -> object:
        values = {"mountpoint": "/tank", "mounted": "yes", "available": 150 << 30, "written@nanny-1": 100 << 30}
        said = f"tank/vm-101-disk-0\t{100 << 30}\t{500 << 30}\n" if argv[1] == "list" else values[argv[-2]]
        return replace(ended(0, str(said).encode()), argv=tuple(argv))

    node.pve.state.storages["zfs"].options.update(pool="tank", sparse="1" * is_sparse)
    node.add(101, "qemu", scsi0="zfs:vm-101-disk-0")
    node.take_snapshot(101)
    for module in (zfs, zfs_stream):
        monkeypatch.setattr(module, "run", answer)
    assert method.choose(replace(site_of(node), backup_storage="local")).method == way


GUEST, EXPIRED = Guest("pve1", "lxc", 101), LIFETIME.total_seconds() + 1


def stream(folder: Path, vmid: int, *files: str | None) -> Record:
    """Record a stream with one storage for each file; None stands for a folder that is gone."""
    name = f"nanny-kept-{vmid}-zfs"
    folders = [folder / f"pool{number}" / zfs_stream.FOLDER / name for number in range(len(files))]
    for one, file in zip(folders, files, strict=True):
        if file is not None:
            one.mkdir(parents=True)
            (one / file).touch()
    record = Record(vmid=vmid, name=name, job_id="job", made=0, base="nanny-1", folders=list(map(str, folders)))
    Records(folder / "jobs", KEPT_STATES).add(record)
    return record


@pytest.mark.parametrize(
    ("files", "vmids", "age", "stays"),
    [
        pytest.param(["a.zfs", "b.zfs"], {101, 102}, EXPIRED, True, id="complete"),
        pytest.param(["a.zfs", zfs_stream.LOG], {101, 102}, EXPIRED, False, id="incomplete on its second storage"),
        pytest.param([None, "b.zfs"], {101, 102}, EXPIRED, True, id="one storage is not mounted"),
        pytest.param([None, "b.zfs"], {101}, EXPIRED, False, id="destroyed, and removed in part"),
        pytest.param(["a.zfs"], {101}, EXPIRED - 1, True, id="destroyed recently"),
        pytest.param([], {101}, EXPIRED, True, id="a snapshot"),
    ],
)
def test_the_stream_of_a_second_guest_is_judged_by_all_its_folders_and_removed_from_all(
    tmp_path: Path, files: list[str | None], vmids: set[int], age: float, stays: bool
) -> None:
    first, second = stream(tmp_path, 101, "a.zfs"), stream(tmp_path, 102, *files)
    expiry.remove_unreadable_streams(tmp_path / "jobs", vmids, age)
    assert Records(tmp_path / "jobs", KEPT_STATES).of(None) == [first, second][: 1 + stays]
    assert len(list(tmp_path.glob("pool*/*/*/*"))) == 1 + stays * len(list(filter(None, files)))


@pytest.mark.parametrize("path", ["subvol-101-disk-0/nanny-kept-1-zfs", f"{zfs_stream.FOLDER}/photos"])
def test_a_folder_that_is_not_that_of_a_stream_stays_although_a_record_names_it(tmp_path: Path, path: str) -> None:
    (tmp_path / path).mkdir(parents=True)
    record = replace(stream(tmp_path, 101), folders=[str(tmp_path / path)])
    expiry.remove_stream(Records(tmp_path / "jobs", KEPT_STATES), record)
    assert (tmp_path / path).exists()


@pytest.mark.parametrize(("vmid", "is_held"), [(101, True), (102, False), (1011, False)])
def test_any_unreadable_record_of_a_stream_holds_the_snapshots_of_its_own_guest(
    tmp_path: Path, vmid: int, is_held: bool
) -> None:
    (tmp_path / KEPT_STATES).mkdir()
    for name in ("101.nanny-kept-1.json", f"{vmid}.nanny-kept-2-zfs.json"):
        (tmp_path / KEPT_STATES / name).touch()
    with pytest.raises(SnapshotHeld) if is_held else nullcontext():
        expiry.check_not_needed(tmp_path / "jobs", 101, "nanny-1")


def test_old_pending_changes_stay_only_for_the_guests_that_have_a_kept_state(tmp_path: Path) -> None:
    (folder := tmp_path / pending.FOLDER).mkdir()
    for vmid in (101, 102, 103, 1011):
        (folder / f"{vmid}.1.json").touch()
        os.utime(folder / f"{vmid}.1.json", (0, 0))
    stream(tmp_path, 101)
    stream(tmp_path, 103)
    Records(tmp_path / "jobs").add(Record(vmid=102, name="nanny-1", job_id="patch-1", made=0))
    expiry.remove_old_pending_changes(tmp_path / "jobs", EXPIRED)
    assert sorted(file.name for file in folder.iterdir()) == ["101.1.json", "103.1.json"]


def keeper_of(play: Play) -> keeping.Keeper:
    context = play.context()
    site = method.Site(pve=context.pve, root=play.node, base="nanny-1")
    return keeping.Keeper(site=site, journal=context.journal, jobs_dir=play.job_dir.parent, job_id="op-1", now=0)


def plan_of(way: kept_state.Method, **fields: Any) -> method.Plan:
    return method.Plan(method=way, guest=GUEST, volumes={}, storages={}, backup_storage="store", **fields)


#: How a protected backup differs from that of a patch.
BACKUP_KINDS: dict[str, dict[str, Any]] = {
    "kept": {"notes": kept_state.description("op-0", "rollback")},
    "admin": {"notes": "Before the move"},
    "bare": {"notes": None},
    "damaged": {"verification": {"state": "failed"}},
    "vm": {"subtype": "qemu"},
}
#: The guest that has a record of such a backup, and whether that calls it needed.
BACKUP_RECORDS = {"needed": (101, True), "spare": (101, False), "unreadable": (101, False), "elsewhere": (102, True)}


def add_backups(play: Play, kinds: str) -> None:
    for number, kind in enumerate(kinds.split()):
        usual = {"volid": f"store:{number}", "vmid": 101, "ctime": number, "size": 5, "protected": 1}
        play.node.backups.append(usual | {"notes": backup_note("op-0")} | BACKUP_KINDS.get(kind, {}))
        if kind in BACKUP_RECORDS:
            vmid, pinned = BACKUP_RECORDS[kind]
            record = Record(vmid=vmid, name=backup_name(f"store:{number}"), job_id="op-0", made=0, pinned=pinned)
            Records(play.job_dir.parent, BACKUPS).add(record)
            if kind == "unreadable":
                (play.job_dir.parent.parent / BACKUPS / f"{vmid}.{record.name}.json").write_text("{")


@pytest.mark.parametrize(
    ("kinds", "removed"),
    [
        ("patch patch patch patch", []),
        ("patch patch patch patch patch", [1]),
        ("patch patch patch patch patch patch", [1, 2]),
        ("patch kept patch patch patch", [2]),
        ("patch patch kept kept kept", []),
        ("patch admin bare patch patch", [3]),
        ("patch patch admin admin admin", []),
        ("patch patch damaged admin admin", [2]),
        ("patch vm patch patch patch patch", [2]),
        ("patch needed needed patch patch", [3]),
        ("patch needed needed needed patch", []),
        ("patch spare patch patch patch", [1]),
        ("patch unreadable patch patch patch", [2]),
        ("patch elsewhere patch patch patch", [1]),
    ],
)
def test_only_a_spare_backup_of_a_patch_makes_room_for_a_kept_state(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, kinds: str, removed: list[int]
) -> None:
    play = Play(tmp_path)
    add_backups(play, kinds)
    monkeypatch.setattr(backup, "remove", remove := Mock())
    monkeypatch.setattr(backup, "dump", Mock(side_effect=GuestLocked("It is locked.")))
    with pytest.raises(GuestLocked):
        keeping.keep(keeper_of(play), plan_of("backup"), "rollback")
    assert [call.args[2] for call in remove.call_args_list] == [f"store:{number}" for number in removed]


@pytest.mark.parametrize(("began", "names"), [(1, ["store:1"]), (2, [])])
def test_a_backup_from_before_the_task_does_not_count_as_the_kept_state(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, began: int, names: list[str]
) -> None:
    keeper = keeper_of(play := Play(tmp_path))
    add_backups(play, "kept kept vm")
    dump = Mock(return_value=Mock(upid=f"UPID:pve1:00000001:00000001:{began:08X}:vzdump:101:root@pam:"))
    monkeypatch.setattr(backup, "dump", dump)
    with nullcontext() if names else pytest.raises(StateNotKept):
        keeping.keep(keeper, plan_of("backup"), "rollback")
    assert [state.name for state in keeper.journal.facts.kept_states] == names
    assert kept_state.is_description(dump.call_args.kwargs["note"])


@pytest.mark.parametrize(
    ("error", "raised"),
    [
        (None, None),
        (ProxmoxError("It has failed."), StateNotKept),
        (OSError(28, "No space left on device"), StateNotKept),
        *((kind("It may pass."), kind) for kind in (GuestLocked, NoQuorum, ProxmoxGone, ProxmoxUnreachable)),
    ],
)
def test_only_a_complete_stream_counts_as_kept_and_is_recorded_with_its_snapshot_and_all_folders(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, error: Exception | None, raised: type[Exception] | None
) -> None:
    keeper = keeper_of(Play(tmp_path))
    keeper.journal.note_in_memory(kept_states=[kept("downgrade")])
    sources = {key: zfs_stream.Source(f"{key}/subvol-101-disk-0", tmp_path / key) for key in ("rootfs", "mp0")}
    monkeypatch.setattr(zfs_stream, "save", save := Mock(side_effect=error))
    with pytest.raises(raised) if raised else nullcontext():
        keeping.keep(keeper, plan_of("stream", sources=sources, base="nanny-1"), "rollback")
    records = Records(keeper.jobs_dir, KEPT_STATES).of(101)
    assert save.call_args.args[0] == list(sources.values())
    assert [(one.base, len(one.folders), zfs.is_stream_source(one.name)) for one in records] == (
        [] if error else [("nanny-1", 2, True)]
    )
    assert [one.before for one in keeper.journal.facts.kept_states] == ["downgrade", "rollback"][: 1 if error else 2]


@pytest.mark.parametrize(
    ("own", "listed", "base"),
    [
        (Protection(kind="snapshot", name="nanny-1"), "nanny-1 nanny-2", "nanny-1"),
        (Protection(kind="backup", name="store:1"), "nanny-1 nanny-2", "nanny-2"),
        (Protection(kind="none", name="nanny-9"), "nanny-1", "nanny-1"),
        (None, "nanny-1 nanny-kept-2", "nanny-1"),
        (None, "nanny-1 autosnap", "nanny-1"),
        (None, "nanny-1 nanny-incomplete", "nanny-1"),
        (None, "autosnap", ""),
    ],
)
def test_a_kept_state_spares_the_rollback_to_the_jobs_snapshot_or_else_to_the_last_of_a_patch(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, own: Protection | None, listed: str, base: str
) -> None:
    context = (play := Play(tmp_path)).context()
    context.journal.note_in_memory(protection=own)
    for number, name in enumerate(listed.split()):
        play.node.snapshots[name] = {"snaptime": number, "snapstate": "prepare" * name.endswith("incomplete")}
    monkeypatch.setattr(sharing, "find", Mock())
    monkeypatch.setattr(method, "choose", choose := Mock())
    patch_job.obstacles(context)
    assert choose.call_args.args[0].base == base


@pytest.mark.parametrize("shared_volume", ["", "It is shared."])
@pytest.mark.parametrize(
    ("error", "is_obstacle"), [(None, False), (StateNotKept("No way."), True), (ProxmoxUnreachable("Away."), False)]
)
def test_a_shared_volume_is_an_obstacle_whatever_is_known_about_keeping_the_state(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, shared_volume: str, error: Exception | None, is_obstacle: bool
) -> None:
    context = Play(tmp_path).context()
    context.journal.note_in_memory(protection=Protection(kind="snapshot", name="nanny-1"))
    monkeypatch.setattr(sharing, "find", lambda *_: sharing.Sharing(shared_volume))
    monkeypatch.setattr(method, "choose", Mock(side_effect=error))
    found = patch_job.obstacles(context)
    assert (found.shared_volume, bool(found.not_kept)) == (shared_volume, is_obstacle)
    assert patch_job.obstacles(replace(context, pve=None)).not_kept


@pytest.mark.parametrize(
    ("earlier", "way", "may_back_up", "lacks_room_for", "name"),
    [
        ([], "snapshot", False, "backup", "new"),
        ([], "snapshot", True, "snapshot", None),
        ([], "stream", False, "snapshot", "new"),
        ([], "backup", True, "snapshot", "new"),
        ([], "backup", True, "backup", None),
        ([], "backup", False, "snapshot", None),
        (["rollback"], "snapshot", True, "backup", "new"),
        (["rollback", "downgrade"], "snapshot", True, "snapshot", "downgrade"),
    ],
)
def test_the_state_before_a_downgrade_is_kept_once_and_only_in_a_way_that_is_allowed_and_has_room(
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    earlier: list[kept_state.Change],
    way: kept_state.Method,
    may_back_up: bool,
    lacks_room_for: str,
    name: str | None,
) -> None:
    context = Play(tmp_path).context()
    context.journal.note_in_memory(kept_states=[kept(before, before) for before in earlier])
    monkeypatch.setattr(method, "choose", lambda _: plan_of(way))
    monkeypatch.setattr(keeping, "keep", lambda _keeper, _plan, before: kept(before, "new"))
    for kind in ("snapshot", "backup"):
        error = StepFailed(Outcome.UNPROTECTED, "It is full.") if kind == lacks_room_for else None
        monkeypatch.setattr(protection_check, f"before_{kind}", Mock(side_effect=error))
    with nullcontext() if name else pytest.raises(StepFailed):
        state = patch_job.keep_before_downgrade(context, may_back_up=may_back_up)
        assert (state.name, state.before) == (name, "downgrade")


@pytest.mark.parametrize("error", [StateNotKept("No way."), ProxmoxUnreachable("Away.")])
def test_a_downgrade_gives_up_the_rollback_only_if_the_state_is_known_to_have_no_other_way(
    monkeypatch: pytest.MonkeyPatch, error: ProxmoxError
) -> None:
    monkeypatch.setattr(method, "choose", choose := Mock(side_effect=[error, plan_of("snapshot")]))
    is_known = isinstance(error, StateNotKept)
    with nullcontext() if is_known else pytest.raises(ProxmoxUnreachable):
        method.choose_before_downgrade(method.Site(pve=Mock(), root=Mock(), base="nanny-1-bind"))
    sites = [(call.args[0].base, call.args[0].may_skip_mounts) for call in choose.call_args_list]
    assert sites == [("nanny-1-bind", False), ("", True)][: 1 + is_known]


def answering(answers: dict[str, Any]) -> Mock:
    """Return an API that answers, or raises, by the end of a path."""

    def get(path: str, **_: object) -> Any:
        answer = next(value for end, value in answers.items() if path.endswith(end))
        if isinstance(answer, Exception):
            raise answer
        return answer

    return Mock(get=get)


def pve_of(answers: dict[str, Any]) -> Mock:
    return Mock(api=answering(answers), node="pve1", find=lambda: GUEST)


ONE = {"rootfs": THIN}
TWO, BOUND = ONE | {"mp0": "other:vm-101-disk-1,backup=1"}, ONE | {"mp0": "/srv,mp=/srv"}


@pytest.mark.parametrize(
    ("conf", "of_base", "site", "can_snapshot", "way"),
    [
        pytest.param(ONE, ONE, {}, True, "snapshot", id="one volume"),
        pytest.param(ONE, ONE, {}, False, "backup", id="no snapshots"),
        pytest.param(ONE, ONE, {"backup_storage": ""}, False, None, id="no backups either"),
        pytest.param(TWO, TWO, {}, True, "backup", id="a second storage of an unknown type"),
        pytest.param(TWO, ONE, {}, True, "backup", id="that storage is new"),
        pytest.param(TWO, {}, {"base": ""}, True, "snapshot", id="no rollback to spare"),
        pytest.param(ONE, TWO, {}, True, None, id="a backup would lack a detached volume"),
        pytest.param({"rootfs": "thin:vm-101-disk-7"}, ONE, {}, True, None, id="another volume has its key"),
        pytest.param(BOUND, BOUND, {}, False, "backup", id="a bind mount"),
        pytest.param(BOUND, BOUND, {"may_skip_mounts": True}, False, "snapshot", id="the policy allows skipping it"),
        pytest.param(BOUND, BOUND, {"base": "nanny-1-bind"}, False, "snapshot", id="the patch has skipped it"),
        pytest.param(ONE, ONE, {"may_skip_mounts": True}, False, "backup", id="nothing to skip"),
    ],
)
def test_the_way_to_keep_a_state_holds_every_volume_and_leaves_the_rollback_possible(
    conf: dict[str, str], of_base: dict[str, str], site: dict[str, Any], can_snapshot: bool, way: str | None
) -> None:
    answers = {"/101/config": conf, "/config": of_base, "/feature": {"hasFeature": int(can_snapshot)}}
    pve = pve_of(answers | {"storage": [{"storage": "thin", "type": "lvmthin"}], "/status": {}})
    terms = {"base": "nanny-1", "backup_storage": "store"} | site
    with nullcontext() if way else pytest.raises(StateNotKept):
        assert method.choose(method.Site(pve=pve, root=pve.api, **terms)).method == way


@pytest.mark.parametrize(
    ("second", "free", "way"),
    [
        pytest.param({"pool": "b"}, 2200, "stream", id="both fit"),
        pytest.param({"pool": "b"}, 2199, "backup", id="either alone would fit"),
        pytest.param({}, 2200, "backup", id="unknown dataset"),
        pytest.param({"pool": "b", "type": "lvmthin"}, 2200, "backup", id="another type"),
    ],
)
def test_a_stream_needs_zfs_and_room_on_the_second_storage_too(
    monkeypatch: pytest.MonkeyPatch, second: dict[str, str], free: int, way: str
) -> None:
    monkeypatch.setattr(zfs_stream, "mount_point", lambda pool: Path("/", pool))
    monkeypatch.setattr(zfs_stream, "written_since", lambda *_: 1000)
    monkeypatch.setattr(zfs_stream, "available", lambda _: MIN_FREE_BYTES + free)
    storages = [{"storage": "zfs", "type": "zfspool", "pool": "a"}, {"storage": "zfs2", "type": "zfspool"} | second]
    conf = {"rootfs": "zfs:subvol-101-disk-0", "mp0": "zfs2:subvol-101-disk-1,backup=1"}
    pve = pve_of({"/config": conf, "storage": storages, "/status": {}})
    plan = method.choose(method.Site(pve=pve, root=pve.api, base="nanny-1", backup_storage="store"))
    datasets = ["a/subvol-101-disk-0", "b/subvol-101-disk-1"] if way == "stream" else []
    assert (plan.method, [one.dataset for one in plan.sources.values()]) == (way, datasets)


def rows_of(*nodes: str) -> list[dict[str, Any]]:
    """Return the guest 101, and one more on each of these nodes."""
    return [{"vmid": 101 + number, "node": node, "type": "lxc"} for number, node in enumerate(["pve1", *nodes])]


@pytest.mark.parametrize(
    ("node_name", "kind", "is_shared"),
    [("pve1", "lvmthin", True), ("pve2", "lvmthin", False), ("pve2", "rbd", True), ("pve2", None, True)],
)
def test_a_guest_of_another_node_shares_a_volume_unless_all_storages_are_known_to_be_local(
    node_name: str, kind: str | None, is_shared: bool
) -> None:
    storages = [{"storage": "thin", "type": "lvmthin"}, *([{"storage": "other", "type": kind}] if kind else [])]
    answers = {"/102/config": {"mp0": TWO["mp0"]}, "/config": TWO, "storage": storages, "resources": rows_of(node_name)}
    found = sharing.find(pve_of(answers), Mock(), Mock(node=str), "s")
    assert bool(found.description) is is_shared


def test_a_user_that_the_token_may_not_see_is_found_after_a_guest_that_is_gone() -> None:
    unread = {"/102/config": ProxmoxGone("Gone."), "/103/config": ProxmoxForbidden("Forbidden.")}
    pve = pve_of(unread | {"/config": ONE, "storage": [], "resources": rows_of()})
    root = answering({"resources": rows_of("pve1", "pve1"), "/103/config": ONE})
    assert "guest 103 on" in sharing.find(pve, root, Mock(node=lambda: "pve1"), "nanny-1").description


def test_a_user_on_a_node_that_is_down_is_found_in_the_cluster_file_system() -> None:
    pve = pve_of({"/102/config": ProxmoxUnreachable("Away."), "/config": ONE, "storage": []})
    files = Mock(node=lambda: "pve1", read=lambda *_: Mock(current=ONE))
    assert sharing.find(pve, answering({"resources": rows_of("pve2")}), files, "nanny-1").is_in_use


@pytest.mark.parametrize("length", [1, kept_state.MAX_COMMAND])
def test_the_command_that_removes_a_stream_names_its_folder_on_each_storage_or_is_left_out(length: int) -> None:
    pools = ["a", "b" * length]
    sources = {pool: zfs_stream.Source(f"{pool}/subvol-101-disk-0", Path("/", pool)) for pool in pools}
    state = recovery.with_commands(kept("rollback", "nanny-kept-1-zfs"), plan_of("stream", sources=sources), "label")
    folders = [f"/{pool}/{zfs_stream.FOLDER}/{state.name}" for pool in pools]
    assert state.remove_command.split() == (["rm", "-r", *folders] if length == 1 else [])
