"""After a start, changes wait for a reading of the control plane's guest, but not for long."""

from datetime import datetime, timedelta
from typing import Any

import pytest
from fastapi.testclient import TestClient

from nanny_ops.control import scheduler
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Database
from nanny_ops.control.fleet import own_reading
from nanny_ops.control.fleet.own_reading import OwnReading
from nanny_ops.control.fleet.store import inventory_store, reading_store
from nanny_ops.control.settings import Settings
from nanny_ops.control.support.process_metrics import ProcessMetrics
from nanny_ops.protocol.text.clock import EPOCH, stamp
from tests.unit.control.fleet.snapshot_site import OTHER_TEAM, Site
from tests.unit.control.schedules.site import ScheduledFleet

pytestmark = pytest.mark.safeguard


def report(fleet: TestClient, at: datetime, **tasks: int) -> None:
    fleet.app.state.control.clock = lambda: at
    guests = [
        {"name": name, "lxc_id": f"lxc/{vmid}", "vmid": vmid, "node": "pve1", "status": "running", **more}
        for name, vmid, more in (("web1", 100, {}), ("ops", 900, {"tags": "nanny-ops", "last_tasks": tasks}))
    ]
    usage = [{"vmid": one["vmid"], "kind": "lxc", "node": "pve1", "status": "running", "cpu": 0.1} for one in guests]
    body = {"at": stamp(at), "node": "pve1", "lxc": guests, "usage": usage}
    fleet.post("/api/proxmox/inventory", json=body).raise_for_status()


def start(fleet: TestClient, order_id: str) -> Any:
    return fleet.post(f"/api/operations/{order_id}/ack", json={"state": "running", "claim": "c"})


@pytest.mark.parametrize("was_restored", [True, False])
async def test_a_stored_task_waits_for_the_reading_and_begins_only_without_a_restore(
    fleet: TestClient, now: datetime, was_restored: bool
) -> None:
    control = fleet.app.state.control
    report(fleet, now)
    patch = fleet.post("/api/patches", json={"agent_id": "a1", "vmid": "100", "mode": "apply"}).json()["id"]
    scan = fleet.post("/api/patches", json={"agent_id": "a1", "vmid": "900", "mode": "dry-run"}).json()["id"]
    started_at = now + timedelta(minutes=1)
    control.clock = lambda: started_at
    await control.own_reading.begin(control.database, started_at)
    assert await control.own_reading.round(control.database, control.clock) == own_reading.INTERVAL
    assert (start(fleet, patch).status_code, start(fleet, scan).json()["proceed"]) == (423, True)
    tasks = {"restored_at": int(now.timestamp()) + 30} if was_restored else {}
    report(fleet, started_at + timedelta(seconds=5), **tasks)
    assert await control.own_reading.round(control.database, control.clock) is None
    assert fleet.get("/api/pause").json()["paused"] is was_restored
    assert start(fleet, patch).json()["proceed"] is not was_restored


async def test_schedules_wait_for_a_silent_node_only_for_a_minute(night: ScheduledFleet, now: datetime) -> None:
    night.add()
    night.report("web1", tags="nanny-ops")
    wait, started_at = OwnReading(), now + timedelta(hours=1)
    ticker = scheduler.Ticker(
        night.database, Settings(), ProcessMetrics(), lambda *_: [], lambda: night.now, own_reading=wait
    )
    await wait.begin(night.database, started_at)
    for seconds, states in ((0, []), (59, []), (60, ["open"])):
        night.now = started_at + timedelta(seconds=seconds)
        await wait.round(night.database, ticker.clock)
        await scheduler._advance_schedules(ticker)
        assert night.states() == states


@pytest.mark.parametrize(
    ("guest", "version", "waits"),
    [({"tags": "web"}, "", False), ({"status": "stopped"}, "", False), ({}, "0.9.0", False), ({}, "", True)],
)
async def test_only_a_running_own_guest_whose_agent_can_be_asked_is_awaited(
    night: ScheduledFleet, guest: dict[str, str], version: str, waits: bool
) -> None:
    night.report("web1", **{"tags": "nanny-ops", **guest})
    if version:
        night.database.write_now(lambda tx: agent_store.change(tx, "pve1", version=version))
    wait, at = OwnReading(), night.now + timedelta(days=1)  # the agent counts as silent, as after a restore
    await wait.begin(night.database, at)
    await wait.round(night.database, lambda: at)
    asked = night.database.read_now(lambda tx: reading_store.asked_between(tx, {"pve1"}, EPOCH, at))
    assert (bool(wait.wait_reason), bool(asked)) == (waits, waits)


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
async def test_the_wait_lasts_until_each_own_guest_of_any_team_is_read_or_the_clock_goes_back(
    database: Database, now: datetime, monkeypatch: pytest.MonkeyPatch
) -> None:
    site, wait, read = Site(database, now), OwnReading(), set()
    site.add_other_team()
    site.add_twin(team_id=OTHER_TEAM, tags="nanny-ops")
    site.write(lambda tx: inventory_store.mark_guests(tx, ["guest-100", "guest-101"], tags="nanny-ops"))
    monkeypatch.setattr(own_reading.fresh_reading, "read_since", lambda _tx, scope, vmid, _since: (scope, vmid) in read)
    places = {("c1", 100), ("c1", 101), ("c2", 100)}
    for last in places:
        await wait.begin(database, now)
        read = places - {last}
        assert await wait.round(database, lambda: now) == own_reading.INTERVAL
        read = places
        assert await wait.round(database, lambda: now) is None
    read = set()
    await wait.begin(database, now)
    assert (await wait.round(database, lambda: now - timedelta(seconds=1)), wait.wait_reason) == (None, "")
