"""Windows and schedules over HTTP: rights, refusals that lose nothing, the feed, and two control planes."""

import json
import shutil
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from datetime import timedelta
from pathlib import Path
from typing import Any

import httpx
import pytest

from nanny_ops.protocol.text.clock import now, stamp
from tests.integration.control.conftest import Agent, Server, enrol_by, make_server, sign_in
from tests.support.waiting import until
from tests.unit.control.conftest import emptied

WINDOW = {"name": "far", "at": "2045-01-01T02:00", "duration_seconds": 3600}
DEBIAN = {"platform": "debian", "platform_family": "debian"}


@pytest.fixture
def schedule(operator: httpx.Client, enrol: Callable[..., Agent]) -> Iterator[dict[str, Any]]:
    body = {"name": "far", "window": "far", "policy": {"mode": "dry-run"}, "select": {"agents": [enrol(**DEBIAN).id]}}
    assert operator.post("/api/windows", json=WINDOW).status_code == 201
    assert operator.post("/api/schedules?dry=true", json=body).status_code == 200
    assert operator.post("/api/schedules", json=body).status_code == 201
    yield body
    assert [operator.delete(f"/api/{noun}/far").status_code for noun in ("schedules", "windows")] == [204, 204]


def test_viewers_read_and_other_teams_see_nothing(
    schedule: dict[str, Any], viewer: httpx.Client, stranger: httpx.Client
) -> None:
    def statuses(method: str, path: str, body: Any = None) -> list[int]:
        return [person.request(method, f"/api/{path}", json=body).status_code for person in (viewer, stranger)]

    for path in ("windows/far", "windows/far/preview", "schedules/far/runs", "schedules/calendar.ics?schedule=far"):
        assert statuses("GET", path) == [200, 404]
    for action in ("pause", "resume", "skip", "run"):
        assert statuses("POST", f"schedules/far/{action}") == [403, 404]
    for path, body in (("windows/far", WINDOW), ("schedules/far", schedule)):
        assert statuses("PUT", path, body) == statuses("DELETE", path) == [403, 404]
    assert statuses("POST", "schedules", schedule) == [403, 404]
    assert statuses("POST", "windows/preview", WINDOW) == [403, 200]
    assert stranger.get("/api/schedules/calendar?month=2045-01").json()["entries"] == []


def test_a_refused_change_loses_nothing(schedule: dict[str, Any], operator: httpx.Client) -> None:
    odd = [{field: text} for field in ("name", "description") for text in ("\ud800", "a\0")]
    windows = [{"time_zone": "Mars"}, {"duration_seconds": 0}, {"blackouts": {"holiday": ["DE"]}}, {"at": "\0"}]
    schedules = [{"select": {"names": ["none"]}}, {"exclude": {"tag": ["db"]}}, {"select": {}}, {"window": "none"}]
    for path, body, changes in (("/api/windows/far", WINDOW, windows), ("/api/schedules/far", schedule, schedules)):
        before = operator.get(path).json()
        for change in (*changes, *odd):
            answer = operator.put(path, content=json.dumps(body | change), headers={"content-type": "application/json"})
            assert answer.status_code in {400, 404, 422}, change
        stored = operator.put(path, json=body).json()
        of_the_answer = dict.fromkeys(("changes", "brief", "preview"))
        assert stored | of_the_answer == before | of_the_answer


def test_a_calendar_program_signs_in_with_a_token_as_password(operator: httpx.Client, anonymous: httpx.Client) -> None:
    path = "/api/schedules/calendar.ics"
    token = operator.post("/api/tokens", json={"name": "calendar", "scopes": ["read"]}).json()["token"]
    for auth in (None, ("me", "wrong"), ("me", "ü")):
        assert anonymous.get(path, auth=auth).headers["www-authenticate"] == 'Basic realm="nanny-ops"'
    assert anonymous.get(path, auth=("me", token)).text.startswith("BEGIN:VCALENDAR\r\n")
    assert anonymous.get("/api/schedules", auth=("me", token)).status_code == 401


@pytest.mark.postgres
def test_two_control_planes_accept_one_duplicate_and_open_each_run_once(postgres_url: str, tmp_path: Path) -> None:
    first = make_server(tmp_path / "data", NANNY_DATABASE_URL=emptied(postgres_url))
    with ExitStack() as stack, ThreadPoolExecutor(2) as threads:
        stack.callback(first.stop)
        first.start()
        second = Server(shutil.copytree(first.data_dir, tmp_path / "second"), first.env)
        stack.callback(second.stop)
        second.start()
        one, two = (stack.enter_context(sign_in(server, "operator")) for server in (first, second))
        one.post("/api/windows", json=WINDOW).raise_for_status()
        for number in range(5):
            enrol_by(first, one, f"host{number}", **DEBIAN).client.close()
            body = {"window": "far", "policy": {"mode": "dry-run"}, "select": {"agents": [f"host{number}"]}}
            rivals = [
                threads.submit(client.post, "/api/schedules", json=body | {"name": f"{name}{number}"})
                for name, client in (("a", one), ("b", two))
            ]
            assert sorted(rival.result().status_code for rival in rivals) == [201, 409]
        two.put("/api/windows/far", json=WINDOW | {"at": stamp(now() + timedelta(seconds=2))}).raise_for_status()
        until(lambda: all(item["last_run"] for item in one.get("/api/schedules").json()["items"]), "the window")
        assert two.get("/api/rollouts").json()["total"] == 5
        assert two.get("/api/proxmox/events?kind=schedule.opened").json()["total"] == 5
    assert "not advanced" not in first.log() + second.log()
