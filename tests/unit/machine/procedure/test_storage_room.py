"""No guest is patched without room or without a way back, and no sound guest is refused."""

from contextlib import nullcontext
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest

from nanny_ops.errors import (
    GuestLocked,
    NoQuorum,
    ProxmoxError,
    ProxmoxForbidden,
    ProxmoxUnreachable,
    SnapshotImpossible,
)
from nanny_ops.machine.interface.plan import Plan
from nanny_ops.machine.procedure import disk_space, protection_check, storage_room
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.proxmox import snapshot, thin_pool
from nanny_ops.machine.proxmox.guest_location import Guest
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.pve.protection import StorageSetup, system_storages
from tests.fakes.guest_node import GuestNode
from tests.recorded.thin_pool import STATUS, THIN_POOLS
from tests.unit.machine.procedure.stage import Play, ended
from tests.unit.machine.proxmox.recorded import Recorded

pytestmark = pytest.mark.safeguard

MIB, GIB = 1 << 20, 1 << 30
PREFER = Plan(protect="prefer-snapshot")
GUEST = Guest("pve1", "lxc", 101)
ROOMY = {"lv_size": 500 * GIB, "used": 400 * GIB, "metadata_size": GIB, "metadata_used": 800 * MIB}
DEAD = "old timestamp - dead?"
LVCREATE = "'lvcreate -kn -n vm-101-disk-0 -s pve/snap_vm-101-disk-0_nanny-1'"


@dataclass
class ThinNode(GuestNode):
    """A node whose guest is on the recorded thin pool; ``pool`` replaces figures of the recording."""

    conf: dict[str, Any] = field(default_factory=lambda: {"rootfs": "thin:vm-101-disk-0,size=4G"})
    pool: dict[str, int] = field(default_factory=dict)
    kind: str = "lvmthin"
    active: int = 1
    group_free: int = 0
    volumes: tuple[str, ...] = ()

    def get(self, path: str, /, **parameters: Any) -> Any:
        pool = THIN_POOLS[0] | self.pool
        room = {"total": pool["lv_size"], "avail": pool["lv_size"] - pool["used"], "active": self.active}
        answers = {
            "storage": [{"storage": "thin", "type": self.kind, "vgname": "pve", "thinpool": "data"}],
            "nodes/pve1/storage/thin/status": STATUS | room,
            "nodes/pve1/storage/thin/content": [{"volid": volume} for volume in self.volumes],
            "nodes/pve1/disks/lvmthin": [pool],
            "nodes/pve1/disks/lvm": {"children": [{"name": "pve", "free": self.group_free}]},
            "nodes/pve1/lxc/101/snapshot/nanny-1/config": self.conf,
        }
        if path not in answers:
            return super().get(path, **parameters)
        self._called("GET", path)
        return answers[path]


@pytest.fixture(autouse=True)
def lvm_conf(monkeypatch: pytest.MonkeyPatch) -> dict[str, int]:
    """Answer as ``lvmconfig`` 2.03.16 does."""
    conf = {"threshold": 100}
    monkeypatch.setattr(
        thin_pool, "run", lambda *_, **__: ended(0, b"thin_pool_autoextend_threshold=%d\n" % conf["threshold"])
    )
    return conf


def end_of(play: Play) -> str:
    """Run a job, and return the end with which it has refused; empty if its script has run."""
    workflow = play.workflow()
    end = workflow.report(workflow.run()).end
    return "" if play.scripts_run else end


def failing(path: str, error: ProxmoxError) -> Any:
    def before(_method: str, called: str) -> None:
        if called.endswith(path):
            raise error

    return before


@pytest.mark.parametrize(
    ("plan", "node", "end"),
    [
        pytest.param(PREFER, ThinNode(), StepEnd.NO_WAY_BACK, id="the recorded metadata"),
        pytest.param(Plan(), ThinNode(), StepEnd.NO_WAY_BACK, id="that without a snapshot"),
        pytest.param(PREFER, ThinNode(pool={"metadata_used": 2900_000}), StepEnd.NO_WAY_BACK, id="near the limit"),
        pytest.param(Plan(), ThinNode(pool={"metadata_used": 2900_000}), "", id="near it without a snapshot"),
        pytest.param(PREFER, ThinNode(pool=ROOMY), "", id="80 % of a large pool"),
        pytest.param(PREFER, ThinNode(pool=ROOMY | {"used": 495 * GIB}), StepEnd.NO_WAY_BACK, id="99 % of data"),
        pytest.param(Plan(), ThinNode(pool=ROOMY | {"used": 495 * GIB}), "", id="5 GiB without a snapshot"),
        pytest.param(Plan(), GuestNode(avail=900 * MIB), StepEnd.NO_WAY_BACK, id="900 MiB of Btrfs"),
        pytest.param(Plan(), ThinNode(kind="lvm", pool={"used": 3 * GIB}), "", id="thick LVM, all allocated"),
        pytest.param(PREFER, ThinNode(pool=ROOMY, active=0), StepEnd.NODE_NOT_READY, id="an offline storage"),
        pytest.param(PREFER, GuestNode(ha="freeze"), StepEnd.NODE_NOT_READY, id="frozen HA"),
        pytest.param(PREFER, GuestNode(ha="error"), StepEnd.NODE_NOT_READY, id="HA in error"),
        pytest.param(PREFER, GuestNode(ha="migrate"), StepEnd.NODE_NOT_READY, id="HA at work"),
        pytest.param(PREFER, GuestNode(ha="started", ha_mode=DEAD), StepEnd.NODE_NOT_READY, id="a dead HA manager"),
        pytest.param(PREFER, GuestNode(ha="started", ha_mode="detected time drift!"), "", id="HA with another time"),
        pytest.param(PREFER, ThinNode(kind="linstor", pool={"lv_size": 0, "used": 0}), "", id="no figures"),
        pytest.param(Plan(), GuestNode(ha="freeze"), "", id="frozen HA without a snapshot"),
        pytest.param(PREFER, GuestNode(ha="freeze", can_snapshot=False), "", id="frozen HA, no snapshot possible"),
        pytest.param(Plan(protect="prefer-snapshot", rollback="never"), GuestNode(ha="freeze"), "", id="no rollback"),
        pytest.param(PREFER, GuestNode(quorate=False), StepEnd.NODE_NOT_READY, id="no quorum"),
        pytest.param(PREFER, GuestNode(lock="backup"), StepEnd.LOCKED, id="a backup"),
        pytest.param(PREFER, GuestNode(running=False), StepEnd.NOT_RUNNING, id="a stopped guest"),
        pytest.param(
            PREFER,
            GuestNode(faults={"vzsnapshot": "storage 'fast' is not online"}),
            StepEnd.NODE_NOT_READY,
            id="a storage that goes offline during the snapshot",
        ),
        pytest.param(
            PREFER,
            GuestNode(before=failing("status/current", ProxmoxUnreachable("Nobody answers."))),
            StepEnd.NODE_NOT_READY,
            id="a silent API",
        ),
        pytest.param(
            PREFER,
            ThinNode(pool=ROOMY, before=failing("disks/lvmthin", ProxmoxError("lvs failed"))),
            StepEnd.NODE_NOT_READY,
            id="a pool that cannot be read",
        ),
    ],
)
def test_a_job_names_why_it_does_not_patch(tmp_path: Path, plan: Plan, node: GuestNode, end: str) -> None:
    play = Play(tmp_path, plan, node)
    assert end_of(play) == end
    assert play.scripts_run == (0 if end else 1)


def test_a_dry_run_needs_no_way_back(tmp_path: Path) -> None:
    play = Play(tmp_path, PREFER, ThinNode(ha="freeze", pool={"used": 3 * GIB}), dry_run=True)
    assert play.workflow().run().outcome is Outcome.OK


def test_a_guest_that_moves_just_before_its_snapshot_is_followed(tmp_path: Path) -> None:
    play = Play(tmp_path, PREFER)
    play.node.before = lambda method, _path: setattr(play.node, "where", "pve2") if method == "POST" else None
    assert end_of(play) == StepEnd.MOVED


def test_a_guest_that_its_backup_has_stopped_is_patched_afterwards_and_stays_running(tmp_path: Path) -> None:
    play = Play(tmp_path, Plan(start_stopped=True), GuestNode(running=False, lock="backup"))

    def end_backup(_method: str, _path: str) -> None:
        if play.time.slept and play.node.lock:
            play.node.lock = ""
            play.node.running = True

    play.node.before = end_backup
    assert play.workflow().run().outcome is Outcome.OK
    assert play.node.running


@pytest.mark.parametrize(("avail", "told"), [(2 * GIB, [str(2 * MIB)]), (500 * GIB, [])])
def test_the_script_is_told_of_a_tight_storage(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, avail: int, told: list[str]
) -> None:
    play = Play(tmp_path, Plan(), GuestNode(avail=avail))
    commands: list[Any] = []
    answer = play.target.one
    monkeypatch.setattr(play.target, "one", lambda argv: commands.append(argv) or answer(argv))
    play.workflow().run()
    assert [argv[-2] for argv in commands if argv[-1] == disk_space.STORAGE_FREE] == told


@pytest.mark.parametrize(
    ("used", "group_free", "end"),
    [(410 * GIB, 0, StepEnd.NO_WAY_BACK), (400 * GIB, 0, StepEnd.NO_WAY_BACK), (400 * GIB, 99 * GIB, ""), (GIB, 0, "")],
)
def test_the_threshold_of_lvm_conf_counts_unless_the_pool_can_grow(
    tmp_path: Path, lvm_conf: dict[str, int], used: int, group_free: int, end: str
) -> None:
    lvm_conf["threshold"] = 80
    play = Play(tmp_path, PREFER, ThinNode(pool=ROOMY | {"used": used}, group_free=group_free))
    assert end_of(play) == end
    assert play.scripts_run == (0 if end else 1)


@pytest.mark.parametrize(
    ("pool", "remedy"),
    [
        ({}, "'lvextend --poolmetadatasize +128M pve/data'"),
        (ROOMY | {"metadata_used": GIB - 4 * MIB}, "'lvextend --poolmetadatasize +1024M pve/data'"),
        (ROOMY | {"used": 500 * GIB}, "'lvextend -L +10G pve/data'"),
    ],
)
def test_a_rollback_that_lvm_would_refuse_has_an_obstacle(pool: dict[str, int], remedy: str) -> None:
    assert remedy in thin_pool.rollback_obstacle(ThinNode(pool=pool), GUEST)


def test_a_pool_that_stops_a_patch_may_still_allow_a_rollback() -> None:
    node = ThinNode(pool=ROOMY | {"used": 499 * GIB, "metadata_used": GIB - 10 * MIB})
    assert thin_pool.rollback_obstacle(node, GUEST) == ""


def test_root_reads_the_pool_for_a_narrow_token(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(thin_pool, "Pvesh", ThinNode)
    narrow = ThinNode(pool=ROOMY, before=failing("disks/lvmthin", ProxmoxForbidden("Permission check failed.")))
    assert "79.9 %" in thin_pool.rollback_obstacle(narrow, GUEST)


def test_only_a_volume_that_root_does_not_list_is_called_gone(monkeypatch: pytest.MonkeyPatch) -> None:
    root = ThinNode(volumes=("thin:vm-101-disk-0",))
    monkeypatch.setattr(thin_pool, "Pvesh", lambda: root)
    assert thin_pool.lost_volume_advice(ThinNode(), GUEST, "nanny-1") == ""
    root.volumes = ()
    advice = thin_pool.lost_volume_advice(ThinNode(), GUEST, "nanny-1")
    assert f"is gone; {LVCREATE}" in advice
    assert "lvextend" in advice
    root.before = failing("content", ProxmoxUnreachable("pvesh cannot be started."))
    assert f"finds no volume, {LVCREATE}" in thin_pool.lost_volume_advice(ThinNode(), GUEST, "nanny-1")


def test_an_update_writes_to_the_system_disks_only() -> None:
    container = {"rootfs": "a:1,size=4G", "mp0": "b:2,mp=/var,size=4G", "mp1": "c:3,mp=/var/media"}
    assert system_storages("lxc", container) == ["a", "b"]
    machine = {"boot": "order=ide2;scsi1;net0", "ide2": "d:iso/a.iso,media=cdrom", "scsi0": "a:1", "scsi1": "b:2"}
    assert system_storages("qemu", machine) == ["b"]


def test_a_device_with_a_colon_in_its_path_is_on_no_storage() -> None:
    conf = {"scsi0": "a:1", "scsi1": "/dev/disk/by-id/usb-WD_Elements_575836-0:0,size=4T"}
    assert snapshot.storages_of(Guest("pve1", "qemu", 101), conf) == ["a"]


@pytest.mark.parametrize("pool", [{"used": 410 * GIB}, {"used": GIB, "metadata_used": 900 * MIB}])
def test_a_pool_above_the_threshold_allows_neither_patch_nor_rollback(
    tmp_path: Path, lvm_conf: dict[str, int], pool: dict[str, int]
) -> None:
    lvm_conf["threshold"] = 80
    node = ThinNode(pool=ROOMY | pool, group_free=99 * GIB)
    assert end_of(Play(tmp_path, PREFER, node)) == StepEnd.NO_WAY_BACK
    assert "above 80 %" in thin_pool.rollback_obstacle(node, GUEST)


def test_the_pool_is_checked_again_just_before_the_snapshot(tmp_path: Path) -> None:
    context = Play(tmp_path, PREFER, ThinNode(pool=ROOMY | {"metadata_used": GIB - 10 * MIB})).context()
    with pytest.raises(SnapshotImpossible, match="metadata"):
        protection_check.before_snapshot(context, context.pve)


@pytest.mark.parametrize(("plan", "end"), [(PREFER, StepEnd.NODE_NOT_READY), (Plan(), "")])
def test_a_pool_that_lvm_does_not_list_stops_only_a_patch_that_needs_a_way_back(
    tmp_path: Path, plan: Plan, end: str
) -> None:
    assert end_of(Play(tmp_path, plan, ThinNode(pool=ROOMY | {"lv": "other"}))) == end


@pytest.mark.parametrize(
    ("error", "state", "end"),
    [
        (ProxmoxError("lvcreate failed"), {}, ""),
        (GuestLocked("locked"), {}, StepEnd.LOCKED),
        (NoQuorum("no quorum"), {}, StepEnd.NODE_NOT_READY),
        (ProxmoxUnreachable("no answer"), {}, StepEnd.NODE_NOT_READY),
        (ProxmoxError("no space"), {"avail": MIB}, StepEnd.NO_WAY_BACK),
        (ProxmoxError("lvcreate failed"), {"lock": "snapshot"}, StepEnd.FAILED_UNCHANGED),
    ],
)
def test_a_patch_goes_on_without_its_snapshot_only_for_a_lasting_harmless_cause(
    tmp_path: Path, error: ProxmoxError, state: dict[str, Any], end: str
) -> None:
    def fail_snapshot(method: str, _path: str) -> None:
        if method == "POST":
            vars(play.node).update(state)
            raise error

    play = Play(tmp_path, PREFER, GuestNode(before=fail_snapshot))
    assert end_of(play) == end
    assert sum(play.time.slept) < snapshot.SECONDS


def test_a_patch_waits_for_the_storage_of_its_backup(tmp_path: Path) -> None:
    node = ThinNode(conf=GuestNode().conf, kind="nfs", pool=ROOMY, active=0)
    assert end_of(Play(tmp_path, Plan(protect="require-backup", backup_storage="thin"), node)) == StepEnd.NODE_NOT_READY


@pytest.mark.parametrize(("threshold", "is_short"), [(99, True), (100, False)])
def test_a_threshold_of_100_percent_is_no_limit(lvm_conf: dict[str, int], threshold: int, is_short: bool) -> None:
    lvm_conf["threshold"] = threshold
    (pool,) = thin_pool.pools_of(ThinNode(pool=ROOMY), GUEST)
    assert bool(thin_pool.threshold_shortage(pool, 200 * GIB)) is is_short


@dataclass
class NodeWithStorages(GuestNode):
    """Its guest has the root on storage a, /var on b, and media on c; None stands for a storage without figures."""

    conf: dict[str, Any] = field(
        default_factory=lambda: {"rootfs": "a:1,size=4G", "mp0": "b:2,mp=/var,size=4G", "mp1": "c:3,mp=/media,size=4G"}
    )
    free: tuple[int | None, ...] = (None, None, None)
    kinds: tuple[str, ...] = ("btrfs", "btrfs", "btrfs")
    of_cluster: tuple[dict[str, Any], ...] = ()

    def get(self, path: str, /, **parameters: Any) -> Any:
        if parameters.get("type") == "storage":
            return self.of_cluster
        if path == "storage":
            return [{"storage": name, "type": kind} for name, kind in zip("abc", self.kinds, strict=True)]
        free = {f"nodes/pve1/storage/{name}/status": one for name, one in zip("abc", self.free, strict=True)}
        return {"active": 1, "avail": free[path]} if path in free else super().get(path, **parameters)


@pytest.mark.parametrize(
    ("node", "told"),
    [
        (NodeWithStorages(free=(3 * GIB, 4 * GIB, 2 * GIB)), 3 * GIB),
        (NodeWithStorages(free=(500 * GIB, 3 * GIB, 2 * GIB)), 3 * GIB),
        (NodeWithStorages(free=(0, 3 * GIB, 2 * GIB), kinds=("lvm", "btrfs", "btrfs")), 3 * GIB),
        (NodeWithStorages(free=(storage_room.AMPLE, 500 * GIB, 2 * GIB)), 0),
    ],
)
def test_the_tightest_storage_that_the_update_fills_limits_the_script(
    tmp_path: Path, node: GuestNode, told: int
) -> None:
    context = Play(tmp_path, PREFER, node).context()
    storage_room.check(context, context.pve)
    assert (context.journal.facts.storage_free or 0) == told


@pytest.mark.parametrize(
    ("plan", "free", "end"),
    [
        (Plan(), (GIB, GIB, 0), ""),
        (Plan(), (GIB - 1, GIB, GIB), StepEnd.NO_WAY_BACK),
        (Plan(), (None, GIB - 1, GIB), StepEnd.NO_WAY_BACK),
        (PREFER, (GIB, GIB, GIB - 1), StepEnd.NO_WAY_BACK),
    ],
)
def test_each_storage_needs_room_if_it_gets_the_update_or_a_snapshot(
    tmp_path: Path, plan: Plan, free: tuple[int | None, ...], end: str
) -> None:
    assert end_of(Play(tmp_path, plan, NodeWithStorages(free=free))) == end


def test_a_storage_without_figures_gets_those_that_the_cluster_has_for_it_on_this_node(tmp_path: Path) -> None:
    sizes = [("pve2", "a", 90), ("pve1", "b", 80), ("pve1", "a", 10), ("pve1", "c", 0)]
    rows = tuple({"node": node, "storage": name, "maxdisk": size, "disk": 7} for node, name, size in sizes)
    context = Play(tmp_path, PREFER, NodeWithStorages(of_cluster=rows)).context()
    assert [storage_room.read(context, context.pve, name) for name in "acc"] == [storage_room.Room(3, 10), None, None]
    assert context.notes == ["The free space of storage c is unknown."]


@pytest.mark.parametrize(("sparse", "kind", "needed"), [(0, "qemu", 0), (0, "lxc", GIB), (1, "qemu", GIB)])
def test_only_a_reserved_disk_of_a_vm_needs_no_room_on_zfs(sparse: int, kind: str, needed: int) -> None:
    setup = StorageSetup.of({"storage": "tank", "type": "zfspool", "sparse": sparse})
    assert setup.room_for_patch(kind, 500 * GIB, is_written=True, has_snapshot=False) == needed


@pytest.mark.parametrize("is_allowed", [True, False])
def test_a_guest_with_a_bind_mount_needs_room_for_a_snapshot_only_if_that_may_skip_it(
    tmp_path: Path, is_allowed: bool
) -> None:
    node = GuestNode(can_snapshot=False, conf=GuestNode().conf | {"mp0": "/tank/media,mp=/media"})
    context = Play(tmp_path, Plan(protect="prefer-snapshot", bind_snapshots=is_allowed), node).context()
    assert storage_room.will_get_snapshot(context, context.pve) is is_allowed


def test_the_report_names_the_lock_of_the_guest(tmp_path: Path) -> None:
    workflow = Play(tmp_path, PREFER, GuestNode(lock="disk")).workflow()
    report = workflow.report(workflow.run())
    assert (report.end, report.guest_lock) == (StepEnd.LOCKED, "disk")


@pytest.mark.parametrize(
    ("room", "says"),
    [(storage_room.Room(0, 0, is_active=False), "is not active"), (storage_room.Room(MIB, GIB), "has 1 MiB left")],
)
def test_a_storage_is_checked_although_the_room_on_an_earlier_one_is_unknown(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, room: storage_room.Room, says: str
) -> None:
    context = Play(tmp_path, PREFER, ThinNode()).context()
    monkeypatch.setattr(snapshot, "storages_of", lambda *_: ["silent", "thin"])
    monkeypatch.setattr(storage_room, "read", lambda _context, _pve, name: room if name == "thin" else None)
    with pytest.raises(StepFailed, match=f"Storage thin {says}"):
        storage_room.check(context, context.pve)


def test_an_unreadable_threshold_is_not_taken_for_no_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(thin_pool, "run", lambda *_, **__: ended(5))
    with pytest.raises(ProxmoxError):
        thin_pool.rollback_obstacle(ThinNode(pool=ROOMY), GUEST)


@pytest.mark.parametrize(("second", "is_full"), [({}, False), ({"metadata_used": GIB - MIB}, True)])
def test_a_full_second_pool_allows_neither_patch_nor_snapshot_nor_rollback(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, second: dict[str, int], is_full: bool
) -> None:
    pools = [thin_pool.pools_of(ThinNode(pool=ROOMY | more), GUEST)[0] for more in ({}, second)]
    monkeypatch.setattr(thin_pool, "pools_of", lambda *_: pools)
    context = Play(tmp_path, PREFER).context()
    assert bool(thin_pool.rollback_obstacle(context.pve.api, GUEST)) is is_full
    for check, error in ((storage_room.check, StepFailed), (protection_check.before_snapshot, SnapshotImpossible)):
        with pytest.raises(error) if is_full else nullcontext():
            check(context, context.pve)


@pytest.mark.parametrize(("roomy", "can_grow"), [("pve", True), ("other", False)])
def test_a_pool_grows_only_into_its_own_volume_group(roomy: str, can_grow: bool) -> None:
    (pool,) = thin_pool.pools_of(ThinNode(), GUEST)
    groups = [{"name": name, "free": GIB * (name == roomy)} for name in ("other", "pve")]
    assert (
        thin_pool.can_grow(Recorded().say("nodes/pve1/disks/lvm", {"children": groups}), GUEST, pool, GIB) is can_grow
    )
