"""A patch that succeeds on a broken guest says so in its result, and in the totals of its rollout."""

from datetime import datetime

import pytest
from fastapi.testclient import TestClient
from typer.testing import CliRunner

from nanny_ops.cli.operator.patching import patch
from nanny_ops.control.failures import failure_history
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.schedules import hold_list
from tests.fakes.simulated_fleet import TEAM
from tests.fakes.troubled_fleet import TroubledFleet
from tests.support.bare import bare
from tests.unit.control.admin.test_left_behind import client_of

APPLY = {"mode": "apply"}


@pytest.fixture
def sim(fleet: TestClient, now: datetime) -> TroubledFleet:
    return TroubledFleet.behind(fleet, now, "shop", "blog")


def test_a_patch_by_hand_and_its_order_name_the_guest_that_an_earlier_patch_broke(
    fleet: TestClient, sim: TroubledFleet
) -> None:
    sim.leave("shop", "needs_repair")
    path = fleet.post("/api/rollouts", json=bare({"policy": APPLY, "all": True, "by_hand": True})).headers["Location"]
    sim.run(400)
    targets = {target["name"]: target for target in fleet.get(f"{path}/targets").json()["items"]}
    shop, blog = targets["shop"], targets["blog"]
    assert shop["state"] == "succeeded"
    assert (shop["condition"]["state"], blog["condition"]["state"]) == ("needs_repair", "works")
    assert fleet.get("/api/rollouts").json()["items"][0]["to_repair"] == ["shop"]
    assert fleet.get(f"/api/patches/{shop['orders']['patch']}").json()["condition"] == shop["condition"]


def test_a_rollout_names_a_broken_guest_unless_that_broke_after_its_end(fleet: TestClient, sim: TroubledFleet) -> None:
    earlier = fleet.post("/api/rollouts", json=bare({"policy": APPLY, "all": True})).headers["Location"]
    sim.run(200)
    sim.leave("shop", "needs_repair")
    later = fleet.post("/api/rollouts", json=bare({"policy": APPLY, "all": True})).headers["Location"]
    sim.run(400)
    rollout = fleet.get(later).json()
    assert rollout["outcome"] == "ok"
    assert rollout["to_repair"] == ["shop"]
    assert rollout["reason"].endswith(" In need of repair: shop.")
    assert rollout["needs_attention"] is True
    assert fleet.get(earlier).json()["to_repair"] == []


def test_lists_mark_only_the_good_patch_since_the_failure(
    sim: TroubledFleet, console: TestClient, fleet: TestClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    sim.order("shop")
    sim.leave("shop", "needs_repair")
    sim.order("shop")
    assert console.get("/console/orders").text.count("needs repair") == 1
    monkeypatch.setattr(patch, "connect", lambda: client_of(fleet))
    assert "needs repair" not in CliRunner().invoke(patch.app, ["list"], catch_exceptions=False).stdout
    monkeypatch.setattr(patch, "is_window", lambda: True)
    assert CliRunner().invoke(patch.app, ["list"], catch_exceptions=False).stdout.count("needs repair") == 1


def test_the_page_of_an_earlier_rollback_says_that_the_guest_is_broken_now(
    sim: TroubledFleet, console: TestClient
) -> None:
    sim.leave("shop", "works")
    key = sim.history("shop").order_id
    sim.leave("shop", "needs_repair")
    sim.order("shop")
    assert "current health status: needs repair" in console.get(f"/console/orders/{key}").text


def test_the_report_of_a_run_without_a_schedule_names_none(fleet: TestClient, sim: TroubledFleet) -> None:
    sim.next_state = "needs_repair"
    sim.publish("shop-app", breaks=("shop",))
    key = fleet.post("/api/rollouts", json={"policy": APPLY, "all": True, "after_failure": "continue"}).json()["id"]
    sim.run(600)
    report = fleet.get(f"/api/reports/{key}").text
    assert "later runs skip this system until it is repaired" in report
    assert "the schedule" not in report


@pytest.mark.parametrize(("state", "is_pending"), [("works", True), ("needs_repair", False)])
def test_the_list_of_updates_names_no_installed_suspect(sim: TroubledFleet, state: str, is_pending: bool) -> None:
    sim.leave("shop", state)
    assert sim.suspects()["shop-app"].targets
    sentences = sim.database.read_now(lambda tx: hold_list.sentences(tx, [TEAM], sim.now))
    assert any("shop-app" in text for text in sentences.values()) is is_pending


def test_a_report_does_not_say_that_a_guest_with_an_older_loss_runs(fleet: TestClient, sim: TroubledFleet) -> None:
    sim.leave("shop", "needs_repair")
    first = sim.history("shop").order_id
    sim.database.write_now(lambda tx: failure_history.acquit(tx, TargetId("c", "lxc:100"), first, ""))
    sim.guests["shop"].is_healthy = True  # the next patch finds a service that it can break
    sim.publish("shop-app", breaks=("shop",))
    request = {"policy": APPLY, "all": True, "after_failure": "continue"}
    key = fleet.post("/api/rollouts", json=request).json()["id"]
    sim.run(600)
    report = fleet.get(f"/api/reports/{key}").text
    assert "Failure: before the rollback" in report
    assert "rolled back after a failed update, needs repair" in report
    assert "Status: healthy" not in report
    (item,) = fleet.get(f"/api/reports/{key}").json()["summary"][0]["items"]
    fields = {one["name"]: one["values"] for one in item["record"]["fields"]}
    assert fields["status"][1:] == ["not repaired since an earlier run: app.service has failed"]
    assert [len(fields[name]) for name in ("failure", "cause", "data_loss")] == [1, 1, 1]
