"""Snapshots are removed one after another: ours alone, each reported, whatever goes wrong with the others."""

from dataclasses import replace
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest

from nanny_ops.machine.interface.verbs import ProxmoxAccess, PruneJob
from nanny_ops.machine.jobs.prune_job import PruneRun
from nanny_ops.machine.launch import job_store
from nanny_ops.machine.procedure import access
from nanny_ops.machine.procedure.kept_state import expiry
from nanny_ops.machine.procedure.snapshot_record import BACKUPS, KEPT_STATES, Record, Records
from nanny_ops.protocol.prune import Doomed
from nanny_ops.protocol.snapshot import backup_name, backup_note, description
from tests.fakes.guest_node import NODE, GuestNode
from tests.unit.machine.procedure.stage import FakeTarget, ended
from tests.unit.machine.procedure.test_backups import NO_NOTE, OURS, THEIRS, BackupNode, record
from tests.unit.machine.proxmox.recorded import Time

pytestmark = pytest.mark.safeguard

ACCESS = access.JobAccess(access=ProxmoxAccess(url="https://x:8006", token="a@b!c=d"), node=NODE)


class Bench:
    """A guest with two snapshots of ours, one of a person's and one that only looks like ours."""

    def __init__(self, folder: Path, node: GuestNode) -> None:
        self.folder, self.node, self.time = folder, node, Time()
        for name, text in (
            ("nanny-1", description("patch-1")),
            ("nanny-2", description("patch-2")),
            ("nanny-3", "mine"),
            ("before-upgrade", description("patch-1")),
        ):
            node.snapshots[name] = {
                "snaptime": 5,
                "description": text,
                "parent": "nanny-1" if name == "nanny-2" else "",
            }
        (folder / "jobs").mkdir()
        self.records = Records(folder / "jobs")
        access.write(folder / "jobs", ACCESS)

    def run(self, *names: str, maker: str = "", seconds: int = 600, busy: str = "") -> tuple[str, str, dict[str, str]]:
        doomed = [Doomed(name=name, operation_id=maker or f"patch-{name[-1]}") for name in names]
        job = PruneJob(job_id="prune-1", vmid=101, snapshots=doomed, timeout_seconds=seconds)
        if not self.directory.exists():
            job_store.write_order(self.folder / "jobs", job)
        result = PruneRun(self.directory, job, lambda _: self.node, self.time.pace).execute(busy)
        return result.outcome, result.reason, {one.name: f"{one.outcome}: {one.reason}" for one in result.removals}

    @property
    def directory(self) -> Path:
        return self.folder / "jobs" / "prune-1"


@pytest.fixture
def bench(tmp_path: Path) -> Bench:
    return Bench(tmp_path, GuestNode())


@pytest.mark.rows("F6")
def test_prune_removes_only_own_snapshots_and_mentions_their_children(bench: Bench) -> None:
    bench.records.add(Record(vmid=101, name="nanny-1", job_id="patch-1", made=5))
    outcome, _, told = bench.run("nanny-1", "nanny-2")
    assert outcome == "ok"
    assert told["nanny-1"] == "removed: nanny-2 came after it and stayed."
    assert set(bench.node.snapshots) == {"nanny-3", "before-upgrade"}
    assert bench.records.of(101) == []
    assert bench.run("nanny-1")[0] == "ok"  # what another process has written down is not asked again


def test_while_another_job_has_the_guest_nothing_is_removed(bench: Bench) -> None:
    outcome, reason, told = bench.run("nanny-1", busy="op-1 is at work on guest 101.")
    assert outcome == "blocked"
    assert reason.endswith("Nothing more was removed.")
    assert len(bench.node.snapshots) == 4
    assert told["nanny-1"].startswith("left: op-1")


def test_a_cancelled_removal_stops_before_the_next_snapshot(bench: Bench) -> None:
    def cancel(method: str, _path: str) -> None:
        if method == "DELETE":
            (bench.directory / "cancel").touch()

    bench.node.before = cancel
    outcome, _, told = bench.run("nanny-1", "nanny-2")
    assert (outcome, told["nanny-2"]) == ("partial", "left: The task was cancelled.")


@pytest.mark.parametrize(("name", "maker"), [("nanny-3", ""), ("nanny-1", "patch-7"), ("before-upgrade", "patch-1")])
def test_prune_refuses_a_snapshot_without_a_matching_marker(bench: Bench, name: str, maker: str) -> None:
    outcome, reason, told = bench.run(name, maker=maker)
    assert outcome == "refused"
    assert "it was not removed" in reason
    assert told[name].startswith("refused")
    assert len(bench.node.snapshots) == 4


def test_local_record_allows_pruning_a_snapshot_without_its_marker(bench: Bench) -> None:
    bench.records.add(Record(vmid=101, name="nanny-3", job_id="patch-3", made=5))
    assert bench.run("nanny-3")[0] == "ok"


def test_pruning_a_missing_snapshot_is_nothing_to_do(bench: Bench) -> None:
    outcome, _, told = bench.run("nanny-9")
    assert (outcome, told["nanny-9"]) == ("nothing_to_do", "gone: It no longer existed.")


@pytest.mark.rows("F6")
def test_prune_continues_after_a_failed_removal_and_reports_partial(bench: Bench) -> None:
    failing = iter(["zfs error: cannot destroy 'rpool/x@nanny-1': snapshot has dependent clones", ""])
    bench.node.before = lambda method, _path: (
        bench.node.faults.update(vzdelsnapshot=next(failing)) if method == "DELETE" else None
    )
    outcome, reason, told = bench.run("nanny-1", "nanny-2")
    assert (outcome, told["nanny-2"]) == ("partial", "removed: ")
    assert "linked clone" in told["nanny-1"]
    assert "1 of 2" in reason
    assert "nanny-1" in bench.node.snapshots


@pytest.mark.parametrize(
    ("change", "outcome", "says"),
    [
        ({"lock": "backup"}, "blocked", "locked (backup)"),
        ({"quorate": False}, "blocked", "no quorum"),
        ({"where": "pve2"}, "target_lost", "to pve2"),
        ({"where": ""}, "target_unknown", "Guest 101 does not exist"),
        ({"faults": {"vzdelsnapshot": "got timeout"}}, "agent_error", "got timeout"),
    ],
)
def test_where_nothing_can_be_removed_the_cause_is_named(
    tmp_path: Path, change: dict[str, Any], outcome: str, says: str
) -> None:
    bench = Bench(tmp_path, replace(GuestNode(), **change))
    found, reason, told = bench.run("nanny-1", "nanny-2")
    assert found == outcome
    assert says in reason
    assert len(told) == 2
    assert len(bench.node.snapshots) == 4
    assert bench.time.now < 1000 + 900


def test_prune_stops_at_its_timeout_and_needs_api_access(bench: Bench) -> None:
    bench.node.before = lambda method, _path: bench.time.sleep(400) if method == "DELETE" else None
    outcome, _, told = bench.run("nanny-1", "nanny-2", seconds=300)
    assert outcome == "partial"
    assert told["nanny-2"].startswith("left: 300 s passed")
    access.write(bench.folder / "jobs", None)
    (bench.directory / job_store.PARTIAL).unlink()
    assert bench.run("nanny-2")[0] == "no_proxmox"


def prune(bench: Bench, doomed: Doomed, **more: Any) -> str:
    job = PruneJob(job_id="prune-1", vmid=101, snapshots=[doomed], timeout_seconds=600)
    bench.directory.mkdir()
    (removal,) = PruneRun(bench.directory, job, lambda _: bench.node, bench.time.pace, **more).execute().removals
    return removal.outcome


@pytest.mark.parametrize(
    ("backup", "is_recorded", "outcome"),
    [
        (OURS, False, "removed"),
        (NO_NOTE, True, "removed"),
        (NO_NOTE, False, "refused"),
        (THEIRS, True, "refused"),
        ({"notes": backup_note("patch-2")}, False, "refused"),
        (OURS | {"vmid": 102}, True, "gone"),
        (OURS | {"subtype": "qemu"}, True, "gone"),
    ],
)
def test_a_backup_is_removed_only_if_that_patch_made_it(
    tmp_path: Path, backup: dict, is_recorded: bool, outcome: str
) -> None:
    node = BackupNode()
    node.add(backup)
    if is_recorded:
        record(tmp_path, "store:0")
    doomed = Doomed(name=backup_name("store:0"), operation_id="patch-1", volume="store:0")
    assert prune(Bench(tmp_path, node), doomed) == outcome
    assert [entry["protected"] for entry in node.backups] == ([] if outcome == "removed" else [1])


def test_a_storage_that_is_not_for_backups_is_not_touched(bench: Bench) -> None:
    assert prune(bench, Doomed(name="nanny-1", operation_id="patch-1", volume="fast:101/disk.raw")) == "failed"
    assert [path for _, path in bench.node.calls if "/fast/" in path] == []


@pytest.mark.parametrize(("name", "are_removed"), [("nanny-1", True), ("nanny-9", True), ("nanny-3", False)])
def test_replaced_images_stay_as_long_as_their_snapshot(bench: Bench, name: str, are_removed: bool) -> None:
    target, commands, image = FakeTarget(bench.node), [], "sha256:" + "1" * 64
    target.one = lambda argv: commands.append(argv) or ended(0)
    prune(bench, Doomed(name=name, operation_id="patch-1", images=[image]), inside=lambda: target)
    assert any(image in argv for argv in commands) is are_removed


def test_no_further_snapshot_is_removed_while_the_last_task_may_still_run(bench: Bench) -> None:
    bench.node.takes["vzdelsnapshot"] = 10**6
    _, _, told = bench.run("nanny-1", "nanny-2")
    assert "'pct unlock 101'" in told["nanny-2"]
    assert "nanny-2" in bench.node.snapshots


def test_the_next_process_does_not_repeat_a_removal(bench: Bench) -> None:
    first = bench.run("nanny-1")
    assert bench.run("nanny-1") == first


@pytest.mark.parametrize(("recorded_job", "is_removed"), [("patch-3", True), ("patch-4", False)])
def test_a_snapshot_without_our_description_needs_the_record_of_that_very_patch(
    bench: Bench, recorded_job: str, is_removed: bool
) -> None:
    bench.records.add(Record(vmid=101, name="nanny-3", job_id=recorded_job, made=5))
    bench.run("nanny-3")
    assert ("nanny-3" not in bench.node.snapshots) is is_removed


def test_the_images_of_a_remaining_snapshot_stay_when_another_snapshot_is_removed(bench: Bench) -> None:
    target, words = FakeTarget(bench.node), []
    target.one = lambda argv: words.extend(argv) or ended(0)
    images = {"nanny-1": "sha256:" + "1" * 64, "nanny-3": "sha256:" + "3" * 64}
    doomed = [Doomed(name=name, operation_id="patch-1", images=[image]) for name, image in images.items()]
    job = PruneJob(job_id="prune-1", vmid=101, snapshots=doomed, timeout_seconds=600)
    bench.directory.mkdir()
    PruneRun(bench.directory, job, lambda _: bench.node, bench.time.pace, inside=lambda: target).execute()
    assert [name for name, image in images.items() if image in " ".join(words)] == ["nanny-1"]


@pytest.mark.parametrize(
    ("fields", "outcome"),
    [({}, "removed"), ({"vmid": 102}, "gone"), ({"name": "nanny-kept-2-zfs"}, "gone"), ({"job_id": "op-2"}, "refused")],
)
def test_a_stream_is_removed_only_by_the_record_of_that_guest_name_and_operation(
    bench: Bench, fields: dict[str, Any], outcome: str
) -> None:
    (folder := bench.folder / "nanny-kept/nanny-kept-1-zfs").mkdir(parents=True)
    records = Records(bench.folder / "jobs", KEPT_STATES)
    records.add(replace(Record(vmid=101, name=folder.name, job_id="op-1", made=5, folders=[str(folder)]), **fields))
    assert prune(bench, Doomed(name=folder.name, operation_id="op-1")) == outcome
    assert folder.exists() is bool(records.of(None)) is (outcome != "removed")


def test_a_stream_whose_files_cannot_be_removed_keeps_its_record(bench: Bench, monkeypatch: pytest.MonkeyPatch) -> None:
    records, name = Records(bench.folder / "jobs", KEPT_STATES), "nanny-kept-1-zfs"
    records.add(Record(vmid=101, name=name, job_id="op-1", made=5))
    monkeypatch.setattr(expiry, "remove_stream", Mock(side_effect=PermissionError(13, "Permission denied")))
    assert prune(bench, Doomed(name=name, operation_id="op-1")) == "failed"
    assert records.named(101, name) is not None


def test_a_removal_leaves_the_records_of_other_snapshots_and_guests(bench: Bench) -> None:
    others = [
        Record(vmid=vmid, name=name, job_id="patch-1", made=5) for vmid, name in ((102, "nanny-1"), (101, "nanny-2"))
    ]
    for one in (*others, replace(others[0], vmid=101)):
        bench.records.add(one)
    bench.run("nanny-1")
    assert bench.records.of(None) == others


@pytest.mark.parametrize(("vmid", "name"), [(102, "nanny-3"), (101, "nanny-2")])
def test_the_record_of_another_guest_or_snapshot_allows_no_removal(bench: Bench, vmid: int, name: str) -> None:
    bench.records.add(Record(vmid=vmid, name=name, job_id="patch-3", made=5))
    assert bench.run("nanny-3")[0] == "refused"


@pytest.mark.parametrize("fields", [{"vmid": 102}, {"job_id": "patch-2"}, {"name": backup_name("store:1")}])
def test_a_backup_without_a_note_stays_if_only_another_one_is_recorded(tmp_path: Path, fields: dict[str, Any]) -> None:
    node, name = BackupNode(), backup_name("store:0")
    node.add(NO_NOTE)
    Records(tmp_path / "jobs", BACKUPS).add(replace(Record(vmid=101, name=name, job_id="patch-1", made=0), **fields))
    assert prune(Bench(tmp_path, node), Doomed(name=name, operation_id="patch-1", volume="store:0")) == "refused"
