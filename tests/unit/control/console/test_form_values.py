"""Records from the fields of a form."""

from fastapi.testclient import TestClient

from tests.support.operator_client import submit


def test_empty_fields_get_their_defaults_and_unnamed_ones_are_ignored(console: TestClient) -> None:
    submit(
        console, "/console/tokens", "/console/tokens", name="ci", scopes=["read", "patch"], expires_in="", kind="agent"
    )
    [token] = console.get("/api/tokens").json()["items"]
    assert (token["kind"], token["scopes"], token["expires_at"][:10]) == ("operator", ["patch", "read"], "2026-05-01")
