"""What an opening window starts."""

from typing import Any

import pytest

from nanny_ops.control.orders.store import order_store
from nanny_ops.control.schedules import schedule_service
from nanny_ops.errors import Conflict, ValidationFailed
from nanny_ops.protocol.schedule import ScheduleRunRequest
from tests.unit.control.schedules.site import DAY, HOUR, ScheduledFleet, schedule_request


@pytest.mark.safeguard
def test_a_halted_rollout_blocks_later_windows(night: ScheduledFleet) -> None:
    night.machines["web1"].outcome = "script_failed"
    night.add(rings=[{"names": ["web1"]}])
    night.run(DAY + 2 * HOUR)
    assert (night.states(), night.begun(), night.told()[-1]) == (["closed", "blocked"], ["web1"], "blocked")
    with pytest.raises(Conflict, match="halted; resume or abort"):
        night.call(schedule_service.run_now, "web", ScheduleRunRequest())
    night.act(night.runs()[-1].rollout_id, "resume")
    night.run(600)
    assert night.begun() == ["web1", "web2"]


def test_run_fails_when_the_selection_has_become_empty(night: ScheduledFleet) -> None:
    night.add(select={"tags": ["db"]})
    night.report("db1", tags="")
    night.run()
    assert (night.states(), night.told()[-1]) == (["failed"], "failed")


def test_unknown_updates_are_not_taken_for_none(night: ScheduledFleet) -> None:
    night.add(select={"updates": "security"})
    night.run()
    assert night.states() == ["failed"]
    assert "start a dry run" in night.runs()[0].reason


def test_stopped_guest_is_checked_in_each_run_that_selects_by_updates(night: ScheduledFleet) -> None:
    night.change_window(cron="0 3 * * mon")
    night.report("web1", status="stopped")
    machine = night.machines["web1"]
    later, machine.packages = machine.packages, {}
    policy = {"mode": "apply", "start_stopped": True}
    night.add(select={"names": ["web1"], "updates": "any"}, policy=policy, after_failure="continue")
    night.run(7 * DAY)
    assert (night.begun("dry-run"), night.begun(), night.states()) == (["web1"], [], ["closed"])
    assert "failed" not in night.told()
    machine.packages = later
    night.run(7 * DAY)
    assert night.begun() == ["web1"]


@pytest.mark.safeguard
def test_approval_is_requested_a_day_ahead_and_again_after_an_edit(night: ScheduledFleet) -> None:
    night.change_window(cron="0 3 * * mon")
    night.add(approvers=1)
    night.run(DAY)
    assert night.events() == []
    night.run()
    night.call(schedule_service.change, "web", schedule_request(approvers=2))
    night.run(DAY)
    assert (night.events().count("approval_requested"), night.begun()) == (2, [])
    waiting = night.get(night.runs()[0].rollout_id)
    assert (waiting.state, waiting.request.approvers) == ("awaiting_approval", 2)


def test_a_node_maintenance_gets_the_end_of_the_window(night: ScheduledFleet) -> None:
    night.silent.add("pve1")
    night.add(select={"clusters": ["lab"]}, maintenance={"parallel": 3})
    night.run(HOUR + 1)
    [run] = night.runs()
    order = night.database.read_now(lambda tx: order_store.find(tx, run.maintenance_id))
    assert (order.request["parallel"], order.request["until"]) == (3, run.end)
    night.call(schedule_service.pause, "web", "")
    order = night.database.read_now(lambda tx: order_store.find(tx, run.maintenance_id))
    assert order.request["until"] == "2026-01-31T03:00:01.000Z"


@pytest.mark.parametrize(
    "fields",
    [{"offline": True, "reboot": "always"}, {"offline": True, "rings": [{}]}, {"maintenance": {}, "approvers": 1}],
)
def test_incompatible_schedule_options_are_rejected(night: ScheduledFleet, fields: dict[str, Any]) -> None:
    with pytest.raises(ValidationFailed, match=[*fields][1]):
        night.add(**fields)
