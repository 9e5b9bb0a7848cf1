"""Which versions a patch is told to pin, and what the list and the report make of the pins that were seen."""

from datetime import datetime

import pytest

from nanny_ops.control.db.database import Database
from nanny_ops.control.fleet.store.patch_status_store import PatchStatus
from nanny_ops.control.holds import hold_admin, pinning, unheld_pins
from nanny_ops.control.holds.store import pin_store
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.control.patching.kind import KIND
from nanny_ops.control.schedules import hold_list
from nanny_ops.protocol.hold import ExceptionRequest
from tests.fakes.packaged_fleet import PackagedFleet
from tests.fakes.simulated_fleet import PERSON, TEAM


@pytest.fixture
def sim(database: Database, now: datetime) -> PackagedFleet:
    made = PackagedFleet(database, now, {name: ["libssl", "cart"] for name in ("shop", "wiki")})
    made.publish("libssl")
    made.publish("cart", breaks=("shop", "wiki"))
    made.schedule()
    return made


def unheld(sim: PackagedFleet) -> dict[str, list[str]]:
    found = sim.database.read_now(lambda tx: unheld_pins.unheld_pins_of_teams(tx, [TEAM]))
    return {one.target.name: one.packages for one in found}


def binds(sim: PackagedFleet) -> str:
    key = sim.suspects()["cart"].id
    return sim.database.read_now(lambda tx: hold_list.get(tx, PERSON, key, sim.now)).binds


def test_only_the_guilty_version_stays_pinned_and_only_until_its_release(sim: PackagedFleet) -> None:
    assert "can still install" not in sim.night()
    assert [guest.pins for guest in sim.guests.values()] == [["cart=2"], ["cart=2"]]
    assert binds(sim) == "the system too"
    records = [KIND.to_record(job.order) for job in sim.jobs if job.order.kind == "patch"]
    assert {(one.mode, one.pins is None) for one in records} == {("apply", False), ("dry-run", True)}

    sim.call(hold_list.release, sim.suspects()["cart"].id)
    assert unheld(sim) == {"shop": ["cart"], "wiki": ["cart"]}
    sim.order("wiki")
    assert KIND.to_record(sim.jobs[-1].order).pins == []


@pytest.mark.parametrize("name", ["shop", "wiki"])
def test_a_pin_that_was_ordered_but_not_seen_is_not_claimed(sim: PackagedFleet, name: str) -> None:
    sim.guests[name].takes_pins = False
    assert "can still install" in sim.night()
    assert binds(sim) == f"the system too, but only nanny-ops on {name}"


@pytest.mark.parametrize(
    ("wanted", "seen", "ordered", "is_due"),
    [
        (["a=2"], [], None, True),
        ([], ["a=2"], ["a=2"], True),
        (["a=2"], ["a=2"], None, False),
        (["a=2"], [], ["a=2"], False),  # its node refuses, and no backup is made for that in each run
        (None, ["a=2"], None, False),
    ],
)
def test_pins_are_worth_one_patch(
    wanted: list[str] | None, seen: list[str], ordered: list[str] | None, is_due: bool
) -> None:
    status = PatchStatus("c", "lxc:100", TEAM, body={pin_store.PINS_KEY: {"seen": seen, "ordered": ordered}})
    assert pinning.are_due(status, PatchSpec(mode="apply", pins=wanted)) == is_due


def test_the_innocent_updates_of_a_lone_patch_are_named_until_the_next(sim: PackagedFleet) -> None:
    sim.order("shop")
    assert (list(sim.suspects()), unheld(sim)) == (["cart"], {"shop": ["libssl"]})
    sim.order("shop")
    assert (sim.guests["shop"].pins, unheld(sim)) == (["cart=2"], {})


def test_the_advised_patch_ends_a_pin_under_a_users_hold_too(sim: PackagedFleet) -> None:
    sim.order("shop")
    sim.call(hold_admin.add, ExceptionRequest(package="lib*", reason="Not yet."))
    assert unheld(sim) == {"shop": ["libssl"]}
    sim.order("shop")
    assert (sim.guests["shop"].pins, unheld(sim)) == (["cart=2"], {})
