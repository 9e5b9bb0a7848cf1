"""Orders of every kind at one address, and each kind's own addresses for the same orders."""

import re
from datetime import datetime
from typing import Any, get_args

import pytest
from fastapi.routing import APIRoute
from fastapi.testclient import TestClient

from nanny_ops.cli.operator.patching import order
from nanny_ops.control.orders.api.order import PLACEABLE, strict
from nanny_ops.control.routes import ROUTERS
from nanny_ops.protocol.operation import AnyKind
from nanny_ops.protocol.reboot import RebootRequest
from tests.support import run_tasks
from tests.support.operator_client import Command
from tests.unit.control.playbooks.test_runs import OK, end, place


def test_every_kind_is_listed_shown_and_cancelled_at_one_address(fleet: TestClient) -> None:
    host = {"agent_id": "a1"}
    reboot = fleet.post("/api/orders", json={"kind": "reboot", **host, "reason": "new libc"})
    assert (reboot.status_code, reboot.headers["Location"]) == (201, f"/api/orders/{reboot.json()['id']}")
    assert reboot.json()["spec"]["reason"] == "new libc"
    asked = fleet.post("/api/orders", json={"kind": "investigation", **host, "issue": "why is it slow at night"})
    assert asked.status_code == 201
    listed = (fleet.get("/api/orders")).json()
    assert sorted(one["kind"] for one in listed["items"]) == ["investigation", "reboot"]
    assert [one["id"] for one in (fleet.get("/api/orders?kind=reboot")).json()["items"]] == [reboot.json()["id"]]
    assert (fleet.get("/api/orders?parent_id=rollout-1")).json()["total"] == 0
    same = (fleet.get(f"/api/reboots/{reboot.json()['id']}")).json()
    assert (same["status"], same["reason"]) == ("pending", "new libc")
    assert (fleet.get(f"/api/updates/{reboot.json()['id']}")).status_code == 404
    for one in (reboot, asked):
        cancelled = fleet.post(f"/api/orders/{one.json()['id']}/cancel")
        assert cancelled.json()["status"] == "cancelled"
    assert (fleet.post("/api/orders/none/cancel")).status_code == 404


def test_a_key_returns_the_same_order_whatever_its_kind(fleet: TestClient) -> None:
    key = {"Idempotency-Key": "k"}
    first = fleet.post("/api/reboots", json={"agent_id": "a1"}, headers=key)
    again = fleet.post("/api/orders", json={"kind": "reboot", "agent_id": "a1"}, headers=key)
    assert (first.status_code, again.status_code) == (201, 200)
    assert again.json()["id"] == first.json()["id"]
    other = {"kind": "investigation", "agent_id": "a1", "issue": "why is it slow at night"}
    assert (fleet.post("/api/orders", json=other, headers=key)).status_code == 409


@pytest.mark.parametrize(
    ("wrong", "message"),
    [
        ({"kind": "reboot", "vmdi": 100}, "vmdi: is not a field of this request. Check the spelling, or upgrade the"),
        ({"kind": "reboot", "timeout_seconds": "x"}, "timeout_seconds: Input should be a valid integer"),
        ({"kind": "nonsense"}, "kind: 'nonsense' is not one of "),
        ({"kind": "rollout"}, "is started by POST /api/rollouts or 'nanny-ops patch GUEST'."),
        ({"kind": ["rollout"]}, "is not one of "),
        ({"kind": "rebot"}, "Did you mean 'reboot'?"),
        ({"vmid": 100}, "kind: Field required"),
    ],
)
def test_a_wrong_field_is_named_as_it_was_sent(fleet: TestClient, wrong: dict[str, Any], message: str) -> None:
    answer = fleet.post("/api/orders", json={"agent_id": "a1", **wrong})
    assert answer.status_code == 422
    error = answer.json()["error"]
    assert message in error["message"]
    assert error["message"].startswith(f"{error['details']['field']}: ")


def test_a_kind_that_is_placed_elsewhere_is_refused_with_its_route(fleet: TestClient) -> None:
    routes = {route.path for router in ROUTERS for route in router.routes if isinstance(route, APIRoute)}
    assert set(PLACEABLE) == {*order.PLACEABLE, "patch"}
    for kind in set(get_args(AnyKind)) - set(PLACEABLE):
        answer = fleet.post("/api/orders", json={"kind": kind, "agent_id": "a1"})
        named = set(re.findall(r"/api/[\w/-]+", answer.json()["error"]["message"]))
        assert answer.status_code == 422
        assert named
        assert named <= routes


def test_a_body_that_is_not_declared_as_json_says_which_header_is_missing(fleet: TestClient) -> None:
    form = {"Content-Type": "application/x-www-form-urlencoded"}  # what curl -d sends
    for address in ("/api/orders", "/api/reboots", "/api/auth"):
        answer = fleet.post(address, content=b'{"kind": "reboot", "agent_id": "a1"}', headers=form)
        assert answer.status_code == (400 if address == "/api/auth" else 422)
        assert "Content-Type: application/json" in answer.text


def test_reboot_endpoint_rejects_an_unknown_field(fleet: TestClient) -> None:
    assert (fleet.post("/api/reboots", json={"agent_id": "a1", "vmdi": 100})).status_code == 422
    assert strict(RebootRequest).__name__ == "RebootRequest"


def test_the_first_result_stands_and_must_be_of_its_kind(fleet: TestClient) -> None:
    order_id = (fleet.post("/api/reboots", json={"agent_id": "a1"})).json()["id"]
    assert (fleet.post(f"/api/orders/{order_id}/result", json={"outcome": "ok"})).status_code == 404
    result = {"outcome": "ok", "before": "a", "after": "b"}
    came = [(fleet.post(f"/api/reboots/{order_id}/result", json=result)).json()["new"] for _ in range(2)]
    assert came == [True, False]
    assert (fleet.get(f"/api/orders/{order_id}")).json()["result"] == {"before": "a", "after": "b"}


def test_operators_see_playbook_runs_and_cannot_cancel_them(
    fleet: TestClient, order_command: Command, now: datetime
) -> None:
    database = fleet.app.state.control.database
    run = place(database, now, check=True)
    for path in ("orders", "playbook-runs"):
        assert [item["id"] for item in fleet.get(f"/api/{path}?status=pending").json()["items"]] == [run.id]
        assert fleet.post(f"/api/{path}/{run.id}/cancel").status_code == 403
    assert fleet.post(f"/api/orders/{run.id}/result", json={"outcome": "ok"}).status_code == 403
    assert fleet.get(f"/api/patches/{run.id}").status_code == 404
    assert fleet.get("/api/orders?outcome=play_failed").json()["total"] == 0
    assert "fleet" in order_command("history", "--kind", "playbook")
    assert "touch" in order_command("show", run.id)
    end(database, run, OK, now)
    assert f"{run.id}: ok" in order_command("watch", run.id)


def test_patch_accepts_json_sent_with_the_default_curl_content_type(fleet: TestClient) -> None:
    form = {"Content-Type": "application/x-www-form-urlencoded"}
    assert fleet.post("/api/patches", content='{"agent_id": "a1", "mode": "dry-run"}', headers=form).status_code == 201


def test_a_rollout_is_the_parent_of_its_orders(fleet: TestClient) -> None:
    fleet.post("/api/reboots", json={"agent_id": "a1", "vmid": 106}).raise_for_status()
    key, children = run_tasks.start(fleet, run_tasks.DRY_RUN | {"select": {"vmids": [100, 101]}}, 2)
    assert {child["parent_id"] for child in children} == {key}
    targets = fleet.get(f"/api/rollouts/{key}/targets").json()["items"]
    assert {child["id"] for child in children} == {target["orders"]["patch"] for target in targets}


def test_id_lookup_is_case_insensitive(fleet: TestClient) -> None:
    for path, body in {"reboots": {"agent_id": "a1"}, "package-exceptions": {"package": "vim", "reason": "x"}}.items():
        created = fleet.post(f"/api/{path}", json=body).json()["id"]
        assert fleet.get(f"/api/{path}/{created.upper()}").json()["id"] == created
        assert fleet.get(f"/api/{path}?id={created[:14].upper()}").json()["total"] == 1
