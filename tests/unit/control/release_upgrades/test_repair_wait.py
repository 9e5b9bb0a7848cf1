"""An upgrade that waits for a repair, as the control plane shows it and passes a decision on."""

from datetime import datetime, timedelta
from typing import Any

import pytest
from fastapi.testclient import TestClient

from nanny_ops.cli.operator.patching import patch_view
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.gate.availability import Availability
from nanny_ops.control.gate.patch_gate import PatchGate
from nanny_ops.control.gate.rules import Answer, Obstacle, Way
from nanny_ops.control.notifications import event_text, rule
from nanny_ops.control.orders import capacity as order_capacity
from nanny_ops.control.orders import leases
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.patching import kind as patch_kind
from nanny_ops.protocol.release_upgrade import REPAIRS
from nanny_ops.protocol.text.clock import EPOCH
from tests.support.operator_client import sign_in_as
from tests.unit.control.cluster_site import TEAM
from tests.unit.control.release_upgrades.site import FAILURE, WEB1, change, finish, place, report_wait, row

FOUR_HOURS = {"wait_for_repair_seconds": 4 * 3600}


@pytest.fixture
def waiting(fleet: TestClient, now: datetime) -> str:
    order_id = place(fleet, **FOUR_HOURS)
    assert report_wait(fleet, order_id, now)["repair_decision"] is None
    return order_id


def events(fleet: TestClient) -> list[dict[str, Any]]:
    return list(fleet.get("/api/proxmox/events?kind=patch.waiting").json()["items"])


def shown(fleet: TestClient, order_id: str, now: datetime) -> dict[str, Any]:
    """Return the fields of 'patch show'."""
    order = change(fleet, lambda tx: patch_kind.KIND.to_detail(tx, order_store.find(tx, order_id), now))
    return patch_view.summary(order)


def test_the_order_the_console_and_a_message_say_what_failed_and_what_to_do(
    fleet: TestClient, waiting: str, now: datetime
) -> None:
    fields = shown(fleet, waiting, now)
    assert fields["failure"] == FAILURE
    assert "release-upgrade continue 100" in fields["what to do"]
    (event,) = events(fleet)
    text = change(fleet, lambda tx: event_text.describe(tx, TEAM, event))
    assert text.title == "web1 on pve1: upgrade to Debian 13 failed, and waits for a repair"
    assert (rule.severity(event), text.path) == ("failure", f"/console/orders/{waiting}")
    assert f"Failure:    {FAILURE}" in text.lines
    assert "release-upgrade rollback web1" in " ".join(text.lines)
    for role in ("operator", "viewer"):
        page = sign_in_as(fleet, role).get(f"/console/orders/{waiting}").text
        assert "&lt;b&gt;mail_location" in page
        assert (f"/console/orders/{waiting}/continue" in page) == (role == "operator")


def test_the_overview_and_the_readiness_show_the_wait_until_it_is_decided(
    fleet: TestClient, waiting: str, now: datetime
) -> None:
    title, until = "Release upgrade of web1 waits for a repair", f"{now + timedelta(hours=4):%Y-%m-%d %H:%M} UTC"
    assert title in fleet.get("/api/overview").text
    assert row(fleet)["summary"] == f"The upgrade failed, and is waiting for a repair until {until}."
    assert "release-upgrade continue 100" in row(fleet)["obstacle"]
    fleet.post(f"/api/patches/{waiting}/continue")
    assert title not in fleet.get("/api/overview").text
    assert row(fleet)["obstacle"] == ""


@pytest.mark.usefixtures("waiting")
@pytest.mark.parametrize(("path", "fields"), [("release-upgrades", {}), ("orders", {"kind": "readiness"})])
def test_another_upgrade_or_a_check_is_refused_with_the_way_on(
    fleet: TestClient, path: str, fields: dict[str, str]
) -> None:
    answer = fleet.post(f"/api/{path}", json=WEB1 | fields)
    assert answer.status_code == 409, answer.text
    assert "release-upgrade continue 100" in answer.text, answer.text


@pytest.mark.parametrize("action", ["continue", "rollback"])
def test_a_decision_reaches_the_agent_and_ends_that_wait_only(
    fleet: TestClient, waiting: str, now: datetime, action: str
) -> None:
    assert fleet.post(f"/api/patches/{waiting}/{action}").json()["repair_wait"] is None
    assert report_wait(fleet, waiting, now)["repair_decision"] == {"number": 1, "action": action}
    assert fleet.post(f"/api/patches/{waiting}/continue").status_code == 409
    report_wait(fleet, waiting, now, 2)
    assert (fleet.get(f"/api/patches/{waiting}").json()["repair_wait"]["number"], len(events(fleet))) == (2, 2)


def test_a_restarted_agent_causes_no_second_message(fleet: TestClient, waiting: str, now: datetime) -> None:
    report_wait(fleet, waiting, now, None)
    assert fleet.post(f"/api/patches/{waiting}/continue").status_code == 409
    report_wait(fleet, waiting, now)
    assert (fleet.post(f"/api/patches/{waiting}/continue").status_code, len(events(fleet))) == (200, 1)


def test_it_outlasts_its_time_limit_and_takes_no_decision_after_its_end(
    fleet: TestClient, waiting: str, now: datetime
) -> None:
    later = now + timedelta(hours=6)
    assert change(fleet, lambda tx: leases.sweep(tx, later)) == []
    report_wait(fleet, waiting, now - timedelta(hours=4), 2)
    assert "the node rolls the guest back" in fleet.post(f"/api/patches/{waiting}/continue").text


def test_no_decision_is_taken_that_a_silent_agent_would_not_hear(
    fleet: TestClient, waiting: str, now: datetime
) -> None:
    change(fleet, lambda tx: leases.mark_expired(tx, now + timedelta(minutes=5)))
    assert "does not respond" in fleet.post(f"/api/patches/{waiting}/continue").text
    report_wait(fleet, waiting, now)
    assert fleet.post(f"/api/patches/{waiting}/continue").status_code == 200


def test_an_upgrade_has_the_time_for_its_download_and_its_installation(fleet: TestClient, now: datetime) -> None:
    report_wait(fleet, order_id := place(fleet, **FOUR_HOURS), now, None)
    assert change(fleet, lambda tx: leases.sweep(tx, now + timedelta(hours=8))) == []
    assert [order.id for order in change(fleet, lambda tx: leases.sweep(tx, now + timedelta(hours=10)))] == [order_id]


def test_it_holds_its_guest_but_no_slot_of_its_node(fleet: TestClient, waiting: str, now: datetime) -> None:
    same = fleet.post("/api/patches", json=WEB1 | {"mode": "apply"}).json()["id"]
    host = fleet.post("/api/patches", json={"agent_id": "a1", "mode": "apply"}).json()["id"]
    assert fleet.post(f"/api/operations/{same}/ack", json={"state": "running", "claim": "d"}).status_code == 423

    def must_wait(tx: Any) -> bool:
        bounds = order_capacity.Bounds(node=1)
        return order_capacity.wait(tx, order_store.find(tx, host), bounds, now, EPOCH) is not None

    assert not change(fleet, must_wait)
    fleet.post(f"/api/patches/{waiting}/continue")
    assert change(fleet, must_wait)


@pytest.mark.parametrize("way", ["unattended", "named"])
def test_a_rollout_leaves_the_guest_out_instead_of_waiting_for_it(
    fleet: TestClient, waiting: str, now: datetime, way: Way
) -> None:
    def obstacle(tx: Any) -> Obstacle | None:
        found = Availability(tx, TEAM, [], now)
        return PatchGate(found, way).obstacle(found.find(TargetId("c1", "lxc:100")), "patch")

    assert change(fleet, obstacle) == Obstacle(Answer.LEAVE_OUT, "The release upgrade of web1 is waiting for a repair.")


def test_an_older_snapshot_is_not_taken_for_that_of_the_upgrade(fleet: TestClient, now: datetime) -> None:
    finish(fleet, place(fleet), now)
    report_wait(fleet, place(fleet, **FOUR_HOURS), now)
    answer = fleet.post("/api/orders", json={"kind": "rollback", "snapshot": "nanny-1", **WEB1})
    assert answer.status_code == 409, answer.text
    assert "release-upgrade rollback 100" in answer.text, answer.text


def test_patch_show_does_not_advise_itself(fleet: TestClient, now: datetime) -> None:
    finish(fleet, order_id := place(fleet), now)
    fields = shown(fleet, order_id, now)
    assert "postgresql" in fields["verdict"]
    assert fields["what to do"] == ""


@pytest.mark.parametrize(
    "fields", [{"rollback": "never"}, {"overrides": ["no-snapshot"]}, {"wait_for_repair_seconds": 49 * 3600}]
)
def test_a_wait_needs_a_rollback_and_an_end(fleet: TestClient, fields: dict[str, Any]) -> None:
    answer = fleet.post("/api/release-upgrades", json=WEB1 | FOUR_HOURS | fields)
    assert answer.status_code == 422
    assert "wait_for_repair_seconds" in answer.text


@pytest.mark.parametrize(
    ("outcome", "step", "on_page"),
    [
        ("rolled_back", "--wait-for-repair", "--wait-for-repair"),
        ("rehearsal_failed", REPAIRS, REPAIRS),
        ("not_rebooted", "'nanny-ops reboot 100'", "“Reboot”"),
        ("unhealthy", "'nanny-ops snapshot rollback nanny-1'", "“Roll back”"),
    ],
)
def test_the_remedy_of_a_failed_upgrade_names_a_step_that_it_has(
    fleet: TestClient, now: datetime, outcome: str, step: str, on_page: str
) -> None:
    finish(fleet, order_id := place(fleet), now, outcome)
    remedy = shown(fleet, order_id, now)["what to do"]
    assert step in remedy, remedy
    assert "--force" not in remedy, remedy
    assert "patch show" not in remedy, remedy
    page = sign_in_as(fleet, "viewer").get(f"/console/orders/{order_id}").text
    assert on_page in page
