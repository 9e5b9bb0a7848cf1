"""A rehearsal dies at each of its moments: its clone never has a link, and only that clone is ever destroyed."""

from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock

import pytest

from nanny_ops.lab.pve.state.draft import draft
from nanny_ops.lab.pve.state.guest import Guest
from nanny_ops.lab.pve.state.storage import Volume
from nanny_ops.machine.guest_starter import lock_instance
from nanny_ops.machine.launch import launcher, pending_clone
from nanny_ops.machine.rehearsal import removal
from nanny_ops.machine.rehearsal.clone import vmids_of
from nanny_ops.machine.rehearsal.node import Node
from nanny_ops.machine.targets import target_lock
from nanny_ops.protocol.logic.progress import REHEARSAL_STEPS
from nanny_ops.protocol.pve.pve_access import CLONE_POOL
from tests.fakes.rehearsal_node import VMID, RehearsalNode
from tests.unit.machine.procedure.stage import ended
from tests.unit.machine.proxmox.recorded import Time


def assert_as_before(node: RehearsalNode, before: dict[str, object], moment: str = "") -> None:
    assert node.leftovers() == [], moment
    assert (node.original.conf, node.disks.app[VMID], node.running()) == (before, "1", {VMID: "pve1"}), moment
    for vmid, conf in node.disks.starts:
        assert vmid == VMID or "link_down=1" in conf["net0"], moment


def resume(node: RehearsalNode) -> None:
    result = node.supervise()
    assert result.outcome == "agent_error", result.reason
    assert "the script was not run" in result.reason, result.reason


def reboot_and_resume(node: RehearsalNode) -> None:
    node.reboot("pve1")
    resume(node)


def reboot_without_the_job(node: RehearsalNode) -> None:
    node.reboot("pve1")
    node.run_remover()


@pytest.mark.parametrize("recover", [resume, reboot_and_resume, reboot_without_the_job])
def test_no_clone_is_left_or_connected_wherever_a_rehearsal_dies(
    tmp_path: Path, recover: Callable[[RehearsalNode], None]
) -> None:
    whole = RehearsalNode(tmp_path)
    before = dict(whole.original.conf)
    whole.run()
    first, last = whole.moments.index("step clone-check"), whole.moments.index("step protect")
    moments = whole.moments[first:last]
    assert {*(f"step {name}" for name in REHEARSAL_STEPS), "task vzclone", "task vzdestroy"} <= set(moments)
    for number, name in enumerate(moments, first):
        node = RehearsalNode(tmp_path / str(number))
        assert node.die_in(node.run, number)
        recover(node)
        assert_as_before(node, before, f"{number}: {name}")


@pytest.mark.safeguard
def test_a_removal_that_dies_itself_is_finished_by_the_next(tmp_path: Path) -> None:
    for number in range(100):
        node = RehearsalNode(tmp_path / str(number), storage="zfs")
        before = dict(node.original.conf)
        node.die_at(lambda _at, name: name == "task vzclone")
        assert (node.original.lock, node.others()[0].lock) == ("disk", "create")
        node.reboot("pve1")
        assert node.running() == {}
        if not node.die_in(node.run_remover, len(node.moments) + number):
            break
        node.run_remover()
        assert_as_before(node, before, node.moments[-1])
    assert 8 < number < 99


@pytest.mark.parametrize(("lock", "state"), [("snapshot", "prepare"), ("snapshot-delete", "delete")])
def test_the_lock_of_a_killed_snapshot_task_is_removed(tmp_path: Path, lock: str, state: str) -> None:
    node = RehearsalNode(tmp_path)
    before = dict(node.original.conf)
    node.die_at(lambda _at, name: name.endswith("/clone"))
    next(iter(node.original.snapshots.values()))["snapstate"] = state
    node.state.update(VMID, lock=lock)
    reboot_without_the_job(node)
    assert_as_before(node, before)


@pytest.mark.safeguard
@pytest.mark.parametrize("lock", ["disk", "snapshot", "backup"])
def test_a_lock_that_is_not_ours_stays_and_the_snapshot_is_reported(tmp_path: Path, lock: str) -> None:
    node = RehearsalNode(tmp_path)
    node.die_at(lambda _at, name: name == "step clone-boot")
    node.state.update(VMID, lock=lock)
    assert f"it is locked ({lock})" in node.supervise().reason
    assert (node.original.lock, node.others()) == (lock, [])
    node.state.update(VMID, lock=None)
    node.run_remover()
    assert node.leftovers() == []


def replace_clone(node: RehearsalNode, kind: str = "lxc", *, in_pool: bool = False, **settings: str) -> Guest:
    """Destroy the clone as an admin might, and give its ID to another guest."""
    (clone,) = node.others()
    node.state.destroy(clone.vmid)
    node.state.pools[CLONE_POOL].vmids = {clone.vmid} if in_pool else set()
    foreign = draft(clone.vmid, "lxc" if kind == "lxc" else "qemu", "pve1", "nanny-rehearsal-101", storage="thin")
    foreign.conf |= settings
    node.state.create(foreign)
    return foreign


@pytest.mark.safeguard
@pytest.mark.parametrize("moment", ["task vzclone", "step clone-boot", "task vzdestroy"])
@pytest.mark.parametrize(
    "foreign", [{}, {"kind": "qemu"}, {"in_pool": True, "tags": CLONE_POOL}, {"lock": "create"}], ids=str
)
def test_a_foreign_guest_on_the_reused_id_survives(tmp_path: Path, moment: str, foreign: dict[str, str]) -> None:
    node = RehearsalNode(tmp_path)
    node.die_at(lambda _at, name: name == moment)
    guest = replace_clone(node, **foreign)  # type: ignore[arg-type]
    conf, volumes = dict(guest.conf), list(node.state.storages["thin"].volumes_on("pve1"))
    resume(node)
    assert (node.others(), guest.conf, node.state.storages["thin"].volumes_on("pve1")) == ([guest], conf, volumes)
    assert node.original.snapshots == {}


@pytest.mark.safeguard
def test_proxmox_refuses_to_destroy_a_guest_that_takes_the_id_at_the_last_moment(tmp_path: Path) -> None:
    node, taken = RehearsalNode(tmp_path), list[Guest]()

    def take(name: str) -> None:
        if name.startswith("DELETE") and "snapshot" not in name and not taken:
            taken.append(replace_clone(node))

    node.at_moment = take
    assert "lacks VM.Allocate" in node.run().reason
    node.run_remover()
    assert node.leftovers() == taken != []


@pytest.mark.safeguard
def test_an_id_is_not_used_if_a_guest_or_a_loose_volume_has_it(tmp_path: Path) -> None:
    node = RehearsalNode(tmp_path)
    first, second, third, *_ = vmids_of("pve1")
    node.add(first, node="pve2")
    loose = Volume(f"thin:vm-{second}-disk-0", "rootdir", "raw", 1, 0, second)
    node.state.storages["thin"].volumes["pve1"] = [loose]
    report = node.run().report
    assert report is not None
    assert report.rehearsal is not None
    assert (report.rehearsal.vmid, node.state.storages["thin"].volumes["pve1"]) == (third, [loose])


def test_a_node_uses_one_id_again_and_again_and_another_node_has_others(tmp_path: Path) -> None:
    node = RehearsalNode(tmp_path, offered="broken")
    node.run(name="op-1"), node.run(name="op-2")
    assert {vmid for vmid, _conf in node.disks.starts[1:]} == {vmids_of("pve1")[0]}
    assert (len(node.done("vzclone")), set(vmids_of("pve1")) & set(vmids_of("pve2"))) == (2, set())


def test_a_clone_is_destroyed_under_the_name_that_it_was_made_with(tmp_path: Path) -> None:
    node, names = RehearsalNode(tmp_path), list[str]()

    def look(name: str) -> None:
        if name.startswith("DELETE") and "snapshot" not in name:
            names.extend(clone.conf["hostname"] for clone in node.others())

    node.at_moment = look
    node.run()
    assert (names, node.leftovers()) == (["nanny-rehearsal-101"], [])


@pytest.mark.safeguard
def test_an_empty_locked_guest_is_reported_and_not_destroyed(tmp_path: Path) -> None:
    node = RehearsalNode(tmp_path)
    node.die_at(lambda _at, name: name == "task vzclone")
    (clone,) = node.others()
    clone.conf = {"lock": "create"}
    assert f"'pct destroy {clone.vmid}'" in node.supervise().reason
    assert (node.others(), node.original.lock) == ([clone], "")


@pytest.mark.safeguard
def test_a_clone_that_cannot_be_removed_is_reported_and_no_second_one_is_made(tmp_path: Path) -> None:
    node = RehearsalNode(tmp_path)
    node.at_moment = lambda name: node.state.pools[CLONE_POOL].vmids.clear() if name == "step clone-remove" else None
    result = node.run()
    (clone,) = node.others()
    assert result.report is not None
    assert result.report.rehearsal is not None
    assert result.outcome == "ok"
    assert f"The clone {clone.vmid} " in result.report.rehearsal.left
    again = node.run(name="op-2")
    assert again.outcome == "not_rehearsed"
    assert "taken out of the pool" in again.reason
    assert node.others() == [clone]


def test_one_remover_is_launched_while_a_clone_is_recorded(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    node, launched = RehearsalNode(tmp_path), Mock(return_value=ended(0))
    folder = pending_clone.folder_of(node.jobs)
    monkeypatch.setattr(launcher, "start_detached", launched)
    assert (pending_clone.resume(folder), launched.call_count) == ("", 0)
    node.die_at(lambda _at, name: name == "step clone-boot")
    assert (pending_clone.resume(folder), launched.call_count) == ("", 1)
    with lock_instance(folder):
        assert (pending_clone.resume(folder), launched.call_count) == ("", 1)


@pytest.mark.safeguard
def test_the_remover_leaves_the_clone_of_a_running_job_alone(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    node = RehearsalNode(tmp_path)
    monkeypatch.setattr(pending_clone, "RETRY_SECONDS", -1)
    monkeypatch.setattr(target_lock, "TRIES", 1)
    node.at_moment = lambda name: node.run_remover() if name == "step clone-reboot" else None
    assert node.run().outcome == "ok"


@pytest.mark.safeguard
def test_the_backups_of_an_earlier_guest_with_the_id_of_a_half_made_clone_stay(tmp_path: Path) -> None:
    node = RehearsalNode(tmp_path)
    node.die_at(lambda _at, name: name == "task vzclone")
    (clone,) = node.others()
    backup = Volume(f"thin:backup/vzdump-lxc-{clone.vmid}.tar.zst", "backup", "tar.zst", 1, 0, clone.vmid)
    node.state.storages["thin"].volumes.setdefault("pve1", []).append(backup)
    node.run_remover()
    assert node.leftovers() == [backup]


@pytest.mark.parametrize(
    ("moment", "conf", "stays"),
    [
        ("task vzdestroy", {"lock": "destroyed"}, False),
        ("task vzdestroy", {"lock": "create"}, True),
        ("step clone-boot", {"lock": "destroyed"}, True),
    ],
)
@pytest.mark.safeguard
def test_an_empty_guest_is_destroyed_only_if_our_task_has_emptied_it(
    tmp_path: Path, moment: str, conf: dict, stays: bool
) -> None:
    node = RehearsalNode(tmp_path)
    node.die_at(lambda _at, name: name == moment)
    node.others()[0].conf = dict(conf)
    node.supervise()
    assert bool(node.others()) is stays


@pytest.mark.safeguard
def test_a_guest_that_has_taken_the_id_of_the_original_is_not_changed(tmp_path: Path) -> None:
    node = RehearsalNode(tmp_path)
    node.die_at(lambda _at, name: name == "task vzclone")
    node.reboot("pve1")
    node.die_in(node.run_remover, len(node.moments))  # it has noted that the original must be started
    node.state.destroy(VMID)
    other = draft(VMID, "lxc", "pve1", "other", storage="thin")
    node.state.create(other)
    conf = dict(other.conf)
    node.run_remover()
    assert other.conf == conf
    assert node.running() == {}


@pytest.mark.safeguard
def test_a_clone_is_removed_although_its_original_is_gone(tmp_path: Path) -> None:
    node = RehearsalNode(tmp_path)
    node.die_at(lambda _at, name: name == "step clone-boot")
    node.stop(VMID)
    node.state.destroy(VMID)
    node.run_remover()
    assert node.others() == []


@pytest.mark.safeguard
def test_a_renamed_original_loses_our_snapshot_and_no_other(tmp_path: Path) -> None:
    node = RehearsalNode(tmp_path)
    node.snapshot(VMID, "mine")
    node.die_at(lambda _at, name: name == "step clone-boot")
    node.state.update(VMID, hostname="renamed")
    node.run_remover()
    assert list(node.original.snapshots) == ["mine"]


@pytest.mark.safeguard
@pytest.mark.parametrize("of_clone", [True, False])
def test_a_locked_clone_is_not_destroyed_while_a_task_runs(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, of_clone: bool
) -> None:
    node = RehearsalNode(tmp_path)
    node.die_at(lambda _at, name: name == "step clone-boot")
    (clone,) = node.others()
    node.state.update(clone.vmid, lock="create")
    get = node.root.get

    def with_task(path: str, **parameters: object) -> object:
        is_busy = path.endswith("/tasks") and parameters.get("vmid") == (clone.vmid if of_clone else VMID)
        return [{"type": "vzclone"}] if is_busy else get(path, **parameters)

    monkeypatch.setattr(node.root, "get", with_task)
    assert "is still running" in node.supervise().reason
    assert node.others() == [clone]


@pytest.mark.safeguard
def test_the_lock_of_a_guest_without_our_snapshot_stays(tmp_path: Path) -> None:
    node = RehearsalNode(tmp_path)
    node.snapshot(VMID, "mine")
    node.die_at(lambda _at, name: name == "task vzclone")
    node.reboot("pve1")
    node.original.snapshots = {"mine": node.original.snapshots["mine"]}
    node.state.update(VMID, hostname="other")
    node.run_remover()
    assert node.original.lock == "disk"
    assert node.others() == []


CLONE = pending_clone.PendingClone(
    order_id="op-1",
    node="pve1",
    original=VMID,
    hostname="web",
    onboot=False,
    snapshot="nanny-1",
    vmid=900,
    mark="a1b2",
    storages=["thin"],
)
MARKED = {"description": "a1b2", "rootfs": "thin:vm-900-disk-0", "digest": "d"}
UNMARKED = {"rootfs": "thin:vm-900-disk-0", "digest": "d"}


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("pool", "confs", "deleted"),
    [
        pytest.param(CLONE_POOL, [MARKED], ["900"], id="the clone"),
        pytest.param("", [MARKED], [], id="in no pool"),
        pytest.param("production", [MARKED], [], id="in another pool"),
        pytest.param(CLONE_POOL, [UNMARKED], [], id="no description"),
        pytest.param(CLONE_POOL, [MARKED | {"description": "c3d4"}], [], id="another mark"),
        pytest.param(CLONE_POOL, [MARKED | {"lock": "create"}, UNMARKED], [], id="replaced during the wait"),
        pytest.param(CLONE_POOL, [MARKED | {"lock": "create"}], ["thin:vm-900-disk-1", "900"], id="half created"),
    ],
)
def test_only_the_marked_clone_in_its_pool_and_its_disks_are_destroyed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, pool: str, confs: list[dict[str, str]], deleted: list[str]
) -> None:
    removed, readings = list[str](), iter(confs)
    content = {"thin:vm-900-disk-0": "rootdir", "thin:vm-900-disk-1": "rootdir", "thin:backup/900.tar": "backup"}

    def get(path: str, **_: object) -> object:
        if path == "cluster/resources":
            return [] if "900" in removed else [{"vmid": 900, "type": "lxc", "node": "pve1", "pool": pool}]
        if path.endswith("/content"):
            return [{"volid": volume, "content": kind} for volume, kind in content.items()]
        return next(readings, confs[-1]) if path.endswith("/config") else []

    api = Mock(get=get, delete=lambda path, **_: removed.append(path.rpartition("/")[2]))
    monkeypatch.setattr(removal, "follow", Mock())
    monkeypatch.setattr(removal, "Upid", Mock())
    removal.remove(Node(folder=tmp_path, api=api, root=api, pace=Time().pace), pending_clone.save(tmp_path, CLONE))
    assert removed == deleted


@pytest.mark.safeguard
def test_a_removal_follows_only_the_record_with_its_own_mark(tmp_path: Path) -> None:
    other = pending_clone.save(tmp_path, replace(CLONE, mark="0a0a", vmid=901))
    api = Mock(get=Mock(return_value=[]))
    assert removal.remove(Node(folder=tmp_path, api=api, root=api), pending_clone.save(tmp_path, CLONE)) == ""
    assert pending_clone.list_pending(tmp_path) == [other]
