"""What users do to a schedule, and what its view then shows."""

import pytest

from nanny_ops.control.admin.store import team_content_store
from nanny_ops.control.losses import originals
from nanny_ops.control.schedules import schedule_service
from nanny_ops.control.schedules.store import schedule_store
from nanny_ops.errors import Conflict
from nanny_ops.protocol.schedule import ScheduleRunRequest
from nanny_ops.protocol.text.clock import EPOCH
from tests.unit.control.cluster_site import TEAM
from tests.unit.control.schedules.site import DAY, HOUR, ScheduledFleet, schedule_request


def test_a_pause_ends_by_itself(night: ScheduledFleet) -> None:
    night.add()
    night.call(schedule_service.pause, "web", "2026-02-02T03:00")
    assert (night.show().state, night.show().next.start[:13]) == ("paused", "2026-02-02T03")
    night.run(3 * DAY)
    assert (night.states(), night.show().state) == (["skipped", "skipped", "closed"], "active")


@pytest.mark.safeguard
def test_a_pause_stops_between_targets(night: ScheduledFleet) -> None:
    night.add(rings=[{"concurrency": 1}])
    night.run(HOUR + 10)
    night.call(schedule_service.pause, "web", "")
    night.run(900)
    assert (night.begun(), night.show().next) == (["web1"], None)
    night.call(schedule_service.resume, "web")
    night.run(60)
    assert night.begun() == ["web1", "web2"]


@pytest.mark.safeguard
def test_skipping_twice_skips_only_one_run(night: ScheduledFleet) -> None:
    night.add()
    night.call(schedule_service.skip, "web")
    night.call(schedule_service.skip, "web")
    night.run(2 * DAY)
    assert (night.states(), night.show().skip_at) == (["skipped", "closed"], None)


@pytest.mark.safeguard
def test_run_now_respects_blackouts_and_running_work(night: ScheduledFleet) -> None:
    night.change_window(blackouts={"dates": [{"start": "2026-01-31", "reason": "Audit"}]})
    night.add()
    with pytest.raises(Conflict, match="Audit"):
        night.call(schedule_service.run_now, "web", ScheduleRunRequest())
    night.call(schedule_service.run_now, "web", ScheduleRunRequest(force=True))
    with pytest.raises(Conflict, match="is running"):
        night.call(schedule_service.run_now, "web", ScheduleRunRequest(force=True))
    night.run(600)
    assert [(run.trigger, run.result) for run in night.runs()] == [("manual", "ok")]


def test_an_edit_counts_from_the_next_rollout(night: ScheduledFleet) -> None:
    night.add(rings=[{"concurrency": 1}])
    night.run(HOUR + 10)
    night.call(schedule_service.change, "web", schedule_request(select={"tags": ["db"]}))
    night.run(DAY + HOUR)
    assert night.begun() == ["web1", "web2", "db1"]


def test_deleting_aborts_the_rollout(night: ScheduledFleet) -> None:
    night.add(rings=[{"concurrency": 1}])
    night.run(HOUR + 10)
    [run] = night.runs()
    night.call(schedule_service.remove, "web")
    night.run(2 * DAY)
    assert (night.begun(), night.get(run.rollout_id).state) == (["web1"], "aborted")


@pytest.mark.parametrize(("seconds", "reason"), [(10, "The deletion of the schedule stopped this run."), (HOUR, "")])
def test_a_deletion_is_the_reason_only_of_a_run_that_it_stops(night: ScheduledFleet, seconds: int, reason: str) -> None:
    key = night.add(rings=[{"concurrency": 1}])
    night.run(HOUR + seconds)
    assert night.states() == ["open"]
    saved = night.database.read_now(lambda tx: originals.Schedule.read(tx, key))
    night.call(schedule_service.remove, "web")
    night.call(saved.restore)
    assert (night.show().state, night.show().last_run.reason) == ("active", reason)


def test_a_team_is_deleted_with_its_schedules(night: ScheduledFleet) -> None:
    key = night.add()
    night.run()
    assert night.database.read_now(lambda tx: team_content_store.count(tx, TEAM, EPOCH))["schedules"] == 1
    night.database.write_now(lambda tx: team_content_store.drop(tx, TEAM))
    assert night.database.read_now(lambda tx: schedule_store.get(tx, key)) is None
