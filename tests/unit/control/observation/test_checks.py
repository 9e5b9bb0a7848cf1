"""When a target gets regression checks, and what those leave alone."""

import asyncio
from dataclasses import replace
from datetime import datetime, timedelta
from pathlib import Path

import pytest
from sqlalchemy import func, select

from nanny_ops.control import scheduler
from nanny_ops.control.admin import retention
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.db.tables.core import events
from nanny_ops.control.failure_details import target_details
from nanny_ops.control.failures import failure_history
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.orders import order_service
from nanny_ops.control.orders.store import breaker_store, order_store
from nanny_ops.control.orders.store.output_store import Outputs
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.control.settings import Settings
from nanny_ops.control.support.process_metrics import ProcessMetrics
from nanny_ops.control.update_status.store import package_store
from nanny_ops.protocol.patch import PatchRequest
from tests.fakes.packaged_fleet import Guest, PackagedFleet
from tests.fakes.simulated_fleet import TEAM, SimulatedFleet
from tests.unit.control.observation.conftest import SHOP, ObservedFleet


def test_a_patched_guest_is_checked_four_times_on_its_first_day(sim: ObservedFleet) -> None:
    assert [hour for hour in range(1, 25) if sim.wait(1)] == [2, 6, 11, 15]


def test_a_dry_run_saves_the_check_of_its_day(sim: ObservedFleet) -> None:
    sim.wait(16)
    sim.wait(20)
    sim.sees("shop")
    assert [sim.wait(20), sim.wait(6)] == [0, 1]


@pytest.mark.parametrize(("fields", "later"), [({}, 1), ({"how_ended": ""}, 1), ({"state": "ended"}, 0)])
def test_checks_go_on_after_a_week_only_for_an_open_failure(sim: ObservedFleet, fields: dict, later: int) -> None:
    sim.finds("shop", sim.symptom("shop", "tool", **fields))
    assert [sim.wait(6 * 24), sim.wait(2 * 24)] == [1, later]


@pytest.mark.parametrize(("signal", "later"), [("error_line", 0), ("job", 1), ("service", 1), ("check", 1)])
def test_checks_go_on_after_two_weeks_for_each_failure_but_an_error_line(
    sim: ObservedFleet, signal: str, later: int
) -> None:
    sim.finds("shop", sim.symptom("shop", signal=signal))
    assert [sim.wait(6 * 24), sim.wait(9 * 24), sim.wait(60 * 24)] == [1, later, later]
    assert len(sim.history("shop").failures) == later


def test_a_check_tells_the_node_which_failures_the_admin_has_accepted(sim: ObservedFleet) -> None:
    symptom = sim.symptom("shop", signal="service")
    sim.sees("shop", symptom)
    sim.database.write_now(lambda tx: failure_history.accept_failure(tx, SHOP, sim.now))
    assert sim.wait(48) == 1
    assert sim.jobs[-1].order.request["regression_check"]["accepted"] == [symptom.key]


@pytest.mark.parametrize(("hours", "checks"), [(0, 0), (24, 1)])
def test_without_scans_there_are_no_timed_checks(sim: ObservedFleet, hours: int, checks: int) -> None:
    before = len(sim.jobs)
    sim.run(3 * 3600)
    sim.run(0)
    settings = Settings(survey_hours=hours)
    ticker = scheduler.Ticker(sim.database, settings, ProcessMetrics(), lambda *_: [], lambda: sim.now)
    asyncio.run(scheduler._check_regressions(ticker))
    sim.run(30)
    assert len(sim.jobs) - before == checks


@pytest.mark.parametrize("lack", ["health check", "update"])
def test_a_patch_is_not_observed_without(database: Database, now: datetime, lack: str) -> None:
    sim = ObservedFleet(database, now)
    if lack == "health check":
        sim._install = lambda *given: PackagedFleet._install(sim, *given)
    else:
        sim.guests["shop"].has |= {"libssl": 2, "tool": 2}
    sim.order("shop", ["apply"])
    assert sim.wait(3) == 0
    assert sim.shop.story is None


def test_a_node_is_observed_like_a_guest(sim: ObservedFleet) -> None:
    sim.guests["pve2"] = Guest({"tool": 1})
    sim.call(order_service.place, "patch", PatchRequest(agent_id="pve2", mode="apply"), "")
    sim.run(90)
    sim.finds("pve2", sim.symptom("pve2", "tool"))
    sim.wait(3)
    assert [mail["data"]["object"] for mail in sim.mails()] == ["node/pve2"]


def test_a_node_makes_one_check_at_a_time_and_none_while_a_guest_is_patched(sim: ObservedFleet) -> None:
    sim.order("wiki", ["apply"])
    sim.wait(1.9)
    sim.machines["blog"].seconds = 1800
    sim.call(order_service.place, "patch", PatchRequest(agent_id="pve2", vmid=101, mode="apply"), "")
    sim.run(0)
    assert [sim.wait(0.2), sim.wait(0.5), sim.wait(0), sim.wait(0)] == [0, 1, 1, 0]


def test_a_stopped_guest_is_checked_once_it_runs(sim: ObservedFleet) -> None:
    sim.report("shop", status="stopped")
    assert sim.wait(3) == 0
    sim.report("shop", status="running")
    assert sim.wait(0.5) == 1


@pytest.mark.parametrize("fails", [False, True])
def test_a_check_changes_no_list_event_or_pending_update(sim: ObservedFleet, tmp_path: Path, fails: bool) -> None:
    def seen(tx: Tx) -> list[object]:
        return [
            order_store.page(tx, "patch", [TEAM], 99, 0),
            order_store.page(tx, None, [TEAM], 99, 0, vmid=100, mode="dry-run"),
            tx.connection.execute(select(func.count()).where(events.c.topic == "fleet")).scalar(),
            package_store.pending_of(tx, "pve1", "lxc:100"),
            replace(patch_status_store.find(tx, *SHOP), body={}),
            breaker_store.get(tx, "pve1"),
        ]

    sim.publish("tool")
    sim.sees("shop")
    before = sim.database.read_now(seen)
    if fails:
        sim.found["shop"] = None
    assert sim.wait(3) == 1
    assert sim.database.read_now(seen) == before
    sim.now += timedelta(hours=25)
    assert (
        sim.database.write_now(lambda tx: retention.delete_operations(tx, Outputs(tmp_path), Settings(), sim.now)) == 1
    )


def test_a_failed_check_is_named_until_one_succeeds(sim: ObservedFleet) -> None:
    sim.found["shop"] = None
    sim.wait(3)
    assert "did not answer" in sim.database.read_now(lambda tx: target_details.unread(tx, [TEAM]))["shop"]
    assert sim.mails() == []
    sim.sees("shop")
    assert sim.shop.story is None


def test_the_note_on_a_failed_check_ends_with_the_period(sim: ObservedFleet) -> None:
    sim.found["shop"] = None
    sim.wait(3)
    sim.report("shop", status="stopped")
    sim.wait(7 * 24)
    assert sim.shop.story is None


@pytest.mark.safeguard
def test_a_regression_is_followed_only_by_orders_that_read(sim: ObservedFleet) -> None:
    sim.finds("shop", sim.symptom("shop", "libssl", signal="service"))
    for hours in (3, 12, 30):
        sim.wait(hours)
    assert sim.shop.condition.state == "regressed"
    assert [job.kind for job in sim.jobs[1:]] == ["dry-run"] * 3
    for spec in (job.order.request_as(PatchSpec) for job in sim.jobs[1:]):
        assert spec.is_only_regression_check
        assert not any([spec.remedy_until, spec.restart_services, spec.start_stopped, spec.hooks, spec.verifies])


def test_a_check_that_meets_a_backup_is_repeated_after_half_an_hour(
    sim: ObservedFleet, monkeypatch: pytest.MonkeyPatch
) -> None:
    sim.machines["shop"].prevented["dry-run"] = [("blocked", "locked")]
    with monkeypatch.context() as locked:
        locked.setattr(ObservedFleet, "finish", SimulatedFleet.finish)
        assert sim.wait(15) == 1
    assert [sim.wait(0.4), sim.wait(0.2), sim.wait(1)] == [0, 1, 0]
