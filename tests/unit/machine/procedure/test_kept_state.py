"""How the state of a guest is kept on each kind of storage, and when a rollback is refused for lack of a way."""

import os
import time
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from nanny_ops.errors import ProxmoxError, SnapshotHeld, StateNotKept
from nanny_ops.lab.pve.state.storage import Storage
from nanny_ops.machine.procedure import protection, rollback
from nanny_ops.machine.procedure.downgrade import reboot
from nanny_ops.machine.procedure.kept_state import expiry, method, patch_job, sharing
from nanny_ops.machine.procedure.pve_guest import PveGuest
from nanny_ops.machine.procedure.snapshot_record import KEPT_STATES, Record, Records
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.proxmox import pending, zfs, zfs_stream
from nanny_ops.machine.proxmox.pmxcfs import Pmxcfs
from nanny_ops.protocol import data_loss
from nanny_ops.protocol.kept_state import LIFETIME, is_kept_state
from nanny_ops.protocol.prune import Doomed
from nanny_ops.protocol.pve.volume import MIN_FREE_BYTES
from nanny_ops.protocol.snapshot import backup_name
from tests.fakes.kept_state_node import Node
from tests.unit.machine.procedure.stage import ended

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
