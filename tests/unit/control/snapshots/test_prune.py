"""What is too old or too many goes by an order for each guest, and nothing else ever does."""

from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any

import pytest

from nanny_ops import __version__
from nanny_ops.control.accounts.principal import HostAgent, Person
from nanny_ops.control.activity import store as activity_store
from nanny_ops.control.agents import policies
from nanny_ops.control.agents.store import agent_store, policy_store
from nanny_ops.control.db.database import Database
from nanny_ops.control.fleet import snapshot
from nanny_ops.control.fleet.store import inventory_store, snapshot_store
from nanny_ops.control.notifications import rule
from nanny_ops.control.orders import leases, order_service, relocation
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import NEVER
from nanny_ops.control.snapshots import prune
from nanny_ops.errors import Conflict, Forbidden, NotFound, ValidationFailed
from nanny_ops.protocol.agents.policy import PolicyReport
from nanny_ops.protocol.operation import Ack
from nanny_ops.protocol.patch_report import PatchReport
from nanny_ops.protocol.prune import PruneRequest, PruneResult, Pruning, Removal, RemovalOutcome
from nanny_ops.protocol.snapshot import backup_name
from nanny_ops.protocol.text.clock import from_micros, stamp
from tests.unit.control.cluster_site import PERSON, TEAM
from tests.unit.control.fleet.snapshot_site import OTHER_TEAM, Site

A1 = HostAgent("a1", TEAM, "pve1")
VIEWER = Person("user-2", "viewer@example.com", "viewer", False, {TEAM: "viewer"})
pytestmark = pytest.mark.parametrize("database", ["sqlite"], indirect=True)


@pytest.fixture
def site(database: Database, now: datetime) -> Site:
    """Guest 100 with three snapshots, a day apart, and guest 101 with one."""
    site = Site(database, now)
    for number in range(3):
        site.wait(days=1 if number else 0)
        site.patch(100, told=site.report(name=f"nanny-{number}"))
    site.patch(101, agent="a2", told=site.report(name="nanny-far"))
    site.wait(minutes=5)
    site.lists(100, "nanny-0", "nanny-1", "nanny-2", "mine")
    site.lists(101, "nanny-far", agent="a2")
    return site


def order(site: Site, who: Person = PERSON, **asked: Any) -> Pruning:
    usual = prune.Retention(1, 72)
    request = PruneRequest(**asked)
    answer, _ = site.write(lambda tx: prune.place(tx, who, request, usual, site.now))
    assert isinstance(answer, Pruning)
    return answer


def going(answer: Pruning) -> dict[str, list[str]]:
    return {one.target: one.snapshots for one in answer.orders}


@pytest.mark.safeguard
@pytest.mark.rows("F6")
@pytest.mark.parametrize(
    ("asked", "goes"),
    [
        ({}, {"lxc:100": ["nanny-0", "nanny-1"]}),
        ({"keep": 2}, {"lxc:100": ["nanny-0"]}),
        ({"keep": 0}, {"lxc:100": ["nanny-0", "nanny-1", "nanny-2"], "lxc:101": ["nanny-far"]}),
        ({"older_than_hours": 30}, {"lxc:100": ["nanny-0"]}),
        ({"older_than_hours": 30, "keep": 1}, {"lxc:100": ["nanny-0", "nanny-1"]}),
        ({"keep": 0, "guest_id": "guest-101"}, {"lxc:101": ["nanny-far"]}),
        ({"keep": 0, "agent_id": "a2"}, {"lxc:101": ["nanny-far"]}),
        ({"older_than_hours": 1000}, {}),
    ],
)
def test_prune_selects_snapshots_by_age_and_count(
    site: Site, asked: dict[str, Any], goes: dict[str, list[str]]
) -> None:
    previewed = order(site, dry=True, **asked)
    assert going(previewed) == goes
    assert [one.id for one in previewed.orders] == [""] * len(goes)
    placed = order(site, **asked)
    assert going(placed) == goes
    open_ones = site.database.read_now(lambda tx: [*order_store.open_of(tx, "a1"), *order_store.open_of(tx, "a2")])
    assert {one.id for one in open_ones} == {one.id for one in placed.orders}
    assert all(one.kind == "prune" for one in open_ones)


@pytest.mark.safeguard
@pytest.mark.rows("F6")
def test_prune_spares_the_snapshot_of_a_running_order(site: Site) -> None:
    running = site.patch(100, status="running")
    site.lists(100, "nanny-0", "nanny-1", "nanny-2", "nanny-now", maker=running)
    answer = order(site, keep=0, guest_id="guest-100")
    assert going(answer) == {"lxc:100": ["nanny-0", "nanny-1", "nanny-2"]}
    assert [(one.name, one.why) for one in answer.spared] == [("nanny-now", "in_use")]


@pytest.mark.safeguard
def test_prune_gives_a_reason_for_each_spared_snapshot(site: Site) -> None:
    site.lists(100, "nanny-0", "nanny-1", "nanny-2", "nanny-strange")
    site.wait(days=40)
    site.lists(100, "nanny-1", "nanny-2", "nanny-strange")  # a person has removed one
    told = PolicyReport(file="/etc/nanny-ops/policy.toml", operations=["patch"])
    row = {"agent_id": "a1", "team_id": TEAM, "body": vars(told), "at": site.now}
    answer = order(site, guest_id="guest-100")
    assert {one.name: one.why for one in answer.spared} == {"nanny-strange": "foreign"}
    assert going(answer) == {"lxc:100": ["nanny-1", "nanny-2"]}
    assert {one.why for one in order(site, guest_id="guest-100").spared} == {"foreign", "ordered"}
    assert {one.why for one in order(site, guest_id="guest-101").spared} == set()  # seen long ago: it is tried
    site.write(lambda tx: order_store.change(tx, answer.orders[0].id, status="cancelled"))
    site.write(lambda tx: tx.connection.execute(policy_store.agent_policies.insert().values(**row)))
    assert {one.why for one in order(site, guest_id="guest-100").spared} == {"foreign", "refused"}
    for why, change in (
        ("cannot", lambda tx: agent_store.change(tx, "a1", version="0.9.0")),
        ("no_agent", lambda tx: agent_store.change(tx, "a1", status="revoked")),
        ("unknown", lambda tx: inventory_store.mark_guests(tx, ["guest-100"], unknown_since=from_micros(5))),
    ):
        site.write(change)
        assert {one.why for one in order(site, guest_id="guest-100").spared} == {"foreign", why}


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("who", "asked", "wrong"),
    [
        (VIEWER, {}, Forbidden),
        (PERSON, {"guest_id": "guest-7"}, NotFound),
        (PERSON, {"agent_id": "agent-7"}, NotFound),
        (PERSON, {"cluster": "nowhere"}, NotFound),
        (Person("u", "e", "n", False, {"team-9": "admin"}), {"guest_id": "guest-100"}, NotFound),
    ],
)
def test_prune_rejects_unknown_targets_and_unauthorized_users(
    site: Site, who: Person, asked: dict[str, Any], wrong: type[Exception]
) -> None:
    with pytest.raises(wrong):
        order(site, who, **asked)


def test_the_first_result_stands_and_each_snapshot_is_noted(site: Site) -> None:
    [placed] = order(site, keep=1).orders
    begun = site.write(lambda tx: leases.acknowledge(tx, A1, placed.id, Ack(state="running", claim="c"), site.now))
    assert begun.answer.proceed
    removals = [
        Removal(name="nanny-0", outcome="removed", upid="UPID:1"),
        Removal(name="nanny-1", outcome="failed", reason="dataset is busy"),
        Removal(name="nanny-2", outcome="removed"),  # nobody asked for that one
    ]
    said = PruneResult(outcome="partial", reason="1 of 2.", removals=removals, claim="c")
    ended, new = site.write(lambda tx: order_service.end(tx, A1, placed.id, said, site.now, "prune"))
    assert (ended.status, ended.outcome, new) == ("failed", "partial", True)
    found = {row.name: row for row in site.rows(vmid=100)}
    assert (found["nanny-0"].state, found["nanny-0"].removed_by) == ("removed", placed.id)
    assert (found["nanny-1"].state, found["nanny-1"].why) == ("kept", "dataset is busy")
    assert found["nanny-2"].state == "kept"
    again = replace(said, outcome="ok")
    assert site.write(lambda tx: order_service.end(tx, A1, placed.id, again, site.now, "prune"))[1] is False
    shown = prune.KIND.to_response(site.operation(placed.id))
    assert (shown.outcome, [one.outcome for one in shown.removals][:2]) == ("partial", ["removed", "failed"])
    assert site.operation(placed.id).held_until is None


def test_a_reading_during_a_prune_does_not_blame_others(site: Site) -> None:
    [placed] = order(site, keep=2).orders
    site.write(lambda tx: leases.acknowledge(tx, A1, placed.id, Ack(state="running", claim="c"), site.now))
    site.wait(minutes=1)
    site.lists(100, "nanny-2")
    found = {row.name: row.why for row in site.rows(vmid=100)}
    assert snapshot.IN_REMOVAL in found["nanny-0"]
    assert snapshot.VANISHED in found["nanny-1"]
    said = PruneResult(outcome="ok", removals=[Removal(name="nanny-0", outcome="removed")], claim="c")
    site.write(lambda tx: order_service.end(tx, A1, placed.id, said, site.now, "prune"))
    assert [row.name for row in site.rows() if row.removed_by == placed.id] == ["nanny-0"]


def test_pending_prune_follows_its_guest_and_can_be_cancelled(site: Site) -> None:
    [placed] = order(site, keep=1).orders
    site.write(lambda tx: inventory_store.mark_guests(tx, ["guest-100"], node="pve2"))
    site.write(lambda tx: relocation.sweep(tx, site.now))
    assert site.operation(placed.id).agent_id == "a2"
    ended, new = site.write(lambda tx: order_service.cancel(tx, PERSON, placed.id, site.now, "prune"))
    assert (ended.status, new) == ("cancelled", True)
    assert site.write(lambda tx: order_service.cancel(tx, PERSON, placed.id, site.now, "prune"))[1] is False
    with pytest.raises(NotFound):
        site.write(lambda tx: order_service.cancel(tx, PERSON, "prune-9", site.now, "prune"))
    [again] = order(site, keep=1).orders
    site.write(lambda tx: order_store.change(tx, again.id, status="running"))
    with pytest.raises(Conflict, match="has started"):
        site.write(lambda tx: order_service.cancel(tx, PERSON, again.id, site.now, "prune"))


@pytest.mark.safeguard
@pytest.mark.rows("F6")
def test_sweep_prunes_expired_snapshots_once_and_retries_after_a_day(site: Site) -> None:
    sweep = lambda: site.write(lambda tx: prune.sweep(tx, site.now))  # noqa: E731
    assert sweep() == []
    failed = site.patch(100, outcome="unhealthy", told=site.report(name="nanny-evidence"))
    site.wait(hours=26)
    assert site.database.read_now(lambda tx: prune.is_due(tx, site.now))
    [placed] = sweep()
    assert [one["name"] for one in placed.request["snapshots"]] == ["nanny-0"]
    assert (placed.created_by, placed.agent_id) == ("prune", "a1")
    assert sweep() == []
    site.wait(days=30)
    placed = {one.target: [each["name"] for each in one.request["snapshots"]] for one in sweep()}
    assert placed == {"lxc:101": ["nanny-far"]}  # the other order is open still
    assert "is pending" in {row.name: row for row in site.rows(vmid=100)}["nanny-1"].why
    kept = {row.name: row for row in site.rows(operation_id=failed)}["nanny-evidence"]
    assert (kept.state, kept.expires_at) == ("kept", None)


@pytest.mark.safeguard
def test_our_backup_expires_like_a_snapshot_once_its_agent_can_remove_it(database: Database, now: datetime) -> None:
    site, volume = Site(database, now), "local:backup/vzdump-lxc-100-2026_01_01-02_00_00.tar.zst"
    site.patch(100, told=site.report(kind="backup", name=volume, storage="local"))
    site.wait(hours=73)
    site.write(lambda tx: agent_store.change(tx, "a1", version="0.9.0"))
    assert site.write(lambda tx: prune.sweep(tx, site.now)) == []
    site.write(lambda tx: agent_store.change(tx, "a1", version=__version__))
    site.wait(days=2)
    [placed] = site.write(lambda tx: prune.sweep(tx, site.now))
    [doomed] = prune.KIND.to_record(placed).snapshots
    assert doomed.volume == volume
    said = PruneResult(outcome="ok", removals=[Removal(name=doomed.name, outcome="removed")])
    site.write(lambda tx: prune.KIND.on_result(tx, placed, said, site.now))
    assert [row.state for row in site.rows(vmid=100)] == ["removed"]


def test_the_snapshot_that_a_guest_took_along_before_its_patch_began_is_removed_at_once(site: Site) -> None:
    site.patch(100, outcome="target_lost", told=replace(site.report(name="nanny-needless"), end="moved"))
    site.wait(minutes=1)
    [placed] = site.write(lambda tx: prune.sweep(tx, site.now))
    assert [one["name"] for one in placed.request["snapshots"]] == ["nanny-needless"]


def test_a_backup_that_a_later_patch_removed_is_marked_as_removed(database: Database, now: datetime) -> None:
    site, volume = Site(database, now), "local:backup/vzdump-lxc-100-2026_01_01-02_00_00.tar.zst"
    failed = site.patch(100, outcome="unhealthy", told=site.report(kind="backup", name=volume, storage="local"))
    later = site.patch(100, told=PatchReport(removed=[backup_name(volume)]))
    row = site.one(operation_id=failed)
    assert (row.state, row.removed_by) == ("removed", later)


@pytest.mark.parametrize(
    ("is_automatic", "outcome", "removal", "is_planned"),
    [(True, "blocked", "left", True), (True, "partial", "failed", False), (False, "blocked", "left", False)],
)
def test_an_automatic_removal_that_is_put_off_notifies_nobody_and_leaves_its_reason(
    site: Site, is_automatic: bool, outcome: str, removal: RemovalOutcome, is_planned: bool
) -> None:
    site.wait(hours=26)
    [placed] = site.write(lambda tx: prune.sweep(tx, site.now)) if is_automatic else order(site, keep=2).orders
    site.write(lambda tx: leases.acknowledge(tx, A1, placed.id, Ack(state="running", claim="c"), site.now))
    removals = [Removal(name="nanny-0", outcome=removal, reason="ZFS holds it.")]
    said = PruneResult(outcome=outcome, removals=removals, claim="c")
    ended, _ = site.write(lambda tx: order_service.end(tx, A1, placed.id, said, site.now, "prune"))
    record = {"kind": "prune.ended", "detail": {"outcome": outcome, **prune.KIND.end_detail(ended)}}
    assert rule.severity(record) == ("info" if is_planned else "failure")
    wanted = activity_store.Filter(teams=[ended.team_id], kinds=["prune"])
    counts = site.write(lambda tx: activity_store.count_by_status(tx, wanted))
    assert ("failed" in counts) is not is_planned
    assert "ZFS holds it." in {row.name: row for row in site.rows(vmid=100)}["nanny-0"].why


@pytest.mark.safeguard
def test_an_age_alone_removes_by_no_count_and_a_count_alone_by_no_age(site: Site) -> None:
    site.wait(days=9)
    assert going(order(site, dry=True, keep=3)) == {}
    assert going(order(site, dry=True, older_than_hours=1000)) == {}


@pytest.mark.safeguard
def test_a_foreign_snapshot_displaces_none_of_ours(site: Site) -> None:
    site.lists(100, "nanny-0", "nanny-1", "nanny-2", "nanny-strange")
    assert going(order(site, keep=3)) == {}


@pytest.mark.safeguard
def test_the_age_of_a_snapshot_without_a_time_counts_from_its_report(site: Site) -> None:
    site.patch(102, told=site.report(name="nanny-timeless", made_at=""))
    site.wait(hours=72)
    assert going(order(site, guest_id="guest-102")) == {}
    site.wait(seconds=1)
    assert going(order(site, guest_id="guest-102")) == {"lxc:102": ["nanny-timeless"]}


@pytest.mark.safeguard
def test_a_removal_on_too_many_guests_is_refused(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(prune, "MAX_ORDERS", 1)
    assert order(site, dry=True, keep=1).orders
    with pytest.raises(ValidationFailed, match="narrow it"):
        order(site, keep=0)


@pytest.mark.safeguard
def test_no_removal_is_ordered_for_a_guest_that_is_gone(site: Site) -> None:
    site.write(lambda tx: inventory_store.mark_guests(tx, ["guest-101"], gone_at=site.now))
    assert list(going(order(site, keep=0))) == ["lxc:100"]


@pytest.fixture
def bare(database: Database, now: datetime) -> Site:
    """Guests without snapshots."""
    return Site(database, now)


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("days", "asked", "goes"),
    [(13, {}, False), (14, {}, True), (13, {"older_than_hours": 72}, True), (13, {"keep": 0}, True)],
)
def test_the_snapshot_of_an_upgrade_stays_two_weeks_unless_the_admin_names_a_limit(
    bare: Site, days: int, asked: dict, goes: bool
) -> None:
    bare.patch(
        told=bare.report(name="nanny-1", made_at=stamp(bare.now - timedelta(days=days))), release_upgrade={"to": "13"}
    )
    assert bool(order(bare, **asked).orders) is goes


@pytest.mark.safeguard
def test_the_two_weeks_of_an_upgrade_without_a_time_count_from_its_report(bare: Site) -> None:
    bare.patch(told=bare.report(made_at=""), release_upgrade={"to": "13"})
    bare.wait(days=13)
    assert not order(bare).orders
    bare.wait(days=1)
    assert order(bare).orders


@pytest.mark.safeguard
@pytest.mark.parametrize("dry", [True, False])
def test_only_stored_removals_are_returned_for_delivery(bare: Site, dry: bool) -> None:
    bare.patch()
    request = PruneRequest(keep=0, dry=dry)
    _, ids = bare.write(lambda tx: prune.place(tx, PERSON, request, prune.Retention(1, 72), bare.now))
    assert len(ids) == (0 if dry else 1)
    assert ids == [one.id for one in bare.write(lambda tx: order_store.open_of(tx, "a1"))]


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("change", "why"),
    [({"vmid": 999}, "unknown"), ({"operation_id": None}, "foreign"), ({"state": "foreign"}, "foreign")],
)
def test_a_snapshot_stays_unless_its_guest_and_its_order_are_known(bare: Site, change: dict, why: str) -> None:
    bare.patch()
    (row,) = bare.write(lambda tx: snapshot_store.of_guests(tx, "c1", [100]))
    bare.write(lambda tx: snapshot_store.put(tx, replace(row, **change), known=True))
    bare.wait(hours=73)
    answer = order(bare)
    assert answer.orders == []
    assert [one.why for one in answer.spared] == [why]


@pytest.mark.safeguard
def test_the_sweep_keeps_the_snapshot_of_an_unreported_guest_and_goes_on(bare: Site) -> None:
    bare.patch(999)
    bare.patch(100)
    bare.wait(hours=73)
    placed = bare.write(lambda tx: prune.sweep(tx, bare.now, window_of=lambda *_: (NEVER, NEVER)))
    assert [one.vmid for one in placed] == [100]
    assert "No agent has reported guest 999" in bare.one(vmid=999).why


@pytest.mark.safeguard
@pytest.mark.parametrize("protection", [{}, {"kind": "backup", "name": "local:backup/1"}], ids=["snapshot", "backup"])
def test_a_way_back_stays_while_its_ended_patch_still_holds_the_guest(bare: Site, protection: dict) -> None:
    patch = bare.patch(told=bare.report(**protection))
    bare.wait(hours=73)
    bare.write(lambda tx: order_store.change(tx, patch, held_until=bare.now + timedelta(hours=1)))
    assert bare.write(lambda tx: prune.sweep(tx, bare.now)) == []
    bare.wait(days=2)
    assert len(bare.write(lambda tx: prune.sweep(tx, bare.now))) == 1


@pytest.mark.safeguard
def test_a_request_to_remove_snapshots_removes_no_backup(bare: Site) -> None:
    bare.patch(told=bare.report(kind="backup", name="local:backup/1"))
    bare.patch(told=bare.report(name="nanny-2"))
    assert going(order(bare, keep=0)) == {"lxc:100": ["nanny-2"]}


@pytest.mark.safeguard
def test_the_same_vmid_in_another_cluster_displaces_no_snapshot(bare: Site) -> None:
    bare.patch()
    (row,) = bare.write(lambda tx: snapshot_store.of_guests(tx, "c1", [100]))
    bare.wait(hours=1)
    twin = replace(row, id="twin", scope="c2", made_at=bare.now, created_at=bare.now)
    bare.write(lambda tx: snapshot_store.put(tx, twin, known=False))
    assert going(order(bare, keep=1)) == {}


@pytest.mark.safeguard
def test_a_removal_obeys_the_policy_for_its_guest_on_the_node_that_has_it_now(bare: Site) -> None:
    bare.patch(100)
    bare.patch(101)
    rules = PolicyReport(file="/policy.toml", read_only=["100"])
    bare.write(lambda tx: policies.ingest(tx, A1, rules, bare.now))
    assert [(one.target, one.agent_id) for one in order(bare, keep=0).orders] == [("lxc:101", "a2")]


@pytest.mark.safeguard
def test_a_request_removes_nothing_of_a_team_in_which_the_person_only_views(bare: Site) -> None:
    bare.add_other_team()
    bare.patch()
    answer = order(bare, replace(VIEWER, roles={TEAM: "viewer", OTHER_TEAM: "operator"}), keep=0)
    assert (answer.orders, answer.spared) == ([], [])


@pytest.mark.safeguard
def test_a_removal_that_stalls_its_guest_waits_for_the_window_and_ends_with_it(
    bare: Site, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(
        prune.guest_disks, "snapshot_stalls", lambda _tx, guest: {"nfs": 1} if guest.vmid == 100 else {}
    )
    bare.patch(101)
    bare.patch(100)
    bare.wait(hours=73)
    window = bare.now + timedelta(hours=1), bare.now + timedelta(hours=2)
    assert [one.vmid for one in bare.write(lambda tx: prune.sweep(tx, bare.now, window_of=lambda *_: window))] == [101]
    bare.wait(hours=1)
    (placed,) = bare.write(lambda tx: prune.sweep(tx, bare.now, window_of=lambda *_: window))
    assert (placed.vmid, placed.expires_at) == (100, window[1])


@pytest.mark.safeguard
@pytest.mark.parametrize(("kind", "state"), [("backup", "kept"), ("kept_state", "foreign")])
def test_a_backup_that_the_node_has_refused_to_remove_is_not_ordered_again(bare: Site, kind: str, state: str) -> None:
    volume = "nas:backup/vzdump-lxc-100.tar.zst"
    row = bare.copy("own", kind=kind, name=volume, operation_id=bare.patch(), expires_at=bare.now)
    twin = bare.copy("twin", kind=kind, name=volume, scope="c2", expires_at=bare.now)
    (placed,), _ = bare.write(lambda tx: prune.draft_orders(tx, [row], "u", NEVER, bare.now, given_up=["own"]))
    removals = [Removal(name="unasked", outcome="removed"), Removal(name=row.name_on_node, outcome="refused")]
    bare.write(lambda tx: prune.KIND.on_result(tx, placed, PruneResult(outcome="partial", removals=removals), bare.now))
    found = bare.write(lambda tx: [snapshot_store.find(tx, key, [TEAM]) for key in ("own", "twin")])
    assert found == [replace(row, state=state, expires_at=None), twin]
