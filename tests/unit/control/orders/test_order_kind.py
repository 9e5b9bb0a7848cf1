"""An operation's wire record carries every field of the guide, with its type."""

from datetime import UTC, datetime
from typing import Any, cast

import pytest

from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Database
from nanny_ops.control.orders import order_kind
from nanny_ops.control.orders.order_kind import OrderKind
from nanny_ops.control.orders.order_kind import record_of as record
from nanny_ops.control.orders.store.order_store import ID_PREFIXES, StoredOrder
from nanny_ops.control.scripts import scripts
from nanny_ops.protocol.order import Order, OrderRecord, OrderRequest, OrderResult
from nanny_ops.protocol.patch import ScriptUpload
from tests.unit.control import cluster_site

AT = datetime(2026, 1, 1, tzinfo=UTC)


def operation(kind: str, request: dict[str, Any], **more: Any) -> StoredOrder:
    return StoredOrder(
        id="op-1", team_id="team-1", agent_id="agent-1", kind=kind, status="pending", request=request,
        created_by="user-1", created_at=AT, updated_at=AT, expires_at=AT, **{"target": "host", **more},
    )  # fmt: skip


@pytest.mark.rows("G0-PT-02", "G0-RT-04")
def test_container_patch_record_has_the_documented_fields() -> None:
    asked = {"mode": "dry-run", "script_args": "--verbose", "timeout_seconds": 60, "exclude": ["nginx"]}
    found = record(operation("patch", asked, vmid=100, target="lxc:100", script_id="apt-1"))
    guide = {
        "id": "op-1", "agent_id": "agent-1", "mode": "dry-run", "script_id": "apt-1",
        "script_url": "/api/patches/apt-1/script", "script_args": "--verbose", "lxc_id": "lxc-100", "vmid": "100",
    }  # fmt: skip
    assert guide.items() <= found.items()
    assert (found["exclude"], found["timeout_seconds"]) == (["nginx"], 60)
    assert found["expires_at"] == "2026-01-01T00:00:00.000Z"


def test_a_patch_for_the_host_names_no_container() -> None:
    found = record(operation("patch", {"mode": "apply", "timeout_seconds": 60}, script_id="apt-1"))
    assert (found["lxc_id"], found["vmid"]) == ("", "")


@pytest.mark.rows("G0-RT-03")
def test_investigation_record_has_the_documented_fields() -> None:
    found = record(operation("investigation", {"issue": "PostgreSQL is slow", "priority": "high"}))
    assert found == {
        "id": "op-1", "kind": "investigation", "agent_id": "agent-1", "status": "pending",
        "user_prompt": "PostgreSQL is slow",
        "priority": "high", "created_at": "2026-01-01T00:00:00.000Z", "expires_at": found["expires_at"],
        "scope": {"type": "node", "vmid": None}, "target": "host", "vmid": "", "timeout_seconds": 300,
    }  # fmt: skip


@pytest.mark.parametrize("name", order_kind.NAMES)
def test_every_kind_has_its_module(name: str) -> None:
    kind = order_kind.find(name)
    assert kind.name == name
    assert kind.noun


def test_find_raises_for_an_unknown_kind() -> None:
    with pytest.raises(KeyError):
        order_kind.find("os")


def test_prune_record_lists_the_snapshots() -> None:
    doomed = [{"name": "nanny-1", "operation_id": "patch-1", "images": ["sha256:" + "a" * 64]}]
    found = record(operation("prune", {"snapshots": doomed, "timeout_seconds": 60}))
    assert (found["snapshots"], found["timeout_seconds"], found["status"]) == (doomed, 60, "pending")


class Shout(OrderKind[OrderRequest, OrderResult, Order]):
    """A kind that changes nothing of the defaults."""

    name = "patch"
    noun = "shout"


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_by_default_an_agent_runs_a_script_of_the_team(database: Database, now: datetime) -> None:
    cluster_site.build(database, now)
    kind, person = Shout(), cluster_site.PERSON
    upload = ScriptUpload(name="shout", content="#!/bin/sh\n")
    script, _ = database.write_now(lambda tx: scripts.add(tx, person, upload, now))
    request = OrderRequest(agent_id="a1", vmid=100, script_id=script.id, args=["hello"])
    [agent] = database.read_now(lambda tx: agent_store.get_many(tx, ["a1"])).values()
    draft = database.read_now(lambda tx: kind.draft(tx, person, agent, request, now))
    assert (draft.target, draft.script_id) == ("lxc:100", script.id)
    assert draft.spec == {"args": ["hello"], "timeout_seconds": 600}
    placed = operation("patch", draft.spec, target=draft.target, vmid=draft.vmid, script_id=draft.script_id)
    sent = cast("OrderRecord", kind.to_record(placed))
    assert (sent.args, sent.timeout_seconds, sent.vmid) == (["hello"], 600, "100")
    assert sent.script_url == f"/api/patches/{script.id}/script"
    assert kind.to_response(placed).spec == draft.spec
    assert kind.read_result(OrderResult(outcome="ok", output="HELLO"), succeeded=True) == {"output": "HELLO"}


def test_the_search_by_id_knows_every_prefix() -> None:
    kinds = map(order_kind.find, order_kind.NAMES)
    assert {kind.name: kind.id_prefix for kind in kinds if kind.id_prefix} == ID_PREFIXES
