"""The guests to tick in a schedule's form."""

from typing import Any

import pytest
from fastapi.testclient import TestClient

from tests.support.form_fields import fields_of
from tests.unit.control.schedules.pages.test_form import alert, definition, send, send_again

WEB1, WEB2, DB1, FUTURE = "guest-100", "guest-101", "guest-102", "future"


def add(fleet: TestClient, **fields: Any) -> str:
    """Add the schedule ``weekly``, and return the address of its form."""
    added = fleet.post("/api/schedules", json={"name": "weekly", "time": "sat 02:00", **fields}).raise_for_status()
    return f"/console/schedules/{added.json()['id']}/edit"


def toggle(console: TestClient, page: str, *boxes: str, step: str = "save") -> Any:
    ticked = set(fields_of(console.get(page).text, page)["guests"])
    return send(console, page, step=step, guests=sorted(ticked ^ set(boxes)))


@pytest.mark.parametrize(
    "fields",
    [
        {},
        {"select": {"tags": ["web"], "nodes": ["pve2"], "pools": ["shop"]}},
        {"select": {"vmids": [101, 100, 999]}},
        {"select": {"ranges": ["100-101"]}, "exclude": {"vmids": [999], "names": ["web2"], "tags": ["db"]}},
    ],
)
def test_saving_an_untouched_form_changes_nothing(
    console: TestClient, fleet: TestClient, fields: dict[str, Any]
) -> None:
    page = add(fleet, **fields)
    before = definition(fleet, "weekly")
    assert "Nothing has changed." in send(console, page, step="save").text
    assert definition(fleet, "weekly") == before


def test_unticking_a_second_guest_keeps_the_first_excluded(console: TestClient, fleet: TestClient) -> None:
    page = add(fleet)
    toggle(console, page, WEB1)
    assert "No longer patched: web2." in toggle(console, page, WEB2).text
    stored = definition(fleet, "weekly")
    assert stored["exclude"]["vmids"] == [100, 101]
    assert stored["select"]["vmids"] == []
    assert "All guests except web1 (100), web2 (101)" in console.get("/console/schedules").text
    assert "Now also patched: web1." in toggle(console, page, WEB1).text
    assert definition(fleet, "weekly")["exclude"]["vmids"] == [101]


def test_a_tick_can_be_taken_back_after_the_preview(console: TestClient, fleet: TestClient) -> None:
    page = add(fleet, select={"tags": ["web"]})
    preview = toggle(console, page, WEB2, step="preview").text
    assert "Not in this schedule." in preview
    assert fields_of(preview, page)["guests"] == [WEB1, FUTURE]
    send_again(console, page, preview, step="save", guests=[WEB2, FUTURE])
    stored = definition(fleet, "weekly")
    assert stored["exclude"]["vmids"] == [100]
    assert stored["select"]["tags"] == ["web"]


def test_the_box_for_later_guests_changes_no_present_one(console: TestClient, fleet: TestClient) -> None:
    page = add(fleet, select={"tags": ["web"]})
    toggle(console, page, FUTURE, DB1)
    assert definition(fleet, "weekly")["select"]["vmids"] == [100, 101, 102]
    assert "Now also patched" not in toggle(console, page, FUTURE).text
    stored = definition(fleet, "weekly")
    assert stored["select"]["vmids"] == []
    assert 106 in stored["exclude"]["vmids"]


@pytest.mark.parametrize(
    ("select", "box", "words"), [({"vmids": [100]}, WEB1, "at least one"), ({"tags": ["web"]}, DB1, "db1 (102)")]
)
def test_ticks_that_the_selection_cannot_express_are_refused(
    console: TestClient, fleet: TestClient, select: dict[str, Any], box: str, words: str
) -> None:
    page = add(fleet, select=select)
    before = definition(fleet, "weekly")
    assert words in alert(toggle(console, page, box))
    assert definition(fleet, "weekly") == before
