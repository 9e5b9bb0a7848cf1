"""Holds."""

from fastapi.testclient import TestClient

from tests.unit.control.web.conftest import submit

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
