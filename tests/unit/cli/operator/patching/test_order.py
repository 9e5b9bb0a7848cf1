"""``nanny-ops task``: each command calls the API once, and --set reads values as JSON or as text."""

import json
from collections.abc import Callable
from typing import Any

import httpx
import pytest
from typer.testing import CliRunner

from nanny_ops.cli.operator.patching import order
from nanny_ops.cli.operator.tasks import task
from nanny_ops.client import Client
from nanny_ops.errors import SettingsError

ROW = {
    "id": "reboot-1", "kind": "reboot", "agent_id": "a", "target": "host", "status": "pending", "outcome": None,
    "reason": "", "spec": {}, "created_by": "u", "created_at": "2026-01-31T02:00:00Z", "parent_id": "",
    "updated_at": "2026-01-31T02:00:00Z", "expires_at": "2026-01-31T03:00:00Z", "waiting_for": "Its agent is away.",
}  # fmt: skip
AGENT = {"agent_id": "a", "hostname": "pve1", "cluster": None, "status": "active"}
Run = Callable[..., str]


@pytest.fixture
def requests() -> list[httpx.Request]:
    """What the commands have sent."""
    return []


@pytest.fixture
def run(requests: list[httpx.Request], monkeypatch: pytest.MonkeyPatch) -> Run:
    """Return what runs a command against a control plane with one agent and one order."""

    def answer(request: httpx.Request) -> httpx.Response:
        requests.append(request)
        if request.url.path.startswith("/api/proxmox/tasks/"):
            return httpx.Response(404, json={"error": {"code": "not_found", "message": "No such task."}})
        rows: list[dict[str, Any]] = [AGENT] if request.url.path == "/api/agents" else [ROW]
        is_list = request.method == "GET" and request.url.path in {"/api/agents", "/api/orders"}
        whole = {"items": rows, "total": 1, "limit": 200, "offset": 0}
        return httpx.Response(200, json=whole if is_list else ROW)

    transport = httpx.MockTransport(answer)
    for module in (order, task):
        monkeypatch.setattr(module, "connect", lambda: Client("http://127.0.0.1:1", "t", transport=transport))

    def invoke(*words: str) -> str:
        result = CliRunner().invoke(task.app, words)
        assert result.exit_code == 0, result.output
        return result.output

    return invoke


def test_an_order_is_placed_with_the_fields_of_its_kind(run: Run, requests: list[httpx.Request]) -> None:
    said = run("run", "reboot", "pve1", "--set", "timeout_seconds=60", "--set", "reason=new libc")
    assert said == "reboot-1\n"
    body = json.loads(requests[-1].content)
    assert body == {"kind": "reboot", "agent_id": "a", "timeout_seconds": 60, "reason": "new libc"}
    assert requests[-1].headers["Idempotency-Key"]


@pytest.mark.parametrize(
    ("words", "message"),
    [
        (["reboot"], "Name the HOST"),
        (["reboot", "pve1", "--set", "kind=patch"], "Give it as KIND"),
        (["reboot", "pve1", "--set", "agent_id=b"], "Give it as HOST"),
        (["reboot", "pve1", "--guest", "101", "--set", "vmid=102"], "Give it as --guest"),
    ],
)
def test_order_run_rejects_missing_or_conflicting_arguments(
    words: list[str], message: str, requests: list[httpx.Request]
) -> None:
    result = CliRunner().invoke(task.app, ["run", *words])
    assert isinstance(result.exception, SettingsError)
    assert message in result.exception.message
    assert requests == []


def test_an_ended_order_says_how_long_it_keeps_its_target(run: Run, monkeypatch: pytest.MonkeyPatch) -> None:
    ended = {"finished_at": "2026-01-31T02:10:00Z", "holds_until": "2999-01-31T03:00:00Z", "result": {"receipt": "ab"}}
    for name, value in ended.items():
        monkeypatch.setitem(ROW, name, value)
    shown = run("show", "reboot-00000000-0000-0000-0000-000000000000")
    assert "reserved until its agent reports the end, or 2999-01-31 03:00:00 UTC" in shown
    assert "receipt" not in shown


def test_orders_are_listed_shown_and_cancelled(run: Run, requests: list[httpx.Request]) -> None:
    assert "pve1" in run("history", "--kind", "reboot", "--rollout", "rollout-0f1e2d3c4b5a6978")
    [listed] = [one for one in requests if one.url.path == "/api/orders"]
    assert (listed.url.params["kind"], listed.url.params["parent_id"]) == ("reboot", "rollout-0f1e2d3c4b5a6978")
    shown = run("show", "reboot-00000000-0000-0000-0000-000000000000")
    assert "Its agent is away." in shown
    assert run("cancel", "reboot-00000000-0000-0000-0000-000000000000") == "reboot-1 is pending, and is asked to end.\n"
    assert requests[-1].url.path.endswith("/cancel")


@pytest.mark.parametrize(
    ("text", "value"), [("a=1", 1), ("a=true", True), ("a=x=y", "x=y"), ("a=", ""), ('a="1"', "1"), ("a=[1]", [1])]
)
def test_a_field_is_json_or_text(text: str, value: object) -> None:
    assert order.read_field(text) == ("a", value)


def test_a_field_has_a_name_and_a_value() -> None:
    for text in ("a", "=1"):
        with pytest.raises(SettingsError, match="FIELD=VALUE"):
            order.read_field(text)
