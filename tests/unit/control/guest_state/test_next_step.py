"""Report, mail, ``status`` and console advise the same step, and none that is done already."""

from datetime import datetime

import pytest
from fastapi.testclient import TestClient

from nanny_ops.cli.operator.fleet import status
from nanny_ops.cli.operator.patching import order
from nanny_ops.control.failure_details import target_details
from nanny_ops.control.failures import failure_history
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.fleet.store.patch_status_store import PatchStatus
from nanny_ops.control.fleet.target_id import TargetId
from tests.fakes.simulated_fleet import TEAM
from tests.fakes.troubled_fleet import LOG_LINE, TroubledFleet
from tests.unit.control.activity.test_repairs import said

SHOP = TargetId("c", "lxc:100")


@pytest.fixture
def sim(fleet: TestClient, order_command: object, now: datetime, monkeypatch: pytest.MonkeyPatch) -> TroubledFleet:
    monkeypatch.setattr(status, "connect", order.connect)
    return TroubledFleet.behind(fleet, now, "shop")


def test_the_way_back_is_offered_until_it_is_taken(sim: TroubledFleet, console: TestClient) -> None:
    sim.leave("shop", "needs_repair")
    ((key, today),) = sim.database.read_now(lambda tx: target_details.by_id(tx, [TEAM])).items()
    pages = (f"/console/guests/{key}", f"/console/orders/{today.story.order_id}")
    assert [one for one in today.story.as_record().values("action") if one not in said("status")] == []
    assert "or roll back with" in said("status")
    for page in pages:
        assert LOG_LINE in console.get(page).text
        assert "or roll back with" in console.get(page).text
    sim.roll_back("shop")
    for text in (said("status"), *(console.get(page).text for page in pages)):
        assert "roll back with" not in text
        assert "rolled back after the patch; no health check has run since" in text
    sim.database.write_now(lambda tx: failure_history.accept_failure(tx, SHOP, sim.now))
    assert target_details.MENDED in console.get(pages[1]).text


def test_status_neither_asks_to_hold_a_held_version_nor_counts_a_rollback_as_failed(sim: TroubledFleet) -> None:
    sim.leave("shop", "works")
    text = said("status")
    assert "hold the update that" not in text
    assert "hold proposals" not in text
    assert "orders in 24 h 1 completed, 1 rolled back" in text


def test_status_names_the_guest_that_needs_a_reboot(sim: TroubledFleet) -> None:
    status = PatchStatus(scope="c", target="lxc:100", team_id=TEAM, body={"reboot_required": True})
    sim.database.write_now(lambda tx: patch_status_store.put(tx, status))
    assert "Reboot shop." in said("status")
