"""Lost orders are taken back from their agents."""

from datetime import datetime, timedelta
from typing import Any

import pytest
from sqlalchemy import select

from nanny_ops.control.services import order, recovery
from nanny_ops.control.services.order_kind import find, record_of
from nanny_ops.control.services.principal import HostAgent
from nanny_ops.control.store import operation as store
from nanny_ops.control.store import tables
from nanny_ops.control.store.database import Database, Tx
from nanny_ops.errors import Forbidden, ValidationFailed
from nanny_ops.protocol.clock import stamp
from nanny_ops.protocol.reboot import RebootResult
from nanny_ops.protocol.recovery import KnownOrders, RecoveredOrder
from tests.unit.control.services import batch_site

AGENT = HostAgent("a1", batch_site.TEAM, "pve1")
COMMON = {"id": "lost-1", "agent_id": "a1", "status": "pending", "timeout_seconds": 600}
GUEST = {"lxc_id": "lxc-100", "vmid": "100", "target": "lxc:100"}
SCRIPT = {"script_id": "gone-1", "script_url": ""}
STAMPS = dict.fromkeys(("requested_at", "acknowledged_at", "completed_at", "error_message"), "")
GENERIC = {**SCRIPT, "target": "host", "vmid": "", "args": [], "created_at": "", "expires_at": ""}
RECORDS: dict[str, dict[str, Any]] = {
    "patch": {**GUEST, **SCRIPT, "mode": "apply", "protect": "require-snapshot", "probes": [{"kind": "load"}]},
    "reboot": {**GUEST, **STAMPS, "reason": "new libc"},
    "prune": {**GUEST, "snapshots": [{"name": "nanny-1", "operation_id": "patch-1"}]},
    "update": {"release_id": "r", "version": "1", "sha256": "0" * 64, "size": 1, "url": ""},
    "restart": {**GENERIC, "spec": {"unit": "cron", "timeout_seconds": 600}},
    "drain": {**GENERIC, "spec": {"action": "restore", "timeout_seconds": 600}},
}


@pytest.fixture(autouse=True)
def _site(database: Database, now: datetime) -> None:
    batch_site.build(database, now)


def recover(tx: Tx, now: datetime, kind: str = "reboot", agent: HostAgent = AGENT, **fields: Any) -> None:
    record = {**COMMON, **RECORDS.get(kind, {}), "kind": kind, **fields}
    began, ended = (stamp(now - timedelta(minutes=minutes)) for minutes in (61, 60))
    recovery.recover(
        tx, agent, "lost-1", RecoveredOrder(record=record, claim="c", started_at=began, finished_at=ended), now
    )


@pytest.mark.parametrize("kind", sorted(recovery.KINDS))
def test_every_kind_is_recorded_and_can_be_shown(database: Database, now: datetime, kind: str) -> None:
    database.write_now(lambda tx: recover(tx, now, kind))
    found = database.read_now(lambda tx: store.find(tx, "lost-1"))
    assert found is not None
    assert (find(kind).to_response(found).status, record_of(found)["kind"]) == ("running", kind)


def test_a_lost_reboot_is_in_the_audit_log_once_and_keeps_its_times(database: Database, now: datetime) -> None:
    for _ in range(2):
        database.write_now(lambda tx: recover(tx, now))
    result = RebootResult(outcome="ok", before="a", after="b", claim="c")
    ended, _ = database.write_now(lambda tx: order.end(tx, AGENT, "lost-1", result, now))
    shown = find("reboot").to_response(ended)
    assert (shown.acknowledged_at, shown.finished_at) == tuple(stamp(now - timedelta(minutes=m)) for m in (61, 60))
    actions = select(tables.audit.c.action).order_by(tables.audit.c.seq)
    logged = database.read_now(lambda tx: tx.connection.execute(actions).scalars().all())
    assert logged == ["reboot.create", "order.recover", "reboot.end"]


@pytest.mark.parametrize(
    "fields",
    [
        {"kind": "rollout"},
        {"agent_id": "a2"},
        {"id": "other"},
        {"target": "fleet"},
        {"reason": "a\0b"},
        {"reason": "\ud800"},
        {"reason": 5},
        {"timeout_seconds": 10**20},
    ],
)
def test_an_invalid_record_is_refused(database: Database, now: datetime, fields: dict[str, Any]) -> None:
    with pytest.raises(ValidationFailed, match="record: "):
        database.write_now(lambda tx: recover(tx, now, **fields))


def test_the_order_of_another_agent_is_not_taken_over(database: Database, now: datetime) -> None:
    database.write_now(lambda tx: recover(tx, now))
    other = HostAgent("a2", batch_site.TEAM, "pve2")
    with pytest.raises(Forbidden):
        database.write_now(lambda tx: recover(tx, now, agent=other, agent_id="a2"))
    known = KnownOrders(orders={"lost-1": stamp(now)})
    assert database.read_now(lambda tx: recovery.find_lost(tx, other, known, 0, now)) == []


def test_what_retention_has_deleted_is_not_lost(database: Database, now: datetime) -> None:
    known = KnownOrders(orders={"new": stamp(now), "old": stamp(now - timedelta(days=8))})
    assert database.read_now(lambda tx: recovery.find_lost(tx, AGENT, known, 7, now)) == ["new"]
    assert database.read_now(lambda tx: recovery.find_lost(tx, AGENT, known, 0, now)) == ["new", "old"]
