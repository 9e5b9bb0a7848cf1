"""Static files."""

from fastapi.testclient import TestClient

from nanny_ops.control.console.asset import url_of


def test_only_the_current_address_is_cached(fleet: TestClient) -> None:
    assert "immutable" in fleet.get(url_of("console.css")).headers["cache-control"]
    assert fleet.get("/console/static/other/console.css").headers["cache-control"] == "no-store"
    assert fleet.get(url_of("asset.py")).status_code == 404
