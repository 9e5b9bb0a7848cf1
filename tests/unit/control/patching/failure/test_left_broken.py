"""A patch that succeeds on a broken guest says so in its result, and in the totals of its batch or rollout."""

from datetime import datetime

import pytest
from fastapi.testclient import TestClient

from tests.fakes.troubled_fleet import TroubledFleet

APPLY = {"mode": "apply"}


@pytest.fixture
def sim(fleet: TestClient, now: datetime) -> TroubledFleet:
    return TroubledFleet.behind(fleet, now, "shop", "blog")


def test_a_batch_and_its_order_name_the_guest_that_an_earlier_patch_broke(
    fleet: TestClient, sim: TroubledFleet
) -> None:
    sim.leave("shop", "needs_repair")
    key = fleet.post("/api/patch-batches", json={"order": APPLY, "all": True}).json()["id"]
    sim.run(200)
    batch = fleet.get(f"/api/patch-batches/{key}").json()
    shop, blog = batch["targets"]
    assert shop["status"] == "completed"
    assert (shop["condition"]["state"], blog["condition"]["state"]) == ("needs_repair", "works")
    assert batch["to_repair"] == ["shop"]
    assert fleet.get("/api/patch-batches").json()["items"][0]["to_repair"] == ["shop"]
    assert fleet.get(f"/api/patches/{shop['operation_id']}").json()["condition"] == shop["condition"]


def test_a_rollout_names_a_broken_guest_unless_that_broke_after_its_end(fleet: TestClient, sim: TroubledFleet) -> None:
    earlier = fleet.post("/api/rollouts", json={"policy": APPLY, "all": True}).headers["Location"]
    sim.run(200)
    sim.leave("shop", "needs_repair")
    later = fleet.post("/api/rollouts", json={"policy": APPLY, "all": True}).headers["Location"]
    sim.run(400)
    rollout = fleet.get(later).json()
    assert rollout["outcome"] == "ok"
    assert rollout["to_repair"] == ["shop"]
    assert rollout["needs_attention"] is True
    assert fleet.get(earlier).json()["to_repair"] == []
