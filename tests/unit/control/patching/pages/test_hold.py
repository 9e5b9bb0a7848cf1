"""Holds."""

from fastapi.testclient import TestClient

from tests.support.operator_client import submit

PAGE = "/console/guests/guest-100"


def test_a_hold_is_for_this_guest_until_it_is_released(console: TestClient, fleet: TestClient) -> None:
    assert (
        "zlib is held back."
        in submit(console, PAGE, "/console/holds", guest_id="guest-100", package="zlib ", reason="vendor").text
    )
    assert "vendor" in console.get(PAGE).text
    assert "vendor" not in console.get("/console/guests/guest-101").text
    (held,) = fleet.get("/api/package-exceptions").json()["items"]
    assert "vendor" not in submit(console, PAGE, f"/console/holds/{held['id']}/remove").text


def test_a_pattern_without_a_known_package_is_held_with_a_hint(console: TestClient, fleet: TestClient) -> None:
    page = submit(console, PAGE, "/console/holds", guest_id="guest-100", package="zlib*", reason="vendor").text
    assert "zlib* is held back." in page
    assert "matches no package" in page
    again = fleet.post("/api/package-exceptions", json={"package": "zlib*", "reason": "vendor"})
    assert (again.status_code, "matches no package" in again.json()["hint"]) == (201, True)
