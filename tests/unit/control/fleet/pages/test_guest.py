"""Guests."""

from fastapi.testclient import TestClient

from tests.support.console_site import Reporter
from tests.support.operator_client import place_patch, sign_in_as, submit


def test_every_kind_of_guest_has_a_page(console: TestClient) -> None:
    for vmid, words in {
        102: "Start for a dry run",
        103: "destroyed",
        104: "template",
        105: "No agent runs",
        106: "Virtual machine",
        107: "status of this guest is unknown",
    }.items():
        assert words in console.get(f"/console/guests/guest-{vmid}").text


def test_security_updates_come_first_and_formulas_stay_text(console: TestClient, fleet: TestClient) -> None:
    Reporter(fleet).finish(place_patch(fleet), "=1+1", "zlib")
    lines = console.get("/console/guests/guest-100/updates.csv").text.splitlines()
    assert lines[1:] == ["zlib,1,2,True,", "'=1+1,1,2,False,"]


def test_the_next_page_keeps_the_filter(console: TestClient) -> None:
    assert (
        'href="/console/guests?tag=web&amp;limit=1&amp;offset=1"' in console.get("/console/guests?tag=web&limit=1").text
    )


def test_another_team_sees_nothing_and_a_viewer_no_buttons(fleet: TestClient) -> None:
    stranger, viewer = sign_in_as(fleet, "operator", "other"), sign_in_as(fleet, "viewer")
    for path in ("guests", "guests/list.csv", "guests/guest-100", "search.json?q=web"):
        assert "web1" in viewer.get(f"/console/{path}").text
        assert "Dry run" not in viewer.get(f"/console/{path}").text
        assert "web1" not in stranger.get(f"/console/{path}").text
    assert submit(viewer, "/console/guests", "/console/batches", guest="guest-100").status_code == 403


def test_updates_are_shown_and_filtered_alike(console: TestClient, fleet: TestClient) -> None:
    Reporter(fleet).finish(place_patch(fleet), "zlib")
    assert console.get("/console/guests").text.count("1 security") == 1
    for query in ("updates=security", "sort=updates&limit=1"):
        page = console.get(f"/console/guests?{query}").text
        assert ("1 security" in page, "web2" in page) == (True, False)
