"""Occurrences of a schedule in virtual time: outages, jumps of the clock, and changes of the window."""

from datetime import datetime, timedelta
from pathlib import Path

import pytest

from nanny_ops.control.admin import retention
from nanny_ops.control.schedules import schedule_service
from nanny_ops.control.settings import Settings
from tests.unit.control.schedules.site import DAY, HOUR, ScheduledFleet

pytestmark = pytest.mark.rows("F12")


def test_each_occurrence_runs_once(night: ScheduledFleet) -> None:
    night.add()
    night.run(2 * DAY)
    assert [f"{job.start:%d %H}" for job in night.jobs if job.kind == "apply"] == ["31 03", "31 03", "01 03", "01 03"]
    assert [(run.state, run.result) for run in night.runs()] == [("closed", "ok")] * 2
    assert night.told() == ["created", "opened", "closed", "opened", "closed"]


def test_a_pending_reboot_is_a_remark_and_leaves_the_result_ok(night: ScheduledFleet) -> None:
    for machine in night.machines.values():
        machine.reboot_required = True
    night.add()
    night.run(4 * HOUR)
    assert (night.runs()[0].result, night.runs()[0].summary) == ("ok", "ok, 2 waiting for a reboot")


def test_after_an_outage_the_open_window_runs_and_the_others_are_missed(night: ScheduledFleet) -> None:
    night.add()
    night.now += timedelta(days=2, hours=2)
    night.run(600)
    assert (night.states(), night.show().missed) == (["missed", "missed", "open"], 2)
    assert (night.told(), night.begun()) == (["created", "missed", "opened"], ["web1", "web2"])


def test_a_clock_that_is_set_back_repeats_nothing(night: ScheduledFleet, now: datetime) -> None:
    night.add()
    for hours in (2, 4, 4):
        night.now = now
        night.run(hours * HOUR)
    assert (night.states(), night.begun()) == (["closed"], ["web1", "web2"])


def test_a_clock_that_was_a_year_ahead_loses_nothing(night: ScheduledFleet, now: datetime) -> None:
    night.add()
    night.now += timedelta(days=365)
    night.run(1)
    assert set(night.states()) == {"missed"}
    night.now = now
    night.run()
    assert (night.states(), night.begun()) == (["open"], ["web1", "web2"])


def test_a_window_longer_than_its_period_hands_its_rollout_on(night: ScheduledFleet) -> None:
    night.change_window(cron="*/20 * * * *", duration_seconds=HOUR)
    night.machines["web1"].seconds = 1500
    night.add()
    night.run(1800)
    first, second = night.runs()
    assert (first.end, first.rollout_id, night.begun()) == (second.start, second.rollout_id, ["web1", "web2"])


def test_one_time_window_runs_once_and_finishes_the_schedule(night: ScheduledFleet) -> None:
    night.change_window(at="2026-01-31T04:00")
    night.add()
    night.run(2 * DAY)
    assert (night.states(), night.show().state) == (["closed"], "finished")


@pytest.mark.parametrize(("paused", "told"), [(False, 1), (True, 0)])
def test_targets_without_a_further_window_emit_one_blocked_event(
    night: ScheduledFleet, paused: bool, told: int
) -> None:
    night.change_window(at="2026-01-31T03:00", duration_seconds=650)
    night.add(rings=[{"concurrency": 1}])
    night.run(HOUR + 10)
    if paused:
        night.call(schedule_service.pause, "web", "")
    night.run()
    assert (night.begun(), night.events().count("blocked")) == (["web1"], told)


def test_a_moved_window_keeps_its_run(night: ScheduledFleet) -> None:
    night.add()
    night.run()
    night.change_window(cron="30 3 * * *")
    night.run()
    assert ([run.end[11:16] for run in night.runs()], night.begun()) == (["05:30"], ["web1", "web2"])


@pytest.mark.safeguard
def test_a_new_blackout_closes_the_window_and_the_next_one_continues(night: ScheduledFleet) -> None:
    night.add(rings=[{"concurrency": 1}])
    night.run(HOUR + 10)
    night.change_window(blackouts={"dates": [{"start": "2026-01-31"}]})
    night.run(600)
    assert (night.states(), night.begun()) == (["closed"], ["web1"])
    night.run(DAY)
    assert night.begun() == ["web1", "web2"]


@pytest.mark.parametrize("cron", ["0 6 * * *", "30 1 * * *"])
def test_a_skip_follows_a_moved_window(night: ScheduledFleet, cron: str) -> None:
    night.add()
    night.call(schedule_service.skip, "web")
    night.change_window(cron=cron)
    night.run(30 * HOUR)
    assert night.states() == ["skipped", "closed"]


def test_old_runs_are_deleted(night: ScheduledFleet, tmp_path: Path) -> None:
    night.add()
    night.run(2 * DAY)
    later = night.now + timedelta(days=399)
    night.database.write_now(lambda tx: retention.delete_old(tx, Settings(data_dir=tmp_path), later))
    assert len(night.runs()) == 1
