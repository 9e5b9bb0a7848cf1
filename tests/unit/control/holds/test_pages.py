"""Holds."""

from fastapi.testclient import TestClient

from tests.support.operator_client import submit
from tests.unit.control.console.test_confirmation import questions

PAGE = "/console/guests/guest-100"


def test_a_hold_is_for_this_guest_until_it_is_released(console: TestClient, fleet: TestClient) -> None:
    assert (
        "zlib is held."
        in submit(console, PAGE, "/console/holds", guest_id="guest-100", package="zlib ", reason="vendor").text
    )
    assert "vendor" in console.get(PAGE).text
    assert "vendor" not in console.get("/console/guests/guest-101").text
    (held,) = fleet.get("/api/package-exceptions").json()["items"]
    assert "vendor" not in submit(console, PAGE, f"/console/holds/{held['id']}/remove").text


def test_a_pattern_without_a_known_package_is_held_with_a_hint(console: TestClient, fleet: TestClient) -> None:
    page = submit(console, PAGE, "/console/holds", guest_id="guest-100", package="zlib*", reason="vendor").text
    assert "zlib* is held." in page
    assert "matches no package" in page
    again = fleet.post("/api/package-exceptions", json={"package": "zlib*", "reason": "vendor"})
    assert again.status_code == 201
    assert "matches no package" in again.json()["hint"]


def test_the_list_adds_changes_and_releases(console: TestClient, fleet: TestClient) -> None:
    page, path = "/console/holds", "/api/package-exceptions?active=true"
    added = submit(console, page, page, package="nginx", reason="a", tag="Web").text
    assert "The hold of nginx for the tag web is removed" in questions(console, added)[0]
    body = {"package": "zlib", "reason": "b", "scope": "guest", "guest_id": "guest-100"}
    old = fleet.post("/api/package-exceptions", json=body | {"expires_at": "2030-01-07T12:00:00Z"}).json()
    assert "The hold of zlib for web1 is removed" in " ".join(questions(console, console.get(page).text))
    change = f"{page}/{old['id']}/change"
    assert "must be in the future" in submit(console, page, change, reason="c", expires_at="2020-01-01").text
    assert "was changed" in submit(console, page, change, reason="c", expires_at="2030-01-07").text
    (new,) = [row for row in fleet.get(path).json()["items"] if row["package"] == "zlib"]
    assert (new["reason"], new["guest_id"], new["expires_at"]) == ("c", "guest-100", old["expires_at"])
    submit(console, page, f"{page}/{new['id']}/change", reason="c", expires_at="2030-01-07")
    assert fleet.get(path).json()["total"] == 2  # saving it unchanged does not end it
    assert "is no longer active" in submit(console, page, change, reason="d").text
    assert "released" in console.get(f"{page}?ended=true").text


def test_the_release_of_one_of_two_holds_names_the_other(console: TestClient, fleet: TestClient) -> None:
    ids = [
        fleet.post("/api/package-exceptions", json={"package": name, "reason": "vendor"}).json()["id"]
        for name in ("zlib", "zl*")
    ]
    assert "zlib is still held by the hold of zl*" in submit(console, PAGE, f"/console/holds/{ids[0]}/remove").text
    assert "zl* is released" in submit(console, PAGE, f"/console/holds/{ids[1]}/remove").text
