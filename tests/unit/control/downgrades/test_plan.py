"""The list of recent updates, the refusals, and the command and pages that show them."""

import asyncio
import io
import json
import re
from collections.abc import Callable
from dataclasses import replace
from datetime import datetime, timedelta
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import httpx
import pytest
from fastapi.testclient import TestClient
from typer.testing import CliRunner

from nanny_ops.cli.operator.patching import patch, patch_downgrade, patch_now
from nanny_ops.client import Client
from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.accounts.store.team_store import DEFAULT
from nanny_ops.control.advisories.feeds import catalogue as feed_catalogue
from nanny_ops.control.advisories.refresh import Delivery, Refresher
from nanny_ops.control.agents import policies
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.tables.proxmox import guests
from nanny_ops.control.fleet.store import proxmox_store
from nanny_ops.control.settings import Settings
from nanny_ops.control.snapshots import rollback
from nanny_ops.errors import SettingsError
from nanny_ops.protocol.agents.policy import PolicyReport
from nanny_ops.protocol.text.clock import stamp
from tests.fakes import advisory_feeds as feeds
from tests.support.operator_client import sign_in_as, submit
from tests.unit.control.downgrades.site import Node

Command = Callable[..., Any]


@pytest.fixture
def command(node: Node, monkeypatch: pytest.MonkeyPatch) -> Command:
    def answer(request: httpx.Request) -> httpx.Response:
        node.work()
        headers = {**request.headers, "Authorization": node.http.headers["Authorization"]}
        found = node.http.request(
            request.method, request.url.raw_path.decode(), content=request.read(), headers=headers
        )
        return httpx.Response(found.status_code, headers=dict(found.headers), content=found.content)

    monkeypatch.setattr(
        patch_downgrade, "connect", lambda: Client("http://127.0.0.1", transport=httpx.MockTransport(answer))
    )
    return lambda words, answer="": CliRunner().invoke(patch.app, f"downgrade {words}", input=answer)


def test_without_a_symptom_the_updates_that_services_use_come_first(node: Node, command: Command) -> None:
    node.monday()
    listed = json.loads(command("web1 --json").stdout)["updates"]
    assert [(one["source"], one["services"]) for one in listed] == [
        ("nginx", ["nginx.service"]),
        ("openssl", ["nginx.service"]),
        ("acl", []),
    ]
    assert "--search" not in command("web1").stdout
    assert not node.records


@pytest.mark.parametrize(
    ("facts", "request_", "advice"),
    [
        ({}, {"packages": ["ngnix"]}, "Did you mean nginx?"),
        ({}, {"packages": ["nginx", "linux-image-amd64"]}, "boot menu"),
        ({}, {"packages": ["ca-certificates"]}, "update-ca-certificates"),
        ({}, {"packages": ["redis:7"]}, "older tag"),
        ({}, {"search": True}, "--probe"),
        ({"manager": "pacman"}, {"packages": ["nginx"]}, "no partial upgrade"),
        ({"replaced": {}}, {"packages": ["nginx"]}, "--allow-vendor"),
        ({"replaced": {"not_saved": "no_room"}}, {"packages": ["nginx"]}, "if a repository still has one"),
    ],
)
def test_a_refusal_says_what_to_do_instead(node: Node, facts: dict[str, Any], request_: Any, advice: str) -> None:
    vars(node).update(facts)
    node.patch()
    answer = node.place(**request_)
    assert (answer.status_code, node.advance()) == (409, [])
    assert advice in answer.text


@pytest.mark.safeguard
def test_an_expired_update_the_policy_and_an_old_agent_refuse_it(node: Node) -> None:
    node.patch()
    node.recent["acl"] = replace(node.recent["acl"], installed_at=stamp(node.now - timedelta(days=15)))
    node.check()
    assert "older than 14 days" in node.plan("acl")["refusal"]
    policy = PolicyReport(file="policy.toml", downgrades=False)
    node.write(lambda tx: policies.ingest(tx, HostAgent("a1", DEFAULT, "a1"), policy, node.now))
    assert "downgrades = false" in node.plan("nginx")["refusal"]
    node.write(lambda tx: agent_store.change(tx, "a1", version="0.9.0"))
    assert "is outdated" in node.plan("nginx")["refusal"]


@pytest.mark.parametrize(
    "fields",
    [
        {},
        {"packages": ["a\0"]},
        {"packages": ["nginx="]},
        {"packages": ["nginx"], "ask": True},
        {"search": True, "probes": [{"kind": "command", "argv": ["run-parts", "/etc/cron.daily"]}]},
    ],
)
def test_an_invalid_request_is_rejected(node: Node, fields: dict[str, Any]) -> None:
    assert node.place(**fields).json()["error"]["code"] == "VALIDATION_ERROR"


@pytest.mark.safeguard
def test_a_vendors_release_asks_for_a_new_backup_and_the_admins_exceptions_stay(node: Node) -> None:
    node.replaced = {}
    node.patch(restart_except=["postgresql*"])
    node.downgrade("nginx", allow_vendor=True)
    sent = node.records[-1]
    wanted = {"packages": ["nginx"], "patch_ids": [node.records[0]["id"]], "allow_vendor": True, "restore": []}
    assert sent["downgrade"].items() >= wanted.items()
    assert (sent["backup_max_age_hours"], sent["restart_except"]) == (0, ["postgresql*"])


def test_the_command_names_the_fix_first_and_changes_nothing_unasked(node: Node, command: Command) -> None:
    node.monday("openssl")
    assert "nanny-ops patch downgrade web1 nginx" in command("web1").stdout
    declined = command("web1 libssl3", "n\n")
    assert declined.output.startswith("The downgrade of openssl removes a security update.\nlibssl3: 2 -> 1")
    assert (declined.exit_code, command("web1 libssl3 --dry-run").exit_code) == (1, 0)
    assert isinstance(command("web1 --yes").exception, SettingsError)
    assert not node.records


@pytest.mark.parametrize(("package", "code"), [("openssl", 0), ("nginx", 18), ("acl", 14)])
def test_the_exit_code_tells_the_result(node: Node, command: Command, package: str, code: int) -> None:
    node.monday("openssl")
    node.needed = "acl"
    result = command(f"web1 {package} --yes")
    assert result.exit_code == code, result.output
    assert f"Downgrading {package}." in result.stderr


def test_the_result_is_a_record_on_stdout_and_the_plan_is_on_stderr(node: Node, command: Command) -> None:
    node.monday("nginx")
    result = command("web1 nginx --yes")
    assert "web1: nginx downgraded; the failure is fixed\n  Status: " in result.stdout
    assert ["The removed version is held" in text for text in (result.stdout, result.stderr)] == [False, True]


def test_the_button_downgrades_for_an_operator_only(node: Node, console: TestClient) -> None:
    node.monday("openssl")
    guest = f"/console/guests/{node.http.get('/api/proxmox/guests?vmid=100').json()['items'][0]['id']}"
    page = f"{guest}/downgrade"
    assert page in console.get(guest).text
    assert re.search(r"\?search=true.*\?packages=openssl", console.get(page).text, re.DOTALL)
    assert ">1 → 2</td>" in console.get(page).text
    assert "removes a security update" in console.get(f"{page}?packages=openssl&allow_vendor=False").text
    assert submit(sign_in_as(node.http, "viewer"), page, page, packages="openssl").status_code == 403
    assert sign_in_as(node.http, "operator", "other").get(page).status_code == 404
    first, second = (submit(console, page, page, packages="openssl", key="k").url for _ in range(2))
    assert first == second
    node.work()
    assert "the failure is fixed" in console.get(first).text
    overview = console.get("/console").text
    assert "after a downgrade" in overview
    assert "after a rollback" not in overview
    assert "Downgrade request" in console.get("/console/orders").text


def test_the_plan_names_only_the_cves_that_the_older_version_adds(node: Node, tmp_path: Path) -> None:
    fixed_in = {f"CVE-2099-000{version}": feeds.fixed(version) for version in "123"}
    refresher = Refresher(node.http.app.state.control.database, Settings(data_dir=tmp_path), lambda: node.now)
    feed, delivery = io.BytesIO(feeds.debian({"nginx": fixed_in})), Delivery(source="test", fetched_at=node.now)
    asyncio.run(refresher.take(feed_catalogue.named("debian"), feed, delivery))
    node.patch()
    assert node.plan("nginx")["warnings"] == ["The downgrade of nginx reopens CVE-2099-0002."]


def test_the_question_before_a_rollback_points_to_the_downgrade(node: Node) -> None:
    node.patch()
    (snapshot,) = node.http.get("/api/snapshots").json()["items"]
    preview = node.http.get(f"/api/snapshots/{snapshot['id']}/rollback").json()
    assert "without a rollback, run 'nanny-ops patch downgrade web1'" in preview["warnings"][0]


def test_a_rollback_warns_that_it_undoes_a_downgrade(node: Node) -> None:
    def warnings(since: datetime) -> str:
        row = SimpleNamespace(scope=scope, target=f"lxc:{vmid}", made_at=since)
        return " ".join(node.write(lambda tx: rollback._undoing(tx, row, node.now)).warnings)

    node.patch()
    (snapshot,) = node.http.get("/api/snapshots").json()["items"]
    scope, vmid = (
        node.write(lambda tx: proxmox_store.guest(tx, snapshot["guest_id"], [DEFAULT]).scope),
        snapshot["vmid"],
    )
    before_patch, node.now = node.now, node.now + timedelta(minutes=5)
    node.downgrade("nginx")
    assert "undoes the downgrade of nginx" in warnings(before_patch + timedelta(minutes=1))
    assert "downgrade" not in warnings(before_patch)


def test_after_the_rollback_of_a_downgrade_the_update_can_be_downgraded_again(node: Node) -> None:
    node.monday("nginx")
    node.now += timedelta(minutes=5)
    node.downgrade("nginx")
    node.now += timedelta(minutes=5)
    snapshot = max(node.http.get("/api/snapshots").json()["items"], key=lambda one: one["name"])
    request = {"kind": "rollback", "agent_id": "a1", "vmid": 100, "snapshot": snapshot["name"]}
    order = node.http.post("/api/orders", json=request).raise_for_status().json()
    node.begin(order).raise_for_status()
    node.http.post(f"/api/orders/{order['id']}/result", json={"outcome": "ok", "claim": "c"}).raise_for_status()
    record = node.story().record
    assert "cannot downgrade" not in str(record)
    assert "nanny-ops patch downgrade web1 nginx" in [one.command for step in record.advice() for one in step.actions]


@pytest.mark.parametrize(
    ("words", "is_patch"),
    [("", True), ("--yes --exclude nginx", True), ("100 -y", True), ("100 nginx", False), ("100 --search", False)],
)
def test_a_guest_named_downgrade_is_patched_as_before_that_verb_existed(
    node: Node, command: Command, monkeypatch: pytest.MonkeyPatch, words: str, is_patch: bool
) -> None:
    patched = []
    monkeypatch.setattr(patch_now, "connect", patch_downgrade.connect)
    monkeypatch.setattr(
        patch_now, "_patch", lambda _, runs, _manner: patched.extend(one.name for one in runs[0].targets)
    )
    command(words)
    assert patched == []
    renaming = guests.update().where(guests.c.vmid == 100).values(name="downgrade")
    node.http.app.state.control.database.write_now(lambda tx: tx.connection.execute(renaming))
    command(words)
    assert patched == (["downgrade"] if is_patch else [])
