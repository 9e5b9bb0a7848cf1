"""Exceptions that come and go while an order waits reach it; one that has begun keeps what it began with."""

from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any

import pytest

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.db.database import Database
from nanny_ops.control.fleet.store import inventory_store
from nanny_ops.control.holds import hold, hold_admin
from nanny_ops.control.holds.store.hold_store import HeldPackage
from nanny_ops.control.orders import leases, lifecycle, order_service, parent
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patching import kind as patch_kind
from nanny_ops.control.patching import result
from nanny_ops.control.rollouts import kind as rollout_kind
from nanny_ops.errors import Conflict
from nanny_ops.protocol.hold import ExceptionRequest
from nanny_ops.protocol.operation import Ack, AckAnswer
from nanny_ops.protocol.patch import PackageChange, PatchRequest, PatchTerms, ResultMetadata
from nanny_ops.protocol.patch_report import PatchReport, RemainingPackage
from nanny_ops.protocol.rollout import RolloutRequest
from nanny_ops.protocol.selection import Select
from nanny_ops.protocol.text.clock import stamp
from tests.unit.control import cluster_site
from tests.unit.control.cluster_site import PERSON, TEAM

pytestmark = pytest.mark.parametrize("database", ["sqlite"], indirect=True)
AGENT = HostAgent("a1", TEAM, "pve1")


@pytest.fixture
def site(database: Database, now: datetime) -> Database:
    cluster_site.build(database, now)
    return database


def add(site: Database, now: datetime, package: str, **more: Any) -> HeldPackage:
    asked = ExceptionRequest(package=package, reason=f"because of {package}", **more)
    return site.write_now(lambda tx: hold_admin.add(tx, PERSON, asked, now)[0])


def placed(site: Database, now: datetime, **more: Any) -> StoredOrder:
    request = PatchRequest(agent_id="a1", **{"mode": "apply", "vmid": "100", **more})
    return site.write_now(lambda tx: order_service.place(tx, PERSON, "patch", request, "", now))[0]


def begins(site: Database, now: datetime, order: StoredOrder, *, amends: bool = True) -> AckAnswer:
    ack = Ack(state="running", claim="c", amends=amends)
    answer = site.write_now(lambda tx: leases.acknowledge(tx, AGENT, order.id, ack, now)).answer
    assert answer is not None
    return answer


def row(site: Database, order: StoredOrder) -> StoredOrder:
    found = site.read_now(lambda tx: order_store.find(tx, order.id))
    assert found is not None
    return found


def shown(site: Database, now: datetime, order: StoredOrder) -> list[str]:
    """Return what people are shown that an order leaves."""
    return site.read_now(lambda tx: patch_kind.KIND.to_detail(tx, row(site, order), now)).exclude


@pytest.mark.safeguard
@pytest.mark.rows("C1")
def test_new_hold_applies_to_pending_orders_but_not_to_running_ones(site: Database, now: datetime) -> None:
    order = placed(site, now, exclude=["vim"])
    add(site, now, "nginx", scope="group", tag="web")
    assert shown(site, now, order) == ["vim", "nginx"]
    assert begins(site, now, order).exclude == ["vim", "nginx"]
    late = add(site, now, "openssl")
    assert begins(site, now, order).exclude == ["vim", "nginx"], "a repeated question gets the same answer"
    assert shown(site, now, order) == ["vim", "nginx"]
    assert [one["name"] for one in row(site, order).request["holds"]] == ["nginx"]
    reach = site.read_now(lambda tx: hold_admin.reach(tx, late, now))
    assert (reach.waiting, [one.operation_id for one in reach.running]) == (0, [order.id])


@pytest.mark.safeguard
def test_removed_or_expired_hold_no_longer_applies_to_a_pending_order(site: Database, now: datetime) -> None:
    removed = add(site, now, "nginx")
    add(site, now, "openssl", expires_at=stamp(now + timedelta(minutes=1)))
    order = placed(site, now, exclude=["vim"])
    assert set(shown(site, now, order)) == {"vim", "nginx", "openssl"}
    ended = site.write_now(lambda tx: hold_admin.remove_hold(tx, PERSON, removed.id, now))
    assert site.read_now(lambda tx: hold_admin.reach(tx, ended, now)).waiting == 1
    assert begins(site, now + timedelta(minutes=2), order).exclude == ["vim"]
    assert "holds" not in row(site, order).request


def test_removing_a_hold_affects_no_order_that_another_hold_covers(site: Database, now: datetime) -> None:
    removed = add(site, now, "nginx")
    add(site, now, "nginx", scope="guest", guest_id="guest-100")
    placed(site, now)
    ended = site.write_now(lambda tx: hold_admin.remove_hold(tx, PERSON, removed.id, now))
    assert site.read_now(lambda tx: hold_admin.reach(tx, ended, now)).waiting == 0


def test_group_hold_uses_the_guest_tags_at_order_start(site: Database, now: datetime) -> None:
    add(site, now, "nginx", scope="group", tag="frozen")
    order = placed(site, now)
    site.write_now(lambda tx: inventory_store.mark_guests(tx, ["guest-100"], tags="frozen"))
    assert begins(site, now, order).exclude == ["nginx"]


def test_order_is_refused_if_its_agent_cannot_receive_a_new_hold(site: Database, now: datetime) -> None:
    gone = add(site, now, "vim")
    orders = [placed(site, now), placed(site, now, vmid="102"), placed(site, now, vmid="", mode="dry-run")]
    site.write_now(lambda tx: hold_admin.remove_hold(tx, PERSON, gone.id, now))
    assert begins(site, now, orders[0], amends=False).proceed
    assert shown(site, now, orders[0]) == ["vim"], "it was told so when it came, and that is what it runs"
    add(site, now, "nginx")
    assert not begins(site, now, orders[1], amends=False).proceed
    refused = row(site, orders[1])
    assert (refused.status, refused.outcome) == ("failed", "refused")
    assert "'nginx' was put on hold after the task was requested: because of nginx" in refused.reason
    assert begins(site, now, orders[2], amends=False).proceed, "a dry run changes nothing"


@pytest.mark.safeguard
def test_new_hold_applies_to_the_pending_orders_of_a_rollout(site: Database, now: datetime) -> None:
    request = RolloutRequest(policy=PatchTerms(mode="apply"), select=Select(vmids=[100, 101]))
    key = site.write_now(lambda tx: rollout_kind.start(tx, PERSON, request, now)).id
    site.write_now(lambda tx: parent.advance_due(tx, now))
    held = add(site, now, "nginx")
    reach = site.read_now(lambda tx: hold_admin.reach(tx, held, now))
    assert (reach.waiting, reach.running) == (2, [])
    (found,), _ = site.read_now(lambda tx: order_store.page(tx, "patch", [TEAM], 9, 0, parent_id=key, agent_id="a1"))
    assert begins(site, now, found).exclude == ["nginx"]


def test_hold_overrides_only_and_the_result_gives_its_reason(site: Database, now: datetime) -> None:
    order = placed(site, now, only=["nginx", "vim"])
    add(site, now, "nginx")
    assert begins(site, now, order).exclude == ["nginx"]
    report = PatchReport(
        left=[RemainingPackage(name="nginx", why="excluded"), RemainingPackage(name="vim", why="not_upgradable")]
    )
    said = ResultMetadata(operation_id=order.id, success=True, claim="c", report=report)
    site.write_now(lambda tx: result.ingest(tx, AGENT, order.id, said, "r", now))
    told = site.read_now(lambda tx: patch_kind.KIND.to_detail(tx, row(site, order), now)).report
    assert told is not None
    assert [(one.name, one.why, one.reason) for one in told.left] == [
        ("nginx", "exception", "because of nginx"), ("vim", "not_upgradable", ""),
    ]  # fmt: skip


def test_held_package_stays_pending_after_a_dry_run_that_omits_it(site: Database, now: datetime) -> None:
    """What waits for a package stays known while it is held, though a whole dry run does not list it."""
    first = placed(site, now, mode="dry-run")
    begins(site, now, first)
    change = PackageChange(name="nginx", old_version="1", version="2")
    said = ResultMetadata(operation_id=first.id, success=True, claim="c", package_list=[change])
    site.write_now(lambda tx: result.ingest(tx, AGENT, first.id, said, "r", now))
    second = placed(site, now, mode="dry-run")
    add(site, now, "nginx")
    begins(site, now, second)
    site.write_now(
        lambda tx: result.ingest(tx, AGENT, second.id, replace(said, operation_id=second.id, package_list=[]), "s", now)
    )
    kept = site.read_now(lambda tx: hold.with_current_holds(tx, [row(site, second)], now))
    assert kept == [row(site, second)]
    with site.engine.connect() as connection:
        assert connection.exec_driver_sql("SELECT candidate FROM packages WHERE name='nginx'").scalar() == "2"


def test_pending_order_shows_why_it_is_waiting(site: Database, now: datetime) -> None:
    first, second = placed(site, now), placed(site, now)
    shown = site.read_now(lambda tx: patch_kind.KIND.to_responses(tx, [first], now))[0]
    assert shown.waiting_for == "The agent has not fetched the task yet."
    site.write_now(lambda tx: leases.acknowledge(tx, AGENT, second.id, Ack(), now))
    assert (
        patch_kind.to_response(row(site, second)).waiting_for
        == "The agent received the task, but has not asked to start it yet."
    )
    begins(site, now, first)
    ack = Ack(state="running", claim="d")
    site.write_now(lambda tx: leases.acknowledge(tx, AGENT, second.id, ack, now))
    assert patch_kind.to_response(row(site, second)).waiting_for == f"{first.id} comes first on lxc:100."
    cancelled = site.write_now(lambda tx: lifecycle.cancel(tx, row(site, second), "r", now))
    assert patch_kind.to_response(cancelled).waiting_for == patch_kind.to_response(row(site, first)).waiting_for == ""


def report(site: Database, now: datetime, order: StoredOrder, **more: Any) -> None:
    begins(site, now, order)
    said = ResultMetadata(operation_id=order.id, success=True, claim="c", **more)
    site.write_now(lambda tx: result.ingest(tx, AGENT, order.id, said, order.id, now))


def test_a_pattern_holds_each_package_that_it_matches(site: Database, now: datetime) -> None:
    dry = placed(site, now, mode="dry-run")
    changes = [PackageChange(name=name, old_version="1", version="2") for name in ("linux-image-generic", "vim")]
    report(site, now, dry, package_list=changes)
    add(site, now, "linux-image-*")
    with pytest.raises(Conflict, match="'linux-image-generic' is held:"):
        placed(site, now, only=["linux-image-generic"])
    order = placed(site, now, as_shown=dry.id)
    assert (order.request["only"], shown(site, now, order)) == (["vim"], ["linux-image-*"])
    left = [RemainingPackage(name="linux-image-6.1", version="2", why="excluded")]
    report(site, now, order, package_list=changes[1:], report=PatchReport(left=left))
    detail = site.read_now(lambda tx: patch_kind.KIND.to_detail(tx, row(site, order), now))
    assert [(one.name, one.why, one.reason) for one in (*detail.report.left, *detail.differences)] == [
        (name, "exception", "because of linux-image-*") for name in ("linux-image-6.1", "linux-image-generic")
    ]


@pytest.mark.parametrize(
    ("package", "hint"),
    [
        ("postgresql-16", ""),
        ("postgres*", ""),
        ("postgresql", "For all packages whose names begin so, hold 'postgresql*'."),
        ("PostgreSQL-16", "Did you mean 'postgresql-16'?"),
        ("postgersql-16", "Did you mean 'postgresql-16'?"),
        ("zlib*", "Check the name."),
    ],
)
def test_a_hold_that_matches_no_known_package_gets_a_hint(
    site: Database, now: datetime, package: str, hint: str
) -> None:
    change = PackageChange(name="postgresql-16", old_version="1", version="2")
    report(site, now, placed(site, now, mode="dry-run"), package_list=[change])
    held = add(site, now, package)
    assert site.read_now(lambda tx: hold_admin.hint(tx, held)).partition("once one does. ")[2] == hint


@pytest.mark.parametrize(("tag", "named"), [("prdo", True), ("PROD", False)])
def test_a_hold_for_a_tag_that_nobody_has_gets_a_hint(site: Database, now: datetime, tag: str, named: bool) -> None:
    held = add(site, now, "openssl", scope="group", tag=tag)
    assert ("No host or guest has the tag" in site.read_now(lambda tx: hold_admin.hint(tx, held))) is named


@pytest.mark.safeguard
@pytest.mark.parametrize(("vmid", "held"), [("100", {"nginx", "vim"}), ("102", {"mariadb"}), ("", {"zfs"})])
def test_a_hold_reaches_its_own_targets_and_no_others(site: Database, now: datetime, vmid: str, held: set[str]) -> None:
    add(site, now, "nginx", scope="group", tag="web")
    add(site, now, "mariadb", scope="group", tag="db")
    add(site, now, "vim", scope="guest", guest_id="guest-100")
    add(site, now, "zfs", scope="host", agent_id="a1")
    add(site, now, "curl", scope="group", tag="a1")
    order = placed(site, now, vmid=vmid)
    assert {one["name"] for one in order.request["holds"]} == held
    assert set(begins(site, now, order).exclude) == held


@pytest.mark.safeguard
@pytest.mark.parametrize("name", ["vim", "image:nginx"])
def test_an_older_agent_is_not_refused_for_a_new_hold_that_it_keeps_anyway(
    site: Database, now: datetime, name: str
) -> None:
    order = placed(site, now, exclude=["vim"])
    add(site, now, name)
    assert begins(site, now, order, amends=False).proceed
