"""A job removes older snapshots only once it has proved its guest well: until then they may be the only way back."""

from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock

import pytest

from nanny_ops.errors import SnapshotHeld
from nanny_ops.machine.procedure import protection
from nanny_ops.machine.procedure.health import result
from nanny_ops.machine.procedure.job_context import JobContext, Skip
from nanny_ops.machine.procedure.snapshot_record import Record
from nanny_ops.machine.targets.script_run import RunResult
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.patch_order import ANY_AGE, ANY_COUNT
from nanny_ops.protocol.patch_report import Watch
from nanny_ops.protocol.release_upgrade import ReleaseUpgrade
from tests.unit.machine.procedure.stage import LIST, Play, ended
from tests.unit.machine.procedure.test_ending import OFFLINE, WATCHED, after_the_script, says
from tests.unit.machine.procedure.test_workflow import SNAPSHOT, go

pytestmark = pytest.mark.safeguard


def with_older_snapshot(play: Play, hours: int = 100) -> Play:
    made = play.time.now - hours * 3600
    play.context().records.add(Record(vmid=101, name="nanny-old", job_id="earlier", made=made))
    play.node.snapshots["nanny-old"] = {"snaptime": int(made), "description": ""}
    return play


def script_fails(play: Play) -> None:
    play.script = says(Outcome.SCRIPT_FAILED, changes=LIST)


def disk_fills_midway(play: Play) -> None:
    play.script = says(Outcome.DISK_FULL)


def script_times_out_without_a_network(play: Play) -> None:
    play.script = says(Outcome.TIMED_OUT, OFFLINE)


def guest_is_rolled_back(play: Play) -> None:
    play.target.works_with = ("1",)


def services_cannot_be_read(play: Play) -> None:
    play.plan = WATCHED
    play.target.serving = ""


def probe_cannot_run(play: Play) -> None:
    answer = play.target.one
    play.target.one = lambda argv: ended(1) if argv[0] == "systemctl" else answer(argv)


def ha_is_about_to_move_the_guest(play: Play) -> None:
    after_the_script(play, running=False, ha="migrate")


def order_makes_no_snapshot(play: Play) -> None:
    play.plan = replace(SNAPSHOT, protect="none")


def such_an_order_has_nothing_to_do(play: Play) -> None:
    order_makes_no_snapshot(play)
    play.script = says(Outcome.NOTHING_TO_DO)


@pytest.mark.parametrize(
    "event",
    [
        script_fails,
        disk_fills_midway,
        script_times_out_without_a_network,
        guest_is_rolled_back,
        services_cannot_be_read,
        probe_cannot_run,
        ha_is_about_to_move_the_guest,
        order_makes_no_snapshot,
        such_an_order_has_nothing_to_do,
    ],
)
def test_a_job_without_a_proven_snapshot_of_its_own_removes_none(tmp_path: Path, event: Callable[[Play], None]) -> None:
    play = with_older_snapshot(Play(tmp_path, SNAPSHOT))
    event(play)
    go(play)
    assert play.scripts_run == 1
    assert "DELETE" not in [method for method, _ in play.node.calls]
    assert all(record.pinned for record in play.context().records.of(101) if record.job_id == "op-1")


@pytest.mark.parametrize(("hours", "stays"), [(71, True), (73, False)])
def test_a_good_job_removes_a_snapshot_by_its_age(tmp_path: Path, hours: int, stays: bool) -> None:
    play = with_older_snapshot(Play(tmp_path, replace(WATCHED, keep_snapshots=9)), hours)
    go(play)
    assert ("nanny-old" in play.node.snapshots) is stays


def test_the_snapshot_of_a_release_upgrade_is_not_released_to_later_patches(tmp_path: Path) -> None:
    context = Play(tmp_path, replace(SNAPSHOT, release_upgrade=ReleaseUpgrade())).context()
    protection.protect(context)
    protection.release(context, needless=False)
    assert [record.pinned for record in context.records.of(101)] == [True]


@pytest.mark.parametrize(("api", "left_busy"), [(True, True), (False, False)])
def test_no_snapshot_is_removed_from_a_guest_that_may_be_busy(tmp_path: Path, api: bool, left_busy: bool) -> None:
    context = with_older_snapshot(Play(tmp_path, SNAPSHOT, api=api)).context()
    context.journal.note(left_busy=left_busy)
    with pytest.raises(Skip):
        protection.release(context, needless=True)


@pytest.mark.parametrize(("health", "is_kept"), [("healthy", False), ("unknown", True)])
def test_an_older_snapshot_stays_if_the_health_is_unknown_although_no_probe_has_failed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, health: str, is_kept: bool
) -> None:
    play = with_older_snapshot(Play(tmp_path, replace(SNAPSHOT, keep_snapshot_hours=1)))
    monkeypatch.setattr(result, "watch", lambda *_: Watch(result=health))
    play.workflow()._release(RunResult(Outcome.OK, "1 package."))
    assert ("nanny-old" in play.node.snapshots) is is_kept


@pytest.mark.parametrize("is_pinned", [True, False])
def test_a_good_patch_keeps_the_pinned_snapshot_of_an_earlier_job(tmp_path: Path, is_pinned: bool) -> None:
    play = with_older_snapshot(Play(tmp_path, replace(SNAPSHOT, keep_snapshot_hours=1)))
    context = play.context()
    context.records.add(replace(context.records.of(101)[0], pinned=is_pinned))
    protection.release(context, needless=False)
    assert ("nanny-old" in play.node.snapshots) is is_pinned


def with_three_snapshots(play: Play) -> JobContext:
    """Give the guest two snapshots of earlier jobs, aged three and two hours, and that of this job."""
    context = play.context()
    for name, job_id, hours in (("nanny-a", "earlier", 3), ("nanny-b", "later", 2), ("nanny-own", "op-1", 1.5)):
        context.records.add(Record(vmid=101, name=name, job_id=job_id, made=play.time.now - hours * 3600))
        play.node.snapshots[name] = {"snaptime": 1, "description": ""}
    return context


@pytest.mark.parametrize(
    ("plan", "needless", "left"),
    [
        ({"keep_snapshots": 4}, False, "a b own"),
        ({"keep_snapshots": 2}, False, "b own"),
        ({"keep_snapshots": 0}, True, "a b"),
        ({"keep_snapshot_hours": 2}, False, "b own"),
        ({"keep_snapshot_hours": 1}, False, "own"),
        ({"keep_snapshot_hours": 1, "needed_copies": ["nanny-x", "nanny-b"]}, False, "b own"),
        ({"keep_snapshots": 1, "needed_copies": ["nanny-x", "nanny-a"]}, False, "a own"),
    ],
)
def test_a_job_removes_only_the_snapshots_beyond_its_limits_that_are_not_needed(
    tmp_path: Path, plan: dict, needless: bool, left: str
) -> None:
    play = Play(tmp_path, replace(SNAPSHOT, **{"keep_snapshots": ANY_COUNT, "keep_snapshot_hours": ANY_AGE} | plan))
    protection.release(with_three_snapshots(play), needless=needless)
    assert list(play.node.snapshots) == [f"nanny-{name}" for name in left.split()]


@pytest.mark.parametrize("held", ["nanny-a", "nanny-b"])
def test_a_snapshot_that_a_stream_needs_keeps_its_record_and_the_other_goes(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, held: str
) -> None:
    def check_not_needed(_jobs: Path, vmid: int, name: str) -> None:
        if (vmid, name) == (101, held):
            raise SnapshotHeld("A stream needs it.")

    play = Play(tmp_path, replace(SNAPSHOT, keep_snapshots=1))
    context = with_three_snapshots(play)
    monkeypatch.setattr(protection.expiry, "check_not_needed", check_not_needed)
    protection.release(context, needless=False)
    assert list(play.node.snapshots) == [one.name for one in context.records.of(101)] == [held, "nanny-own"]


def test_the_record_of_another_guest_neither_removes_a_snapshot_nor_is_removed(tmp_path: Path) -> None:
    play = Play(tmp_path, replace(SNAPSHOT, keep_snapshots=0, keep_snapshot_hours=1))
    context = play.context()
    others = [Record(vmid=1010, name=name, job_id="earlier", made=0) for name in ("nanny-a", "nanny-b")]
    for record in others:
        context.records.add(record)
    play.node.snapshots["nanny-a"] = {"snaptime": 1, "description": ""}
    protection.release(context, needless=False)
    assert (list(play.node.snapshots), context.records.of(1010)) == (["nanny-a"], others)


def test_a_good_job_releases_only_its_own_snapshot(tmp_path: Path) -> None:
    context = with_three_snapshots(Play(tmp_path, replace(SNAPSHOT, keep_snapshots=ANY_COUNT)))
    for record in context.records.of(101):
        context.records.add(replace(record, pinned=True))
    protection.release(context, needless=False)
    assert [one.name for one in context.records.of(101) if not one.pinned] == ["nanny-own"]


@pytest.mark.parametrize(
    ("hours", "vmlist", "known"),
    [(72, '{"ids": {"101": {}, "102": {}}}', [{101, 102}]), (72, "{}", [None]), (72, None, [None]), (ANY_AGE, "", [])],
    ids=["all guests", "no list", "no file", "no age limit"],
)
def test_streams_are_judged_by_the_guests_of_the_cluster_and_only_with_an_age_limit(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, hours: int, vmlist: str | None, known: list
) -> None:
    context = Play(tmp_path, replace(SNAPSHOT, keep_snapshot_hours=hours)).context()
    context.pmxcfs = tmp_path
    if vmlist is not None:
        (tmp_path / ".vmlist").write_text(vmlist)
    monkeypatch.setattr(protection.expiry, "remove_unreadable_streams", remove := Mock())
    protection.release(context, needless=False)
    assert [call.args[1] for call in remove.call_args_list] == known
