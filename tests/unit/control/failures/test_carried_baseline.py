"""The control plane keeps the baseline of a patch, and gives it only to the agent that begins a check of that patch."""

from dataclasses import replace
from datetime import datetime
from typing import Any

import pytest
from sqlalchemy import select, update

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.db.tables.core import agents, patch_reports
from nanny_ops.control.db.tables.proxmox import guests
from nanny_ops.control.failures import carried_baseline
from nanny_ops.control.fleet import snapshot
from nanny_ops.control.fleet.store import snapshot_store
from nanny_ops.control.orders import leases, lifecycle, order_service, relocation
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.control.patching import result
from nanny_ops.protocol.before_patch import MAX_BASELINE, BeforePatch
from nanny_ops.protocol.operation import Ack
from nanny_ops.protocol.patch import PatchRequest, ResultMetadata
from nanny_ops.protocol.patch_report import PatchReport, Protection, Watch
from tests.unit.control import cluster_site
from tests.unit.control.cluster_site import PERSON, TEAM

PACKED = "cGFja2VkIGJhc2VsaW5l"
WATCHED = PatchReport(watch=Watch(result="healthy"), protection=Protection(kind="snapshot", name="nanny-1", ours=True))


@pytest.fixture
def site(database: Database, now: datetime) -> Database:
    cluster_site.build(database, now)
    return database


def change_agent(site: Database, agent_id: str, **values: Any) -> None:
    site.write_now(lambda tx: tx.connection.execute(update(agents).where(agents.c.id == agent_id).values(**values)))


def patched(site: Database, now: datetime, baseline: str = PACKED, report: PatchReport = WATCHED) -> StoredOrder:
    def write(tx: Tx) -> StoredOrder:
        request = PatchRequest(agent_id="a1", mode="apply", vmid="100")
        order, _ = order_service.place(tx, PERSON, "patch", request, "", now)
        told = ResultMetadata(operation_id=order.id, success=True, report=report, baseline=baseline)
        return result.ingest(tx, HostAgent("a1", TEAM, "pve1"), order.id, told, "receipt", now).order

    return site.write_now(write)


def check_of(site: Database, now: datetime, patch: StoredOrder, vmid: str = "100") -> StoredOrder:
    def write(tx: Tx) -> StoredOrder:
        request = PatchRequest(agent_id="a1", mode="dry-run", vmid=vmid)
        draft = order_service.draft(tx, PERSON, "patch", agent_store.find(tx, "a1"), request, now)
        return lifecycle.create(tx, replace(draft, request=draft.request | {"verifies": patch.id}))

    return site.write_now(write)


def begin(site: Database, now: datetime, check: StoredOrder, agent_id: str = "a1") -> BeforePatch | None:
    agent = HostAgent(agent_id, TEAM, "pve")
    ack = Ack(state="running", claim="c", amends=True)
    answer = site.write_now(lambda tx: leases.acknowledge(tx, agent, check.id, ack, now)).answer
    assert answer.lease
    return answer.before_patch


def can_check(site: Database, patch: StoredOrder, agent_id: str) -> bool:
    return site.read_now(lambda tx: carried_baseline.can_check_baseline(tx, patch, agent_store.find(tx, agent_id)))


def test_a_check_that_follows_its_guest_gets_the_baseline_also_when_it_asks_again(
    site: Database, now: datetime
) -> None:
    check = check_of(site, now, patched(site, now))
    site.write_now(lambda tx: tx.connection.execute(update(guests).where(guests.c.vmid == 100).values(node="pve2")))
    site.write_now(lambda tx: relocation.sweep(tx, now))
    assert begin(site, now, check, "a2") == BeforePatch(baseline=PACKED)
    assert begin(site, now, check, "a2") == BeforePatch(baseline=PACKED)


def test_the_baseline_is_in_no_other_table_and_not_in_the_report(site: Database, now: datetime) -> None:
    patch = patched(site, now)
    begin(site, now, check_of(site, now, patch))

    def holders(tx: Tx) -> list[str]:
        tables = patch_reports.metadata.tables.values()
        return [table.name for table in tables if PACKED in str([*map(tuple, tx.connection.execute(select(table)))])]

    assert site.read_now(holders) == ["patch_reports"]
    assert PACKED not in str(site.read_now(lambda tx: patch_store.report_of(tx, patch.id)))


def test_the_check_of_another_guest_gets_nothing(site: Database, now: datetime) -> None:
    assert begin(site, now, check_of(site, now, patched(site, now), vmid="102")) is None


def test_a_check_learns_that_the_job_has_rolled_back(site: Database, now: datetime) -> None:
    patch = patched(site, now, report=replace(WATCHED, rolled_back=True))
    assert begin(site, now, check_of(site, now, patch)).is_rolled_back


def test_a_check_learns_that_an_order_has_rolled_back(site: Database, now: datetime) -> None:
    patch = patched(site, now)
    row = site.read_now(lambda tx: snapshot_store.named(tx, "c1", 100, "snapshot", "nanny-1"))
    site.write_now(lambda tx: snapshot.mark(tx, row, "rolled_back", now))
    assert begin(site, now, check_of(site, now, patch)).is_rolled_back


@pytest.mark.parametrize(("differs", "can"), [({}, True), ({"version": "0.9.0"}, False), ({"cluster_pk": None}, False)])
def test_another_agent_can_check_if_it_is_current_and_in_the_same_cluster(
    site: Database, now: datetime, differs: dict[str, Any], can: bool
) -> None:
    change_agent(site, "a2", hostname="pve2", **differs)
    assert can_check(site, patched(site, now), "a2") is can


@pytest.mark.parametrize("baseline", ["", "a\0b", "A" * (MAX_BASELINE + 1)], ids=["none", "malformed", "too large"])
def test_without_a_stored_baseline_only_the_agent_that_patched_can_check(
    site: Database, now: datetime, baseline: str
) -> None:
    patch = patched(site, now, baseline)
    assert can_check(site, patch, "a1")
    assert not can_check(site, patch, "a2")


def test_nobody_can_check_a_patch_that_has_not_looked_at_its_guest(site: Database, now: datetime) -> None:
    assert not can_check(site, patched(site, now, "", PatchReport()), "a1")
