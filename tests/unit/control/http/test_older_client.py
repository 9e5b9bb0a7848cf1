"""A schedule that an older client replaces keeps the fields that this client does not know."""

from dataclasses import fields
from typing import Any

import pytest
from fastapi.testclient import TestClient

from nanny_ops.protocol.logic import careful
from nanny_ops.protocol.option import Release
from nanny_ops.protocol.schedule import ScheduleRequest
from tests.support import request_fields

PATH = "/api/schedules/weekly"
SINCE = request_fields.released()["PUT /api/schedules/{schedule_id}"]
PLAIN = {"name": "weekly", "window": "night", "careful": True}
NEWER = {"run_updaters": True, "include_held": ["openssl"], "update_images": True, "keep_backups": True}


@pytest.fixture
def stored(fleet: TestClient) -> dict[str, Any]:
    fleet.post("/api/windows", json={"name": "night", "cron": "0 2 * * sun", "duration_seconds": 7200})
    answer = fleet.post("/api/schedules", json=PLAIN | {"policy": NEWER, "min_age_hours": 24})
    return definition(answer.raise_for_status().json())


def definition(schedule: dict[str, Any]) -> dict[str, Any]:
    return {field.name: schedule[field.name] for field in fields(ScheduleRequest)}


def as_read_by(release: Release, value: Any, prefix: str = "") -> Any:
    """Return a definition with only the fields that a release has."""
    if isinstance(value, list):
        return [as_read_by(release, item, prefix) for item in value]
    if not isinstance(value, dict):
        return value
    known = [name for name in value if prefix + name in SINCE and SINCE[prefix + name] <= release]
    return {name: as_read_by(release, value[name], f"{prefix}{name}.") for name in known}


@pytest.mark.parametrize("release", sorted(set(SINCE.values())), ids=str)
def test_a_client_that_sends_back_what_it_has_read_changes_only_what_it_means_to(
    fleet: TestClient, stored: dict[str, Any], release: Release
) -> None:
    answer = fleet.put(PATH, json=as_read_by(release, stored) | {"description": "new"})
    assert definition(answer.raise_for_status().json()) == stored | {"description": "new"}


@pytest.mark.parametrize(
    ("client", "is_kept"), [("nanny.ops", True), ("curl/8", True), ("nanny.ops/2", False), ("nanny-ops/0.5.0", False)]
)
@pytest.mark.usefixtures("stored")
def test_a_field_that_is_left_out_is_reset_only_by_a_client_that_knows_it(
    fleet: TestClient, client: str, *, is_kept: bool
) -> None:
    policy = fleet.put(PATH, json=PLAIN, headers={"User-Agent": client}).json()["policy"]
    assert policy["run_updaters"] is is_kept
    assert policy["update_images"] is False


@pytest.mark.usefixtures("stored")
def test_any_client_resets_a_field_by_sending_its_default(fleet: TestClient) -> None:
    policy = fleet.put(PATH, json=PLAIN | {"policy": {"run_updaters": False}}).json()["policy"]
    assert policy["run_updaters"] is False
    assert policy["include_held"] == ["openssl"]


def test_new_rings_get_nothing_of_the_stored_ones(fleet: TestClient, stored: dict[str, Any]) -> None:
    sent = as_read_by((0, 2), stored) | {"rings": [{"tags": ["web"]}, {"name": "rest"}]}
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
