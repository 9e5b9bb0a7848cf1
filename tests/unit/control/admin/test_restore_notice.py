"""A restore names the holds and exclusions that it ends, and is announced once."""

from datetime import datetime, timedelta
from pathlib import Path

import pytest
from fastapi.testclient import TestClient

from nanny_ops.control.admin import restore_notice
from nanny_ops.control.events import fleet_events
from nanny_ops.control.events.store import event_store
from nanny_ops.control.notifications import event_text
from nanny_ops.control.settings import Settings
from nanny_ops.protocol.text.clock import stamp
from tests.unit.control.cluster_site import TEAM


def test_newer_holds_and_exclusions_are_announced_once(fleet: TestClient, tmp_path: Path, now: datetime) -> None:
    guest, settings = fleet.get("/api/proxmox/guests?vmid=100").json()["items"][0], Settings(data_dir=tmp_path)
    fleet.put(f"/api/proxmox/guests/{guest['id']}/exclusion").raise_for_status()
    hold = {"package": "vim", "reason": "why", "scope": "guest", "guest_id": guest["id"]}
    fleet.post("/api/package-exceptions", json=hold).raise_for_status()
    assert restore_notice.before_restore(settings, stamp(now + timedelta(seconds=1)), now).ended[TEAM] == []
    restore_notice.leave(tmp_path, restore_notice.before_restore(settings, "2020-01-02T02:30:00Z", now))
    database = fleet.app.state.control.database
    for _ in range(2):
        restore_notice.announce(database, tmp_path, now)
    events = database.read_now(lambda tx: event_store.after(tx, 0, 1000, fleet_events.subject(TEAM)))
    (record,) = [event.payload["record"] for event in events if event.kind == fleet_events.OWN_PROBLEM]
    text = database.read_now(lambda tx: event_text.describe(tx, TEAM, record))
    assert "Thu 2 Jan, 02:30 UTC" in text.title
    assert f"the exclusion of {guest['name']} (100); the hold of vim for {guest['name']} (100)." in text.lines[0]


def test_a_notice_that_was_cut_off_does_not_stop_the_start(fleet: TestClient, tmp_path: Path, now: datetime) -> None:
    (tmp_path / restore_notice.FILE).touch()
    restore_notice.announce(fleet.app.state.control.database, tmp_path, now)
    assert not (tmp_path / restore_notice.FILE).exists()
    assert fleet.get("/api/pause").json()["paused"]


def test_a_restored_control_plane_is_paused_and_says_so(fleet: TestClient, tmp_path: Path, now: datetime) -> None:
    restore_notice.leave(tmp_path, restore_notice.Notice("2020-01-02T02:30:00Z", {}))
    database = fleet.app.state.control.database
    restore_notice.announce(database, tmp_path, now)
    refused = fleet.post("/api/rollouts", json={"all": True, "policy": {"mode": "apply"}})
    assert refused.status_code == 409
    assert "restored to its backup of 2020-01-02 02:30 UTC" in refused.text
    events = database.read_now(lambda tx: event_store.after(tx, 0, 1000, fleet_events.subject(TEAM)))
    (record,) = [event.payload["record"] for event in events if event.kind == fleet_events.OWN_PROBLEM]
    text = database.read_now(lambda tx: event_text.describe(tx, TEAM, record))
    assert "all changes are paused" in text.title
    assert "nanny-ops resume" in text.lines[0]


@pytest.mark.parametrize("task", ["restored_at", "rolled_back_at"])
@pytest.mark.parametrize("tags", ["nanny-ops", "web"])
def test_only_the_own_guest_pauses_when_proxmox_sets_it_back(
    fleet: TestClient, now: datetime, task: str, tags: str
) -> None:
    control = fleet.app.state.control

    def is_paused_after_report(minutes: int, **tasks: int) -> bool:
        at = now + timedelta(minutes=minutes)
        control.clock = lambda: at
        guest = {"name": "ops", "lxc_id": "lxc/900", "vmid": 900, "node": "pve1", "status": "running", "tags": tags}
        report = {"at": stamp(at), "node": "pve1", "lxc": [guest | {"last_tasks": tasks}]}
        fleet.post("/api/proxmox/inventory", json=report).raise_for_status()
        return bool(fleet.get("/api/pause").json()["paused"])

    assert not is_paused_after_report(1, **{task: int(now.timestamp()) - 86_400})
    set_back = {task: int(now.timestamp()) + 100}
    assert is_paused_after_report(2, **set_back) == (tags == "nanny-ops")
    fleet.delete("/api/pause").raise_for_status()
    assert not is_paused_after_report(3, **set_back)
    events = control.database.read_now(lambda tx: event_store.after(tx, 0, 1000, fleet_events.subject(TEAM)))
    told = [event.payload["record"] for event in events if event.kind == fleet_events.OWN_PROBLEM]
    titles = [problem["title"] for record in told for problem in record["detail"]["problems"]]
    source = "a backup or snapshot of ops (900) in Proxmox VE"
    title = f"The control plane was restored to {source}, and all changes are paused"
    assert titles == ([title] if tags == "nanny-ops" else [])


def test_a_restore_keeps_the_reason_and_the_author_of_an_earlier_pause(
    fleet: TestClient, tmp_path: Path, now: datetime
) -> None:
    until = stamp(now + timedelta(days=1))
    (before,) = fleet.put("/api/pause", json={"reason": "The storage is degraded", "until": until}).json()["pauses"]
    notice = restore_notice.before_restore(Settings(data_dir=tmp_path), "2020-01-02T02:30:00Z", now)
    assert notice.ended[TEAM] == [f"the pause by {before['created_by']} (The storage is degraded)"]
    restore_notice.leave(tmp_path, restore_notice.Notice("2020-01-02T02:30:00Z", {}))
    database = fleet.app.state.control.database
    restore_notice.announce(database, tmp_path, now + timedelta(hours=1))
    (after,) = fleet.get("/api/pause").json()["pauses"]
    assert (after["created_by"], after["created_at"], after["until"]) == (
        before["created_by"],
        before["created_at"],
        None,
    )
    assert after["reason"].startswith("The storage is degraded (planned until ")
    assert "restored to its backup of 2020-01-02" in after["reason"]
    events = database.read_now(lambda tx: event_store.after(tx, 0, 1000, fleet_events.subject(TEAM)))
    (record,) = [event.payload["record"] for event in events if event.kind == fleet_events.OWN_PROBLEM]
    assert "The storage is degraded" in database.read_now(lambda tx: event_text.describe(tx, TEAM, record)).lines[0]
