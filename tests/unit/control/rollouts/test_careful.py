"""A careful rollout has the terms of a careful schedule, always ends, and says whether anything needs attention."""

from dataclasses import fields
from typing import Any

import pytest
from fastapi.testclient import TestClient

from nanny_ops.control.patching import safeguards
from nanny_ops.control.reports import report as report_service
from nanny_ops.control.reports import subject as report_subject
from nanny_ops.control.settings import Settings
from nanny_ops.protocol.patch_report import Protection
from nanny_ops.protocol.report import WorkReport
from nanny_ops.protocol.rollout import RolloutTerms
from nanny_ops.protocol.text.clock import stamp
from nanny_ops.protocol.window import NIGHT_SECONDS
from tests.fakes.simulated_fleet import PERSON, SimulatedFleet
from tests.unit.control.rollouts.site import BROKEN, WATCHED, codes, watch_all

ALL = {"careful": True, "all": True}


def start(sim: SimulatedFleet, **terms: Any) -> str:
    watch_all(sim)
    return sim.start(careful=True, policy=WATCHED, recheck_minutes=15, **terms)


def report_of(sim: SimulatedFleet, key: str) -> WorkReport:
    return sim.database.read_now(
        lambda tx: report_service.build(tx, report_subject.get(tx, PERSON, key, sim.now), Settings(), sim.now)
    )


@pytest.mark.parametrize("path", ["/api/rollouts", "/api/rollouts/plan"])
def test_careful_gives_a_rollout_the_terms_of_the_readme_schedule(fleet: TestClient, path: str) -> None:
    schedule = fleet.post("/api/schedules", json={"name": "all-guests", "time": "sat 02:00"}).json()
    request = fleet.post(path, json=ALL).json()["request"]
    for field in fields(RolloutTerms):
        assert request[field.name] == schedule[field.name], field.name


def test_a_plain_value_beside_careful_is_sent_and_kept(fleet: TestClient) -> None:
    body = ALL | {"recheck_minutes": 0, "policy": {"undo_losses": False}}
    request = fleet.post("/api/rollouts", json=body).json()["request"]
    assert request["recheck_minutes"] == 0
    assert request["policy"]["undo_losses"] is False
    assert request["policy"]["protect"] == "prefer-snapshot"


@pytest.mark.parametrize(
    ("select", "reboot"),
    [
        ({"agents": ["a1"]}, "never"),
        ({"kinds": ["host", "lxc"]}, "never"),
        ({"agents": ["a1"], "kinds": ["lxc"]}, "if-required"),
    ],
)
def test_careful_reboots_no_host_unasked(select: dict[str, Any], reboot: str) -> None:
    assert safeguards.rollout({"careful": True, "select": select}).get("reboot", "never") == reboot


def test_a_malformed_careful_request_starts_nothing(fleet: TestClient) -> None:
    mistakes = ({"careful": "no"}, {"policy": None}, {"select": 3}, {"select": {"kinds": 3}}, {"offline": True})
    for body in ({"careful": True}, *(ALL | mistake for mistake in mistakes)):
        assert fleet.post("/api/rollouts", json=body).status_code in {400, 422}, body
    assert fleet.get("/api/rollouts").json()["total"] == 0


def test_other_routes_answer_careful_with_the_route_that_has_it(fleet: TestClient) -> None:
    for path, body in {
        "/api/patches": {"agent_id": "a1", "careful": True},
        "/api/orders": {"kind": "patch", "agent_id": "a1", "mode": "apply", "careful": True},
        "/api/rollouts": {"all": True, "policy": {"careful": True}},
    }.items():
        assert "top level of POST /api/rollouts" in fleet.post(path, json=body).text, path


def test_needs_attention_is_null_until_the_rollout_stops(fleet: TestClient) -> None:
    path = fleet.post("/api/rollouts", json=ALL).headers["Location"]
    assert fleet.get(path).json()["needs_attention"] is None
    fleet.post(f"{path}/pause").raise_for_status()
    assert fleet.get(path).json()["needs_attention"] is True


def test_a_failed_ring_ends_the_rollout_after_its_recheck(sim: SimulatedFleet) -> None:
    key = start(sim, rings=[{"concurrency": 1}])
    sim.machines["db"].outcome, sim.machines["test"].probed = "script_failed", BROKEN
    sim.run()
    assert (sim.get(key).state, sim.get(key).status) == ("aborted", "failed")
    assert codes(sim, key, "test") == ["failed_later"]
    assert "wiki" not in sim.begun("apply")
    assert report_of(sim, key).needs_attention


def test_an_early_end_does_not_stop_a_rollback(sim: SimulatedFleet) -> None:
    key = start(sim, reboot="always", select={"names": ["db", "mail"]})
    sim.machines["db"].protection = Protection(kind="snapshot", name="nanny-1", ours=True, made_at=stamp(sim.now))
    sim.machines["db"].probed = BROKEN
    sim.machines["mail"].outcome, sim.machines["mail"].seconds = "script_failed", 70
    sim.run(75)
    assert (sim.get(key).state, sim.begun("rollback")) == ("aborting", [])
    sim.run()
    assert sim.begun("rollback") == ["db"]
    assert sim.get(key).status == "failed"


def test_a_failure_of_the_last_target_completes_the_rollout(sim: SimulatedFleet) -> None:
    key = start(sim, select={"names": ["db"]})
    sim.machines["db"].outcome = "script_failed"
    sim.run()
    assert (sim.get(key).state, sim.get(key).outcome) == ("completed", "partial")


def test_a_long_backup_does_not_keep_the_rollout_open(sim: SimulatedFleet) -> None:
    sim.report("db", lock="backup")
    key = start(sim, select={"names": ["db", "wiki"]})
    sim.run(NIGHT_SECONDS)
    assert sim.get(key).state == "aborted"
    assert sim.begun("apply") == ["wiki"]
    assert report_of(sim, key).needs_attention
