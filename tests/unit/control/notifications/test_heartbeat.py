"""When a heartbeat is called and what it says, through the app, its timers, the command line and the console."""

import asyncio
import re
import shlex
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any

import pytest
from fastapi.testclient import TestClient
from structlog.testing import capture_logs
from typer.testing import CliRunner, Result

from nanny_ops.cli.operator.main import app
from nanny_ops.cli.operator.notifications import notification
from nanny_ops.cli.operator.patching import order
from nanny_ops.control import legacy, scheduler
from nanny_ops.control.accounts import users
from nanny_ops.control.accounts.store import team_store
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Database
from nanny_ops.control.events import fleet_events
from nanny_ops.control.notifications import heartbeat, monitor, outbox
from nanny_ops.control.notifications import store as notification_store
from nanny_ops.control.schedules import run as schedule_run
from nanny_ops.control.schedules import tick as schedule_tick
from nanny_ops.control.state import State
from nanny_ops.control.support.pulse import STALLED, Pulse
from tests.fakes.monitor import TOKEN, UUID, Monitors, serve_monitors
from tests.fakes.receiver import serve_hook
from tests.support.operator_client import PASSWORD, sign_in_as, submit
from tests.support.tree import ROOT
from tests.unit.control.notifications.conftest import Site

PATH = "/api/notifications"
ADMIN = {"email": "root@example.com", "password": PASSWORD}


@dataclass
class Plane:
    """The app as an admin sees it, with a clock that the test moves."""

    api: TestClient
    control: State
    monitors: Monitors
    now: datetime

    def sign_in(self) -> None:
        self.api.headers["Authorization"] = (
            f"Bearer {self.api.post('/api/auth/login', json=ADMIN).json()['access_token']}"
        )

    def add(self, url: str = "", name: str = "alive", **fields: Any) -> Any:
        body = {"name": name, "url": url or self.monitors.check, "heartbeat": True, **fields}
        return self.api.post(PATH, json=body).json()

    def after(self, minutes: float, *, agent_reports: bool = True) -> None:
        """Let time pass, and run the scheduler's job for heartbeats once."""
        self.now += timedelta(minutes=minutes)
        control = self.control
        if agent_reports:
            control.database.write_now(lambda tx: agent_store.change(tx, "a1", last_seen=self.now))
        ticker = scheduler.Ticker(
            control.database,
            control.settings,
            control.counts,
            legacy.complete_confirmed,
            control.clock,
            control.schedule_pulse,
        )
        every = timedelta(seconds=heartbeat.TICK)
        for job in scheduler.make(ticker).get_jobs():
            if job.trigger.interval == every:
                asyncio.run(job.func())

    def emit(self, kind: str) -> None:
        place = fleet_events.Place(team_store.DEFAULT, "", None, "")
        change = fleet_events.Change(kind, "node/pve1", detail={"outcome": "failed"})
        self.control.database.write_now(lambda tx: fleet_events.emit(tx, place, [change], self.now))

    def listed(self) -> dict[str, Any]:
        return self.api.get(f"{PATH}/alive").json()

    def in_status(self) -> list[str]:
        items = self.api.get("/api/overview").json()["attention"]
        return [item["detail"] for item in items if "/console/notifications/" in item["url"]]


@pytest.fixture
def monitors() -> Iterator[Monitors]:
    with serve_monitors() as served:
        yield served


@pytest.fixture
def plane(
    fleet: TestClient, order_command: object, monitors: Monitors, now: datetime, monkeypatch: pytest.MonkeyPatch
) -> Plane:
    made = Plane(fleet, fleet.app.state.control, monitors, now)
    hashed = users.hash_password(PASSWORD)
    made.control.database.write_now(lambda tx: users.add(tx, ADMIN["email"], "admin", hashed, now))
    made.sign_in()
    made.control.clock = lambda: made.now
    monkeypatch.setattr(notification, "connect", order.connect)
    return made


def run(line: str, typed: str = "") -> Result:
    return CliRunner().invoke(app, shlex.split(line)[1:], input=f"{typed}\n", prog_name="nanny-ops")


def test_the_example_of_the_manual_prints_what_it_shows(plane: Plane) -> None:
    manual = (ROOT / "docs/notifications.md").read_text()
    (example,) = [block for block in re.findall(r"```console\n(.*?)```", manual, re.DOTALL) if "--heartbeat" in block]
    printed = ""
    for line in re.findall(r"^\$ (.*)", example, re.MULTILINE):
        printed += f"$ {line}\n{run(line, plane.monitors.check).output}"
    assert printed.replace(plane.monitors.url, "https://hc-ping.com") == example.replace("URL:\n", "")
    assert plane.monitors.states == ["up"]
    assert plane.add(plane.monitors.push, "kuma")["advice"].rpartition(". ")[2].removesuffix(".") in manual


def test_calls_come_regularly_and_after_a_run_whatever_its_result(plane: Plane) -> None:
    plane.add()
    plane.after(0)
    plane.emit("patch.ended")
    plane.after(4)
    assert plane.monitors.states == ["up"]
    plane.after(1)
    assert plane.monitors.states == ["up", "up"]
    plane.emit("rollout.halted")
    assert plane.control.database.read_now(notification_store.with_work) == []
    plane.after(0.5)
    plane.after(0.5)
    assert plane.monitors.states == ["up", "up", "up"]
    assert plane.in_status() == []


def test_calls_go_on_after_the_clock_was_set_back(plane: Plane) -> None:
    plane.add()
    plane.after(0)
    plane.after(-120)
    assert plane.monitors.states == ["up", "up"]


def test_a_disabled_heartbeat_is_not_called(plane: Plane) -> None:
    plane.add(enabled=False)
    plane.after(10)
    assert plane.monitors.calls == []


def test_a_failed_call_is_shown_and_never_made_up_for(plane: Plane) -> None:
    plane.add(plane.monitors.push)
    plane.monitors.is_paused = True
    with capture_logs() as logged:
        plane.after(0)
        plane.after(5)
    listed = run("nanny-ops notification list").output
    assert "paused" in listed
    assert plane.in_status() == [plane.listed()["last_error"]]
    assert run("nanny-ops notification test alive").exit_code != 0
    audit = plane.api.get("/api/audit").raise_for_status().text
    assert TOKEN not in f"{logged} {listed} {plane.listed()} {audit}"
    plane.monitors.is_paused = False
    plane.after(1)
    plane.after(1)
    assert plane.monitors.states == ["up"]
    assert plane.in_status() == []


def test_a_stuck_scheduler_stops_the_calls_and_the_test(plane: Plane) -> None:
    plane.add()
    plane.after(0)
    plane.control.schedule_pulse = Pulse(monotonic=lambda: STALLED, last_beat=0)
    plane.after(5)
    assert plane.in_status() == [], "another control plane may still make the call"
    plane.after(2)
    assert plane.listed()["last_error"].startswith(heartbeat.WITHHELD)
    assert plane.api.post(f"{PATH}/alive/test").json()["status"] == "failed"
    assert plane.monitors.states == ["up"]


def test_status_shows_a_heartbeat_whose_timer_has_stopped(plane: Plane) -> None:
    plane.add()
    plane.after(0)
    plane.now += 2 * monitor.INTERVAL + heartbeat.RETRY
    assert len(plane.in_status()) == 1


def test_an_overdue_run_is_a_failure_until_its_schedule_is_advanced(
    plane: Plane, monkeypatch: pytest.MonkeyPatch
) -> None:
    start = plane.now + timedelta(minutes=10)
    window = {"name": "night", "cron": f"{start.minute} {start.hour} * * *", "duration_seconds": 7200}
    plane.api.post("/api/windows", json=window).raise_for_status()
    schedule = {"name": "nightly", "window": "night", "select": {"vmids": [100]}, "policy": {"mode": "dry-run"}}
    plane.api.post("/api/schedules", json=schedule).raise_for_status()
    plane.add()
    plane.after(15)
    with monkeypatch.context() as broken:
        broken.setattr(schedule_run, "advance_by_id", lambda *_: 1 / 0)
        broken.setattr(schedule_tick.schedule_reading, "PATIENCE", 0)
        asyncio.run(schedule_tick.advance_schedules(plane.control.database, plane.control.clock))
    plane.after(6)
    assert "nightly" in plane.monitors.calls[-1][1]
    assert plane.api.post(f"{PATH}/alive/test").json()["status"] == "failed"
    plane.control.database.write_now(lambda tx: schedule_run.advance_due(tx, plane.now))
    plane.after(5)
    assert plane.monitors.states == ["up", "down", "down", "up"]


def test_silence_of_all_agents_is_a_failure_but_a_reboot_is_not(plane: Plane) -> None:
    plane.add()
    plane.after(0)
    plane.after(25, agent_reports=False)
    plane.after(10, agent_reports=False)
    assert len(plane.in_status()) == 1
    plane.after(5)
    assert plane.monitors.states == ["up", "up", "down", "up"]


def test_undelivered_messages_are_a_failure_until_their_notification_works(plane: Plane) -> None:
    control = plane.control
    with serve_hook() as hook:
        hook.status = 503
        key = plane.add(f"{hook.url}/in", "chat", heartbeat=False)["id"]
        plane.add()
        plane.emit("node.offline")
        control.database.write_now(lambda tx: outbox.collect(tx, key, control.settings, plane.now))
        for minutes in (55, 10, 24 * 60, 5):  # the message is given up after a day
            asyncio.run(outbox.deliver(control.database, key, control.clock))
            plane.after(minutes)
        hook.status = 200
        plane.sign_in()
        plane.api.post(f"{PATH}/chat/test").raise_for_status()
        plane.after(5)
    assert plane.monitors.states == ["up", "down", "down", "down", "up"]


async def test_two_control_planes_make_one_call(site: Site, monitors: Monitors) -> None:
    site.add(url=monitors.check, heartbeat=True)
    second = Database(site.database.url)
    second.start()
    both_see_it_due = asyncio.Barrier(2)

    async def healthy() -> str:
        await both_see_it_due.wait()
        return ""

    async with asyncio.timeout(60):
        await asyncio.gather(*(heartbeat.call_due(one, lambda: site.now, healthy) for one in (site.database, second)))
    second.close()
    assert monitors.states == ["up"]


def test_a_heartbeat_keeps_its_type_and_takes_no_rules(plane: Plane) -> None:
    assert plane.add()["rules"] == [], "earlier clients know no other rule"
    changed = plane.api.patch(f"{PATH}/alive", json={"url": plane.monitors.push}).json()
    assert changed["type"] == "heartbeat"
    assert changed["secret"] is None
    assert plane.api.patch(f"{PATH}/alive", json={"rules": ["digest"]}).is_client_error
    assert "id" not in plane.add(name="other", events=["node.offline"])
    assert "--heartbeat" in str(run("nanny-ops notification add x --rule heartbeat", plane.monitors.check))


def test_the_url_of_a_monitor_stays_a_webhook_unless_asked_for_and_gets_a_warning(plane: Plane) -> None:
    assert "--heartbeat" in run("nanny-ops notification add alive", plane.monitors.check).output
    assert plane.listed()["type"] == "webhook"


def test_the_console_adds_tests_and_changes_a_heartbeat(plane: Plane) -> None:
    console = sign_in_as(plane.api, "admin")
    form = "/console/notifications/new?by=heartbeat"
    assert 'name="heartbeat"' in console.get(form).text
    page = submit(console, form, "/console/notifications", name="alive", url=plane.monitors.check, heartbeat="on")
    assert plane.monitors.states == ["up"]
    assert plane.listed()["advice"] in page.text
    assert UUID not in page.text
    assert 'name="rules"' not in page.text
    submit(console, page.url.path, page.url.path, url="")
    assert not plane.listed()["enabled"]
    assert "Heartbeat" in console.get("/console/notifications").text
