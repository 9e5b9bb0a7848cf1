"""The search."""

from fastapi.testclient import TestClient

from tests.support.operator_client import place_patch


def test_guests_pages_and_orders_are_found(console: TestClient, fleet: TestClient) -> None:
    order = place_patch(fleet)
    for text, path in {
        "WEB2": "guests/guest-101",
        "102": "guests/guest-102",
        "even": "events",
        order[:12]: f"orders/{order}",
    }.items():
        assert console.get("/console/search.json", params={"q": text}).json()[0]["url"] == f"/console/{path}"
    assert "Nothing found." in console.get("/console/search?q=%25").text
