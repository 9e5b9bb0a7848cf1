"""Rollbacks and removals of snapshots against the lab's storages and HA manager: none makes a guest worse."""

from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path

import pytest

from nanny_ops.errors import ProxmoxError, ProxmoxUnreachable
from nanny_ops.lab.pve.state.availability import HaResource
from nanny_ops.lab.pve.state.job import Replication
from nanny_ops.lab.pve.state.storage import Storage
from nanny_ops.machine.interface.plan import Plan
from nanny_ops.machine.interface.verbs import JobResult, PruneJob, RollbackJob
from nanny_ops.machine.jobs.prune_job import PruneRun
from nanny_ops.machine.jobs.rollback_job import RollbackRun, await_starter
from nanny_ops.machine.launch import pending_start
from nanny_ops.machine.launch.pending_start import PendingStart
from nanny_ops.machine.procedure import access, protection, rollback, start_check
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.journal import Journal
from nanny_ops.machine.procedure.pve_guest import PveGuest
from nanny_ops.machine.procedure.snapshot_record import Record
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.proxmox.task import Pace
from nanny_ops.machine.targets import target_lock
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.patch_report import Protection
from nanny_ops.protocol.prune import Doomed
from nanny_ops.protocol.snapshot import description
from tests.fakes.guest_node import GuestNode
from tests.fakes.proxmox import refused
from tests.fakes.simulated_pve import Direct
from tests.fakes.zfs import Zfs
from tests.unit.lab.pve.pretended import ADMIN
from tests.unit.lab.pve.test_snapshot_failures import HELD, SHORT, THIN, recorded_node
from tests.unit.machine.jobs.test_prune_job import ACCESS
from tests.unit.machine.procedure.stage import Play
from tests.unit.machine.proxmox.recorded import Time

pytestmark = pytest.mark.safeguard

#: The containers of the recordings, and a guest on shared storage.
ON_THIN, ON_ZFS, SHARED = 101, 102, 103
SNAPSHOTS = {ON_THIN: THIN, ON_ZFS: HELD, SHARED: "nanny-1"}


class Client(Direct):
    def close(self) -> None:
        pass


class Node:
    """The node of the recordings, with the product's jobs."""

    def __init__(self, folder: Path, kind: str = "lxc") -> None:
        self.folder, self.pve = folder, recorded_node(folder)
        self.pve.add(SHARED, kind)
        self.pve.snapshot(SHARED, SNAPSHOTS[SHARED])
        self.guests, self.pool = self.pve.state.guests, self.pve.state.storages["local-lvm"]
        for vmid, name in SNAPSHOTS.items():
            self.guests[vmid].snapshots[name]["description"] = description("patch-1")
        self.guests[ON_ZFS].conf["mp0"] += ",backup=1"  # only a backup keeps the state on two kinds of storage
        self.api, self.pace = Client(self.pve, "pve1", ADMIN), self.pve.access().pace
        self.jobs = folder / "jobs"
        self.jobs.mkdir()
        access.write(self.jobs, ACCESS)

    def directory(self) -> Path:
        made = self.jobs / f"job-{len(list(self.jobs.iterdir()))}"
        made.mkdir()
        return made

    def order_rollback(self, vmid: int, *, start: bool = False, is_unattended: bool = False) -> JobResult:
        job = RollbackJob(
            job_id="r",
            vmid=vmid,
            snapshot=SNAPSHOTS[vmid],
            operation_id="patch-1",
            timeout_seconds=600,
            start=start,
            is_unattended=is_unattended,
            backup_storage="local",
        )
        directory = self.directory()
        return RollbackRun(directory, job, Journal(directory), lambda _: self.api, self.pace, root=self.api).execute()

    def prune(self, vmid: int) -> JobResult:
        doomed = [Doomed(name=SNAPSHOTS[vmid], operation_id="patch-1")]
        job = PruneJob(job_id="p", vmid=vmid, snapshots=doomed, timeout_seconds=600)
        return PruneRun(self.directory(), job, lambda _: self.api, self.pace, root=self.api).execute()

    def patch(self, vmid: int) -> JobContext:
        """Return a patch job that has made its snapshot."""
        context = Play(self.folder, Plan(protect="require-snapshot", backup_storage="local"), GuestNode(vmid)).context()
        made = Protection(kind="snapshot", name=SNAPSHOTS[vmid], ours=True)
        context.journal.note(state_before="running", protection=made)
        return replace(context, pve=PveGuest(self.api, "pve1", vmid, self.pace), pace=self.pace, root=self.api)

    def at(self, ending: str, work: Callable[[], object]) -> None:
        """Do something before each request whose path has an ending."""
        self.pve.before_request = lambda _method, path: work() if path.endswith(ending) else None

    def put_under_ha(self) -> None:
        self.pve.state.ha[self.pve.sid(SHARED)] = HaResource(self.pve.sid(SHARED))
        self.pve.add(104, ha=True)  # makes this node the busiest
        self.pve.rounds(3)

    @property
    def rollbacks(self) -> int:
        return len(self.pve.done("vzrollback", "qmrollback"))

    @property
    def to_start(self) -> list[int]:
        return [start.vmid for start in pending_start.list_pending(pending_start.folder_of(self.jobs))]


@pytest.fixture
def node(tmp_path: Path) -> Node:
    return Node(tmp_path)


def failure_of(context: JobContext, end: StepEnd = StepEnd.ROLLBACK_FAILED) -> str:
    with pytest.raises(StepFailed) as caught:
        rollback.roll_back(context)
    assert caught.value.end is end
    return caught.value.problem.reason


def refuse() -> None:
    raise ProxmoxUnreachable("no answer")


def test_a_guest_on_a_short_pool_is_left_running(node: Node) -> None:
    node.pool.metadata["pve1"] = SHORT
    assert node.order_rollback(ON_THIN).outcome == "refused"
    assert node.order_rollback(ON_THIN, is_unattended=True).outcome == "blocked"
    assert "metadata" in failure_of(node.patch(ON_THIN))
    assert node.rollbacks == 0
    assert ON_THIN in node.pve.running()


def test_an_inactive_storage_blocks_an_order_and_is_waited_out_by_a_patch(node: Node) -> None:
    node.pool.offline.add("pve1")
    assert node.order_rollback(ON_THIN).outcome == "blocked"
    assert node.rollbacks == 0
    back_at, context = node.pve.time + 900, node.patch(ON_THIN)
    node.at("", lambda: node.pve.time > back_at and node.pool.offline.clear())
    rollback.roll_back(context)
    assert context.journal.facts.end == StepEnd.ROLLED_BACK
    assert node.rollbacks == 1


def test_a_patch_gives_up_on_a_storage_that_stays_away(node: Node) -> None:
    node.pool.offline.add("pve1")
    assert "Storage local-lvm is not active" in failure_of(node.patch(ON_THIN))
    assert ON_THIN in node.pve.running()


def test_an_order_is_blocked_while_the_api_is_down(node: Node) -> None:
    node.at("", refuse)
    assert node.order_rollback(ON_THIN).outcome == "blocked"


@pytest.mark.parametrize("is_ordered", [False, True])
def test_a_rollback_that_loses_the_volume_says_so_and_is_not_repeated(node: Node, is_ordered: bool) -> None:
    node.at("/rollback", lambda: node.pool.metadata.update(pve1=SHORT))
    if is_ordered:
        result = node.order_rollback(ON_THIN)
        reason, way_out = result.reason, result.way_out
    else:
        context = node.patch(ON_THIN)
        reason, way_out = failure_of(context), context.journal.facts.way_out
    assert f" {way_out}" in reason
    assert ("lvcreate" in way_out, "'pct start 101'" in way_out, "Cannot create" in way_out) == (True, True, False)
    assert "Cannot create new thin volume" in reason
    assert "79.88% >= 75.00%" in reason
    assert f"'lvcreate -kn -n vm-101-disk-0 -s pve/snap_vm-101-disk-0_{THIN}'" in reason
    assert f"'pct unlock 101', 'pct rollback 101 {THIN}' and 'pct start 101'" in reason
    assert node.rollbacks == 1
    assert node.to_start == []


@pytest.mark.parametrize("lock", ["rollback", None])
def test_a_guest_without_its_volume_gets_no_second_task(node: Node, lock: str | None) -> None:
    node.pve.stop(ON_THIN)
    node.pool.lost.add("local-lvm:vm-101-disk-0")
    node.pve.state.update(ON_THIN, lock=lock)
    result = node.order_rollback(ON_THIN, start=True)
    assert result.outcome == "refused"
    assert "lvcreate" in result.reason
    assert node.rollbacks == 0


def test_a_guest_whose_only_disk_is_untouched_is_unlocked_and_started(node: Node) -> None:
    node.guests[ON_THIN].behaviour.volumes_in_use.add("local-lvm:vm-101-disk-0")
    assert "in use" in failure_of(node.patch(ON_THIN))
    assert node.guests[ON_THIN].lock == ""
    assert ON_THIN in node.pve.running()
    assert node.rollbacks == 1


def test_a_guest_with_one_of_two_disks_rolled_back_stays_locked(node: Node) -> None:
    node.guests[ON_ZFS].behaviour.volumes_in_use.add("local-lvm:vm-102-disk-0")
    result = node.order_rollback(ON_ZFS)
    assert result.outcome == "rollback_failed"
    assert "'pct unlock 102'" in result.reason
    assert node.guests[ON_ZFS].lock == "rollback"


def test_the_first_error_is_reported_if_the_guest_cannot_be_read_afterwards(node: Node) -> None:
    node.guests[ON_THIN].behaviour.volumes_in_use.add("local-lvm:vm-101-disk-0")
    node.at("status/current", lambda: node.rollbacks and refuse())
    reason = node.order_rollback(ON_THIN).reason
    assert "in use" in reason
    assert "'pct unlock 101'" in reason


@pytest.mark.parametrize("lock", [None, "mounted"])
def test_start_brings_up_a_guest_that_is_down(node: Node, lock: str | None) -> None:
    node.pve.stop(SHARED)
    node.pve.state.update(SHARED, lock=lock)
    assert node.order_rollback(SHARED, start=True).outcome == "ok"
    assert SHARED in node.pve.running()


@pytest.mark.parametrize("kind", ["lxc", "qemu"])
@pytest.mark.parametrize(("rounds", "state"), [(1, "started"), (20, "error")])
def test_start_brings_up_a_guest_that_ha_fails_to_start(tmp_path: Path, kind: str, rounds: int, state: str) -> None:
    node = Node(tmp_path, kind)
    sid, guest = node.pve.sid(SHARED), node.guests[SHARED]
    node.pve.state.ha[sid] = HaResource(sid, max_restart=5, max_relocate=0)
    guest.behaviour.fails_on.add("pve1")
    node.pve.stop(SHARED)
    node.pve.rounds(rounds)
    assert node.pve.state.ha[sid].state == state
    states = []
    node.at("/rollback", lambda: (states.append(node.pve.state.ha[sid].state), guest.behaviour.fails_on.clear()))
    result = node.order_rollback(SHARED, start=True)
    assert result.outcome == "ok", result.reason
    assert states == ["stopped"]
    assert node.pve.state.ha[sid].wanted == "started"
    assert SHARED in node.pve.running()


def test_a_guest_that_ha_relocates_at_the_last_moment_is_left_to_ha(node: Node) -> None:
    node.put_under_ha()
    node.pve.stop(SHARED)
    sid = node.pve.sid(SHARED)

    def relocate(method: str, _path: str) -> None:
        if method == "PUT" and node.guests[SHARED].node == "pve1":
            node.pve.state.update_ha(sid, state="relocate", target="pve2")

    node.pve.before_request = relocate
    assert node.order_rollback(SHARED, start=True).outcome == "target_lost"
    assert node.rollbacks == 0
    assert node.pve.state.ha[sid].wanted == "started"


def test_a_rollback_waits_for_the_pause_of_the_guest_starter(node: Node) -> None:
    pending = PendingStart(vmid=SHARED, kind="lxc", order_id="reboot-1", since=0)
    pending_start.add(pending_start.folder_of(node.jobs), pending)
    time = Time(now=0)
    with ExitStack() as starter:
        starter.enter_context(target_lock.for_job(node.jobs, "reboot-1", SHARED))

        def sleep(seconds: float) -> None:
            time.sleep(seconds)
            if time.now >= 200:
                starter.close()

        await_starter(node.jobs, SHARED, Pace(lambda: time.now, sleep))
    assert time.now == 200


def test_an_order_succeeds_if_ha_starts_the_guest_on_another_node(node: Node) -> None:
    node.put_under_ha()
    node.pve.state.crs["ha-rebalance-on-start"] = "1"
    assert node.order_rollback(SHARED).outcome == "ok"
    assert node.pve.running()[SHARED] != "pve1"


def test_a_patch_leaves_the_check_to_the_node_that_ha_has_chosen(node: Node) -> None:
    node.put_under_ha()
    node.pve.state.crs["ha-rebalance-on-start"] = "1"
    context = node.patch(SHARED)
    reason = rollback.roll_back(context)
    assert f"node {node.pve.running()[SHARED]}" in reason
    assert context.journal.facts.end == StepEnd.ROLLED_BACK_UNCHECKED


def test_a_patch_that_loses_the_api_after_its_rollback_leaves_start_and_check_for_later(node: Node) -> None:
    node.at("status/current", lambda: node.rollbacks and refuse())
    context = node.patch(SHARED)
    rollback.roll_back(context)
    assert context.journal.facts.end == StepEnd.ROLLED_BACK_UNCHECKED
    assert node.to_start == [SHARED]


def test_a_guest_that_moves_before_the_rollback_of_its_patch_is_not_called_unchanged(node: Node) -> None:
    node.guests[SHARED].node = "pve2"
    assert "nanny-ops snapshot rollback nanny-1" in failure_of(node.patch(SHARED), StepEnd.BROKEN_AND_MOVED)


def test_the_removal_of_a_held_snapshot_is_put_off(node: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    zfs = Zfs(node.folder / "bin", monkeypatch)
    zfs.snapshot("rpool/data/subvol-102-disk-0", HELD, at=0)
    zfs.hold("rpool/data/subvol-102-disk-0", HELD)
    result = node.prune(ON_ZFS)
    assert result.outcome == "blocked"
    assert [removal.outcome for removal in result.removals] == ["left"]
    assert node.pve.done("vzdelsnapshot") == []


def test_removal_after_a_rollback_waits_for_the_next_replication(node: Node) -> None:
    jobs = node.pve.state.replications
    node.pve.rounds(3)
    jobs["102-0"] = Replication(ON_ZFS, 0, "pve2", last_sync=int(node.pve.time))
    assert node.order_rollback(ON_ZFS).outcome == "ok"
    result = node.prune(ON_ZFS)
    assert (result.outcome, node.guests[ON_ZFS].lock) == ("blocked", "")
    assert "pvesr schedule-now 102-0" in result.reason
    jobs["102-0"] = replace(jobs["102-0"], last_sync=int(node.pve.time))
    assert node.prune(ON_ZFS).outcome == "ok"


def test_vm_is_left_running_if_its_new_volume_would_not_fit_beside_the_wiped_one(tmp_path: Path) -> None:
    node = Node(tmp_path, "qemu")
    chain = Storage("pool", "lvm", options={"snapshot-as-volume-chain": "1", "saferemove": "1"})
    node.pve.state.storages["pool"] = chain
    chain.usage["pve1"] = (100 << 30, 97 << 30)
    assert "needs 4096 MiB there, but it has 3072 MiB" in node.order_rollback(SHARED).reason
    assert (node.rollbacks, SHARED in node.pve.running()) == (0, True)
    chain.usage["pve1"] = (100 << 30, 95 << 30)
    assert node.order_rollback(SHARED).outcome == "ok"


def test_a_failed_removal_leaves_no_lock_and_is_made_up_for(node: Node) -> None:
    guest = node.guests[ON_ZFS]
    guest.behaviour.held_snapshots.add(HELD)
    assert "it's being held" in node.prune(ON_ZFS).reason
    assert guest.lock == ""
    assert node.order_rollback(ON_ZFS).outcome == "refused"
    guest.behaviour.held_snapshots.clear()
    assert node.prune(ON_ZFS).outcome == "ok"


@pytest.mark.parametrize(("name", "outcome"), [(HELD, "ok"), ("mine", "blocked")])
def test_an_old_lock_is_removed_only_if_it_belongs_to_our_snapshot(node: Node, name: str, outcome: str) -> None:
    node.pve.snapshot(ON_ZFS, "mine")
    node.guests[ON_ZFS].snapshots[name]["snapstate"] = "delete"
    node.pve.state.update(ON_ZFS, lock="snapshot-delete")
    assert node.prune(ON_ZFS).outcome == outcome


def test_a_patch_records_a_lock_that_it_cannot_remove(node: Node) -> None:
    node.guests[ON_ZFS].behaviour.held_snapshots.add(HELD)
    node.at("unlock/102", refuse)
    context = node.patch(ON_ZFS)
    context.records.add(Record(vmid=ON_ZFS, name=HELD, job_id=context.job.job_id, made=0))
    with pytest.raises(ProxmoxError):
        protection.release(context, needless=True)
    assert "'pct unlock 102'" in context.journal.facts.lock_left


@pytest.mark.parametrize(("is_offline", "outcome"), [(False, "ok"), (True, "blocked")])
def test_a_sleeping_share_of_other_guests_keeps_no_guest_from_its_rollback(
    node: Node, is_offline: bool, outcome: str
) -> None:
    def answer(_method: str, path: str) -> None:
        if "/storage/" in path and path.endswith("/status"):
            refuse()
        if is_offline and path.endswith("/content"):
            raise refused(500, "storage 'pool' is not online", path)

    node.pve.before_request = answer
    assert node.order_rollback(SHARED).outcome == outcome


def test_a_running_machine_whose_iso_is_gone_is_not_stopped_for_a_rollback(tmp_path: Path) -> None:
    node = Node(tmp_path, "qemu")
    node.guests[SHARED].snapshots[SNAPSHOTS[SHARED]]["ide2"] = "local:iso/gone.iso,media=cdrom"
    assert node.order_rollback(SHARED).outcome == "refused"
    assert SHARED in node.pve.running()
    node.pve.stop(SHARED)
    assert node.order_rollback(SHARED).outcome == "ok"


def test_ha_gets_no_request_while_it_would_not_carry_that_out(node: Node) -> None:
    node.put_under_ha()
    node.pve.state.ha_maintenance.add("pve1")
    assert node.order_rollback(SHARED).outcome == "blocked"
    assert node.pve.done("hastop") == []


def test_a_guest_is_not_stopped_for_a_snapshot_that_is_gone(node: Node) -> None:
    node.put_under_ha()
    node.guests[SHARED].snapshots.clear()
    failure_of(node.patch(SHARED))
    assert node.pve.done("hastop") == []


def test_the_lock_of_another_snapshot_stays_although_ours_is_unfinished_too(node: Node) -> None:
    node.pve.snapshot(ON_ZFS, "mine")
    for name in (HELD, "mine"):
        node.guests[ON_ZFS].snapshots[name]["snapstate"] = "delete"
    node.pve.state.update(ON_ZFS, lock="snapshot-delete")
    assert node.prune(ON_ZFS).outcome == "blocked"
    assert node.guests[ON_ZFS].lock == "snapshot-delete"


def test_the_lock_of_our_failed_removal_goes_although_another_snapshot_is_unfinished(node: Node) -> None:
    node.pve.snapshot(ON_ZFS, "mine")
    node.guests[ON_ZFS].snapshots["mine"]["snapstate"] = "delete"
    node.guests[ON_ZFS].behaviour.held_snapshots.add(HELD)
    assert node.prune(ON_ZFS).removals[0].outcome == "failed"
    assert node.guests[ON_ZFS].lock == ""


@pytest.mark.parametrize(
    ("lock", "start", "is_mounted"), [("mounted", False, False), ("mounted", True, True), ("backup", True, False)]
)
def test_a_rollback_leaves_the_lock_of_a_person_or_a_backup(
    node: Node, monkeypatch: pytest.MonkeyPatch, lock: str, start: bool, is_mounted: bool
) -> None:
    monkeypatch.setattr("os.path.ismount", lambda _path: is_mounted)
    node.pve.stop(SHARED)
    node.pve.state.update(SHARED, lock=lock)
    assert node.order_rollback(SHARED, start=start).outcome == "blocked"
    assert node.guests[SHARED].lock == lock


def test_a_guest_on_zfs_is_not_stopped_for_a_rollback_past_a_newer_snapshot(node: Node) -> None:
    node.pve.time += 60
    node.pve.snapshot(ON_ZFS, "mine")
    result = node.order_rollback(ON_ZFS)
    assert result.outcome == "refused"
    assert "mine came after" in result.reason
    assert node.rollbacks == 0


@pytest.mark.parametrize(
    ("vmid", "seconds", "parent", "outcome"),
    [(ON_THIN, 60, THIN, "ok"), (ON_ZFS, -60, "", "ok"), (ON_ZFS, 0, HELD, "refused")],
    ids=["newer on LVM", "older on ZFS", "of the same second on ZFS"],
)
def test_another_snapshot_is_in_the_way_only_if_it_is_newer_and_on_zfs(
    node: Node, vmid: int, seconds: int, parent: str, outcome: str
) -> None:
    snapshots = node.guests[vmid].snapshots
    ours = snapshots[SNAPSHOTS[vmid]]
    node.guests[vmid].snapshots = {
        "mine": ours | {"snaptime": ours["snaptime"] + seconds, "parent": parent}
    } | snapshots
    assert node.order_rollback(vmid).outcome == outcome


def test_the_lock_of_our_own_failed_removal_prevents_no_rollback(node: Node) -> None:
    node.pve.snapshot(ON_THIN, "nanny-other")
    node.guests[ON_THIN].snapshots["nanny-other"]["snapstate"] = "delete"
    node.pve.state.update(ON_THIN, lock="snapshot-delete")
    assert node.order_rollback(ON_THIN).outcome == "ok"


def test_vm_is_left_running_if_the_room_beside_its_wiped_volume_is_unknown(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    node = Node(tmp_path, "qemu")
    options = {"snapshot-as-volume-chain": "1", "saferemove": "1"}
    node.pve.state.storages["pool"] = Storage("pool", "lvm", options=options)
    monkeypatch.setattr(start_check, "read_storage", lambda *_: start_check.StorageState(is_active=True))
    assert "its free space is unknown" in node.order_rollback(SHARED).reason
    assert (node.rollbacks, SHARED in node.pve.running()) == (0, True)
