"""A request names its guest by name or VMID alone."""

from typing import Any

import pytest
from fastapi.testclient import TestClient

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.fleet.store import inventory_store
from nanny_ops.control.http import named_guest
from nanny_ops.errors import NotFound
from tests.unit.control import cluster_site

ORDERS = {
    "patches": {"mode": "dry-run"},
    "reboots": {},
    "orders": {"kind": "patch", "mode": "dry-run"},
    "investigations": {"issue": "the export fails"},
}


def test_an_order_goes_to_the_agent_on_the_node_of_its_guest(fleet: TestClient) -> None:
    for route, body in ORDERS.items():
        for name in ({"guest": "web2"}, {"guest": 101}, {"guest": "guest-101"}, {"vmid": "lxc-101"}):
            placed = fleet.post(f"/api/{route}", json=body | name)
            assert placed.status_code == 201, (route, name, placed.text)
            order = fleet.post(f"/api/orders/{placed.json()['id']}/cancel").json()
            assert (order["agent_id"], order["target"]) == ("a2", "lxc:101")
    by_ids = fleet.post("/api/downgrades/plan", json={"agent_id": "a2", "vmid": 101}).raise_for_status()
    assert fleet.post("/api/downgrades/plan", json={"guest": "web2"}).json() == by_ids.json()
    hold = fleet.post("/api/package-exceptions", json={"package": "vim", "reason": "x", "guest": "web2"}).json()
    assert (hold["scope"], hold["guest_id"]) == ("guest", "guest-101")
    reboot = {"method": "POST", "path": "/api/reboots", "body": {"guest": "web2"}}
    assert fleet.post("/api/losses", json=reboot).json()["losses"][0]["names"] == ["web2"]


def test_a_wrong_name_never_means_a_host_or_all_guests(fleet: TestClient) -> None:
    for path in named_guest.REPLACED:
        assert "no guest 'pve1'" in fleet.post(path, json={"guest": "pve1"}).text, path
    words: list[Any] = ["", None, True, 0, [], "web", "old", "guest-103", "vm-100", "a\0", 10**30]
    wrong = [*({"guest": word} for word in words), {"guest": "", "agent_id": "a1"}, {"guest": "web1", "vmid": 101}]
    for body in wrong:
        for route in ("reboots", "prunes"):
            assert fleet.post(f"/api/{route}", json=body).status_code in (400, 404, 409, 422), (route, body)
    assert fleet.get("/api/orders").json()["items"] == []


def test_namesakes_are_listed_only_to_their_team(fleet: TestClient) -> None:
    control = fleet.app.state.control
    twin = cluster_site.guest(200, "web1", "pve2", control.clock())
    control.database.write_now(lambda tx: inventory_store.add_guests(tx, [twin]))
    answer = fleet.post("/api/reboots", json={"guest": "web1"})
    assert answer.status_code == 409
    assert "100 web1 on pve1 (guest-100), 200 web1 on pve2 (guest-200)" in answer.text
    stranger = Person("user-2", "x@example.com", "x", False, {"other": "operator"})
    for body in ({"guest": "web1"}, {"guest": "guest-100"}, {"vmid": 100}):
        with pytest.raises(NotFound):
            control.database.read_now(lambda tx, body=body: named_guest.with_ids(tx, stranger, "/api/reboots", body))
