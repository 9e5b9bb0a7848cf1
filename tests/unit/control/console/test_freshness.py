"""Forms that are outdated, or sent again."""

import pytest
from fastapi.testclient import TestClient

from tests.support.form_fields import press
from tests.support.operator_client import sign_in_as

OUTDATED = "was changed after you opened this form"
NOWHERE = "http://127.0.0.1:1/"


@pytest.mark.parametrize(
    ("address", "button", "listed"),
    [
        ("/console/tokens", "Create token", "/api/tokens"),
        ("/console/tokens?kind=enrollment", "Create token", "/api/enrollment-tokens"),
    ],
)
def test_a_reload_creates_no_second_secret(
    console: TestClient, fleet: TestClient, address: str, button: str, listed: str
) -> None:
    page, before = console.get(address).text, fleet.get(listed).json()["total"]
    press(console, page, button, name="mine")
    with pytest.raises(AssertionError, match="This form was already sent"):
        press(console, page, button, name="mine")
    assert fleet.get(listed).json()["total"] == before + 1
    press(console, console.get(address).text, button, name="another")


def test_an_outdated_form_of_a_window_overwrites_nothing(console: TestClient, fleet: TestClient) -> None:
    window = {"name": "night", "cron": "sun 05:00", "duration_seconds": 3600}
    fleet.post("/api/windows", json=window)
    page = console.get("/console/windows/night").text
    fleet.put("/api/windows/night", json=window | {"tags": ["money"]}).raise_for_status()
    with pytest.raises(AssertionError, match=OUTDATED):
        press(console, page, "Save window")
    assert fleet.get("/api/windows/night").json()["tags"] == ["money"]
    press(console, console.get("/console/windows/night").text, "Save window")


def test_an_outdated_form_of_a_notification_overwrites_nothing(fleet: TestClient) -> None:
    admin = sign_in_as(fleet, "admin")
    press(admin, admin.get("/console/notifications/new?by=url").text, "Add and send a test", name="me", url=NOWHERE)
    page = admin.get("/console/notifications/me").text
    press(admin, admin.get("/console/notifications/me").text, "Save", rules="all")
    with pytest.raises(AssertionError, match=OUTDATED):
        press(admin, page, "Save")


def test_all_settings_are_in_one_form(fleet: TestClient) -> None:
    assert sign_in_as(fleet, "admin").get("/console/settings").text.count('action="/console/settings"') == 1
