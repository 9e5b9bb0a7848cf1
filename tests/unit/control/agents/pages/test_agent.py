"""Agents."""

from fastapi.testclient import TestClient

from tests.support.operator_client import sign_in_as, submit


def test_an_operator_revokes_an_agent_and_a_viewer_cannot(console: TestClient, fleet: TestClient) -> None:
    assert submit(sign_in_as(fleet, "viewer"), "/console/agents", "/console/agents/a2/revoke").status_code == 403
    assert "The agent is revoked." in submit(console, "/console/agents/a2", "/console/agents/a2/revoke").text
    assert fleet.get("/api/agents/a2").json()["status"] == "revoked"
