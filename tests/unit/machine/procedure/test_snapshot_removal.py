"""A job removes older snapshots only once it has proved its guest well: until then they may be the only way back."""

from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

import pytest

from nanny_ops.machine.procedure import protection
from nanny_ops.machine.procedure.health import result
from nanny_ops.machine.procedure.job_context import Skip
from nanny_ops.machine.procedure.snapshot_record import Record
from nanny_ops.machine.targets.script_run import RunResult
from nanny_ops.protocol.operation import Outcome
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
