"""Orders and readings in the words of agents from before the guide, on both databases."""

import json
from dataclasses import replace
from datetime import datetime
from typing import Any

import pytest

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.accounts.store import team_store
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Database
from nanny_ops.control.legacy import action, metrics
from nanny_ops.control.legacy import order as legacy_order
from nanny_ops.control.legacy.metrics import LegacyMetrics, LegacySystem
from nanny_ops.control.orders import lifecycle
from nanny_ops.control.orders.order_kind import record_of as record
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records import options
from nanny_ops.control.scripts.store import script_store
from nanny_ops.errors import Conflict, Forbidden, NotFound, ValidationFailed
from nanny_ops.protocol.agents.dialect import NANNYAGENT
from nanny_ops.protocol.patch import PackageChange, PatchRequest
from nanny_ops.protocol.text.clock import EPOCH, SECOND

AGENT = HostAgent("agent-1", team_store.DEFAULT, "pve1", dialect=NANNYAGENT)
OTHER = HostAgent("agent-2", team_store.DEFAULT, "pve2", dialect=NANNYAGENT)
ASKED = {"mode": "apply", "timeout_seconds": 60, "exclude": [], "only": [], "security_only": False, "script_args": ""}


def operation(now: datetime, **asked: Any) -> StoredOrder:
    at = now
    placed = StoredOrder(
        "patch-1",
        team_store.DEFAULT,
        AGENT.id,
        "patch",
        "pending",
        "host",
        {**ASKED, **asked},
        "user-1",
        at,
        at,
        at + 1000 * SECOND,
    )
    return replace(placed, script_id="apt-0123456789abcdef")


def script(script_id: str, now: datetime) -> script_store.Script:
    return script_store.Script(script_id, None, "apt", "", b"#!/bin/sh\n", "0" * 64, True, [], now)


@pytest.fixture
def placed(database: Database, now: datetime) -> StoredOrder:
    for agent in (AGENT, OTHER):
        row = agent_store.Agent(
            agent.id, agent.team_id, "pve1", "debian", "debian", "1", "", "6", "linux", [], "active", now
        )
        database.write_now(lambda tx, row=row: agent_store.add(tx, row))
    return database.write_now(lambda tx: lifecycle.create(tx, operation(now)))


def test_fetching_its_script_begins_an_order_and_only_that(
    database: Database, placed: StoredOrder, now: datetime
) -> None:
    right, wrong = script(placed.script_id or "", now), script("other-1", now)

    def fetch(agent: HostAgent, name: str, what: script_store.Script) -> None:
        database.write_now(lambda tx: legacy_order.start(tx, agent, name, what, now))

    for agent, name, what, error in (
        (AGENT, placed.id, wrong, ValidationFailed),
        (OTHER, placed.id, right, Forbidden),
        (AGENT, "patch-2", right, NotFound),
    ):
        with pytest.raises(error):
            fetch(agent, name, what)
    assert _present(database).status == "pending"
    fetch(AGENT, placed.id, right)
    fetch(AGENT, placed.id, right)  # the first answer may have been lost
    present = _present(database)
    assert (present.status, present.started_at) == ("running", now)
    assert not legacy_order.never_started(present)


def test_an_order_that_ended_is_not_begun(database: Database, placed: StoredOrder, now: datetime) -> None:
    database.write_now(lambda tx: lifecycle.cancel(tx, placed, "no", now))
    with pytest.raises(Conflict):
        database.write_now(
            lambda tx: legacy_order.start(tx, AGENT, placed.id, script(placed.script_id or "", now), now)
        )
    assert legacy_order.never_started(_present(database))


def _present(database: Database) -> StoredOrder:
    found = database.read_now(lambda tx: order_store.find(tx, "patch-1"))
    assert found is not None
    return found


@pytest.mark.parametrize("kind", ["update", "prune", "os"])
def test_order_kind_unknown_to_legacy_agents_is_not_sent(kind: str) -> None:
    assert legacy_order.to_legacy({"kind": kind, "id": "x", "status": "pending"}) is None


@pytest.mark.parametrize(
    ("asked", "argument"),
    [
        ({}, ""),
        ({"exclude": ["nginx", "curl"]}, "--exclude=nginx,curl"),
        ({"security_only": True}, "--security-only"),
        ({"script_args": "'one word'"}, "one word"),
        ({"script_args": "two words"}, None),
        ({"exclude": ["nginx"], "security_only": True}, None),
        ({"only": ["nginx"], "script_args": "x"}, None),
    ],
)
def test_legacy_order_is_sent_only_if_it_fits_one_script_argument(
    now: datetime, asked: dict[str, Any], argument: str | None
) -> None:
    told = legacy_order.to_legacy(record(operation(now, **asked)))
    request = PatchRequest(agent_id=AGENT.id, mode="apply", **asked)
    if argument is None:
        assert told is None
        with pytest.raises(ValidationFailed):
            options.require_one_argument(vars(request))
        return
    options.require_one_argument(vars(request))
    assert told is not None
    assert told["script_args"] == argument
    assert told["exclusions"] == asked.get("exclude")
    assert told["script_url"] == "/api/files/patch-1/apt-0123456789abcdef/apt.sh"


def test_legacy_investigation_record_has_all_fields() -> None:
    told = {"id": "inv-1", "agent_id": "agent-1", "user_prompt": "why", "status": "pending", "priority": "low"}
    assert legacy_order.to_legacy({**told, "kind": "investigation", "created_at": "2026-01-01T00:00:00.000Z"}) == {
        **told,
        "collectionId": "investigations",
        "collectionName": "investigations",
        "completed_at": "",
        "episode_id": "",
        "initiated_at": "2026-01-01T00:00:00.000Z",
        "metadata": {"initiated_by": "user"},
        "resolution_plan": "",
        "user_id": "",
    }


def test_legacy_metrics_conversion_invents_no_missing_fields(now: datetime) -> None:
    system = LegacySystem(
        cpu_percent=1,
        cpu_cores=2,
        memory_used_gb=0.5,
        memory_total_gb=1,
        disk_used_gb=1,
        disk_total_gb=2,
        disk_usage_percent=50,
    )
    reading, raw = metrics.to_reading(AGENT, LegacyMetrics(system_metrics=system), now)
    kept = json.loads(raw)
    assert (reading.memory_total, reading.memory_usage, kept["memory_usage"]) == (2**30, 512.0, 512.0)
    assert (kept["dialect"], kept["timestamp"]) == ("nannyagent", "2026-01-31T02:00:00.000Z")
    unsaid = {"memory_free", "memory_available", "disk_free", "platform", "kernel_version", "all_ips", "version"}
    assert not unsaid & set(kept)


@pytest.mark.parametrize(
    ("code", "listed", "told"),
    [
        ("0", [PackageChange(name="nginx")], (True, "", 1)),
        ("0", [], (True, "", 0)),
        ("0", None, (True, "ok", 0)),
        ("1", None, (False, "", 0)),
        ("-1", None, (False, "", 0)),
    ],
)
def test_to_result_derives_success_from_exit_code_and_package_list(
    code: str, listed: list[PackageChange] | None, told: tuple[bool, str, int]
) -> None:
    found = legacy_order.to_result("patch-1", code, listed)
    assert (found.success, found.outcome, len(found.package_list)) == told
    assert found.exit_code == int(code)


@pytest.mark.parametrize("code", ["", "one", "1.5", "1e3", "99999999999", "٣"])
def test_an_exit_code_is_a_number(code: str) -> None:
    with pytest.raises(ValidationFailed):
        legacy_order.to_result("patch-1", code, None)


@pytest.mark.parametrize(
    ("status", "silence", "health"),
    [("active", 0, "healthy"), ("active", 301, "stale"), ("active", 901, "inactive"), ("revoked", 0, "inactive")],
)
def test_agent_health_maps_to_legacy_status_names(now: datetime, status: str, silence: int, health: str) -> None:
    seen = now - silence * SECOND
    row = agent_store.Agent("a", "t", "h", "debian", "debian", "1", "", "6", "linux", [], status, EPOCH, last_seen=seen)
    assert action.to_status(row, now)["health"] == health
    assert action.to_legacy(replace(row, last_seen=None), now)["last_seen"] == ""
