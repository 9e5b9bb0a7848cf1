"""The order that upgrades a guest, and what its result means for the rest of the control plane."""

from datetime import datetime, timedelta
from typing import Any

import pytest
from fastapi.testclient import TestClient

from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.failures import failure_history
from nanny_ops.control.fleet.installed import CHECK_DUE
from nanny_ops.control.fleet.store import inventory_store, patch_status_store
from nanny_ops.control.notifications import event_text
from nanny_ops.control.orders import order_kind
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.reports import release_upgrades
from nanny_ops.control.reports.subject import Subject
from nanny_ops.control.schedules.store.schedule_run_store import Run
from nanny_ops.machine.trust.policy import Policy, report
from nanny_ops.protocol.text.clock import stamp
from tests.fakes.policies import with_own_scripts
from tests.support.console_site import Reporter
from tests.support.operator_client import place_patch, sign_in_as
from tests.unit.control.cluster_site import TEAM
from tests.unit.control.release_upgrades.site import (
    BLOCKED,
    WEB1,
    change,
    check,
    finish,
    outdate_pve2,
    place,
    row,
    scan,
)


def refusal(fleet: TestClient, status: int = 409, **fields: Any) -> str:
    answer = fleet.post("/api/release-upgrades", json=WEB1 | fields)
    assert answer.status_code == status, answer.text
    return answer.text


def test_the_agent_gets_a_patch_with_a_required_snapshot_and_the_overrides(fleet: TestClient, now: datetime) -> None:
    order_id = place(fleet, overrides=["php-socket", "nesting", "nesting"])
    record = change(fleet, lambda tx: order_kind.record_of(order_store.find(tx, order_id)))
    assert (record["release_upgrade"]["to"], record["release_upgrade"]["overrides"]) == (
        "13",
        ["nesting", "php-socket"],
    )
    assert (record["mode"], record["protect"], record["snapshot_max_age_hours"]) == ("apply", "require-snapshot", 336)
    assert record["expires_at"] == stamp(now + timedelta(hours=1))
    assert order_id in refusal(fleet), "one at a time"
    assert order_kind.find("patch").read_record(record)["release_upgrade"] == record["release_upgrade"]


def test_a_rehearsal_is_passed_on(fleet: TestClient) -> None:
    assert fleet.get(f"/api/patches/{place(fleet, rehearse=True)}").json()["rehearse"]


def test_only_its_override_allows_an_upgrade_without_a_snapshot(fleet: TestClient) -> None:
    assert fleet.get(f"/api/patches/{place(fleet, overrides=['no-snapshot'])}").json()["protect"] == "prefer-snapshot"


def test_what_cannot_be_upgraded_is_refused_with_the_reason(fleet: TestClient) -> None:
    assert "there is no check 'nestin'" in refusal(fleet, 422, overrides=["nestin"])
    assert "never upgrades a node" in refusal(fleet, vmid="")
    outdate_pve2(fleet)
    assert "agent on pve2 is outdated" in refusal(fleet, agent_id="a2", vmid=101)
    scan(fleet, "24.04", "ubuntu")
    assert "last seen with Ubuntu 24.04" in refusal(fleet)
    change(fleet, lambda tx: inventory_store.mark_guests(tx, ["guest-100"], tags="nanny-ops"))
    assert "control plane runs in this guest" in refusal(fleet)


def test_a_policy_that_allows_patches_does_not_allow_it(fleet: TestClient, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("nanny_ops.control.http.agent_query.TIMEOUT", 0)
    assert fleet.post("/api/agent-policy", json=vars(report(Policy(), "p"))).is_success
    assert "does not allow tasks of the kind release-upgrade (p). To allow that, run" in refusal(fleet)
    assert row(fleet)["obstacle"].endswith("run 'nanny-agent allow release-upgrades' on the node.")


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("policy", "for_hooks"),
    [
        (with_own_scripts(operations=frozenset({"release-upgrade"})), "tasks of the kind patch"),
        (
            with_own_scripts(operations=frozenset({"release-upgrade", "patch"}), scripts=frozenset({"0" * 64})),
            "the script hook",
        ),
    ],
)
def test_the_rules_for_patches_apply_only_to_its_hooks(
    fleet: TestClient, monkeypatch: pytest.MonkeyPatch, policy: Policy, for_hooks: str
) -> None:
    monkeypatch.setattr("nanny_ops.control.http.agent_query.TIMEOUT", 0)
    assert fleet.post("/api/agent-policy", json=vars(report(policy, "p"))).is_success
    hook = fleet.post("/api/scripts", json={"name": "hook", "content": "#!/bin/sh\n"}).json()
    assert f"does not allow {for_hooks}" in refusal(fleet, hooks=[{"stage": "pre", "script_id": hook["id"]}])
    assert place(fleet).startswith("patch-")


def test_an_agent_that_would_run_a_plain_patch_instead_may_not_begin_it(fleet: TestClient) -> None:
    order_id = place(fleet)
    change(fleet, lambda tx: agent_store.change(tx, "a1", version="0.9.0"))
    assert not fleet.post(f"/api/operations/{order_id}/ack", json={"state": "running", "claim": "c"}).json()["proceed"]
    assert fleet.get(f"/api/patches/{order_id}").json()["outcome"] == "refused"


def test_no_patch_or_rollout_can_carry_an_upgrade(fleet: TestClient) -> None:
    terms, select = {"mode": "apply", "release_upgrade": {"to": "13"}}, {"vmids": [100]}
    for path, body in (
        ("patches", WEB1 | terms),
        ("rollouts", {"policy": terms, "select": select}),
    ):
        answer = fleet.post(f"/api/{path}", json=body)
        assert answer.status_code == 422, path
        assert "release_upgrade" in answer.text, path


def test_after_an_upgrade_the_guest_is_current_and_its_result_says_what_is_left(
    fleet: TestClient, now: datetime
) -> None:
    scan(fleet, "12")
    check(fleet)
    finish(fleet, order_id := place(fleet), now)
    assert (row(fleet)["state"], row(fleet)["system"]) == ("current", "Debian 13")
    assert change(fleet, lambda tx: patch_status_store.find(tx, "c1", "lxc:100")).body[CHECK_DUE]
    verdict = fleet.get(f"/api/patches/{order_id}").json()["verdict"]
    assert (verdict["level"], verdict["reasons"][0]["names"]) == ("warning", ["postgresql"])
    assert "Run pg_upgradecluster." in sign_in_as(fleet, "viewer").get(f"/console/orders/{order_id}").text
    event = fleet.get("/api/proxmox/events?kind=patch.ended").json()["items"][0]
    text = change(fleet, lambda tx: event_text.describe(tx, TEAM, event))
    assert text.title == "web1 on pve1: upgraded to Debian 13; manual steps are required"
    assert "needs manual steps (postgresql): 15/main stays" in " ".join(text.lines)


def test_a_rolled_back_upgrade_leaves_no_pending_update_suspect_or_new_release(
    fleet: TestClient, now: datetime
) -> None:
    scan(fleet, "12")
    finish(fleet, place(fleet), now, "rolled_back")
    assert (row(fleet)["state"], row(fleet)["system"]) == ("blocked", "Debian 12")
    assert fleet.get("/api/proxmox/guests?vmid=100").json()["items"][0]["upkeep"]["pending"] == 0
    assert change(fleet, lambda tx: failure_history.of_team(tx, TEAM)) == {}


def test_an_upgrade_that_leaves_its_guest_unhealthy_marks_it_for_repair_and_blames_no_update(
    fleet: TestClient, now: datetime
) -> None:
    finish(fleet, place(fleet), now, "unhealthy")
    (found,) = change(fleet, lambda tx: failure_history.of_team(tx, TEAM)).values()
    assert found.damage is not None
    assert found.held == []


def test_a_refused_upgrade_updates_the_table_and_shows_its_blockers(fleet: TestClient) -> None:
    order_id, found = place(fleet), {"release_upgrade": {"old": "12", "new": "13", "readiness": BLOCKED}}
    Reporter(fleet).finish(order_id, success=False, outcome="refused", report=found)
    assert (row(fleet)["state"], row(fleet)["order_id"]) == ("blocked", order_id)
    page = sign_in_as(fleet, "viewer").get(f"/console/orders/{order_id}").text
    assert "pct set" in page
    assert "pg_upgradecluster" not in page


@pytest.mark.safeguard
def test_its_snapshot_outlasts_the_limits_of_patches_but_not_an_explicit_removal(
    fleet: TestClient, now: datetime
) -> None:
    def doomed(**limits: int) -> list[str]:
        orders = fleet.post("/api/prunes", json={"dry": True, **limits}).json()["orders"]
        return [name for order in orders for name in order["snapshots"]]

    finish(fleet, place(fleet), now - timedelta(days=5))
    newer = {"kind": "snapshot", "name": "nanny-2", "ours": True, "made_at": stamp(now)}
    Reporter(fleet).finish(place_patch(fleet, "apply"), "nginx", report={"protection": newer})
    expiries = {item["name"]: item["expires_at"] for item in fleet.get("/api/snapshots").json()["items"]}
    assert expiries["nanny-1"] == stamp(now + timedelta(days=9))
    assert (doomed(), doomed(older_than_hours=48)) == ([], ["nanny-1"])


def test_a_rollback_to_its_snapshot_warns_and_forgets_the_new_release(fleet: TestClient, now: datetime) -> None:
    finish(fleet, place(fleet), now)
    (snapshot,) = fleet.get("/api/snapshots").json()["items"]
    assert "returns to the old one" in fleet.get(f"/api/snapshots/{snapshot['id']}/rollback").json()["warnings"][0]
    order = fleet.post("/api/orders", json={"kind": "rollback", "snapshot": "nanny-1", **WEB1}).json()
    assert fleet.post(f"/api/orders/{order['id']}/result", json={"outcome": "ok"}).is_success
    assert (row(fleet)["state"], row(fleet)["system"]) == ("unknown", "")


@pytest.mark.parametrize(
    ("outcome", "days", "statuses"),
    [("ok", 1, ["upgraded to Debian 13"]), ("rolled_back", 1, ["rolled back"]), ("ok", 8, []), ("ok", -1, [])],
)
def test_the_report_of_the_next_run_names_it(
    fleet: TestClient, now: datetime, outcome: str, days: int, statuses: list[str]
) -> None:
    finish(fleet, place(fleet), now, outcome)
    Reporter(fleet).finish(place_patch(fleet, "apply"), "nginx")
    start = now + timedelta(days=days)
    run = Run(
        id="r",
        team_id="t",
        schedule_id="s",
        name="weekly",
        occurrence=start,
        start_at=start,
        end_at=start,
        state="closed",
    )
    items = change(fleet, lambda tx: list(release_upgrades.items(tx, Subject("r", TEAM, "weekly", start, run=run))))
    assert [(item.name, item.status) for item in items] == [("web1", status) for status in statuses]
