"""Agents before 0.6.0 list each snapshot of a VM under the VM's name; such snapshots were stored as gone."""

from dataclasses import replace
from datetime import datetime
from typing import Any

import pytest
from sqlalchemy import text

from nanny_ops.control.db.database import Database
from nanny_ops.control.db.tables.core import events
from nanny_ops.control.events.fleet_events import Place
from nanny_ops.control.fleet import snapshot
from nanny_ops.control.fleet.store import fact_store, inventory_store
from nanny_ops.control.notifications import event_text, rule
from nanny_ops.control.snapshots import prune
from nanny_ops.protocol.pve.guest import Snapshot as Listed
from nanny_ops.protocol.snapshot import description
from tests.unit.control.cluster_site import TEAM
from tests.unit.control.fleet.snapshot_site import Site

pytestmark = pytest.mark.safeguard
OURS = Listed(name="shop", at=5, description=description("patch-1"))


@pytest.fixture
def site(database: Database, now: datetime) -> Site:
    """Guest 100 is a VM, and has had the snapshot nanny-1 for five minutes."""
    made = Site(database, now.replace(microsecond=0))
    made.patch()
    made.write(lambda tx: tx.connection.execute(text("UPDATE snapshots SET target = 'qemu:100'")))
    made.wait(minutes=5)
    return made


def report(site: Site, *listed: Listed, name: str = "shop") -> None:
    body = {"snapshots": [vars(entry) for entry in listed]}
    line = fact_store.Fact("a1", "guest.snapshots", "", TEAM, "c1", "ok", "pmxcfs", "", "", site.now, site.now)
    read = snapshot.Reading(vmid=100, kind="qemu", name=name, snapshots=listed, at=site.now)
    site.write(lambda tx: inventory_store.mark_guests(tx, ["guest-100"], kind="qemu", name=name, body=body))
    site.write(lambda tx: fact_store.put(tx, [line]))
    site.write(lambda tx: snapshot.reconcile(tx, Place(TEAM, "c1", "c1", "lab"), "a1", [read], site.now))


def announced(site: Site) -> list[dict[str, Any]]:
    query = events.select().where(events.c.kind == "snapshot.found")
    return site.write(lambda tx: [row.payload["record"] for row in tx.connection.execute(query)])


@pytest.mark.parametrize(("then", "today"), [("shop", "shop"), ("shop", "renamed"), ("nanny-ops", "nanny-ops")])
def test_a_snapshot_under_the_name_of_its_vm_exists_until_it_leaves_the_list(site: Site, then: str, today: str) -> None:
    of_admin = Listed(name=then, at=9)
    report(site, replace(OURS, name=then), of_admin, name=today)
    assert (site.one().name, site.one().state, site.one().there) == ("nanny-1", "kept", True)
    report(site, of_admin, name=today)
    assert site.one().state == "gone"


def test_a_snapshot_with_an_edited_description_is_recognised_by_its_time(site: Site) -> None:
    report(site, Listed(name="shop", at=int(site.now.timestamp()) - 300, description="good state"))
    assert site.one().there is True


@pytest.mark.parametrize("name", ["shop", "nanny-1"])
def test_a_snapshot_stored_as_gone_returns_and_expires_a_week_after_one_warning(site: Site, name: str) -> None:
    report(site)
    site.wait(days=30)
    for _ in range(2):
        report(site, replace(OURS, name=name))
    assert (site.one().state, site.one().there) == ("kept", True)
    (record,) = announced(site)
    message = site.write(lambda tx: event_text.describe(tx, TEAM, record))
    assert (rule.severity(record), message.title) == ("warning", "shop: snapshots found again")
    assert "still has 1 snapshot" in message.lines[0]
    site.wait(days=6, hours=23)
    assert site.write(lambda tx: prune.sweep(tx, site.now)) == []
    site.wait(hours=1)
    assert len(site.write(lambda tx: prune.sweep(tx, site.now))) == 1


def test_a_snapshot_that_one_reading_has_missed_returns_without_a_warning(site: Site) -> None:
    expiry = site.one().expires_at
    report(site)
    site.wait(minutes=5)
    report(site, OURS)
    assert (site.one().state, site.one().expires_at, announced(site)) == ("kept", expiry, [])
