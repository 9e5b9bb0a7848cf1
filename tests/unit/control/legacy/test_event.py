"""What agents from before the guide are sent, and what is read out of what they send."""

import json
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from nanny_ops.control.accounts.principal import HostAgent, Person
from nanny_ops.control.legacy.event import greeting, is_older_agent, may_repeat, rename_fields, to_event
from nanny_ops.control.legacy.order import read_packages

ASKED = {
    "id": "inv-1",
    "kind": "investigation",
    "agent_id": "agent-1",
    "user_prompt": "why is it slow",
    "status": "pending",
    "priority": "high",
    "created_at": "2026-01-01T00:00:00.000Z",
}


def test_greeting_uses_the_legacy_pb_connect_format() -> None:
    assert greeting("abc") == b'id:abc\nevent:PB_CONNECT\ndata:{"clientId":"abc"}\n\n'


PIECES = st.sampled_from(["clientId", "client", "Id", "\\", '"', "\n", "\\u0049", "data:", "a"])


@given(st.lists(PIECES).map("".join))
def test_user_prompt_cannot_break_the_event_framing(prompt: str) -> None:
    written = to_event("abc", {"action": "create", "record": {**ASKED, "user_prompt": prompt}})
    assert written is not None
    lines = written.decode().split("\n")
    assert lines[:2] == ["id:abc", "event:investigations"]
    assert lines[3:] == ["", ""]
    assert "clientId" not in lines[2]
    said = json.loads(lines[2].removeprefix("data:"))
    assert list(said) == ["record", "action"]
    assert said["record"]["user_prompt"] == prompt


def test_only_pending_orders_may_be_resent() -> None:
    told = [may_repeat({"record": {"status": status}}) for status in ("pending", "delivered", "running")]
    assert told == [True, False, False]


def test_is_older_agent_is_true_only_for_legacy_dialect_agents() -> None:
    assert is_older_agent(HostAgent("agent-1", "team", "pve1", dialect="nannyagent"))
    assert not is_older_agent(HostAgent("agent-1", "team", "pve1"))
    assert not is_older_agent(Person("user-1", "a@example.com", "a", False, {}))


@pytest.mark.parametrize(
    ("sent", "read"),
    [
        ({"nodeid": 1, "name": "pve1"}, {"node_id": 1, "name": "pve1"}),
        ({"nodeid": 1, "node_id": 2}, {"node_id": 2}),
        ({"name": "pve1"}, {"name": "pve1"}),
        ({"name": "nodeid"}, {"name": "nodeid"}),
        (["nodeid"], ["nodeid"]),
    ],
)
def test_names_are_translated(sent: Any, read: dict[str, Any]) -> None:
    found = json.loads(rename_fields("node", json.dumps(sent).encode()))
    assert {name: found[name] for name in read} == read if isinstance(read, dict) else found == read


@given(st.binary(max_size=40))
def test_rename_fields_leaves_invalid_json_unchanged(junk: bytes) -> None:
    raw = b'{"nodeid":' + junk
    try:
        json.loads(raw)
    except ValueError:
        assert rename_fields("node", raw) == raw


@pytest.mark.parametrize(
    ("stdout", "names"),
    [
        (b"", None),
        (b"done\n", None),
        (b"[]\n", []),
        (b'a\n[{"name":"nginx"}]\n', ["nginx"]),
        (b'[{"name":"old"}]\n[{"name":"new"}]\nbye\n', ["new"]),
        (b'[{"name":"nginx"}]\n[not json]\n', ["nginx"]),
        (b'[{"name":"nginx"}]\n[1]\n', None),
        (b'[{"version":"1"}]', None),
        (b'=== JSON Output (for UI parsing) ===\n{"packages":5}', None),
        (b"=== JSON Output (for UI parsing) ===\n" + b"[" * 100_000, None),
        (b"\xff\n[]", []),
    ],
)
def test_read_packages_uses_the_last_list_in_the_output(stdout: bytes, names: list[str] | None) -> None:
    found = read_packages(stdout)
    assert (None if found is None else [package.name for package in found]) == names


@given(st.binary(max_size=200))
def test_read_packages_never_raises(stdout: bytes) -> None:
    read_packages(stdout + b"\n[" + stdout)
