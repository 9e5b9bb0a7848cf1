"""A schedule that is changed keeps the stored values of omitted fields."""

from dataclasses import fields
from typing import Any

import pytest
from fastapi.testclient import TestClient

from nanny_ops.protocol.schedule import ScheduleRequest
from tests.support.bare import BARE, BARE_RUN

PATH = "/api/schedules/weekly"
CHOSEN = {
    "name": "weekly",
    "time": "sun 02:00",
    "time_zone": "America/Chicago",
    "duration_seconds": 7200,
    "select": {"names": ["web*"]},
    "exclude": {"names": ["db1"]},
    "policy": BARE | {"exclude": ["php*"], "security_only": True},
    "reboot": "never",
    "min_age_hours": 24,
    **BARE_RUN,
}
pytestmark = pytest.mark.safeguard


def add(fleet: TestClient, request: dict[str, Any]) -> dict[str, Any]:
    return definition(fleet.post("/api/schedules", json=request).raise_for_status().json())


def change(fleet: TestClient, **sent: Any) -> dict[str, Any]:
    answer = fleet.put(PATH, json=sent)
    assert answer.status_code == 200, answer.text
    return definition(answer.json())


def definition(schedule: dict[str, Any]) -> dict[str, Any]:
    names = [*(field.name for field in fields(ScheduleRequest)), "time", "time_zone", "duration_seconds"]
    return {name: schedule[name] for name in names}


@pytest.mark.parametrize("sent", [{}, {"careful": True}, {"name": "weekly", "time": "sun 02:00"}, {"policy": {}}])
def test_every_omitted_field_is_kept(fleet: TestClient, sent: dict[str, Any]) -> None:
    stored = add(fleet, CHOSEN)
    assert change(fleet, **sent) == stored


def test_a_field_is_reset_by_its_default_and_its_neighbours_stay(fleet: TestClient) -> None:
    stored = add(fleet, CHOSEN)
    changed = change(fleet, policy={"security_only": False}, exclude={"tags": ["old"]}, duration_seconds=3600)
    assert changed == stored | {
        "policy": stored["policy"] | {"security_only": False},
        "exclude": stored["exclude"] | {"tags": ["old"]},
        "duration_seconds": 3600,
    }


def test_a_selection_and_all_guests_replace_each_other(fleet: TestClient) -> None:
    add(fleet, CHOSEN)
    assert change(fleet, all=True)["select"]["names"] == []
    changed = change(fleet, select={"tags": ["web"]})
    assert (changed["all"], changed["select"]["tags"], changed["exclude"]["names"]) == (False, ["web"], ["db1"])


def test_a_snapshot_that_is_switched_on_brings_its_backup(fleet: TestClient) -> None:
    add(fleet, CHOSEN)
    policy = change(fleet, policy={"protect": "prefer-snapshot"})["policy"]
    assert (policy["backup_storage"], policy["probes"]) == ("@auto", [])


@pytest.mark.parametrize("is_bare", [False, True])
def test_a_scan_that_begins_to_install_has_the_safeguards_and_does_not_reboot(fleet: TestClient, is_bare: bool) -> None:
    scan = {"name": "weekly", "time": "sun 02:00", "policy": {"mode": "dry-run"}}
    add(fleet, scan | BARE_RUN | {"policy": BARE | {"mode": "dry-run"}} if is_bare else scan)
    assert change(fleet, careful=True)["policy"]["mode"] == "dry-run"
    changed = change(fleet, policy={"mode": "apply"})
    assert (changed["policy"]["protect"], changed["policy"]["backup_storage"]) == ("prefer-snapshot", "@auto")
    assert (len(changed["policy"]["probes"]), changed["rings"][0]["canary"], changed["reboot"]) == (1, True, "never")


def test_other_work_drops_the_terms_that_it_cannot_have(fleet: TestClient) -> None:
    add(fleet, {"name": "weekly", "time": "sun 02:00"})
    offline = change(fleet, offline=True)
    assert (offline["rings"], offline["reboot"], offline["policy"]["protect"]) == ([], "never", "prefer-snapshot")
    assert change(fleet, offline=False)["rings"][0]["canary"]


def test_a_malformed_change_is_refused_and_loses_nothing(fleet: TestClient) -> None:
    stored = add(fleet, CHOSEN)
    for sent in ({"policy": None}, {"select": None}, {"exclude": 3}, {"name": ""}, {"window": ""}, {"rings": [3]}, []):
        assert fleet.put(PATH, json=sent).status_code in {400, 422}, sent
    assert "always counts as failed" in fleet.put(PATH, json={"halt_on": "verdict"}).text
    assert definition(fleet.get(PATH).json()) == stored
