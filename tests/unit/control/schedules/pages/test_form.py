"""Adding, changing and deleting a schedule."""

import re
from typing import Any
from unittest.mock import Mock

import pytest
from fastapi.testclient import TestClient

from nanny_ops.control.rollouts import kind as rollout_kind
from tests.support.form_fields import fields_of, press
from tests.support.operator_client import sign_in_as, submit

PAGE = "/console/new-schedule"
FORM = {
    "name": "web", "week": "#2", "start": "02:30", "time_zone": "Europe/Berlin", "kinds": "lxc", "tags": "web, db",
    "except_tags": "prod", "approvers": "1", "step": "save",
}  # fmt: skip


def send(console: TestClient, page: str = PAGE, **changes: Any) -> Any:
    """Send a form as a browser does: with all that it shows."""
    return send_again(console, page, console.get(page).text, **changes)


def send_again(console: TestClient, page: str, shown: str, **changes: Any) -> Any:
    """Send the form of a page that the browser has already."""
    before = re.search(r'name="guests_before" value="([^"]*)"', shown)
    hidden = {"guests_before": before[1]} if before else {}
    return submit(console, page, page, **fields_of(shown, page) | hidden | changes)


def windows(fleet: TestClient) -> list[str]:
    return [window["cron"] for window in fleet.get("/api/windows").json()["items"]]


def alert(page: Any) -> str:
    return page.text.partition('role="alert">')[2].partition("</p>")[0]


def definition(fleet: TestClient, name: str) -> dict[str, Any]:
    found = fleet.get(f"/api/schedules/{name}").json()
    return {key: value for key, value in found.items() if not key.endswith(("id", "_at", "last_run"))}


def test_default_form_creates_the_same_schedule_as_the_minimal_request(console: TestClient, fleet: TestClient) -> None:
    send(console, step="save")
    by_form = definition(fleet, "weekly")
    fleet.delete("/api/schedules/weekly")
    fleet.post("/api/schedules", json={"name": "weekly", "time": "sat 02:00"})
    assert by_form == definition(fleet, "weekly")
    assert [probe["kind"] for probe in by_form["policy"]["probes"]] == ["services"]


def test_preview_add_and_delete(console: TestClient, fleet: TestClient) -> None:
    preview = send(console, **FORM | {"step": "preview", "except_tags": ""}).text
    for words in (
        "Saturday, 2026-02-14, from 02:30 to 06:30 (Europe/Berlin)",
        "To patch first, as the canary: web2",
        "To patch next: web1",
    ):
        assert words in preview
    assert 'value="web, db"' in preview
    assert windows(fleet) == []
    page = send(console, **FORM)
    assert "Containers with the tag web or db" in page.text
    assert (
        "now? The run installs updates on containers with tag web or db, except those with the tag prod." in page.text
    )
    made = definition(fleet, "web")
    assert (made["exclude"]["tags"], made["reboot"], made["approvers"]) == (["prod"], "if-required", 1)
    assert windows(fleet) == ["30 2 * * sat#2"]
    assert "web deleted" in submit(console, page.url.path, f"{page.url.path}/delete").text
    assert windows(fleet) == []


def test_the_preview_refuses_what_the_saving_refuses(console: TestClient, fleet: TestClient) -> None:
    send(console, **FORM)
    for changes, words in (
        ({"name": "web"}, "There is a schedule"),
        ({}, "also patches"),
        ({"tags": "none"}, "no target fits"),
        ({"days": []}, "Select at least one day"),
        ({"time_zone": "Berlin/Europe"}, "Time zone: "),
        ({"duration_seconds": "long"}, "Length: "),
        ({"start": "25:00"}, "Start: "),
        ({"rule": "sat 25:00"}, "Rule: "),
        ({"name": "a/b"}, "Name: "),
        ({"vmids": "web1"}, "VMIDs: "),
        ({"dates.0.start": "24.12."}, "is not a date"),
        ({"dates.0.reason": "Freeze"}, "no first day"),
        ({"rings.0": "", "rings.2": "all"}, "Ring 3: the ring before takes all"),
        ({"rings.2.tags": "db"}, "Choose the members of this ring"),
        ({"probes.1": "tcp", "probes.1.subject": "http"}, "is not a probe"),
        ({"probes.1": "unit"}, "Probe 2: "),
    ):
        for step in ("preview", "save"):
            assert words in alert(send(console, **FORM | {"name": "other", "step": step} | changes)), (changes, step)
    assert submit(sign_in_as(fleet, "viewer"), PAGE, PAGE, name="other").status_code == 403
    assert len(windows(fleet)) == 1


def test_an_edit_keeps_what_the_form_does_not_show(console: TestClient, fleet: TestClient) -> None:
    probe = {"kind": "http", "port": 80, "body": "Welcome", "timeout_seconds": 30}
    policy = {"mode": "apply", "dist_upgrade": True, "probes": [probe]}
    rings = [{"percent": 10, "accept": ["partial"], "names": ["a b"], "bake_seconds": 90}]
    body = {"name": "web", "time": "mon..fri 22:30", "policy": policy, "rings": rings, "select": {"os": ["debian"]}}
    fleet.post("/api/schedules", json=body | {"careful": False, "description": "mine", "wait_seconds": 60})
    before = definition(fleet, "web")
    page = f"/console/schedules/{fleet.get('/api/schedules/web').json()['id']}/edit"
    assert "Schedule web saved" in send(console, page, step="save").text
    assert definition(fleet, "web") == before
    changes = {"rings.0": "", "rings.1": "canary", "probes.2": "tcp", "probes.2.subject": "5432", "holidays": "DE"}
    send(console, page, step="save", rule="", days=["sun"], **changes, **{"dates.0.start": "2026-02-01"})
    after, window = definition(fleet, "web"), fleet.get("/api/windows/web").json()
    assert [(ring["canary"], ring["accept"]) for ring in after["rings"]] == [(True, [])]
    assert [(item["port"], item["body"]) for item in after["policy"]["probes"]] == [
        (80, "Welcome"),
        (0, ""),
        (5432, ""),
    ]
    assert (window["cron"], window["blackouts"]["holidays"]) == ("sun 02:00", ["DE"])
    assert after["next"]["start"].startswith("2026-02-08")


def test_a_shared_window_outlives_its_schedule(console: TestClient, fleet: TestClient) -> None:
    key = fleet.post("/api/windows", json={"name": "web", "cron": "0 3 * * *", "duration_seconds": 60}).json()["id"]
    assert "has its own blackouts" in alert(send(console, window=key, holidays="US", step="save"))
    page = send(console, window=key, step="save").url.path
    assert "the blackouts of <bdi>web" in console.get(f"{page}/edit").text
    send(console, f"{page}/edit", step="save", reboot="never")
    assert "weekly deleted" in submit(console, page, f"{page}/delete").text
    assert windows(fleet) == ["0 3 * * *"]


def test_a_page_makes_the_plan_once(console: TestClient, fleet: TestClient, monkeypatch: pytest.MonkeyPatch) -> None:
    created = fleet.post("/api/schedules", json={"name": "weekly", "time": "sat 02:00"}).json()
    page, plan = f"/console/schedules/{created['id']}", Mock(wraps=rollout_kind.preview)
    monkeypatch.setattr(rollout_kind, "preview", plan)
    assert "first, as the canary" in console.get(page).text
    assert plan.call_count == 1
    assert "first, as the canary" in send(console, f"{page}/edit", step="preview").text
    assert plan.call_count == 2


def test_a_box_adds_the_careful_defaults(console: TestClient, fleet: TestClient) -> None:
    body = {"name": "old", "time": "sat 02:00", "policy": {"mode": "apply", "protect": "none"}}
    page = f"/console/schedules/{fleet.post('/api/schedules', json=body).json()['id']}"
    assert "This adds a snapshot or backup." in console.get(f"{page}/edit").text
    assert "Add the default safeguards" not in send(console, f"{page}/edit", step="save", careful="true").text
    assert definition(fleet, "old")["policy"]["protect"] == "prefer-snapshot"


def test_a_scan_that_begins_to_install_gets_the_safeguards(console: TestClient, fleet: TestClient) -> None:
    body = {"name": "old", "time": "sat 02:00", "policy": {"mode": "dry-run", "protect": "none", "probes": []}}
    page = f"/console/schedules/{fleet.post('/api/schedules', json=body).json()['id']}"
    send(console, f"{page}/edit", step="save", mode="apply", reboot="never")
    policy = definition(fleet, "old")["policy"]
    assert (policy["mode"], policy["protect"], len(policy["probes"])) == ("apply", "prefer-snapshot", 1)


def test_an_outdated_form_overwrites_nothing(console: TestClient, fleet: TestClient) -> None:
    fleet.post("/api/schedules", json={"name": "weekly", "time": "sat 02:00", "policy": {"protect": "none"}})
    page = console.get("/console/schedules/weekly/edit").text
    fleet.post("/api/schedules/weekly/skip")  # changes nothing that the form shows
    press(console, page, "Preview")
    fleet.put(
        "/api/schedules/weekly", json={"name": "weekly", "policy": {"protect": "require-snapshot"}}
    ).raise_for_status()
    for _ in range(2):  # also from the page of the refusal
        with pytest.raises(AssertionError, match="the schedule was changed after you opened this form") as refused:
            press(console, page, "Save schedule", reboot="never")
        page = str(refused.value)
    assert (definition(fleet, "weekly")["policy"]["protect"], definition(fleet, "weekly")["reboot"]) == (
        "require-snapshot",
        "if-required",
    )


def test_a_time_replaces_the_shared_window(console: TestClient, fleet: TestClient) -> None:
    fleet.post("/api/windows", json={"name": "shared", "cron": "sun 05:00", "duration_seconds": 3600})
    fleet.post("/api/schedules", json={"name": "other", "time": "mon 02:00", "select": {"vmids": [9999]}})
    fleet.post("/api/schedules", json={"name": "weekly", "window": "shared", "all": True})
    page = console.get("/console/schedules/weekly/edit").text
    assert ">other</option>" not in page
    assert "Nothing has changed" in press(console, page, "Save schedule").text
    press(console, page, "Save schedule", rule="fri 03:00")
    assert definition(fleet, "weekly")["time"] == "fri 03:00"


def test_a_schedule_that_begins_to_install_needs_a_reboot_rule(console: TestClient, fleet: TestClient) -> None:
    fleet.post("/api/schedules", json={"name": "weekly", "time": "sat 02:00", "policy": {"mode": "dry-run"}})
    page = console.get("/console/schedules/weekly/edit").text
    with pytest.raises(AssertionError, match="choose whether the schedule reboots"):
        press(console, page, "Save schedule", mode="apply")
    press(console, page, "Save schedule", mode="apply", reboot="if-required")
    assert definition(fleet, "weekly")["reboot"] == "if-required"


def test_a_skip_outlasts_a_pause(fleet: TestClient) -> None:
    fleet.post("/api/schedules", json={"name": "weekly", "time": "sat 02:00"})
    skipped = fleet.post("/api/schedules/weekly/skip").json()
    fleet.post("/api/schedules/weekly/pause", json={}).raise_for_status()
    resumed = fleet.post("/api/schedules/weekly/resume").json()
    assert (resumed["skip_at"], resumed["next"]) == (skipped["skip_at"], skipped["next"])
    assert fleet.post("/api/schedules/weekly/resume").json()["next"]["start"] == skipped["skip_at"]


def test_a_deletion_is_undone_on_the_page(console: TestClient, fleet: TestClient) -> None:
    fleet.post("/api/schedules", json={"name": "weekly", "time": "sat 02:00"})
    before = definition(fleet, "weekly")
    deleted = press(console, console.get("/console/schedules/weekly").text, "Delete")
    assert fleet.get("/api/schedules").json()["total"] == 0
    assert "The schedule weekly is restored." in press(console, deleted.text, "Undo").text
    assert definition(fleet, "weekly")["policy"] == before["policy"]
