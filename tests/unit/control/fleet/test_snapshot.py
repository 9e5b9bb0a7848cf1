"""A row for everything that orders made, from their reports or from the inventory, and never a wrong word about it."""

from dataclasses import asdict, replace
from datetime import datetime, timedelta

import pytest

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.db.database import Database
from nanny_ops.control.fleet import snapshot
from nanny_ops.control.fleet.store import inventory_store, snapshot_store
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.control.patching import kind as patch_kind
from nanny_ops.control.patching import patch_record
from nanny_ops.errors import NotFound
from nanny_ops.protocol.patch_report import PatchReport, Protection
from nanny_ops.protocol.pve.inventory import Fact
from nanny_ops.protocol.pve.proxmox import LxcReport
from nanny_ops.protocol.text.clock import SECOND, TICK, from_seconds
from tests.unit.control.fleet.snapshot_site import Site

STRANGER = Person("user-9", "other@example.com", "other", False, {"team-9": "admin"})


@pytest.fixture
def site(database: Database, now: datetime) -> Site:
    return Site(database, now)


@pytest.mark.rows("F6")
@pytest.mark.parametrize("database", ["sqlite", pytest.param("postgres", marks=pytest.mark.postgres)], indirect=True)
def test_a_report_makes_a_row_once_and_the_inventory_confirms_it(site: Site) -> None:
    done = site.operation(site.patch())
    site.tell(done, site.report())
    row = site.one()
    assert (row.state, row.there, row.name, row.vmid, row.guest) == ("kept", True, "nanny-1", 100, "web1")
    assert (row.operation_id, row.agent_id, row.upid, row.node, row.cluster_name) == (done.id, "a1", "U", "pve1", "lab")
    assert row.expires_at is not None
    site.wait(minutes=5)
    site.lists(100, "nanny-1", maker=done.id)
    assert (site.one().there, site.one().age_seconds, site.one().id) == (True, 0, row.id)
    site.wait(hours=4)
    late = site.one()
    assert (late.there, late.state) == (None, "kept")
    assert "4 hours ago" in late.why
    assert site.rows(STRANGER) == []
    with pytest.raises(NotFound):
        site.database.read_now(lambda tx: snapshot.show(tx, STRANGER, row.id, site.now))


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
@pytest.mark.parametrize(
    ("more", "state"),
    [({"kept": False}, "removed"), ({"kind": "none", "why_not": "It hangs."}, "made"), ({"ours": False}, "kept")],
)
def test_snapshot_state_is_derived_from_the_protection_report(site: Site, more: dict[str, object], state: str) -> None:
    site.patch(outcome="agent_error", told=site.report(**{"name": "nanny-1", **more}))
    assert (site.one().state, site.one().expires_at) == (state, None)


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_rollback_later_removal_and_backup_are_recorded(site: Site) -> None:
    site.patch(outcome="rolled_back", told=replace(site.report(name="nanny-a"), rolled_back=True))
    site.wait(hours=1)
    made = Protection(kind="backup", name="store:backup/x.zst", storage="store", ours=True, upid="V")
    by = site.patch(told=PatchReport(protection=made, removed=["nanny-a", "nanny-unheard-of"]))
    found = {row.name: row for row in site.rows()}
    assert (found["nanny-a"].state, found["nanny-a"].removed_by, found["nanny-a"].there) == ("removed", by, False)
    backup = found["store:backup/x.zst"]
    assert (backup.kind, backup.storage, backup.state, backup.expires_at) == ("backup", "store", "kept", None)
    site.patch(told=PatchReport(protection=Protection(kind="backup", name="store:backup/old.zst")))
    assert len(site.rows()) == 2  # one that was there already is not ours
    site.patch(told=PatchReport())
    assert [row.name for row in site.rows(kind="backup")] == ["store:backup/x.zst"]


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_an_order_says_whether_its_snapshot_was_removed_since(site: Site) -> None:
    asked = {"script_args": "", "only": [], "exclude": [], "security_only": False, "timeout_seconds": 60}
    first = site.patch(told=site.report(name="nanny-a"), **asked)
    body = asdict(site.report(name="nanny-a"))
    site.write(lambda tx: order_store.change(tx, first, result={}))
    site.write(lambda tx: patch_store.add_report(tx, order_store.find(tx, first), body))

    def removed() -> bool:
        shown = site.write(lambda tx: patch_kind.KIND.to_detail(tx, order_store.find(tx, first), site.now))
        return bool(shown.report.protection.removed_since)

    assert not removed()
    site.wait(hours=1)
    site.patch(told=PatchReport(removed=["nanny-a"]))
    assert removed()


@pytest.mark.rows("F6")
@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_manually_deleted_snapshot_is_gone_until_it_is_listed_again(site: Site) -> None:
    done = site.patch()
    site.lists(100)  # read before it was made: an hour may pass between two lists
    assert (site.one().state, site.one().there) == ("kept", True)
    site.wait(minutes=5)
    site.lists(100)
    assert (site.one().state, site.one().there, site.one().removed_by) == ("gone", False, None)
    assert "no nanny-ops task" in site.one().why
    site.wait(minutes=5)
    site.lists(100, "nanny-1", maker=done)
    assert (site.one().state, site.one().there) == ("kept", True)
    site.patch(101, agent="a2", told=site.report(name="nanny-2"))
    site.lists(101, "nanny-2", agent="a2")
    site.lists(101, agent="a2")  # it was listed before, and is not: no time has to pass for that
    assert site.one(vmid=101).state == "gone"


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_removed_snapshot_is_kept_again_if_a_fresh_list_has_it(site: Site) -> None:
    done = site.patch(told=site.report(kept=False, name="nanny-1"))
    site.wait(minutes=5)
    site.lists(100, "nanny-1", maker=done)
    assert site.one().state == "removed"  # the list may be older than it says
    site.wait(minutes=10)
    site.lists(100, "nanny-1", maker=done)
    assert (site.one().state, site.one().removed_by) == ("kept", None)


@pytest.mark.rows("F8")
@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_unreported_snapshot_is_matched_by_its_marker_or_marked_foreign(site: Site) -> None:
    running, dead = site.patch(status="running"), site.patch(status="expired")
    site.lists(100, "nanny-r", maker=running)
    site.lists(102, "nanny-x", maker=dead)  # that order was about another guest
    site.lists(100, "nanny-r", "nanny-d", "before-upgrade", maker=dead)
    found = {row.name: row for row in site.rows()}
    assert {name: (row.state, row.operation_id) for name, row in found.items()} == {
        "nanny-r": ("made", running), "nanny-x": ("foreign", None), "nanny-d": ("kept", dead),
    }  # fmt: skip
    assert (found["nanny-r"].in_use, found["nanny-d"].in_use) == (True, False)
    assert "did not report it" in found["nanny-d"].why
    site.tell(replace(site.operation(running), status="completed", outcome="ok"), site.report(name="nanny-r", upid="W"))
    assert {row.name: row for row in site.rows()}["nanny-r"].upid == "W"
    assert len(site.rows()) == 3


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_filters_by_guest_agent_cluster_age_and_state(site: Site) -> None:
    site.patch(100)
    site.wait(hours=2)
    site.patch(101, agent="a2", told=site.report(name="nanny-2"))
    assert [row.vmid for row in site.rows(guest_id="guest-100")] == [100]
    assert [row.vmid for row in site.rows(vmid=101)] == [101]
    assert [row.vmid for row in site.rows(agent_id="a2")] == [101]
    assert [row.vmid for row in site.rows(cluster="lab")] == [row.vmid for row in site.rows(cluster="c1")] == [101, 100]
    assert site.rows(cluster="other") == site.rows(states=["gone"]) == []
    assert [row.vmid for row in site.rows(before=site.now - 3600 * SECOND)] == [100]
    assert [row.vmid for row in site.rows(operation_id="patch-1")] == [100]


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_rows_follow_their_scope_and_are_forgotten_when_old(site: Site) -> None:
    site.patch(told=site.report(kept=False, name="nanny-0"))
    site.patch()
    site.write(lambda tx: snapshot_store.rescope(tx, "c1", "c2"))
    assert {row.guest_id for row in site.rows()} == {None}
    site.write(lambda tx: snapshot_store.rescope(tx, "c2", "c1"))
    assert site.write(lambda tx: snapshot_store.delete_old(tx, site.now + TICK)) == 1
    assert site.one().state == "kept"
    row = site.database.read_now(lambda tx: snapshot_store.named(tx, "c1", 100, "snapshot", "nanny-2"))
    assert row is not None
    site.write(lambda tx: snapshot_store.put(tx, replace(row, id="twin", scope="c3"), known=False))
    site.write(lambda tx: snapshot_store.rescope(tx, "c3", "c1"))
    assert site.one().id == row.id
    site.write(lambda tx: inventory_store.mark_guests(tx, ["guest-100"], gone_at=site.now))
    assert (site.one().there, site.one().why) == (False, "Its guest was destroyed, and the snapshot with it.")


def test_only_guests_with_a_known_snapshot_list_are_read() -> None:
    told = {"lxc_id": "lxc/101", "vmid": 101, "name": "g", "node": "pve1", "status": "running"}
    reports = [LxcReport(**told, snapshots=[]), LxcReport(**{**told, "vmid": 102})]  # type: ignore[arg-type]
    line = Fact(section="guest.snapshots", state="ok", at="1970-01-01T00:00:05Z")
    [read] = snapshot.readings(reports, [line], from_seconds(9), from_seconds(9))
    assert (read.vmid, read.at) == (101, from_seconds(5))
    [read] = snapshot.readings(reports, [], from_seconds(9), from_seconds(9))
    assert read.at == from_seconds(9)


def test_the_snapshot_of_a_rehearsal_is_not_listed_as_foreign(site: Site) -> None:
    site.lists(100, "nanny-rehearsal-d239f087", "nanny-other", maker="patch-unknown")
    assert [row.name for row in site.rows()] == ["nanny-other"]


def test_patch_says_whether_its_target_was_rebooted_since(site: Site) -> None:
    patch = site.operation(site.patch())

    def is_rebooted_after(name: str, **values: object) -> bool:
        site.write(lambda tx: order_store.add(tx, replace(patch, id=name, kind="reboot", **values)))
        return site.write(lambda tx: patch_record.was_rebooted(tx, patch))

    later = site.now + timedelta(minutes=1)
    assert not is_rebooted_after("earlier", created_at=site.now - timedelta(days=1))
    assert not is_rebooted_after("of-another", created_at=later, target="lxc:101")
    assert not is_rebooted_after("failed", created_at=later, outcome="not_rebooted")
    assert is_rebooted_after("later", created_at=later)


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
@pytest.mark.parametrize(("incomplete", "hours", "is_due"), [(True, 1, True), (False, 71, False), (False, 72, True)])
def test_a_bind_snapshot_expires_as_usual_and_at_once_after_a_failed_removal(
    site: Site, incomplete: bool, hours: int, is_due: bool
) -> None:
    site.patch(told=site.report(name="nanny-1-bind"))
    site.wait(hours=hours)
    site.lists(100, "nanny-1-bind", incomplete=incomplete)
    assert bool(site.database.read_now(lambda tx: snapshot_store.to_review(tx, site.now, 1))) is is_due


@pytest.mark.safeguard
def test_an_incomplete_snapshot_expires_only_if_it_is_ours_and_its_removal_has_failed(
    database: Database, now: datetime
) -> None:
    site = Site(database, now)
    site.copy("nanny-1-bind")
    site.copy("nanny-2")
    site.copy("nanny-3-bind", state="foreign")
    site.copy("nanny-4-bind", state="made")
    site.copy("nanny-kept-5-bind", kind="kept_state")
    names = [row.name for row in site.rows()]

    def expiring(**listed: bool) -> set[str]:
        site.lists(100, *names, **listed)
        return {row.name for row in site.rows() if row.expires_at}

    site.wait(seconds=1)
    assert expiring(incomplete=False) == set()
    assert expiring(incomplete=True) == {"nanny-1-bind"}
    site.wait(days=1)
    assert expiring(incomplete=True) == {"nanny-1-bind", "nanny-kept-5-bind"}
