"""Approvals over HTTP."""

from concurrent.futures import ThreadPoolExecutor
from typing import Any

import httpx
import pytest

from tests.integration.control.conftest import Server, client_of
from tests.support.conversation import CHANGE, ask, new_person


def decide(client: httpx.Client, answer: dict[str, Any], **more: Any) -> httpx.Response:
    body = {"action_ids": [action["id"] for action in answer["pending_actions"]], "decision": "approve", **more}
    return client.post(f"/api/agent/{answer['run_id']}/approve", json=body)


def reboots(client: httpx.Client) -> int:
    return client.get("/api/reboots").json()["total"]


@pytest.mark.rows("PS-3")
def test_an_approval_places_its_order_once(plane: Server, asker: httpx.Client) -> None:
    before, answer = reboots(asker), ask(asker, CHANGE)
    assert asker.get(f"/api/agent/{answer['run_id']}/status").json()["status"] == "requires_action"
    ask(asker, "yes, approve it", thread_id=answer["thread_id"])
    assert reboots(asker) == before
    with ThreadPoolExecutor(3) as pool:
        responses = list(
            pool.map(lambda _: decide(asker, answer, plan_hash=answer["plan_hash"], reason="why"), range(3))
        )
    assert sorted(response.status_code for response in responses) == [200, 409, 409]
    [decided] = (response.json() for response in responses if response.is_success)
    assert (decided["status"], reboots(asker)) == ("completed", before + 1)
    assert asker.post(f"/api/orders/{decided['outcomes'][0]['ids'][0]}/cancel").json()["target"] == "lxc:100"
    with new_person(plane, "admin") as admin:
        [entry] = admin.get("/api/audit", params={"object": answer["run_id"], "action": "run.approve"}).json()["items"]
    assert (entry["detail"]["plan_hash"], entry["detail"]["reason"]) == (answer["plan_hash"], "why")


def test_only_the_owner_with_role_and_scope_approves_the_plan_as_shown(plane: Server, asker: httpx.Client) -> None:
    before, answer = reboots(asker), ask(asker, CHANGE)
    token = asker.post("/api/tokens", json={"name": "reader", "scopes": ["read"]}).json()["token"]
    with new_person(plane, "admin") as admin, new_person(plane, "viewer") as viewer, client_of(plane, token) as reader:
        assert decide(admin, answer).status_code == 404
        assert decide(viewer, ask(viewer, CHANGE), action_ids=["any"]).status_code == 403
        assert decide(reader, answer).status_code == 403
        assert "web1" in ask(reader)["response"]
    assert decide(asker, answer, plan_hash="0" * 64).status_code == 409
    assert decide(asker, {**answer, "run_id": ask(asker, CHANGE)["run_id"]}).status_code == 409
    assert decide(asker, answer, decision="deny").json()["outcomes"][0]["status"] == "denied"
    assert decide(asker, answer).status_code == 409
    assert reboots(asker) == before
