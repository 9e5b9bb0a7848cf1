"""A schedule that is replaced keeps the stored values of omitted fields."""

from dataclasses import fields
from typing import Any

import pytest
from fastapi.testclient import TestClient

from nanny_ops.protocol.logic import careful
from nanny_ops.protocol.schedule import ScheduleRequest

PATH = "/api/schedules/weekly"
PLAIN = {"name": "weekly", "window": "night", "careful": True}
NEWER = {"run_updaters": True, "include_held": ["openssl"], "update_images": True, "keep_backups": True}


@pytest.fixture
def stored(fleet: TestClient) -> dict[str, Any]:
    fleet.post("/api/windows", json={"name": "night", "cron": "0 2 * * sun", "duration_seconds": 7200})
    answer = fleet.post("/api/schedules", json=PLAIN | {"policy": NEWER, "min_age_hours": 24})
    return definition(answer.raise_for_status().json())


def definition(schedule: dict[str, Any]) -> dict[str, Any]:
    return {field.name: schedule[field.name] for field in fields(ScheduleRequest)}


@pytest.mark.parametrize("client", ["curl/8", "nanny.ops/5", "nanny-ops/0.9.0"])
@pytest.mark.usefixtures("stored")
def test_an_omitted_field_is_kept_for_every_client(fleet: TestClient, client: str) -> None:
    assert fleet.put(PATH, json=PLAIN, headers={"User-Agent": client}).json()["policy"]["run_updaters"] is True


@pytest.mark.usefixtures("stored")
def test_any_client_resets_a_field_by_sending_its_default(fleet: TestClient) -> None:
    policy = fleet.put(PATH, json=PLAIN | {"policy": {"run_updaters": False}}).json()["policy"]
    assert policy["run_updaters"] is False
    assert policy["include_held"] == ["openssl"]


def test_new_rings_get_nothing_of_the_stored_ones(fleet: TestClient, stored: dict[str, Any]) -> None:
    sent = stored | {"rings": [{"tags": ["web"]}, {"name": "rest"}]}
    assert [ring["canary"] for ring in fleet.put(PATH, json=sent).json()["rings"]] == [False, False]


def test_careful_defaults_that_are_sent_again_keep_the_width_of_stored_rings(
    fleet: TestClient, stored: dict[str, Any]
) -> None:
    assert fleet.put(PATH, json=PLAIN).json()["rings"] == stored["rings"]
    narrow = [ring | {"widen": False} for ring in stored["rings"]]
    assert narrow != stored["rings"]
    fleet.put(PATH, json=stored | {"rings": narrow}).raise_for_status()
    assert fleet.put(PATH, json=PLAIN).json()["rings"] == narrow
    assert fleet.put(PATH, json=careful.completed(stored | {"rings": narrow})).json()["rings"] == stored["rings"]
