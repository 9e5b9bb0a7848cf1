"""Investigations."""

from fastapi.testclient import TestClient

from tests.support.operator_client import sign_in_as, submit


def test_a_question_starts_one_unless_it_is_too_short(console: TestClient, fleet: TestClient) -> None:
    form, target = ("/console/guests/guest-100", "/console/investigations"), {"agent_id": "a1", "vmid": "lxc-100"}
    assert "at least 10 characters" in submit(console, *form, **target, issue="Why?").text
    path = submit(console, *form, **target, issue="Why is this slow?").url.path
    assert path in console.get("/console/investigations").text
    assert "needs the role operator" in sign_in_as(fleet, "viewer").get(path).text
    assert "There is no action 1" in submit(console, path, f"{path}/actions/1/approve").text
