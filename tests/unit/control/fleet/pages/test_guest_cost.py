"""The rows that the guest list and the overview read as the fleet grows."""

from collections.abc import Callable
from dataclasses import replace
from datetime import datetime, timedelta

import pytest

from nanny_ops.control.activity import overview
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.db.tables.core import operations
from nanny_ops.control.db.tables.proxmox import guests
from nanny_ops.control.fleet import guest_search, left_alone, patch_status
from nanny_ops.control.fleet.pages.guest import columns_of
from nanny_ops.control.fleet.store import inventory_store, patch_status_store
from nanny_ops.control.fleet.store.patch_status_store import PatchStatus
from nanny_ops.control.guest_state import nights
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.control.settings import Settings
from nanny_ops.control.update_status.store import package_store
from nanny_ops.control.update_status.store.package_store import Package
from nanny_ops.protocol.exclusion import TAG
from tests.unit.control.cluster_site import PERSON, TEAM, build, guest
from tests.unit.control.cost import cost_of

pytestmark = pytest.mark.parametrize("database", ["sqlite"], indirect=True)
MORE = range(1000, 1040)
DRY_RUNS = 1000


def add_guest(tx: Tx, vmid: int, now: datetime, left_because: str, tags: str = "") -> None:
    """Add a virtual machine with a security fix and another update."""
    target = f"qemu:{vmid}"
    inventory_store.add_guests(tx, [guest(vmid, f"vm{vmid}", "pve1", now, kind="qemu", ostype="l26", tags=tags)])
    patch_status_store.put(tx, PatchStatus("c1", target, TEAM, now, agent_id="a1", body={"system": {"id": "debian"}}))
    for name, security in (("openssl", True), ("vim", False)):
        package_store.remember(tx, [Package("a1", target, name, TEAM, "1", "2", security, "check", now, left_because)])


@pytest.fixture(autouse=True)
def site(database: Database, now: datetime) -> None:
    """Write a fleet with held updates on one guest, and with one that is excluded."""
    build(database, now)
    order = {"id": "check", "team_id": TEAM, "kind": "patch", "status": "completed", "reason": "", "target": "host"}
    order |= {"request": {"mode": "dry-run"}, "created_by": "survey", "lease_token": 1}
    order |= dict.fromkeys(("created_at", "updated_at", "expires_at"), now)
    database.write_now(lambda tx: tx.connection.execute(operations.insert(), order))
    database.write_now(lambda tx: (add_guest(tx, 200, now, "held"), add_guest(tx, 201, now, "", TAG)))


def rows_per_guest(database: Database, now: datetime, read: Callable[[Tx], object], left_because: str = "") -> float:
    before = cost_of(database, read)
    database.write_now(lambda tx: [add_guest(tx, vmid, now, left_because) for vmid in MORE])
    after = cost_of(database, read)
    assert before.rows
    assert after.queries == before.queries
    return (after.rows - before.rows) / len(MORE)


def test_the_columns_of_a_page_read_no_row_of_other_guests(database: Database, now: datetime) -> None:
    shown = database.read_now(lambda tx: guest_search.load(tx, PERSON, now, rated=False))

    def read(tx: Tx) -> None:
        columns = columns_of(tx, guest_search.rate(tx, shown, now), Settings(), now)
        assert columns["on_hold"]["guest-200"].others == 1

    assert rows_per_guest(database, now, read, "held") == 0


@pytest.mark.parametrize(("rated", "rows"), [(False, 2), (True, 3)])
def test_the_filters_read_a_guest_its_status_and_its_counts_once(
    database: Database, now: datetime, rated: bool, rows: int
) -> None:
    assert rows_per_guest(database, now, lambda tx: guest_search.load(tx, PERSON, now, rated=rated)) == rows


def test_one_excluded_guest_does_not_make_the_overview_read_all_fixes(database: Database, now: datetime) -> None:
    def read(tx: Tx) -> None:
        assert overview.load(tx, PERSON, Settings(), now).held.fixes == {"guest-200": 1, "guest-201": 1}

    assert rows_per_guest(database, now, read) == 3  # the guest, its status and its counts


def test_the_overview_has_the_guests_and_hosts_of_the_lists(database: Database, now: datetime) -> None:
    shown = database.read_now(lambda tx: overview.load(tx, PERSON, Settings(), now))
    plain = database.read_now(lambda tx: guest_search.load(tx, PERSON, now, rated=False))
    assert shown.guests == database.read_now(lambda tx: guest_search.rate(tx, plain, now))
    assert shown.hosts
    assert shown.hosts == database.read_now(lambda tx: patch_status.assess(tx, shown.agents, (), (), now))
    assert shown.unpatched == database.read_now(lambda tx: left_alone.excluded(tx, [TEAM], now)) == {"guest-201"}


def test_what_was_read_for_one_team_is_not_shown_to_another(database: Database, now: datetime) -> None:
    people = (PERSON, replace(PERSON, roles={"other": "admin"}))
    own, foreign = database.read_now(lambda tx: [overview.load(tx, one, Settings(), now) for one in people])
    assert all((own.agents, own.guests, own.hosts, own.unpatched))
    assert not any((foreign.agents, foreign.guests, foreign.hosts, foreign.unpatched))


def read_overview(tx: Tx, now: datetime) -> None:
    history = overview.load(tx, PERSON, Settings(), now).history
    nights.table(tx, history, [history.machines.by_id["guest-200"]])
    patch_store.has_patched_guest(tx, [TEAM])


def read_columns(tx: Tx, now: datetime) -> None:
    columns_of(tx, guest_search.load(tx, PERSON, now, rated=False), Settings(), now)


@pytest.mark.parametrize("read", [read_overview, read_columns])
def test_dry_runs_are_not_visited(database: Database, now: datetime, read: Callable[[Tx, datetime], None]) -> None:
    def add_dry_runs(tx: Tx) -> None:
        check = tx.connection.execute(operations.select().filter_by(id="check")).one()._asdict()
        then = now - timedelta(weeks=1)
        check |= {"agent_id": "a1", "target": "qemu:200", "vmid": 200, "created_at": then, "finished_at": then}
        tx.connection.execute(operations.insert(), [check | {"id": f"check-{number}"} for number in range(DRY_RUNS)])

    database.write_now(lambda tx: tx.connection.execute(guests.update().values(created_at=now - timedelta(weeks=2))))
    cost_of(database, lambda tx: read(tx, now))  # a connection's first read also loads the schema
    before = cost_of(database, lambda tx: read(tx, now))
    database.write_now(add_dry_runs)
    assert cost_of(database, lambda tx: read(tx, now)).steps - before.steps < DRY_RUNS
