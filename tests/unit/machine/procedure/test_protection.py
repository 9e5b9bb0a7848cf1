"""Required protection that cannot be had ends the job before its script; only what our records name is removed."""

from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from nanny_ops.machine.interface.plan import Plan
from nanny_ops.machine.procedure import protection
from nanny_ops.machine.procedure.job_context import Skip
from nanny_ops.machine.procedure.snapshot_record import Record
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.protocol.kept_state import PREVENTS
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.patch_order import ANY_AGE, ANY_COUNT
from tests.fakes.guest_node import GuestNode
from tests.unit.machine.procedure.stage import Play

SNAPSHOT, BACKUP = Plan(protect="require-snapshot"), Plan(protect="require-backup", backup_max_age_hours=24)
FRESH = {"volid": "store:b", "vmid": 101, "size": 5, "ctime": 1_795_295_800 - 3600}


@pytest.mark.rows("F6")
def test_a_snapshot_is_written_down_before_it_is_asked_for(tmp_path: Path) -> None:
    play = Play(tmp_path, SNAPSHOT)
    context = play.context()
    known: list[int] = []
    play.node.before = lambda method, path: known.append(len(context.records.of(101))) if method == "POST" else None
    assert "was created" in protection.protect(context)
    assert known == [1]
    (name,) = play.node.snapshots
    assert name.startswith("nanny-20261121")
    assert context.records.of(101)[0].name == name == context.journal.facts.snapshot
    assert "op-1" in play.node.snapshots[name]["description"]
    told = protection.get_protection(context)
    assert told is not None
    assert (told.kind, told.name, told.kept) == ("snapshot", name, True)


@pytest.mark.rows("F5")
@pytest.mark.parametrize(
    ("plan", "node", "host", "says"),
    [
        (SNAPSHOT, GuestNode(can_snapshot=False, conf={"mp0": "/srv/data,mp=/data"}), False, "mp0"),
        (SNAPSHOT, GuestNode(avail=1 << 20), False, "1 MiB left"),
        (SNAPSHOT, GuestNode(faults={"vzsnapshot": "lvcreate failed"}), False, "lvcreate failed"),
        (SNAPSHOT, GuestNode(), True, "host"),
        (BACKUP, GuestNode(), False, "no backup from the last 24 hours.*--backup-storage"),
        (BACKUP, GuestNode(backups=[{**FRESH, "ctime": 1}]), False, "no backup"),
        (BACKUP, GuestNode(backups=[{**FRESH, "subtype": "qemu"}]), False, "no backup"),
        (BACKUP, GuestNode(backups=[{**FRESH, "size": 0}]), False, "no backup"),
        (BACKUP, GuestNode(backups=[{**FRESH, "verification": {"state": "failed"}}]), False, "no backup"),
        (replace(BACKUP, backup_storage="store"), GuestNode(faults={"vzdump": "job errors"}), False, "backup of"),
    ],
)
def test_unavailable_required_protection_fails_the_job(
    tmp_path: Path, plan: Plan, node: GuestNode, host: bool, says: str
) -> None:
    play = Play(tmp_path, plan, node, host=host)
    with pytest.raises(StepFailed, match=says) as caught:
        protection.protect(play.context())
    assert caught.value.problem.outcome is Outcome.UNPROTECTED


@pytest.mark.rows("F5")
@pytest.mark.parametrize(("node", "api"), [(GuestNode(can_snapshot=False), True), (GuestNode(), False)])
def test_unavailable_preferred_snapshot_is_skipped_with_a_note(tmp_path: Path, node: GuestNode, api: bool) -> None:
    context = Play(tmp_path, Plan(protect="prefer-snapshot"), node, api=api).context()
    with pytest.raises(Skip):
        protection.protect(context)
    told = protection.get_protection(context)
    assert told is not None
    assert told.kind == "none"
    assert told.why_not in context.notes[0]


def test_a_young_backup_is_enough_and_an_old_one_is_made_anew(tmp_path: Path) -> None:
    context = Play(tmp_path, BACKUP, GuestNode(backups=[FRESH])).context()
    assert "recent enough" in protection.protect(context)
    play = Play(tmp_path / "2", replace(BACKUP, backup_storage="store"))
    assert "was created" in protection.protect(play.context())
    assert ("POST", "nodes/pve1/vzdump") in play.node.calls


@pytest.mark.rows("F6")
def test_snapshots_are_pruned_by_age_and_count_and_foreign_ones_stay(tmp_path: Path) -> None:
    play = Play(tmp_path, replace(SNAPSHOT, keep_snapshots=2, keep_snapshot_hours=24))
    context, now = play.context(), play.time.now
    for name, hours in (("nanny-old", 30), ("nanny-mid", 3), ("nanny-new", 2), ("nanny-gone", 1)):
        context.records.add(Record(vmid=101, name=name, job_id="other", made=now - hours * 3600))
    for name in ("nanny-old", "nanny-mid", "nanny-new", "nanny-stray", "mine"):
        play.node.snapshots[name] = {"snaptime": int(now), "description": ""}
    protection.protect(context)
    assert "2 snapshots of nanny-ops removed" in protection.release(context, needless=False)
    assert {"nanny-new", "nanny-stray", "mine", context.journal.facts.snapshot} == set(play.node.snapshots)
    assert context.journal.facts.strays == ["nanny-stray"]
    assert "nanny-gone" not in [record.name for record in context.records.of(101)]


@pytest.mark.safeguard
def test_the_largest_count_and_age_remove_no_snapshot(tmp_path: Path) -> None:
    play = Play(tmp_path, replace(SNAPSHOT, keep_snapshots=ANY_COUNT, keep_snapshot_hours=ANY_AGE))
    context = play.context()
    for name in (f"nanny-{number}" for number in range(ANY_COUNT)):
        context.records.add(Record(vmid=101, name=name, job_id="other", made=play.time.now - 2 * ANY_AGE * 3600))
        play.node.snapshots[name] = {"snaptime": 1, "description": ""}
    protection.protect(context)
    protection.release(context, needless=False)
    assert len(play.node.snapshots) == ANY_COUNT + 1


@pytest.mark.parametrize("succeeded", [False, True])
def test_the_snapshot_of_a_failed_job_outlasts_the_next_good_one(tmp_path: Path, succeeded: bool) -> None:
    play = Play(tmp_path, SNAPSHOT)
    context = play.context()
    protection.protect(context)
    if succeeded:
        protection.release(context, needless=False)
    (first,) = context.records.of(101)
    context.records.add(replace(first, job_id="earlier"))
    play.time.now += 100 * 3600
    protection.protect(context)
    protection.release(context, needless=False)
    assert (first.name in play.node.snapshots) is not succeeded


@pytest.mark.rows("F6")
def test_a_snapshot_that_may_be_half_made_keeps_its_record(tmp_path: Path) -> None:
    play = Play(tmp_path, SNAPSHOT, GuestNode(faults={"vzsnapshot": "got timeout"}))
    context = play.context()
    with pytest.raises(StepFailed):
        protection.protect(context)
    assert len(context.records.of(101)) == 1


INSTEAD = Plan(protect="prefer-snapshot", backup_storage="store", backup_max_age_hours=24)


def test_backup_replaces_an_impossible_snapshot_and_names_excluded_mounts(tmp_path: Path) -> None:
    node = GuestNode(can_snapshot=False, conf={"mp0": "/srv/data,mp=/data"}, backups=[FRESH])
    workflow = Play(tmp_path, INSTEAD, node).workflow()
    verdict = workflow.run()
    shield = workflow.report(verdict).protection
    assert shield is not None
    assert (verdict.outcome, shield.kind, shield.ours) == (Outcome.OK, "backup", True)
    assert "No snapshot was possible." in verdict.reason
    assert verdict.reason.endswith("The data of mp0 (/data) is not in the backup.")


def test_no_backup_is_made_beside_a_snapshot_or_for_a_required_one(tmp_path: Path) -> None:
    possible = Play(tmp_path, INSTEAD)
    assert "Snapshot" in protection.protect(possible.context())
    required = Play(tmp_path / "2", replace(INSTEAD, protect="require-snapshot"), GuestNode(can_snapshot=False))
    with pytest.raises(StepFailed):
        protection.protect(required.context())
    assert ("POST", "nodes/pve1/vzdump") not in possible.node.calls + required.node.calls


def test_failed_fallback_backup_uses_a_recent_one_or_reports_both_causes(tmp_path: Path) -> None:
    node = GuestNode(can_snapshot=False, faults={"vzdump": "job errors"})
    with pytest.raises(Skip, match=r"does not support snapshots.*No backup could be created.*job errors"):
        protection.protect(Play(tmp_path, INSTEAD, node).context())
    node.backups.append(FRESH)
    context = Play(tmp_path / "2", INSTEAD, node).context()
    assert "recent enough" in protection.protect(context)
    older = protection.get_protection(context)
    assert older is not None
    assert older.ours is False
    assert older.made_at[:16] == "2026-11-21T20:16"
    assert "job errors" in older.why_not


def test_a_slow_snapshot_is_waited_for(tmp_path: Path) -> None:
    play = Play(tmp_path, INSTEAD, GuestNode(takes={"vzsnapshot": 900}))
    assert protection.protect(play.context()).startswith("Snapshot nanny-")


@pytest.mark.parametrize("kind", ["vzsnapshot", "vzdump"])
def test_nothing_is_changed_while_the_end_of_the_task_is_unknown(tmp_path: Path, kind: str) -> None:
    play = Play(tmp_path, INSTEAD, GuestNode(can_snapshot=kind == "vzsnapshot", takes={kind: 10**6}, backups=[FRESH]))
    verdict = play.workflow().run()
    assert (verdict.outcome, play.scripts_run) == (Outcome.UNPROTECTED, 0)
    assert "may still be locked or frozen" in verdict.reason
    assert len([method for method, _ in play.node.calls if method != "GET"]) == 1


@pytest.mark.safeguard
def test_an_unfinished_snapshot_stops_the_patch_although_its_guest_looks_idle(tmp_path: Path) -> None:
    class WithoutTaskList(GuestNode):
        def get(self, path: str, /, **parameters: Any) -> Any:
            return [] if path.endswith("/tasks") else super().get(path, **parameters)

    play = Play(tmp_path, Plan(protect="prefer-snapshot"), WithoutTaskList(takes={"vzsnapshot": 10**6}))
    assert play.workflow().run().outcome is Outcome.UNPROTECTED
    assert play.scripts_run == 0


@pytest.mark.parametrize(
    ("hours", "expiry"), [(48, "by 2026-11-23 21:16 UTC if the patch succeeds"), (ANY_AGE, "not decided yet")]
)
def test_snapshot_description_gives_the_reason_the_expiry_and_the_command(
    tmp_path: Path, hours: int, expiry: str
) -> None:
    play = Play(tmp_path, replace(SNAPSHOT, keep_snapshot_hours=hours))
    protection.protect(play.context())
    (taken,) = play.node.snapshots.values()
    assert taken["description"].splitlines() == [
        "Made before operation op-1; nanny-ops took this snapshot so that the patch can be rolled back.",
        f"Expires: {expiry}; 'nanny-ops snapshot list' shows the expiry that applies.",
        f"Until its removal, the snapshot {PREVENTS}.",
        "Result: nanny-ops patch show op-1",
    ]
