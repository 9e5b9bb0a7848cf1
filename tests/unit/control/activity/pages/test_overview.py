"""What needs attention."""

from datetime import datetime, timedelta
from typing import Any

from fastapi.testclient import TestClient

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.activity import attention
from nanny_ops.control.agents import policies
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Tx
from nanny_ops.protocol.agents.policy import JobToken, PolicyReport
from nanny_ops.protocol.text.clock import SECOND, stamp
from tests.support import run_tasks
from tests.support.bare import bare
from tests.support.console_site import Reporter
from tests.support.operator_client import place_patch, sign_in_as, submit
from tests.unit.control.cluster_site import TEAM


def test_unchecked_guests_are_unknown_and_not_fine(console: TestClient) -> None:
    page = console.get("/console").text
    assert "Updates unknown for 6 guests" in page
    assert "<strong>0 <span>of " in page
    assert "Nothing needs attention" not in page


def test_another_agent_is_awaited_for_the_quorum_after_a_revoke(console: TestClient, now: datetime) -> None:
    database = console.app.state.control.database
    database.write_now(lambda tx: agent_store.change(tx, "a2", last_seen=now))
    database.write_now(lambda tx: agent_store.change(tx, "a1", status="revoked"))
    assert "The agent on pve1 no longer reports it; another will take over." in console.get("/console").text
    database.write_now(lambda tx: agent_store.change(tx, "a2", status="revoked"))
    assert "another will take over" not in console.get("/console").text


def test_overview_shows_lost_quorum_full_storage_and_an_offline_agent(
    console: TestClient, fleet: TestClient, now: datetime
) -> None:
    Reporter(fleet).report(now + timedelta(seconds=1), 1, quorate=0)
    fleet.app.state.control.database.write_now(lambda tx: agent_store.change(tx, "a2", last_seen=now - 10_000 * SECOND))
    page = console.get("/console").text
    for problem in (
        "Cluster lab has no quorum",
        "Storage local on pve1 is 95 % full",
        "The agent on pve2 is not responding",
    ):
        assert problem in page


def test_only_the_first_few_of_a_kind_are_listed(console: TestClient, fleet: TestClient, now: datetime) -> None:
    full = {"node": "pve1", "status": "available", "used": 95, "total": 100}
    storages = [{"storage": f"disk{number}", **full} for number in range(6)]
    report = {"at": stamp(now + timedelta(seconds=1)), "node": "pve1", "storages": storages}
    assert fleet.post("/api/proxmox/inventory", json=report).is_success
    page = console.get("/console").text
    assert page.count("is 95 % full</a>") == 4
    assert page.rindex("is 95 % full") < page.index("More full storages: 2") < page.index("Updates unknown for")


def test_a_failed_order_is_named_with_its_reason(console: TestClient, fleet: TestClient) -> None:
    Reporter(fleet).finish(place_patch(fleet, "apply"), success=False, outcome="disk_full", reason="/var has 3 MB left")
    page = console.get("/console").text
    assert "web1: failed</a>" in page
    assert "/var has 3 MB left" in page


def test_overview_of_an_empty_team_offers_the_join_command(console: TestClient, fleet: TestClient) -> None:
    assert "Show the join command" not in console.get("/console").text
    assert "Show the join command" in sign_in_as(fleet, "operator", "other").get("/console").text


def report_policy(fleet: TestClient, now: datetime, **fields: Any) -> None:
    agent, report = HostAgent("a1", TEAM, "pve1"), PolicyReport(file="/policy.toml", **fields)

    def write(tx: Tx) -> None:
        policies.ingest(tx, agent, report, now)

    fleet.app.state.control.database.write_now(write)


def test_overview_warns_of_a_schedule_that_the_node_policy_now_forbids(
    console: TestClient, fleet: TestClient, now: datetime
) -> None:
    report_policy(fleet, now, operations=["patch", "reboot"])
    fleet.post("/api/windows", json={"name": "night", "cron": "0 3 * * *", "duration_seconds": 3600})
    body = bare({"name": "web", "window": "night", "select": {"vmids": [100]}, "policy": {"mode": "apply"}})
    assert fleet.post("/api/schedules", json=body | {"reboot": "if-required"}).json()["warnings"] == []
    report_policy(fleet, now, operations=["patch"], warning="The policy file is empty.")
    page = console.get("/console").text
    assert (
        "Schedule web may not work as configured: 1 warning</a><small>web1: The local policy of pve1 does not" in page
    )
    assert "Check the policy of pve1</a><small>The policy file is empty." in page
    assert "does not allow reboot" in console.get("/console/schedules/web").text
    assert "does not allow reboot" in fleet.put("/api/schedules/web", json=body | {"reboot": "always"}).text


def test_overview_warns_of_an_unprotected_patch(console: TestClient, fleet: TestClient, now: datetime) -> None:
    report_policy(fleet, now, job_token=JobToken(state="missing"))
    body = {"policy": {"mode": "apply"}, "select": {"vmids": [100]}, "by_hand": True}
    assert "no API token for jobs" in fleet.post("/api/rollouts/plan", json=body).text
    rollout, (task,) = run_tasks.start(fleet, body)
    key = task["id"]
    fleet.post(f"/api/operations/{key}/ack", json={"state": "running"}).raise_for_status()
    checked = {"probes": [{"name": "services", "healthy": True}], "watch": {"result": "healthy"}}
    Reporter(fleet).finish(key, "curl", report={"protection": {"why_not": "No token."}, **checked})
    assert fleet.get(f"/api/patches/{key}").json()["reason"] == "Patched without a snapshot or backup: No token."
    run_tasks.advance(fleet)
    assert fleet.get(f"/api/rollouts/{rollout}/targets").json()["items"][0]["unprotected"] == "No token."
    said = "web1: patched without a snapshot</a>"
    assert said in console.get("/console").text
    for path in (f"rollouts/{rollout}", "orders", f"orders/{key}"):
        assert ">patched without a snapshot<" in console.get(f"/console/{path}").text


def test_a_halted_rollout_is_not_running(console: TestClient, fleet: TestClient) -> None:
    key = fleet.post("/api/rollouts", json={"policy": {"mode": "apply"}, "select": {"vmids": [100]}}).json()["id"]
    for action in ("pause", "resume", "halt"):
        assert fleet.post(f"/api/rollouts/{key}/{action}").is_success
    assert fleet.get(f"/api/rollouts/{key}").json()["status"] == "running"
    assert "is halted" in console.get("/console").text
    orders = fleet.get("/api/overview").json()["orders"]
    assert orders["halted"] == 1
    assert "running" not in orders
    assert 'bad">halted' in console.get("/console/orders").text


def test_guest_count_of_one_is_singular(console: TestClient, fleet: TestClient) -> None:
    Reporter(fleet).finish(place_patch(fleet), "openssl")
    assert "Security updates for 1 guest<" in console.get("/console").text


def test_the_fixes_of_a_guest_that_its_schedule_leaves_out_are_counted_apart(
    console: TestClient, fleet: TestClient
) -> None:
    Reporter(fleet).finish(place_patch(fleet), "openssl")
    fleet.post(
        "/api/schedules", json={"name": "w", "time": "sat 02:00", "exclude": {"vmids": [100]}}
    ).raise_for_status()
    page = console.get("/console").text
    assert "not scheduled" in page
    assert "Security updates for" not in page


def test_a_hold_on_a_guest_without_a_schedule_is_listed(console: TestClient, fleet: TestClient) -> None:
    Reporter(fleet).finish(place_patch(fleet), "openssl")
    schedule = {"name": "w", "time": "sat 02:00", "exclude": {"vmids": [100]}}
    fleet.post("/api/schedules", json=schedule).raise_for_status()
    assert fleet.get("/api/overview").json()["held"] == {}
    fleet.post("/api/package-exceptions", json={"package": "openssl", "reason": "test"}).raise_for_status()
    assert fleet.get("/api/overview").json()["held"] == {"openssl": ["web1"]}
    assert ">1 security, held<" in console.get("/console/guests").text


def test_the_main_button_omits_a_guest_that_its_schedule_leaves_out(console: TestClient, fleet: TestClient) -> None:
    for vmid in ("100", "101"):
        order = fleet.post("/api/patches", json={"agent_id": "a1", "vmid": vmid, "mode": "dry-run"}).json()
        Reporter(fleet).finish(order["id"], "openssl")
    schedule = {"name": "w", "time": "sat 02:00", "exclude": {"vmids": [100]}}
    fleet.post("/api/schedules", json=schedule).raise_for_status()
    page = console.get("/console").text
    assert "not scheduled" in page
    assert ">excluded<" not in page
    assert "2 guests with security updates" in page
    assert "Security updates for 1 guest<" in page
    assert "Not counted here: web1 (not scheduled)." in page
    assert "The dry run skips 1 guest that no schedule patches." in page
    assert "Dry run for 1 guest<" in page
    assert 'name="without_unpatched"' in page
    submit(console, "/console", "/console/dry-runs?updates=security", everything="true", without_unpatched="true")
    (rollout,) = [one for one in fleet.get("/api/rollouts").json()["items"] if not one["schedule_id"]]
    assert rollout["request"]["select"]["guest_ids"] == ["guest-101"]


def test_the_failed_starts_of_one_guest_are_one_item() -> None:
    start = {"cluster_name": "lab", "kind": "vzstart", "status": "failed", "started_at": None}
    tries = [("101", "pve2"), ("101", "pve2"), ("102", "pve1"), ("101", "pve1")]
    items = attention._failed_tasks([start | {"about": vmid, "node": node} for vmid, node in tries])
    titles = [item.title for item in items]
    assert titles == [
        "Proxmox VE task vzstart 101 failed 3 times on pve1, pve2",
        "Proxmox VE task vzstart 102 failed on pve1",
    ]


def test_security_updates_are_red_unless_a_run_is_near(fleet: TestClient) -> None:
    def tones() -> list[str]:
        return [one["tone"] for one in fleet.get("/api/overview").json()["attention"] if "=security" in one["url"]]

    Reporter(fleet).finish(place_patch(fleet), "openssl")
    assert tones() == ["bad"]
    fleet.post("/api/schedules", json={"name": "w", "time": "sat 02:00"}).raise_for_status()
    assert tones() == ["warn"]
    fleet.post("/api/schedules/w/pause", json={}).raise_for_status()
    assert tones() == ["bad"]


def test_a_schedule_of_hosts_raises_no_standing_alarm(fleet: TestClient) -> None:
    policy = {"mode": "apply", "protect": "prefer-snapshot"}
    body = {"name": "w", "time": "sat 02:00", "select": {"kinds": ["host"]}, "policy": policy}
    assert "no snapshot" not in str(fleet.post("/api/schedules", json=body).json()["warnings"])


def test_an_item_of_the_installation_has_a_button(fleet: TestClient) -> None:
    fleet.post("/api/schedules", json={"name": "w", "time": "sat 02:00"}).raise_for_status()
    assert "Run 'nanny-ops notification add" in fleet.get("/api/overview").text
    assert 'href="/console/notifications/new">Add a' in sign_in_as(fleet, "admin").get("/console").text


def test_security_updates_of_a_node_come_with_the_next_step(fleet: TestClient, now: datetime) -> None:
    Reporter(fleet).report(now, 1, "8.4.1")
    order = fleet.post("/api/patches", json={"agent_id": "a1", "mode": "dry-run"}).json()
    Reporter(fleet).finish(order["id"], "vim", "openssl")
    details = {item["title"]: item["detail"] for item in fleet.get("/api/overview").json()["attention"]}
    advice = "'nanny-ops node patch NODE' plans the update of the nodes."
    assert details["Security updates for 1 host"] == f"1 package to install. {advice}"
