"""The condition and the story of a guest, as its REST record has them."""

from dataclasses import replace
from datetime import datetime

import msgspec
import pytest
from fastapi.testclient import TestClient

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.proxmox import guests, snapshots
from nanny_ops.control.failure_details import target_details
from nanny_ops.control.failures.store.failure_history_store import FAILURE_HISTORY_KEY
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.protocol import record_text
from nanny_ops.protocol.condition import WORDS, Condition
from nanny_ops.protocol.views.fleet import GuestRow
from tests.fakes.simulated_fleet import TEAM
from tests.fakes.troubled_fleet import LOG_LINE, TroubledFleet
from tests.unit.control.cost import cost_of


@pytest.fixture
def sim(fleet: TestClient, now: datetime) -> TroubledFleet:
    return TroubledFleet.behind(fleet, now, "shop", "blog", "wiki")


def record(fleet: TestClient, name: str = "shop") -> GuestRow:
    (row,) = fleet.get(f"/api/proxmox/guests?name={name}").json()["items"]
    return msgspec.convert(row, GuestRow)


@pytest.mark.parametrize("state", WORDS)
def test_only_a_guest_that_needs_attention_has_a_next_step(sim: TroubledFleet, fleet: TestClient, state: str) -> None:
    began = sim.now
    sim.leave("shop", state)
    shop, blog = record(fleet), record(fleet, "blog")
    assert shop.condition.state == state
    assert began < datetime.fromisoformat(shop.condition.since) < sim.now
    assert bool(shop.story.next_step) == (state != "works")
    assert fleet.get(f"/api/proxmox/guests/{shop.id}").json()["story"] == msgspec.to_builtins(shop.story)
    assert (blog.condition, blog.story) == (Condition(state="works"), None)


def test_the_story_of_a_rollback_ends_with_a_newer_version(sim: TroubledFleet, fleet: TestClient) -> None:
    sim.leave("shop", "works")
    told = record(fleet).story
    assert record_text.labelled(told.as_record())[1] == "Failure: before the rollback: app.service has failed"
    assert told.log_line == LOG_LINE
    assert "shop-app 2" in told.cause
    assert told.held_names() == "shop-app 2"
    assert "were discarded" in told.lost_data
    sim.publish("shop-app")
    sim.order("shop")
    assert record(fleet).story is None


@pytest.mark.parametrize("end", ["used", "used in Proxmox VE", "removed"])
def test_the_next_step_names_a_snapshot_only_while_that_helps(sim: TroubledFleet, fleet: TestClient, end: str) -> None:
    sim.leave("shop", "needs_repair")
    (snapshot,) = sim.guests["shop"].kept
    told = record(fleet).story
    assert told.way_back == f"nanny-ops snapshot rollback {snapshot}"
    assert told.way_back in told.next_step
    if end == "used":
        sim.roll_back("shop")
    elif end == "used in Proxmox VE":
        body = {"last_tasks": {"rolled_back_at": int(sim.now.timestamp())}}
        sim.database.write_now(lambda tx: tx.connection.execute(guests.update().values(body=body)))
    else:
        sim.database.write_now(lambda tx: tx.connection.execute(snapshots.update().values(state="removed")))
    told = record(fleet).story
    assert told.way_back == ""
    assert "snapshot" not in told.next_step


def test_a_second_failure_does_not_move_the_beginning_of_a_condition(sim: TroubledFleet, fleet: TestClient) -> None:
    sim.leave("shop", "unknown")
    since = record(fleet).condition.since
    sim.leave("shop", "needs_repair")
    assert record(fleet).condition == Condition(state="needs_repair", since=since)


def test_a_damage_that_an_earlier_release_has_stored_has_a_story(sim: TroubledFleet, fleet: TestClient) -> None:
    def drop_newer_fields(tx: Tx) -> None:
        status = patch_status_store.find(tx, "c", "lxc:100")
        history = {
            key: value for key, value in status.body[FAILURE_HISTORY_KEY].items() if key not in {"harm", "restored_at"}
        }
        history["damage"] = {key: value for key, value in history["damage"].items() if key not in {"verdict", "since"}}
        patch_status_store.put(tx, replace(status, body=status.body | {FAILURE_HISTORY_KEY: history}))

    sim.leave("shop", "needs_repair")
    before = record(fleet)
    sim.database.write_now(drop_newer_fields)
    after = record(fleet)
    assert after.condition == before.condition
    assert LOG_LINE in after.story.symptom
    assert after.story.way_back == before.story.way_back


def test_more_broken_guests_cost_no_more_queries(sim: TroubledFleet) -> None:
    def queries() -> int:
        return cost_of(sim.database, lambda tx: target_details.by_id(tx, [TEAM])).queries

    sim.leave("shop", "needs_repair")
    before = queries()
    sim.leave("blog", "needs_repair")
    sim.leave("wiki", "works")
    assert queries() == before


def test_all_views_show_the_hold_of_a_broken_guest(sim: TroubledFleet, fleet: TestClient, console: TestClient) -> None:
    sim.leave("shop", "needs_repair")
    shop = record(fleet)
    assert shop.story.held_names() == "shop-app 2"
    (hold,) = fleet.get("/api/package-exceptions?suspects=true").json()["items"]
    assert hold["applies_to"] == "shop"
    assert fleet.get("/api/overview").json()["held"] == {"shop-app 2": ["shop"]}
    assert "No package is held" not in console.get(f"/console/guests/{shop.id}").text
    sim.roll_back("shop")
    sim.order("shop")
    assert sim.pending() == {"shop": ["shop-app"]}


@pytest.mark.parametrize("state", ["works", "needs_repair"])
def test_a_replaced_version_is_not_listed_as_held(sim: TroubledFleet, fleet: TestClient, state: str) -> None:
    sim.leave("shop", "works")
    sim.leave("shop", state)
    assert record(fleet).story.held_names() == "shop-app 3"
    assert fleet.get("/api/overview").json()["held"] == {"shop-app 3": ["shop"]}
