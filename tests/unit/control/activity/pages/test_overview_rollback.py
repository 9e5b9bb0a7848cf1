"""The overview after a rollback."""

from datetime import datetime, timedelta

import pytest
from fastapi.testclient import TestClient
from sqlalchemy import select, update

from nanny_ops.control.db.tables.core import operations
from nanny_ops.control.db.tables.proxmox import guests, snapshots
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.snapshots.snapshot_update import remember_kept_states
from nanny_ops.protocol.kept_state import KeptState
from nanny_ops.protocol.text.clock import stamp
from tests.fakes.packaged_fleet import PackagedFleet
from tests.support.overview import overview_of


@pytest.fixture
def sim(fleet: TestClient, now: datetime) -> PackagedFleet:
    """An update of cart will break shop."""
    control = fleet.app.state.control
    control.database.write_now(lambda tx: tx.connection.execute(guests.delete()))  # their ids are needed
    made = PackagedFleet(control.database, now, {"shop": ["cart", "libssl"]})
    control.clock = lambda: made.now
    made.publish("cart", breaks=("shop",))
    made.publish("libssl")
    made.guests["shop"].discards = 55
    return made


def section(console: TestClient, name: str) -> str:
    return console.get("/console").text.partition(f'id="{name}"')[2].partition("</section>")[0]


def test_discarded_data_has_its_own_card_when_the_guest_needs_no_repair(
    sim: PackagedFleet, console: TestClient
) -> None:
    sim.schedule()
    sim.check()
    sim.run(6 * 3600)
    assert "were discarded" in section(console, "data-loss")
    assert "were discarded" not in section(console, "handled") + section(console, "attention")


def patch_again(sim: PackagedFleet) -> None:
    sim.publish("libssl")
    sim.order("shop")
    assert sim.guests["shop"].has["libssl"] == sim.newest["libssl"]


def losses(sim: PackagedFleet) -> list[str]:
    return [value for state in overview_of(sim).states for value in state.record.values("data_loss")]


def test_a_loss_without_a_kept_state_is_shown_for_seven_days(sim: PackagedFleet, console: TestClient) -> None:
    began = sim.now
    sim.schedule()
    sim.check()
    sim.run(6 * 3600)
    lost = losses(sim)
    sim.publish("cart")
    patch_again(sim)
    assert losses(sim) == lost
    assert "were discarded" in section(console, "data-loss")
    sim.now = began + timedelta(days=7)
    assert losses(sim) == lost
    sim.now += timedelta(hours=6)
    assert losses(sim) == []


def test_discarded_data_is_shown_until_its_kept_state_is_removed(sim: PackagedFleet) -> None:
    sim.order("shop")
    lost, write = losses(sim), sim.database.write_now
    (patch,) = write(lambda tx: tx.connection.scalars(select(operations.c.id).filter_by(outcome="rolled_back")).all())
    state = KeptState(name="nanny-kept-1", method="snapshot", before="rollback", made_at=stamp(sim.now))
    write(lambda tx: remember_kept_states(tx, order_store.find(tx, patch), [state], sim.now))
    sim.publish("cart")
    patch_again(sim)
    sim.now += timedelta(days=89)
    assert losses(sim) == lost != []
    (shown,) = overview_of(sim).states
    assert "snapshot prune --guest shop --keep 0" in " ".join(shown.record.values("note"))
    write(lambda tx: tx.connection.execute(update(snapshots).values(state="removed")))
    assert losses(sim) == []


@pytest.mark.parametrize("is_seen_first", [True, False])
def test_the_data_loss_of_a_single_patch_stays_until_it_is_marked_as_seen(
    sim: PackagedFleet, fleet: TestClient, is_seen_first: bool
) -> None:
    sim.order("shop")
    (lost,) = losses(sim)
    if not is_seen_first:
        patch_again(sim)
        assert losses(sim) == [lost]
    fleet.put("/api/overview/seen/shop").raise_for_status()
    patch_again(sim)
    assert losses(sim) == []
