"""How well hosts and guests are kept, asked over HTTP after a dry run's result came in."""

import json
from collections.abc import Callable
from typing import Any

import httpx
import pytest
from prometheus_client.parser import text_string_to_metric_families

from nanny_ops.cli.operator.fleet.updates import waiting
from nanny_ops.protocol.text.clock import now, stamp
from tests.integration.control.conftest import Agent
from tests.integration.control.guide import LXC, NODE
from tests.integration.control.test_package_api import finish


def test_a_dry_run_is_seen_by_its_team_and_by_nobody_else(
    enrol: Callable[..., Agent], operator: httpx.Client, viewer: httpx.Client, stranger: httpx.Client
) -> None:
    agent = enrol(hostname="kept1", platform="debian", platform_family="debian")
    for vmid, name in ((100, "kept-web1"), (101, "kept-web2")):
        assert agent.client.post("/api/proxmox/lxc", json={**LXC, "vmid": vmid, "name": name}).status_code == 200
    change = {"name": "libkept", "version": "2", "old_version": "1", "action": "upgrade", "security": True}
    finish(agent, operator, "dry-run", change)
    rows = {row["name"]: row for row in viewer.get("/api/upkeep", params={"limit": 500}).json()["items"]}
    assert (rows["kept-web1"]["state"], rows["kept-web1"]["security"]) == ("pending", 1)
    assert (rows["kept-web2"]["state"], rows["kept1"]["state"]) == ("unknown", "unknown")
    exposed = viewer.get("/api/upkeep", params={"state": "pending", "security": "true"}).json()["items"]
    assert "kept-web1" in {row["name"] for row in exposed}
    assert "kept-web1" not in {row["name"] for row in stranger.get("/api/upkeep").json()["items"]}
    assert viewer.get("/api/upkeep", params={"state": "fine"}).status_code == 422


FIX = {"name": "libtls", "old_version": "1", "version": "2", "security": True}


class Guest:
    """A container of an agent of its own, whose orders end with the results that a test gives."""

    def __init__(self, agent: Agent, operator: httpx.Client) -> None:
        self.agent, self.operator, self.name = agent, operator, f"guest-{agent.id[-8:]}".lower()
        agent.client.post("/api/proxmox/lxc", json={**LXC, "vmid": 100, "name": self.name}).raise_for_status()

    def end(self, mode: str, outcome: str, *changes: dict[str, Any], **report: Any) -> None:
        order = self.operator.post("/api/patches", json={"agent_id": self.agent.id, "mode": mode, "vmid": "100"}).json()
        metadata = {
            "operation_id": order["id"],
            "success": outcome in {"ok", "nothing_to_do"},
            "outcome": outcome,
            "package_list": [{"action": "upgrade", **change} for change in changes],
            "report": report,
        }
        parts = {"metadata": (None, json.dumps(metadata), "application/json"), "stdout": b"", "stderr": b""}
        self.agent.client.post(f"/api/patches/{order['id']}/results", files=parts).raise_for_status()

    def row(self) -> dict[str, Any]:
        rows = self.operator.get("/api/upkeep", params={"limit": 500}).json()["items"]
        return next(row for row in rows if row["name"] == self.name)

    def metrics(self) -> dict[str, float]:
        families = text_string_to_metric_families(self.operator.get("/api/upkeep/metrics").text)
        samples = [sample for family in families for sample in family.samples if sample.labels["name"] == self.name]
        return {sample.labels.get("state", sample.name): sample.value for sample in samples}


@pytest.fixture
def guest(enrol: Callable[..., Agent], operator: httpx.Client) -> Guest:
    made = Guest(enrol(hostname="kept2", platform="debian", platform_family="debian"), operator)
    made.end("dry-run", "nothing_to_do")
    assert made.row()["state"] == "up_to_date"
    return made


@pytest.mark.parametrize("mode", ["dry-run", "apply"])
@pytest.mark.parametrize(
    ("why", "words"),
    [
        ("held", "held by the package manager"),
        ("kept_back", "kept back by its dependencies"),
        ("phased", "phased update"),
        ("excluded", "excluded in the task"),
        ("conffile", "changed configuration file"),
    ],
)
def test_a_security_fix_that_was_left_is_pending_with_its_reason(guest: Guest, mode: str, why: str, words: str) -> None:
    guest.end(mode, "nothing_to_do", left=[{**FIX, "why": why}])
    row = guest.row()
    assert (row["state"], row["security"]) == ("pending", 1)
    assert row["why"] == f"Security updates not installed: libtls ({words})."
    assert guest.metrics() == {
        "pending": 1,
        "nanny_updates_pending": 1,
        "nanny_security_updates_pending": 1,
        "works": 1,
        "nanny_failure_without_cause": 0,
    }
    found = guest.operator.get("/api/packages", params={"name": "libtls", "agent_id": guest.agent.id}).json()["items"]
    assert [(one["pending"], one["left_because"]) for one in found] == [(True, why)]
    guest.end("apply", "ok", FIX)
    assert (guest.row()["state"], guest.row()["why"]) == ("up_to_date", "")


def test_the_assistant_gives_the_reason_too(guest: Guest) -> None:
    guest.end("apply", "nothing_to_do", left=[{**FIX, "why": "held"}])
    answer = guest.operator.post("/api/tools/security_updates", json={"targets": [guest.name]}).json()
    assert "libtls (held by the package manager)" in answer["summary"]


def test_an_ordinary_update_that_the_package_manager_holds_back_is_only_counted(guest: Guest) -> None:
    guest.end("dry-run", "nothing_to_do", left=[{**FIX, "security": False, "why": "phased"}])
    assert (guest.row()["state"], guest.row()["left"]) == ("up_to_date", 1)


def test_skipped_update_without_a_security_rating_counts_as_pending(guest: Guest) -> None:
    guest.end("dry-run", "nothing_to_do", left=[{**FIX, "security": None, "why": "held"}])
    assert (guest.row()["state"], guest.row()["security"]) == ("pending", None)


def test_an_update_from_a_third_party_does_not_hide_the_security_fixes(guest: Guest) -> None:
    guest.end("dry-run", "ok", FIX, {**FIX, "name": "docker-ce", "security": None})
    row = guest.row()
    assert (row["pending"], row["security"], row["unrated"]) == (2, 1, 1)
    assert guest.metrics()["nanny_security_updates_pending"] == 1
    exposed = guest.operator.get("/api/upkeep", params={"security": "true", "limit": 500}).json()["items"]
    assert row["guest_id"] in {item["guest_id"] for item in exposed}
    guests = guest.operator.get("/api/proxmox/guests", params={"limit": 500}).json()["items"]
    (listed,) = [item for item in guests if item["name"] == guest.name]
    assert waiting(listed["upkeep"]) == "2 (at least 1 security)"


def test_a_fix_that_was_rolled_back_is_pending_again(guest: Guest) -> None:
    guest.end("apply", "rolled_back", FIX, rolled_back=True)
    assert (guest.row()["state"], guest.row()["security"]) == ("pending", 1)
    assert "libtls (rolled back)" in guest.row()["why"]


def test_a_partial_dry_run_keeps_what_it_listed_and_settles_nothing(guest: Guest) -> None:
    guest.end("dry-run", "partial", FIX)
    guest.end("dry-run", "partial", {**FIX, "name": "editor", "security": False})
    assert (guest.row()["state"], guest.row()["pending"], guest.row()["security"]) == ("pending", 2, 1)


@pytest.mark.parametrize("outcome", ["partial", "script_failed", "timed_out"])
def test_failed_run_leaves_the_status_unknown_until_a_full_check(guest: Guest, outcome: str) -> None:
    guest.end("dry-run", outcome)
    guest.end("apply", "blocked")
    assert (guest.row()["state"], guest.row()["security"]) == ("unknown", None)
    assert guest.metrics() == {"unknown": 1, "works": 1, "nanny_failure_without_cause": 0}
    guest.end("dry-run", "nothing_to_do")
    assert guest.row()["state"] == "up_to_date"


def test_node_support_date_comes_from_its_proxmox_ve_version(
    enrol: Callable[..., Agent], operator: httpx.Client
) -> None:
    agent = enrol(hostname="pve77")
    node = {**NODE, "name": "pve77", "pve_version": "pve-manager/8.4.21/1234"}
    agent.client.post(
        "/api/proxmox/inventory", json={"at": stamp(now()), "node": "pve77", "nodes": [node]}
    ).raise_for_status()
    ended = operator.get("/api/upkeep", params={"support": "ended", "limit": 500}).json()["items"]
    (row,) = [row for row in ended if row["agent_id"] == agent.id]
    assert (row["system"], row["supported_until"]) == ("Proxmox VE 8.4.21", "2026-08-31")
