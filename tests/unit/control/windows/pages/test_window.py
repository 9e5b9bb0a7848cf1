"""Listing, adding, changing and deleting windows."""

from fastapi.testclient import TestClient

from tests.support.form_fields import fields_of
from tests.support.operator_client import click, sign_in_as, submit
from tests.unit.control.schedules.pages.test_form import alert, send, windows

NEW = "/console/new-window"
CALENDAR = "BEGIN:VCALENDAR\r\nBEGIN:VEVENT\r\nUID:1\r\nDTSTART;VALUE=DATE:{}\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n"


def test_preview_add_change_and_delete(console: TestClient, fleet: TestClient) -> None:
    assert "No windows yet" in console.get("/console/windows").text
    freeze = {"name": "night", "days": ["sun"], "dates.0.start": "2026-02-08", "dates.0.reason": "Stocktaking"}
    assert "Blackout on 2026-02-08: Stocktaking." in send(console, NEW, step="preview", **freeze).text
    assert windows(fleet) == []
    page = send(console, NEW, step="save", **freeze).url.path
    assert "Every Sunday at 02:00 (UTC), for 4 h" in console.get("/console/windows").text
    assert "Save window" not in sign_in_as(fleet, "viewer").get(page).text
    send(console, page, step="save", rule="FREQ=MONTHLY;BYDAY=2SA", **{"dates.0.start": "", "dates.0.reason": ""})
    stored = fleet.get("/api/windows/night").json()
    assert (stored["cron"], stored["rrule"], stored["blackouts"]["dates"]) == ("", "FREQ=MONTHLY;BYDAY=2SA", [])
    assert "Window night deleted" in submit(console, page, f"{page}/delete").text


def test_the_preview_finds_a_taken_name_and_an_overlap(console: TestClient, fleet: TestClient) -> None:
    for name in ("mon", "tue"):
        added = fleet.post("/api/schedules", json={"name": name, "time": f"{name} 02:00"}).json()
    page = f"/console/windows/{added['window_id']}"
    moved = fields_of(console.get(page).text, page) | {"step": "save", "days": ["wed"]}
    assert "the window of 1 schedule (tue)" in click(console, page, page, **moved).text
    for step in ("preview", "save"):
        assert "There is a window" in alert(send(console, page, step=step, name="mon"))
        assert "also patches" in alert(send(console, page, step=step, days=["mon"]))
    assert windows(fleet) == ["mon 02:00", "tue 02:00"]


def test_calendars_stay_unless_they_are_removed(console: TestClient, fleet: TestClient) -> None:
    opens, blocks = ({"content": CALENDAR.format(day)} for day in ("20270107", "20270108"))
    body = {"name": "own", "calendar": opens, "blackouts": {"calendars": [blocks]}}
    before = fleet.post("/api/windows", json=body).json()
    send(console, page := f"/console/windows/{before['id']}", step="save")
    assert fleet.get("/api/windows/own").json() == before
    assert "saved" in send(console, page, step="save", drop_calendar="0").text
    assert fleet.get("/api/windows/own").json()["blackouts"]["calendars"] == []
