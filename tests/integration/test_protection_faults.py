"""Protection that cannot be had, for every reason that the lab knows: what requires it stops and names the cause.

What only prefers it goes on and says why not. The guest, its locks and its tasks are the lab's, asked over HTTP.
"""

import time
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from nanny_ops.errors import ProxmoxForbidden, SnapshotInTheWay
from nanny_ops.lab.fleet import LabPlan
from nanny_ops.lab.lab import ADMIN_TOKEN, Lab
from nanny_ops.lab.pve.fault import Fault, Refuse, on
from nanny_ops.lab.pve.state.storage import Storage, Volume
from nanny_ops.machine.interface.plan import Plan, Protect
from nanny_ops.machine.interface.verbs import ProxmoxAccess, PruneJob
from nanny_ops.machine.jobs.prune_job import PruneRun
from nanny_ops.machine.launch import job_store
from nanny_ops.machine.procedure import access, protection, protection_check, rollback, snapshot_record
from nanny_ops.machine.procedure.job_context import JobContext, Skip
from nanny_ops.machine.procedure.pve_guest import PveGuest
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.proxmox import power, snapshot
from nanny_ops.machine.proxmox.client import Client
from nanny_ops.machine.proxmox.power import Guest
from nanny_ops.machine.proxmox.task import Upid, follow
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.prune import Doomed
from nanny_ops.protocol.snapshot import backup_name, backup_note, maker_of
from tests.fakes.guest_node import GuestNode
from tests.fakes.quick_pace import quick_pace
from tests.fakes.zfs import Zfs
from tests.unit.machine.jobs.test_prune_job import ACCESS
from tests.unit.machine.procedure.stage import Play

#: A container on a storage with snapshots, one on a directory, and a virtual machine.
SNAP, PLAIN, MACHINE = 104, 101, 201
#: Time passes sixty times as fast where somebody waits for a lock or a task.
QUICK = quick_pace(60)
STATUS = ".*/tasks/UPID[^/]*snapshot[^/]*/status"
Cause = Callable[[Lab], object]


@pytest.fixture(scope="module")
def opened(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    plan = LabPlan(nodes=3, guests=12, real=0)
    home, cache = tmp_path_factory.mktemp("lab"), tmp_path_factory.mktemp("cache")
    with Lab(plan, home, cache=cache, refusal_delay=0.05, pace=0.02) as made:
        made.cluster.storages["fast"] = Storage("fast", "btrfs", "/srv/fast")
        made.cluster.update(SNAP, rootfs=f"fast:{SNAP}/vm-{SNAP}-disk-0.raw,size=4G")
        yield made


@pytest.fixture
def lab(opened: Lab) -> Iterator[Lab]:
    """The lab, with nothing wrong afterwards."""
    used = {node.name: node.disk_used for node in opened.cluster.nodes.values()}
    yield opened
    opened.faults.clear()
    opened.cluster.quorate = True
    for node in opened.cluster.nodes.values():
        node.disk_used = used[node.name]
    opened.cluster.update(SNAP, lock=None)
    opened.cluster.update(PLAIN, mp0=None)


@pytest.fixture
def api(lab: Lab) -> Iterator[Client]:
    token = f"{ADMIN_TOKEN}={lab.tokens[ADMIN_TOKEN].secret}"
    with Client(ProxmoxAccess(url=lab.nodes[0].url, token=token, ca_file=str(lab.ca_file))) as client:
        yield client


def context(folder: Path, api: Client, vmid: int, plan: Plan) -> JobContext:
    made = Play(folder, plan, GuestNode(vmid=vmid)).context()
    return replace(made, pve=PveGuest(api, "pve1", vmid, QUICK), pace=QUICK)


def quorum(lab: Lab) -> None:
    lab.cluster.quorate = False


def bound(lab: Lab) -> None:
    lab.cluster.update(PLAIN, mp0="/srv/data,mp=/data")


def fault(status: int, text: str) -> Cause:
    return lambda lab: lab.faults.add(Fault(Refuse(status, text), on(STATUS)))


CAUSES: list[tuple[str, int, Cause, str]] = [
    ("a directory", PLAIN, lambda lab: None, "does not support snapshots"),
    ("a bind mount", PLAIN, bound, "Bind mounts prevent it: mp0"),
    ("a task that vanishes", SNAP, fault(400, "no such task"), "does not know the task"),
    ("a token without the right", SNAP, lambda lab: lab.cause("status=403@/.*/snapshot"), "root@pam!lab lacks"),
]


@pytest.mark.rows("F5", "F6", "PVE-17", "PVE-31")
@pytest.mark.parametrize(("vmid", "cause", "says"), [one[1:] for one in CAUSES], ids=[one[0] for one in CAUSES])
def test_snapshot_fault_stops_require_mode_and_is_noted_in_prefer_mode(
    tmp_path: Path, lab: Lab, api: Client, vmid: int, cause: Cause, says: str
) -> None:
    cause(lab)
    required = context(tmp_path / "required", api, vmid, Plan(protect="require-snapshot"))
    with pytest.raises(StepFailed) as halted:
        protection.protect(required)
    assert halted.value.problem.outcome is Outcome.UNPROTECTED
    assert says in halted.value.problem.reason
    told = protection.get_protection(required)
    assert told is not None
    assert told.kind == "none"
    assert says in told.why_not
    preferred = context(tmp_path / "preferred", api, vmid, Plan(protect="prefer-snapshot"))
    with pytest.raises(Skip, match="without protection"):
        protection.protect(preferred)
    assert says in preferred.notes[-1]
    lab.faults.clear()
    lab.cluster.quorate = True
    lab.cluster.update(SNAP, lock=None)
    if told.name:  # nobody saw it made: it may be there all the same, and is not left behind
        for one in (required, preferred):
            protection.release(one, needless=True)
    assert not [name for name in lab.cluster.guests[vmid].snapshots if name.startswith("nanny-")]


@pytest.mark.rows("F5", "F6")
@pytest.mark.parametrize("protect", ["require-snapshot", "prefer-snapshot"])
@pytest.mark.parametrize(
    ("cause", "end"),
    [
        (lambda lab: lab.cause("storage-full"), StepEnd.NO_WAY_BACK),
        (quorum, StepEnd.NODE_NOT_READY),
        (lambda lab: lab.cause("status=595@/.*/feature"), StepEnd.NODE_NOT_READY),
    ],
    ids=["a full storage", "no quorum", "a node that does not answer"],
)
def test_a_full_storage_or_a_passing_fault_stops_the_patch_in_either_mode(
    tmp_path: Path, lab: Lab, api: Client, protect: Protect, cause: Cause, end: StepEnd
) -> None:
    cause(lab)
    with pytest.raises(StepFailed) as halted:
        protection.protect(context(tmp_path, api, SNAP, Plan(protect=protect)))
    assert halted.value.end is end


@pytest.mark.rows("F5", "F6", "PVE-17")
@pytest.mark.parametrize(
    ("cause", "says"),
    [
        (lambda lab: lab.cause(f"lock={SNAP}:backup"), "it is locked (backup)"),
        (lambda lab: lab.cause(f"lock={SNAP}:snapshot-delete"), "locked (snapshot-delete)"),
        (fault(595, "Connection refused"), "did not end within 3600 s"),
    ],
    ids=["a running backup", "another snapshot", "a task that hangs"],
)
def test_a_guest_that_may_be_busy_is_not_patched_even_if_protection_is_only_preferred(
    tmp_path: Path, lab: Lab, api: Client, cause: Cause, says: str
) -> None:
    cause(lab)
    one = context(tmp_path, api, SNAP, Plan(protect="prefer-snapshot"))
    with pytest.raises(StepFailed) as halted:
        protection.protect(replace(one, pace=quick_pace(2000)))
    assert halted.value.problem.outcome == Outcome.UNPROTECTED
    assert says in halted.value.problem.reason
    lab.faults.clear()
    lab.cluster.update(SNAP, lock=None)
    if (name := one.journal.facts.snapshot) in lab.cluster.guests[SNAP].snapshots:
        snapshot.delete(api, Guest("pve1", "lxc", SNAP), name, pace=QUICK)


@pytest.mark.rows("F6", "PVE-18")
def test_failed_snapshot_task_is_reported_with_its_own_error(tmp_path: Path, lab: Lab, api: Client) -> None:
    guest = lab.cluster.guests[MACHINE]
    guest.behaviour.saves_state = False
    disks = {one.key: f"fast:{MACHINE}/vm-{MACHINE}-disk-{number}.raw" for number, one in enumerate(guest.volumes)}
    lab.cluster.update(MACHINE, **{key: f"{volume},size=4G" for key, volume in disks.items()})
    power.start(api, Guest("pve1", "qemu", MACHINE))
    one = context(tmp_path, api, MACHINE, Plan(protect="require-snapshot"))
    with pytest.raises(StepFailed, match="savevm-start"):
        protection.protect(one)
    told = protection.get_protection(one)
    assert told is not None
    assert told.upid.startswith("UPID:pve1:")


BACKUPS: list[tuple[str, Cause, str, str]] = [
    ("a full storage", lambda lab: lab.cause("storage-full"), "local", "has 0 MiB left"),
    ("no such storage", lambda lab: None, "nowhere", "does not exist"),
    ("a locked guest", lambda lab: lab.cause(f"lock={SNAP}:migrate"), "local", "locked (migrate)"),
    ("a refusal", lambda lab: lab.cause("status=403@/.*/vzdump"), "local", "root@pam!lab lacks"),
    ("no storage named", lambda lab: None, "", "no backup from the last 24 hours"),
]


@pytest.mark.rows("F5")
@pytest.mark.parametrize(("cause", "storage", "says"), [one[1:] for one in BACKUPS], ids=[one[0] for one in BACKUPS])
def test_failed_on_demand_backup_ends_as_unprotected_with_the_cause(
    tmp_path: Path, lab: Lab, api: Client, cause: Cause, storage: str, says: str
) -> None:
    cause(lab)
    one = context(tmp_path, api, SNAP, Plan(protect="require-backup", backup_storage=storage))
    with pytest.raises(StepFailed) as halted:
        protection.protect(one)
    assert halted.value.problem.outcome is Outcome.UNPROTECTED
    assert says in halted.value.problem.reason


@pytest.mark.rows("F5")
def test_own_backup_bypasses_retention_and_prune_removes_only_it(tmp_path: Path, lab: Lab, api: Client) -> None:
    few = lab.cluster.storages["few"] = Storage("few", options={"prune-backups": "keep-last=1"})
    admins = Volume("few:backup/vzdump-lxc-104-old.tar", "backup", "tar", 5, 1, vmid=SNAP)
    few.volumes["pve1"] = [admins]
    one = context(tmp_path, api, SNAP, Plan(protect="require-backup", backup_storage="few", backup_max_age_hours=0))
    assert "was created" in protection.protect(one)
    _, ours = few.volumes["pve1"]
    assert (ours.protected, maker_of(ours.notes)) == (True, "op-1")
    doomed = [Doomed(name=backup_name(item.volid), operation_id="op-1", volume=item.volid) for item in (admins, ours)]
    job = PruneJob(job_id="prune-1", vmid=SNAP, snapshots=doomed, timeout_seconds=60)
    job_store.write_order(tmp_path / "jobs", job)
    access.write(tmp_path / "jobs", ACCESS)
    result = PruneRun(tmp_path / "jobs" / "prune-1", job, lambda _: api, QUICK).execute()
    assert [removal.outcome for removal in result.removals] == ["refused", "removed"]
    assert few.volumes["pve1"] == [admins]


@pytest.mark.parametrize(("ours", "left"), [(3, [0, 1, 2, 4]), (5, [0, 2, 3, 4]), (1, [0, 1, 2, 3, 4])])
def test_at_the_limit_a_backup_replaces_one_of_ours_but_never_the_oldest_or_the_admins(
    tmp_path: Path, lab: Lab, api: Client, ours: int, left: list[int]
) -> None:
    notes = ["keep"] * (5 - ours) + [backup_note("op-0")] * ours
    old = [
        Volume(f"five:backup/vzdump-lxc-104-{at}.tar", "backup", "tar", 5, at, SNAP, note, protected=True)
        for at, note in enumerate(notes)
    ]
    five = lab.cluster.storages["five"] = Storage("five", options={"max-protected-backups": "5"})
    five.volumes["pve1"] = list(old)
    one = context(tmp_path, api, SNAP, Plan(protect="require-backup", backup_storage="five", backup_max_age_hours=0))
    if len(left) == len(old):
        with pytest.raises(StepFailed, match="limited to 5"):
            protection.protect(one)
    else:
        assert "was created" in protection.protect(one)
    assert [volume.created for volume in old if volume in five.volumes["pve1"]] == left
    assert one.journal.facts.removed_snapshots == [backup_name(item.volid) for item in old if item.created not in left]


def test_the_file_system_of_a_path_is_read_from_the_node() -> None:
    assert protection_check.file_system_of("/proc/self") == "proc"
    assert protection_check.file_system_of("/proc/self/missing/dump") == ""


def test_protected_backup_limit_is_named_in_the_failure(tmp_path: Path, lab: Lab, api: Client) -> None:
    lab.cluster.storages["strict"] = Storage("strict", options={"max-protected-backups": "0"})
    plan = Plan(protect="require-backup", backup_storage="strict", backup_max_age_hours=0)
    with pytest.raises(StepFailed, match=r"protected backups per guest is limited to 0.*raise max-protected-backups"):
        protection.protect(context(tmp_path, api, SNAP, plan))


def test_zfs_rollback_is_refused_up_front_if_a_newer_snapshot_exists(tmp_path: Path, lab: Lab, api: Client) -> None:
    one = context(tmp_path, api, SNAP, Plan(protect="require-snapshot"))
    protection.protect(one)
    (ours,) = [name for name in lab.cluster.guests[SNAP].snapshots if name.startswith("nanny-")]
    guest, fast = Guest("pve1", "lxc", SNAP), lab.cluster.storages["fast"]
    fast.kind = "zfspool"
    try:
        time.sleep(1.1)  # Proxmox VE tells snapshots' times in whole seconds
        follow(api, Upid.parse(api.post(f"{guest.path}/snapshot", snapname="by_hand")), 60, pace=QUICK)
        with pytest.raises(SnapshotInTheWay, match=f"by_hand came after {ours}.*pct delsnapshot {SNAP} by_hand"):
            snapshot.check_newest(api, guest, ours)
        assert not api.get("nodes/pve1/tasks", typefilter="vzrollback")
        lab.cause("status=403@/nodes/[^/]+/storage/.*")
        with pytest.raises(ProxmoxForbidden):  # the storage may be one that destroys the newer snapshot
            snapshot.check_newest(api, guest, ours)
        with pytest.raises(SnapshotInTheWay, match="can only be rolled back to its newest snapshot"):
            follow(api, snapshot.begin_rollback(api, guest, ours), 60, pace=QUICK)
        lab.faults.clear()
        follow(api, Upid.parse(api.delete(f"{guest.path}/snapshot/by_hand")), 60, pace=QUICK)
        follow(api, snapshot.begin_rollback(api, guest, ours), 60, pace=QUICK)
    finally:
        fast.kind = "btrfs"
        protection.release(one, needless=True)


@pytest.mark.rows("F5")
def test_a_backup_on_demand_is_followed_and_found_on_its_storage(tmp_path: Path, lab: Lab, api: Client) -> None:
    plan = Plan(protect="require-backup", backup_storage="local", backup_max_age_hours=0)
    names = []
    for number in ("1", "2"):
        one = context(tmp_path / number, api, SNAP, plan)
        assert "was created" in protection.protect(one)
        told = protection.get_protection(one)
        assert told is not None
        assert (told.kind, told.ours, told.storage) == ("backup", True, "local")
        assert ":vzdump:104:" in told.upid
        names.append(told.name)
        time.sleep(1.1)  # an archive is named by its second
    assert len(set(names)) == 2


def test_an_unfinished_backup_on_a_backup_server_is_no_protection(tmp_path: Path, lab: Lab, api: Client) -> None:
    plan, guest = Plan(protect="require-backup", backup_max_age_hours=1), MACHINE
    begun = Volume(f"server:backup/vm/{guest}/now", "backup", "pbs-vm", 1, int(time.time()), vmid=guest)
    server = lab.cluster.storages["server"] = Storage("server", volumes={"pve1": [begun]})
    try:
        with pytest.raises(StepFailed, match="There is no backup from the last"):
            protection.protect(context(tmp_path / "begun", api, guest, plan))
        server.volumes["pve1"] = [replace(begun, size=5000)]
        assert "is recent enough" in protection.protect(context(tmp_path / "whole", api, guest, plan))
    finally:
        del lab.cluster.storages["server"]


def test_a_guest_is_not_stopped_for_a_rollback_that_a_snapshot_of_sanoid_prevents(
    tmp_path: Path, lab: Lab, api: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    guest, sanoid = Guest("pve1", "lxc", SNAP), "autosnap_2027-01-30_03:00:01_hourly"
    dataset, disk = f"rpool/data/subvol-{SNAP}-disk-0", lab.cluster.guests[SNAP].conf["rootfs"]
    lab.cluster.storages["tank"] = Storage("tank", "zfspool", "", options={"pool": "rpool/data", "sparse": "1"})
    lab.cluster.update(SNAP, rootfs=f"tank:subvol-{SNAP}-disk-0,size=4G")
    job, zfs = context(tmp_path, api, SNAP, Plan(protect="require-snapshot")), Zfs(tmp_path / "bin", monkeypatch)
    try:
        power.start(api, guest, pace=QUICK)
        protection.protect(job)
        ours = list(lab.cluster.guests[SNAP].snapshots)[-1]
        zfs.snapshot(dataset, ours, sanoid, at=time.time())
        tasks = api.get("nodes/pve1/tasks", source="all", vmid=SNAP)
        with pytest.raises(StepFailed, match=f"'zfs destroy {dataset}@{sanoid}'.*snapshot rollback {ours}'"):
            rollback.roll_back(job)
        assert api.get("nodes/pve1/tasks", source="all", vmid=SNAP) == tasks
        assert (power.current(api, guest)["status"], zfs.commands) == ("running", {"list"})
    finally:
        protection.release(job, needless=True)
        lab.cluster.update(SNAP, rootfs=disk)
        del lab.cluster.storages["tank"]


def test_a_backup_that_is_to_be_kept_bears_no_mark_by_which_a_job_would_remove_it(
    tmp_path: Path, lab: Lab, api: Client
) -> None:
    kept = lab.cluster.storages["kept"] = Storage("kept", options={"max-protected-backups": "0"})
    job = context(
        tmp_path,
        api,
        SNAP,
        Plan(protect="require-backup", backup_storage="kept", backup_max_age_hours=0, keep_backups=True),
    )
    try:
        assert "was created" in protection.protect(job)
        (made,) = kept.volumes["pve1"]
        records = snapshot_record.Records(job.directory.parent, snapshot_record.BACKUPS)
        assert (made.protected, maker_of(made.notes), records.of(SNAP)) == (False, "", [])
    finally:
        del lab.cluster.storages["kept"]
