"""Orders to restart a service."""

from fastapi.testclient import TestClient

from tests.support.operator_client import Command


def test_only_an_ordinary_service_can_be_ordered(fleet: TestClient, order_command: Command) -> None:
    for unit in ("", "-H", "a b", "*", "../x", "reboot.target", "systemd-poweroff.service", "pve-container@102"):
        answer = fleet.post("/api/orders", json={"kind": "restart", "agent_id": "a1", "unit": unit})
        assert answer.status_code == 422, unit
    order_command("run", "restart", "a1", "--set", "unit=postgresql@15-main")
    (order,) = fleet.get("/api/orders?kind=restart").json()["items"]
    assert (order["target"], order["spec"]["unit"]) == ("host", "postgresql@15-main")
