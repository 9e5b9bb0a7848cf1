"""The tasks in progress on the overview and in ``status``. The agents' results are synthetic."""

from datetime import datetime
from pathlib import Path

import httpx
import pytest
from fastapi.testclient import TestClient

from nanny_ops.control.activity import running
from nanny_ops.control.db.database import Database
from tests.fakes.simulated_fleet import PERSON, SimulatedFleet
from tests.support import cli_reading, run_tasks
from tests.support.console_site import Reporter
from tests.support.operator_client import place_patch, sign_in_as
from tests.unit.control.cost import cost_of
from tests.unit.control.downgrades.site import Node
from tests.unit.control.maintenance.site import Nodes
from tests.unit.control.rollouts import site as rollout_site
from tests.unit.control.schedules.site import HOUR, ScheduledFleet


def listed(sim: SimulatedFleet) -> list[str]:
    return [
        f"{task.title}: {task.progress}" for task in sim.database.read_now(lambda tx: running.find(tx, PERSON)).tasks
    ]


def from_api(fleet: TestClient) -> list[str]:
    return [f"{task['title']}: {task['progress']}" for task in fleet.get("/api/overview").json()["running"]]


def test_a_patch_run_is_one_task_with_its_progress_until_it_ends(night: ScheduledFleet) -> None:
    night.add(rings=[{"concurrency": 1, "max_failure_percent": 100}])
    night.machines["web1"].outcome = "rolled_back"
    assert listed(night) == []
    night.run(HOUR + 30)
    assert listed(night) == ['Patch run "web": 0 of 2 guests done; patching web1']
    night.run(60)
    assert listed(night) == ['Patch run "web": 1 of 2 guests done (1 failed); patching web2']
    night.run(HOUR)
    assert listed(night) == []


def test_a_paused_rollout_is_listed_only_while_its_last_patch_runs(database: Database, now: datetime) -> None:
    sim = rollout_site.build(database, now)
    key = sim.start(name="May", rings=rollout_site.ONE_BY_ONE)
    sim.run(30)
    sim.act(key, "pause")
    assert listed(sim) == [f'Rollout "May": paused; 0 of 6 guests done; patching {sim.begun()[0]}']
    sim.run(300)
    assert listed(sim) == []


def test_a_rollout_in_its_bake_time_says_what_it_waits_for(database: Database, now: datetime) -> None:
    sim = rollout_site.build(database, now)
    sim.start(rings=[{"tags": ["canary"], "bake_seconds": 3600}])
    sim.run(600)
    (task,) = database.read_now(lambda tx: running.find(tx, PERSON)).tasks
    assert (task.progress, task.is_waiting, task.done, task.total) == ("1 of 6 guests done", True, 1, 6)
    assert "bake" in task.reason


def test_a_maintenance_names_the_step_of_its_current_node(nodes: Nodes) -> None:
    nodes.patch("pve1", "pve2")
    nodes.reach("evacuate")
    assert listed(nodes) == ["Maintenance of pve1, pve2: 0 of 2 nodes done; migrating guests away from pve1"]


def test_a_search_counts_its_tests_and_hides_its_steps(
    fleet: TestClient, now: datetime, monkeypatch: pytest.MonkeyPatch
) -> None:
    node = Node(fleet, now)
    monkeypatch.setitem(vars(fleet.app.state.control), "clock", lambda: node.now)
    node.monday("nginx")
    node.place(search=True).raise_for_status()
    assert node.advance()
    assert from_api(fleet) == ["Search for the faulty update on web1: 0 tests done"]


def test_a_single_patch_is_listed_for_its_own_team_until_it_ends(fleet: TestClient, console: TestClient) -> None:
    key = place_patch(fleet, "apply")
    assert from_api(fleet) == ["Patch of web1: waiting to start on pve1"]
    assert f'href="/console/orders/{key}">Patch of web1<' in console.get("/console").text
    assert "Running tasks" not in sign_in_as(fleet, "viewer", "other").get("/console").text
    Reporter(fleet).finish(key, "curl")
    assert from_api(fleet) == []
    assert "Running tasks" not in console.get("/console").text


def test_a_dry_run_of_several_guests_is_one_task(fleet: TestClient) -> None:
    _, (first, _) = run_tasks.start(fleet, run_tasks.DRY_RUN | {"name": "webs", "select": {"vmids": [100, 101]}}, 2)
    Reporter(fleet).finish(first["id"], "curl")
    run_tasks.advance(fleet)
    (task,) = from_api(fleet)
    assert task.startswith("Dry run of webs: 1 of 2 guests done")


def test_tasks_beyond_the_first_few_are_counted(fleet: TestClient, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(running, "MAX_LISTED", 1)
    for vmid in ("100", "101"):
        fleet.post("/api/patches", json={"agent_id": "a1", "vmid": vmid, "mode": "dry-run"}).raise_for_status()
    found = fleet.get("/api/overview").json()
    assert (len(found["running"]), found["running_count"]) == (1, 2)


@pytest.mark.parametrize("on_terminal", [True, False])
def test_status_shows_a_running_task(
    fleet: TestClient, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, on_terminal: bool
) -> None:
    def to_app(_: object, request: httpx.Request) -> httpx.Response:
        return httpx.Response(200, json=fleet.get(request.url.path).raise_for_status().json())

    monkeypatch.setattr(httpx.HTTPTransport, "handle_request", to_app)
    place_patch(fleet, "apply")
    environ = {"NANNY_URL": "http://127.0.0.1:9", "NANNY_TOKEN": "nop_test", "HOME": str(tmp_path), "NO_COLOR": "1"}
    lines = [
        " ".join(line.split())
        for line in cli_reading.call("status", environ, on_terminal=on_terminal).stdout.splitlines()
    ]
    task = "Patch of web1: waiting to start on pve1"
    if on_terminal:
        assert lines[:2] == ["Running tasks", task]
    else:  # scripts read the released lines by position
        assert (lines[0], lines[-1]) == ("Needs attention", f"running {task}")


def test_the_number_of_queries_does_not_depend_on_the_size_of_a_run(database: Database, now: datetime) -> None:
    def cost_during_a_run() -> int:
        key = sim.start()
        sim.run(30)
        assert "patching" in listed(sim)[0]
        cost = cost_of(database, lambda tx: running.find(tx, PERSON))
        sim.act(key, "abort")
        sim.run(600)
        return cost.queries

    sim = rollout_site.build(database, now)
    small = cost_during_a_run()
    sim.add_cluster("large", ["big1", "big2"], {f"guest{number}": "" for number in range(60)})
    assert cost_during_a_run() == small
