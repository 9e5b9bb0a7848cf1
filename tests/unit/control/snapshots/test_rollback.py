"""Orders to roll a guest back: by the API and in the console."""

import html
import re
from datetime import datetime, timedelta
from typing import Any

import pytest
from fastapi.testclient import TestClient
from typer.testing import CliRunner

from nanny_ops.cli.operator.fleet import status as status_command
from nanny_ops.cli.operator.main import app
from nanny_ops.cli.operator.patching import order as order_commands
from nanny_ops.control.advisories.store import exposure_store
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.fleet.store import inventory_store, proxmox_store, storage_store
from nanny_ops.machine.trust.policy import Policy, report
from nanny_ops.protocol.text.clock import stamp
from tests.support.console_site import Reporter
from tests.support.operator_client import place_patch, sign_in_as, submit
from tests.unit.control.cluster_site import TEAM

ORDER = {"kind": "rollback", "agent_id": "a1", "vmid": 100, "snapshot": "nanny-1"}


@pytest.fixture
def preview(fleet: TestClient, now: datetime) -> str:
    """Patch web1 with the snapshot nanny-1, check it, and return the path of the rollback's preview."""
    protection = {"kind": "snapshot", "name": "nanny-1", "ours": True, "made_at": stamp(now)}
    Reporter(fleet).finish(place_patch(fleet, "apply"), "nginx", report={"protection": protection})
    Reporter(fleet).finish(place_patch(fleet))
    return f"/api/snapshots/{fleet.get('/api/snapshots').json()['items'][0]['id']}/rollback"


def change(fleet: TestClient, work: Any) -> None:
    fleet.app.state.control.database.write_now(work)


def refusal(fleet: TestClient, preview: str) -> str:
    """Return why the order is refused, which its preview must have said."""
    said, answer = fleet.get(preview).json()["refusal"], fleet.post("/api/orders", json=ORDER)
    assert answer.status_code == 409, answer.text
    assert said
    assert said in answer.json().values() or said in answer.text
    return said


@pytest.mark.safeguard
def test_rollback_resets_the_update_status_to_unknown(fleet: TestClient, preview: str) -> None:
    def updates() -> str:
        return fleet.get("/api/proxmox/guests?vmid=100").json()["items"][0]["upkeep"]["state"]

    order = fleet.post("/api/orders", json=ORDER).json()
    assert order["id"] in refusal(fleet, preview), "one at a time"
    assert updates() == "up_to_date"
    assert fleet.post(f"/api/orders/{order['id']}/result", json={"outcome": "ok"}).is_success
    assert (updates(), fleet.get(preview.removesuffix("/rollback")).json()["state"]) == ("unknown", "rolled_back")


@pytest.mark.usefixtures("preview", "order_command")
def test_piped_status_has_the_commands_of_a_recovery_below_its_table(
    fleet: TestClient, now: datetime, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(status_command, "connect", order_commands.connect)
    state = {"name": "nanny-kept-1", "method": "snapshot", "before": "rollback", "made_at": stamp(now)}
    result = {"outcome": "ok", "kept_states": [state | {"open_command": "mount a", "close_command": "umount a"}]}
    fleet.post(f"/api/orders/{fleet.post('/api/orders', json=ORDER).json()['id']}/result", json=result)
    Reporter(fleet).finish(place_patch(fleet, "apply"), success=False, outcome="script_failed")
    lines = CliRunner().invoke(app, "status", catch_exceptions=False).stdout.splitlines()
    (row,) = [line for line in lines if re.match("(problem|warning) +web1", line)]
    assert "Data loss: " in row
    assert [line for line in lines if "mount a" in line] == [" " * 16 + "mount a", " " * 16 + "umount a"]


@pytest.mark.safeguard
@pytest.mark.parametrize("outcome", ["ok", "rollback_failed", "blocked"])
def test_the_kept_state_is_listed_with_its_commands(
    fleet: TestClient, preview: str, now: datetime, outcome: str
) -> None:
    state = {"name": "nanny-kept-1", "method": "snapshot", "before": "rollback", "made_at": stamp(now)}
    result = {"outcome": outcome, "kept_states": [state | {"open_command": "mount <kept>"}]}
    assert fleet.post(
        f"/api/orders/{fleet.post('/api/orders', json=ORDER).json()['id']}/result", json=result
    ).is_success
    (row,) = fleet.get("/api/snapshots?kind=kept_state").json()["items"]
    assert (row["recovery"]["open_command"], row["expires_at"]) == ("mount <kept>", None)
    assert "is a kept state" in fleet.post("/api/orders", json=ORDER | {"snapshot": "nanny-kept-1"}).text
    page = sign_in_as(fleet, "operator").get("/console/guests/guest-100").text
    assert "<pre>mount &lt;kept&gt;</pre>" in page
    assert f"{row['id']}/rollback" not in page
    assert "Remove the snapshots and kept states" in page
    removal = {"method": "POST", "path": "/api/prunes", "body": {"guest_id": "guest-100", "keep": 0}}
    assert "loses nanny-kept-1, which may be the only copy" in fleet.post("/api/losses", json=removal).text


@pytest.mark.parametrize(("outcome", "reopened"), [("ok", ["CVE-2099-0002"]), ("blocked", [])])
def test_rollback_reopens_cves_fixed_since_the_snapshot(
    fleet: TestClient, preview: str, now: datetime, outcome: str, reopened: list[str]
) -> None:
    known, place = now - timedelta(days=9), (TEAM, "c1", "lxc:100", "guest-100", "web1")
    holes = [
        exposure_store.Exposure(
            None, *place, cve, "nginx", "1", "2", "high", False, "fix_available", "", known, known, at, "p", at, "fixed"
        )
        for cve, at in (("CVE-2099-0001", now - timedelta(days=1)), ("CVE-2099-0002", now))
    ]
    change(fleet, lambda tx: exposure_store.save(tx, holes))
    order = fleet.post("/api/orders", json=ORDER).json()
    assert fleet.post(f"/api/orders/{order['id']}/result", json={"outcome": outcome}).is_success
    records = fleet.get("/api/cve-report").json()["records"]
    assert [(one["cve"], one["fixable_at"], one["installed_at"]) for one in records if one["status"] == "open"] == [
        (cve, stamp(known), None) for cve in reopened
    ]


@pytest.mark.safeguard
@pytest.mark.parametrize("fields", [{"snapshot": "before-upgrade"}, {"vmid": 102}, {"vmid": ""}, {"vmid": " "}])
def test_only_our_snapshot_of_that_guest_is_used(fleet: TestClient, preview: str, fields: dict[str, Any]) -> None:
    assert fleet.post("/api/orders", json=ORDER | fields).status_code == 422


def test_the_agent_is_told_to_start_the_guest(fleet: TestClient, preview: str) -> None:
    order = fleet.post("/api/orders", json=ORDER | {"start": True}).json()
    assert order["spec"]["start"] is True


@pytest.mark.safeguard
def test_an_older_agent_is_named(fleet: TestClient, preview: str) -> None:
    change(fleet, lambda tx: agent_store.change(tx, "a1", version="0.9.0"))
    assert "is outdated" in refusal(fleet, preview)


@pytest.mark.parametrize(("kind", "warnings"), [("zfspool", 1), ("lvmthin", 0), ("lvm", 1)])
def test_newer_snapshots_on_zfs_or_a_volume_chain_are_named(
    fleet: TestClient, preview: str, now: datetime, kind: str, warnings: int
) -> None:
    snapshots = [{"name": "early", "at": 4}, {"name": "nanny-1", "at": 5}, {"name": "mine", "at": 6}]
    body = {"rootfs": "tank:subvol-100-disk-0,size=4G", "snapshots": snapshots}
    tank = storage_store.Storage(
        "s", TEAM, "c1", "c1", "pve1", "tank", kind, "available", False, "", 1, 9, "a1", now, now
    )
    change(fleet, lambda tx: inventory_store.mark_guests(tx, ["guest-100"], body=body))
    change(fleet, lambda tx: storage_store.put(tx, [tank], []))
    chain = {"storage_setups": [{"name": "tank", "type": "lvm", "volume_chain": True}] if kind == "lvm" else None}
    node = proxmox_store.Node("n", TEAM, "c1", "c1", "pve1", "", 1, "9.0", chain, "a1", now, now)
    change(fleet, lambda tx: proxmox_store.put(tx, node, known=False))
    said = fleet.get(preview).json()["warnings"]
    assert sum("First remove mine in" in text for text in said) == warnings
    assert [text for text in said if "First remove" not in text and "cannot be kept" not in text] == []
    assert any("cannot be kept" in text for text in said) is (kind == "lvm"), "a volume chain needs a backup storage"


def test_a_tool_that_makes_zfs_snapshots_is_named(fleet: TestClient, preview: str, now: datetime) -> None:
    body = {"rootfs": "tank:subvol-100-disk-0,size=4G", "snapshots": [{"name": "nanny-1", "at": 5}]}
    change(fleet, lambda tx: inventory_store.mark_guests(tx, ["guest-100"], body=body))
    facts = {"storage_setups": [{"name": "tank", "type": "zfspool"}], "zfs_snapshot_series": {"100": ["autosnap_*"]}}
    node = proxmox_store.Node("n", TEAM, "c1", "c1", "pve1", "", 1, "9.0", facts, "a1", now, now)
    change(fleet, lambda tx: proxmox_store.put(tx, node, known=False))
    (warning,) = fleet.get(preview).json()["warnings"]
    assert "(autosnap_*). If such a snapshot is newer than nanny-1" in warning


@pytest.mark.safeguard
def test_the_guest_of_the_control_plane_is_left_alone(fleet: TestClient, preview: str) -> None:
    change(fleet, lambda tx: inventory_store.mark_guests(tx, ["guest-100"], tags="nanny-ops"))
    assert "control plane runs in guest 100" in refusal(fleet, preview)


@pytest.mark.parametrize(
    ("rules", "is_allowed"),
    [
        ({}, True),
        ({"modes": {"dry-run"}}, False),
        ({"operations": {"reboot"}}, False),
        ({"targets": {"101"}}, False),
        ({"signatures": "offline"}, False),
        ({"scripts": {"0" * 64}}, False),
        ({"signatures": "offline", "operations": {"rollback"}}, True),
    ],
)
def test_rollback_is_subject_to_the_same_policy_as_a_patch(
    fleet: TestClient, preview: str, rules: dict[str, Any], is_allowed: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("nanny_ops.control.http.agent_query.TIMEOUT", 0)
    policy = Policy(**rules)
    assert fleet.post("/api/agent-policy", json=vars(report(policy, "policy.toml"))).is_success
    assert (not policy.refuses_operation("rollback", "100")) is is_allowed
    assert fleet.post("/api/orders", json=ORDER).status_code == (201 if is_allowed else 409)


def test_the_console_says_what_is_lost_and_orders_once(fleet: TestClient, console: TestClient, preview: str) -> None:
    change(fleet, lambda tx: inventory_store.mark_guests(tx, ["guest-100"], lock="backup"))
    page = preview.replace("/api/", "/console/")
    assert f'href="{page}"' in console.get("/console/guests/guest-100").text
    text = html.unescape(console.get(page).text)
    assert [
        words for words in ("kept until you remove it", "started again", "locked (backup)") if words not in text
    ] == []
    assert "Roll back and discard" not in sign_in_as(fleet, "viewer").get(page).text
    for _ in range(2):
        answer = submit(console, page, "/console/rollbacks", agent_id="a1", vmid="100", snapshot="nanny-1", key="k")
        assert "<h1>Rollback of" in answer.text
    assert fleet.get("/api/orders?kind=rollback").json()["total"] == 1


def test_the_console_removes_the_snapshots_of_a_guest(fleet: TestClient, console: TestClient, preview: str) -> None:
    answer = submit(console, "/console/guests/guest-100", "/console/prunes", guest_id="guest-100")
    assert "<h1>Snapshot removal of" in answer.text
    assert fleet.get("/api/prunes").json()["items"][0]["snapshots"] == ["nanny-1"]
    again = submit(console, "/console/guests/guest-100", "/console/prunes", guest_id="guest-100")
    assert again.status_code == 409
    assert "Nothing was removed" in again.text
