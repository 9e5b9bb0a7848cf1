"""Adding and deleting a schedule."""

import re
from typing import Any

from fastapi.testclient import TestClient

from tests.support.operator_client import sign_in_as, submit

PAGE = "/console/new-schedule"
FORM = {
    "name": "web", "week": "#2", "days": ["sat"], "start": "02:30", "hours": "3", "time_zone": "Europe/Berlin",
    "kinds": "lxc", "tags": "web, db", "except_tags": "prod", "mode": "apply", "protect": "prefer-snapshot",
    "reboot": "if-required", "canary": "true", "approval": "true", "step": "add",
}  # fmt: skip


def send(console: TestClient, **changes: Any) -> Any:
    return submit(console, PAGE, PAGE, **FORM | changes)


def windows(fleet: TestClient) -> list[str]:
    return [window["cron"] for window in fleet.get("/api/windows").json()["items"]]


def test_preview_add_and_delete(console: TestClient, fleet: TestClient) -> None:
    preview = re.sub(r">\s+<", "><", send(console, step="preview").text)
    for words in ("The second Saturday of each month at 02:30", "2026-02-14 01:30 UTC", "<dd><bdi>web2</bdi></dd>"):
        assert words in preview
    assert ('value="web, db"' in preview, windows(fleet)) == (True, [])
    page = send(console)
    assert "Containers with tag web or db" in page.text
    (made,) = fleet.get("/api/schedules").json()["items"]
    assert (made["exclude"]["tags"], made["reboot"], made["approvers"]) == (["prod"], "if-required", 1)
    assert (made["rings"][0]["percent"], windows(fleet)) == (10, ["30 2 * * sat#2"])
    assert "web deleted" in submit(console, page.url.path, f"{page.url.path}/delete").text
    assert windows(fleet) == []


def test_a_refused_schedule_leaves_no_window(console: TestClient, fleet: TestClient) -> None:
    send(console)
    for changes, words in (
        ({"name": "web"}, "There is a schedule"),
        ({}, "web"),  # the same guests at the same time
        ({"days": []}, "Tick at least one day"),
        ({"time_zone": "Berlin/Europe"}, "Time zone: "),
        ({"hours": "0"}, "Hours: "),
        ({"start": "25:00"}, "Start: "),
        ({"name": "a/b"}, "Name: "),
    ):
        page = send(console, **{"name": "other"} | changes)
        assert words in page.text.partition('role="alert">')[2].partition("</p>")[0], changes
    assert send(sign_in_as(fleet, "viewer"), name="other").status_code == 403
    assert len(windows(fleet)) == 1


def test_a_window_of_the_api_outlives_its_schedule(console: TestClient, fleet: TestClient) -> None:
    fleet.post("/api/windows", json={"name": "web", "cron": "0 3 * * *", "duration_seconds": 60})
    fleet.post("/api/schedules", json={"name": "web", "window": "web", "policy": {"mode": "apply"}, "all": True})
    assert "web deleted" in submit(console, "/console/schedules", "/console/schedules/web/delete").text
    assert windows(fleet) == ["0 3 * * *"]


def test_the_preview_says_what_will_not_work(console: TestClient) -> None:
    assert "web2: The agent on pve2 (version 1) cannot do this: protect." in send(console, step="preview").text
