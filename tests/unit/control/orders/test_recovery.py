"""Lost orders are taken back from their agents."""

import copy
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any

import pytest
from sqlalchemy import select

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.db.tables import core as core_tables
from nanny_ops.control.events import fleet_events
from nanny_ops.control.events.store import event_store
from nanny_ops.control.notifications import event_text
from nanny_ops.control.orders import order_service, recovery
from nanny_ops.control.orders.order_kind import find, record_of
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.control.reports import report as report_service
from nanny_ops.control.reports import subject as report_subject
from nanny_ops.control.schedules import lost_run
from nanny_ops.control.settings import Settings
from nanny_ops.errors import Forbidden, ValidationFailed
from nanny_ops.protocol.agents.recovery import KnownOrders, RecoveredOrder
from nanny_ops.protocol.reboot import RebootResult
from nanny_ops.protocol.text.clock import parse_stamp, stamp
from tests.fakes.simulated_cluster import SimulatedCluster
from tests.fakes.simulated_fleet import Job
from tests.unit.control import cluster_site
from tests.unit.control.schedules.site import ScheduledFleet

AGENT = HostAgent("a1", cluster_site.TEAM, "pve1")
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
    "rollback": {**GENERIC, **GUEST, "spec": {"snapshot": "nanny-1", "made_before": "p", "timeout_seconds": 600}},
    "readiness": {**GENERIC, **GUEST, "spec": {"timeout_seconds": 600}},
    "unpin": {**GENERIC, **GUEST, "spec": {"keep": [], "timeout_seconds": 300}},
    "drain": {**GENERIC, "spec": {"action": "restore", "timeout_seconds": 600}},
}


@pytest.fixture
def site(database: Database, now: datetime) -> Database:
    cluster_site.build(database, now)
    return database


def recover(tx: Tx, now: datetime, kind: str = "reboot", agent: HostAgent = AGENT, **fields: Any) -> None:
    record = {**COMMON, **RECORDS.get(kind, {}), "kind": kind, **fields}
    began, ended = (stamp(now - timedelta(minutes=minutes)) for minutes in (61, 60))
    recovery.recover(
        tx, agent, "lost-1", RecoveredOrder(record=record, claim="c", started_at=began, finished_at=ended), now
    )


@pytest.mark.parametrize("kind", sorted(recovery.KINDS))
def test_every_kind_is_recorded_and_can_be_shown(site: Database, now: datetime, kind: str) -> None:
    site.write_now(lambda tx: recover(tx, now, kind))
    found = site.read_now(lambda tx: order_store.find(tx, "lost-1"))
    assert found is not None
    assert (find(kind).to_response(found).status, record_of(found)["kind"]) == ("running", kind)


def recovered_spec(site: Database, now: datetime, **fields: Any) -> PatchSpec:
    site.write_now(lambda tx: recover(tx, now, "patch", **fields))
    return site.read_now(lambda tx: order_store.find(tx, "lost-1")).request_as(PatchSpec)


@pytest.mark.parametrize(("script", "named"), [("apt-0123", ""), ("apt-mine-0123", "apt-mine-0123")])
def test_a_recovered_patch_names_only_an_own_script(site: Database, now: datetime, script: str, named: str) -> None:
    assert recovered_spec(site, now, script_id=script).script_id == named


def test_a_recovered_patch_keeps_the_fields_by_which_its_result_is_read(site: Database, now: datetime) -> None:
    limit, images = {"versions": ["curl=8"]}, {"others": "untested", "ask": ["redis:7"]}
    spec = recovered_spec(site, now, verifies="patch-1", reboot="always", limit=limit, images=images, client={})
    assert (spec.verifies, spec.reboot, spec.limit.versions) == ("patch-1", "always", ["curl=8"])
    assert (spec.images.others, spec.images.ask) == ("untested", [])
    assert spec.client is not None


def test_a_lost_reboot_is_in_the_audit_log_once_and_keeps_its_times(site: Database, now: datetime) -> None:
    for _ in range(2):
        site.write_now(lambda tx: recover(tx, now))
    result = RebootResult(outcome="ok", before="a", after="b", claim="c")
    ended, _ = site.write_now(lambda tx: order_service.end(tx, AGENT, "lost-1", result, now))
    shown = find("reboot").to_response(ended)
    assert (shown.acknowledged_at, shown.finished_at) == tuple(stamp(now - timedelta(minutes=m)) for m in (61, 60))
    actions = select(core_tables.audit.c.action).order_by(core_tables.audit.c.seq)
    logged = site.read_now(lambda tx: tx.connection.execute(actions).scalars().all())
    assert logged == ["reboot.create", "order.recover", "reboot.end"]
    event = site.read_now(lambda tx: event_store.after(tx, 0, 1000, fleet_events.subject(AGENT.team_id)))[-1]
    text = site.read_now(lambda tx: event_text.describe(tx, AGENT.team_id, event.payload["record"]))
    assert text.title.endswith("before the control plane was restored")
    assert f"{now - timedelta(minutes=60):%H:%M}" in text.lines[-1]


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
def test_an_invalid_record_is_refused(site: Database, now: datetime, fields: dict[str, Any]) -> None:
    with pytest.raises(ValidationFailed, match="record: "):
        site.write_now(lambda tx: recover(tx, now, **fields))


def test_the_order_of_another_agent_is_not_taken_over(site: Database, now: datetime) -> None:
    site.write_now(lambda tx: recover(tx, now))
    other = HostAgent("a2", cluster_site.TEAM, "pve2")
    with pytest.raises(Forbidden):
        site.write_now(lambda tx: recover(tx, now, agent=other, agent_id="a2"))
    known = KnownOrders(orders={"lost-1": stamp(now)})
    assert site.read_now(lambda tx: recovery.find_lost(tx, other, known, 0, now)) == []


def test_order_deleted_by_retention_is_not_reported_as_lost(site: Database, now: datetime) -> None:
    known = KnownOrders(orders={"new": stamp(now), "old": stamp(now - timedelta(days=8))})
    assert site.read_now(lambda tx: recovery.find_lost(tx, AGENT, known, 7, now)) == ["new"]
    assert site.read_now(lambda tx: recovery.find_lost(tx, AGENT, known, 0, now)) == ["new", "old"]


@pytest.mark.parametrize("terms", [{}, {"select": {"clusters": ["lab"], "kinds": ["host"]}, "maintenance": {}}])
def test_a_window_that_is_played_again_sends_the_same_orders(
    night: ScheduledFleet, now: datetime, terms: dict[str, Any]
) -> None:
    night.add(reboot="always", **terms)
    finish, cluster = type(night).finish, SimulatedCluster(["pve1", "pve2", "pve3"], {})
    played = []

    class Restored(Exception):
        """Ends the transaction without a commit."""

    def drain(tx: Tx, job: Job, at: datetime) -> None:
        node = job.machine.name
        result = replace(cluster.answer(node, job.order.request), claim="c")
        order_service.end(tx, HostAgent(job.order.agent_id, cluster_site.TEAM, node), job.order.id, result, at)

    def play(tx: Tx) -> None:
        fleet = copy.copy(night)
        fleet.jobs, fleet._timers, fleet._ask_at, fleet.now = [], [], {}, now + timedelta(hours=1)
        fleet.finish = lambda tx, job: drain(tx, job, fleet.now) if job.kind == "drain" else finish(fleet, tx, job)
        while (following := fleet._moment(tx)) <= now + timedelta(hours=2):
            fleet.now = max(fleet.now, following)
        played.append({job.order.id: job.kind for job in fleet.jobs if job.kind in ("apply", "reboot")})
        raise Restored

    for _ in range(2):
        with pytest.raises(Restored):
            night.database.write_now(play)
    assert (played[0], set(played[0].values())) == (played[1], {"apply", "reboot"})


@pytest.mark.parametrize("is_agent_first", [False, True])
def test_a_window_with_a_recovered_order_was_not_missed(night: ScheduledFleet, is_agent_first: bool) -> None:
    night.add()
    night.run(4 * 3600)
    agent = HostAgent(night.jobs[0].order.agent_id, cluster_site.TEAM, "pve1")
    at = parse_stamp(night.runs()[0].start) + timedelta(days=1, minutes=90)
    night.now += timedelta(days=2)
    if not is_agent_first:
        night.run(1)
    night.database.write_now(lambda tx: recover(tx, at, "restart", agent, agent_id=agent.id))
    for _ in range(2):
        night.database.write_now(lambda tx: lost_run.correct(tx, "lost-1", night.now))
    assert night.states() == ["closed", "closed", "missed"]
    assert night.show().missed == 1
    run = night.call(report_subject.get, night.runs()[1].id)
    made = night.database.read_now(lambda tx: report_service.build(tx, run, Settings(), night.now))
    assert (made.title, made.severity) == ('Patch run "web": the report was lost', "warning")
