"""The overview after a rollback."""

from datetime import datetime

import pytest
from fastapi.testclient import TestClient

from nanny_ops.control.db.tables.proxmox import guests
from tests.fakes.packaged_fleet import PackagedFleet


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
    sim.schedule(searches=True)
    sim.check()
    sim.run(6 * 3600)
    assert "were discarded" in section(console, "data-loss")
    assert "were discarded" not in section(console, "handled") + section(console, "attention")
