"""The commands of docs/release-upgrades.md, with an agent that answers at once."""

import re
import shlex
from collections.abc import Callable
from datetime import datetime
from typing import Any

import httpx
import pytest
from fastapi.testclient import TestClient
from typer.testing import CliRunner, Result

from nanny_ops.cli.operator.fleet import snapshot
from nanny_ops.cli.operator.patching import release_upgrade
from nanny_ops.client import Client
from nanny_ops.errors import NannyError
from nanny_ops.protocol.watch import END, STATUS
from tests.support.tree import ROOT
from tests.unit.control.release_upgrades.site import BLOCKED, FAILURE, answer_check, finish, outdate_pve2, report_wait

PAGE = (ROOT / "docs" / "release-upgrades.md").read_text()
APPS = {"release-upgrade": release_upgrade, "snapshot": snapshot}
Type = Callable[..., Result]


@pytest.fixture
def typed(fleet: TestClient, now: datetime, monkeypatch: pytest.MonkeyPatch) -> Type:
    """Return what runs a command line; an order ends as soon as somebody follows it."""
    outdate_pve2(fleet)

    def answer(request: httpx.Request) -> httpx.Response:
        headers = {**request.headers, "Authorization": str(fleet.headers["Authorization"])}
        found = fleet.request(request.method, request.url.raw_path.decode(), content=request.read(), headers=headers)
        return httpx.Response(found.status_code, headers=dict(found.headers), content=found.content)

    def watch(_client: Client, _noun: str, key: str, *_: Any, **__: Any) -> Any:
        if key.startswith("readiness"):
            answer_check(fleet, key, BLOCKED)
        elif key.startswith("patch"):
            spec = fleet.get(f"/api/orders/{key}").json()["spec"]
            if spec["release_upgrade"]["wait_for_repair_seconds"] and not spec.get("repair_decision"):
                report_wait(fleet, key, now)
                status = {"status": "running", "outcome": None, "reason": "It waits.", "silent_since": None}
                return iter([(STATUS, {"operation_id": key, **status}), (STATUS, {})])  # the second is never read
            action = spec.get("repair_decision", {}).get("action")
            finish(fleet, key, now, "rolled_back" if action == "rollback" else "ok")
        else:
            fleet.post(f"/api/orders/{key}/result", json={"outcome": "ok"})
        return iter([(END, {})])

    monkeypatch.setattr(Client, "watch", watch)
    monkeypatch.setattr("nanny_ops.cli.terminal.prompt.confirm", lambda _: True)
    for module in APPS.values():
        monkeypatch.setattr(
            module, "connect", lambda: Client("http://127.0.0.1", transport=httpx.MockTransport(answer))
        )

    def run(line: str) -> Result:
        _, noun, *words = shlex.split(line)
        return CliRunner().invoke(APPS[noun].app, words, catch_exceptions=False)

    return run


def test_each_command_of_the_page_works(fleet: TestClient, typed: Type) -> None:
    typed("nanny-ops release-upgrade check web1")
    readiness = typed("nanny-ops release-upgrade show web1").output
    printed = {}
    for line in re.findall(r"^nanny-ops (?:release-upgrade|snapshot) .*$", PAGE, re.MULTILINE):
        if " run " in line:  # each upgrade begins with Debian 12
            typed("nanny-ops release-upgrade check web1")
        if "release-upgrade rollback" in line:
            typed("nanny-ops release-upgrade check web1")
            typed("nanny-ops release-upgrade run web1 --wait-for-repair 1h")
        result = typed(line)
        assert result.exit_code == ("--wait-for-repair" in line or line.endswith(" check")), (line, result.output)
        printed[line.removeprefix("nanny-ops ")] = result.output
    assert "Not checked: db1: The guest is not running." in printed["release-upgrade check"]
    assert "It lacks <b>nesting</b>." in printed["release-upgrade list --state blocked"]
    for text in ("Blocker: nesting", "Run 'pct set'.", "php8.2-fpm", "release-upgrade run 100 --override nesting"):
        assert text in readiness
    assert "Needs attention: postgresql" in printed["release-upgrade run web1"]
    waiting = " ".join(printed["release-upgrade run web1 --wait-for-repair 4h"].split())
    for text in ("it waits 4h for your repair", FAILURE, "'nanny-ops release-upgrade continue 100'"):
        assert text in waiting
    assert "upgraded to Debian 13" in printed["release-upgrade continue web1"]
    for text in ("rolled back", "/etc/nanny-ops/repairs.d", "--wait-for-repair"):
        assert text in printed["release-upgrade rollback web1"]
    assert "returns to the old one" in printed["snapshot rollback web1"]


def test_declining_the_question_orders_nothing(fleet: TestClient, typed: Type, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("nanny_ops.cli.terminal.prompt.confirm", lambda _: False)
    assert typed("nanny-ops release-upgrade run web1").exit_code == 1
    assert fleet.get("/api/patches").json()["total"] == 0


def test_a_guest_that_was_never_checked_is_to_be_checked_first(typed: Type) -> None:
    assert typed("nanny-ops release-upgrade show web1").stdout.endswith("nanny-ops release-upgrade check 100\n")


def test_a_check_that_finds_a_blocker_fails(typed: Type) -> None:
    result = typed("nanny-ops release-upgrade check web1")
    assert (result.exit_code, "Blocker: nesting" in result.output) == (1, True)


def test_a_check_of_all_does_not_miss_a_stopped_guest_that_is_excluded(fleet: TestClient, typed: Type) -> None:
    [stopped] = [row for row in fleet.get("/api/readiness").json()["items"] if row["name"] == "db1"]
    assert fleet.put(f"/api/proxmox/guests/{stopped['guest_id']}/exclusion", json={}).is_success
    assert "Not checked: db1" not in typed("nanny-ops release-upgrade check").output


def test_a_check_without_a_result_fails_with_its_reason(
    fleet: TestClient, typed: Type, monkeypatch: pytest.MonkeyPatch
) -> None:
    refused = {"outcome": "refused", "reason": "Not now."}
    monkeypatch.setattr(Client, "wait", lambda _, key: fleet.post(f"/api/readiness-checks/{key}/result", json=refused))
    result = typed("nanny-ops release-upgrade check web1")
    assert result.exit_code == 1
    assert "has no result (refused). Not now." in result.output


@pytest.mark.parametrize("verb", ["continue", "rollback"])
def test_only_an_upgrade_that_waits_can_be_decided(typed: Type, verb: str) -> None:
    with pytest.raises(NannyError, match=r"No upgrade of 100 web1 on pve1 waits.*snapshot rollback 100"):
        typed(f"nanny-ops release-upgrade {verb} web1")


def test_a_node_is_refused_with_the_reason(fleet: TestClient, typed: Type) -> None:
    with pytest.raises(NannyError, match="never upgrades a node"):
        typed("nanny-ops release-upgrade run pve1 --yes")
    assert fleet.get("/api/patches").json()["total"] == 0
