"""The one item of a guest in the console, the API and ``status``. The agents' results are synthetic."""

import re
from dataclasses import replace
from datetime import datetime

import pytest
from fastapi.testclient import TestClient

from nanny_ops.cli.operator.fleet import status
from nanny_ops.cli.operator.patching import order
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.proxmox import guests
from nanny_ops.control.failure_details import target_details
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.guest_state import seen
from nanny_ops.control.holds import update_supply
from nanny_ops.control.orders import order_service
from nanny_ops.protocol.reboot import RebootRequest
from tests.fakes.packaged_fleet import PackagedFleet
from tests.fakes.simulated_fleet import TEAM
from tests.support import careful
from tests.support.operator_client import sign_in_as, submit
from tests.support.overview import overview_of
from tests.unit.control.activity.test_repairs import said


@pytest.fixture
def sim(fleet: TestClient, order_command: object, now: datetime, monkeypatch: pytest.MonkeyPatch) -> PackagedFleet:
    """An update of cart will break shop."""
    control = fleet.app.state.control
    control.database.write_now(lambda tx: tx.connection.execute(guests.delete()))  # their ids are needed
    made = PackagedFleet(control.database, now, {"shop": ["cart", "libssl"]})
    control.clock = lambda: made.now
    monkeypatch.setattr(status, "connect", order.connect)
    made.publish("cart", breaks=("shop",))
    made.publish("libssl")
    return made


def items(fleet: TestClient) -> list[dict[str, str]]:
    """Return the items that name shop, apart from the lists of all guests of which something is unknown."""
    found = fleet.get("/api/overview").json()["attention"]
    return [item for item in found if "shop" in str(item) and not item["url"].endswith("=unknown")]


def test_a_rollback_is_one_item_in_the_past_until_it_is_seen(sim: PackagedFleet, fleet: TestClient) -> None:
    sim.order("shop")
    (item,) = items(fleet)
    assert item["tone"] == "warn"
    assert "Failure: before the rollback: app.service has failed" in item["detail"]
    assert "held back cart 2 (shop)" in said("status --seen shop")
    assert items(fleet) == []
    assert fleet.put("/api/overview/seen/nobody").status_code == 404
    sim.publish("libssl", breaks=("shop",))
    sim.order("shop")
    assert len(items(fleet)) == 1


@pytest.mark.parametrize("end", ["newer version", "seen"])
def test_a_security_fix_that_the_admin_has_undone_needs_attention(sim: PackagedFleet, end: str) -> None:
    sim.publish("cart")
    sim.order("shop")
    sim.roll_back("shop")
    (state,) = overview_of(sim).states
    assert (state.tone, state.title) == ("warn", "shop: 1 security update held")
    assert "Held: libssl 2, after a rollback by an admin" in said("status")
    if end == "seen":
        said("status --seen shop")
    else:
        sim.publish("libssl")
        sim.order("shop")
    assert "Held: libssl 2, after a rollback by an admin" not in said("status")


def test_the_report_of_a_patch_by_hand_tells_of_the_admins_rollback(sim: PackagedFleet, console: TestClient) -> None:
    sim.publish("cart")
    key = sim.start(**careful.by_hand(["shop"], {"names": ["shop"]}, {}, reboots=False))
    sim.run(3600)
    assert "Nothing needs attention" in console.get(f"/console/reports/{key}").text
    sim.roll_back("shop")
    report = console.get(f"/console/reports/{key}").text
    assert "1 item needs attention" in report
    assert "cart 3, libssl 2 (rolled back by an admin)" in report
    assert [state.title for state in overview_of(sim).states] == ["shop: 1 security update held"]
    sim.check()
    sim.database.write_now(lambda tx: agent_store.change(tx, "pve1", last_seen=sim.now))
    listed = console.get("/console/guests").text
    assert [f">{words}<" in listed for words in ("rolled back", "1 held", "1 other")] == [True, True, False]


def test_an_admins_rollback_shows_the_discarded_period(sim: PackagedFleet, fleet: TestClient) -> None:
    sim.publish("cart")
    sim.order("shop", exclude=["libssl"])
    (snapshot,) = fleet.get("/api/snapshots").json()["items"]
    assert "since the snapshot are undone: cart." in fleet.get(f"/api/snapshots/{snapshot['id']}/rollback").text
    sim.roll_back("shop")
    (item,) = [one for one in fleet.get("/api/overview").json()["handled"] if "shop" in one["title"]]
    assert item["title"] == "shop: rolled back by an admin"
    period = re.search(r"Data loss: changes made (.+?) were discarded", item["detail"])[1]
    assert "Installed" not in item["detail"]
    assert period in fleet.get(f"/api/orders/{item['url'].rpartition('/')[2]}").json()["reason"]
    sim.run(8 * 86400)
    assert not overview_of(sim).states


def test_an_admins_rollback_is_no_part_of_an_earlier_failure(sim: PackagedFleet, fleet: TestClient) -> None:
    def causes() -> list[str]:
        place = TargetId("c", f"lxc:{sim.machines['shop'].vmid}")
        return list(
            sim.database.read_now(lambda tx: target_details.at(tx, TEAM, place)).story.as_record().values("cause")
        )

    sim.without_downgrades().order("shop")
    before = causes()
    sim.guests["shop"].kept.clear()
    sim.order("shop")
    sim.roll_back("shop")
    assert "cart 2" in before[0]
    assert causes() == before
    (state,) = overview_of(sim).states
    assert state.title == "shop: 1 security update held"
    losses = state.record.values("data_loss")
    assert [one.endswith("(earlier rollback, after a failed patch)") for one in losses] == [True, False]


def test_the_cves_count_a_version_as_held_after_its_failure(sim: PackagedFleet) -> None:
    def held() -> list[str]:
        def read(tx: Tx) -> list[str]:
            kept = patch_status_store.find(tx, "c", f"lxc:{sim.machines['shop'].vmid}")
            return sorted(update_supply.held(tx, kept, ["cart", "libssl"], sim.now))

        return sim.database.read_now(read)

    sim.check()
    assert held() == []
    sim.order("shop")
    sim.check()
    assert "cart" in held()


def test_a_reboot_ends_the_need_for_it(sim: PackagedFleet, fleet: TestClient) -> None:
    def is_required() -> bool:
        return fleet.get("/api/upkeep", params={"restart": "true"}).json()["total"] > 0

    machine = sim.machines["shop"]
    sim.check()
    found = sim.database.read_now(lambda tx: patch_status_store.find(tx, "c", f"lxc:{machine.vmid}"))
    sim.database.write_now(lambda tx: patch_status_store.put(tx, replace(found, body={"reboot_required": True})))
    assert is_required()
    sim.call(order_service.place, "reboot", RebootRequest(agent_id=machine.node, vmid=machine.vmid), "")
    sim.run(600)
    assert not is_required()


def test_the_list_of_guests_shows_a_rollback_after_a_dry_run(sim: PackagedFleet, console: TestClient) -> None:
    sim.order("shop")
    sim.start(all=False, select={"names": ["shop"]}, policy={"mode": "dry-run"})
    sim.run(300)
    assert ">rolled back<" in console.get("/console/guests").text


@pytest.mark.safeguard
def test_seen_lifts_neither_the_need_of_a_repair_nor_a_hold(sim: PackagedFleet, fleet: TestClient) -> None:
    sim.guests["shop"].has_snapshots = False
    sim.order("shop")
    before = sim.history("shop")
    assert [item["tone"] for item in items(fleet)] == ["bad"]
    assert "to repair shop" in said("status --seen shop")
    assert items(fleet) == []
    assert sim.history("shop") == before


def test_the_button_needs_an_operator_and_marks_no_later_failure(sim: PackagedFleet, fleet: TestClient) -> None:
    def form() -> dict[str, str]:
        (state,) = overview_of(sim).states
        return {"machine": state.machine.id, "version": seen.version([state])}

    sim.order("shop")
    stale = form()
    sim.publish("libssl", breaks=("shop",))
    sim.order("shop")
    operator = sign_in_as(fleet, "operator")
    assert form()["version"] in operator.get("/console").text
    assert submit(sign_in_as(fleet, "viewer"), "/console", "/console/seen", **form()).status_code == 403
    assert submit(operator, "/console", "/console/seen", **stale).status_code == 409
    assert "shop: rolled back" not in submit(operator, "/console", "/console/seen", **form()).text
