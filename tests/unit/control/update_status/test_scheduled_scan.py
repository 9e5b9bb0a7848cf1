"""Surveys: each target is looked at once per interval, one of an agent at a time."""

from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any

import pytest

from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.fleet import patch_status
from nanny_ops.control.fleet.installed import CHECK_DUE
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.fleet.store.patch_status_store import PatchStatus
from nanny_ops.control.orders import lifecycle
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.update_status import scheduled_scan
from nanny_ops.control.update_status.store import scan_store
from nanny_ops.protocol.operation import Status
from tests.unit.control import cluster_site
from tests.unit.control.cluster_site import PERSON, TEAM
from tests.unit.control.cost import cost_of

DAY = timedelta(days=1)


class Site:
    """The cluster of two nodes, whose agents are heard of every minute."""

    def __init__(self, database: Database, now: datetime) -> None:
        cluster_site.build(database, now)
        self.database, self.now = database, now

    def tick(self) -> list[StoredOrder]:
        """Let five minutes pass and return what is ordered."""
        self.now += timedelta(minutes=5)

        def write(tx: Tx) -> list[StoredOrder]:
            for key in ("a1", "a2"):
                agent_store.change(tx, key, last_seen=self.now)
            return scheduled_scan.place(tx, scheduled_scan.find_due(tx, DAY, self.now), self.now)

        return self.database.write_now(write)

    def end(self, placed: list[StoredOrder]) -> None:
        for one in placed:
            self.database.write_now(
                lambda tx, one=one: lifecycle.move(tx, order_store.find(tx, one.id), Status.FAILED, self.now)  # type: ignore[misc,arg-type]
            )

    def first_hours(self) -> list[StoredOrder]:
        """Return what is ordered within two hours; each order ends before the next tick."""
        found = []
        for _ in range(24):
            placed = self.tick()
            self.end(placed)
            found += placed
        return found


@pytest.fixture
def site(database: Database, now: datetime) -> Site:
    return Site(database, now)


def test_each_checkable_target_is_scanned_once_in_the_first_hours(site: Site) -> None:
    placed = site.first_hours()
    assert sorted((one.agent_id, one.target) for one in placed) == [
        ("a1", "host"), ("a1", "lxc:100"), ("a2", "host"), ("a2", "lxc:101"),
    ]  # fmt: skip
    assert {(one.request["mode"], one.created_by) for one in placed} == {("dry-run", "survey")}
    assert all(one.request["tries_health_check"] for one in placed)


def test_target_is_scanned_again_after_a_day(site: Site) -> None:
    first = {(one.agent_id, one.target) for one in site.first_hours()}
    assert site.first_hours() == []
    site.now += DAY - timedelta(hours=3)
    assert {(one.agent_id, one.target) for one in site.first_hours()} == first


def test_nothing_is_ordered_in_the_first_minutes_and_one_target_of_an_agent_at_a_time(site: Site) -> None:
    assert site.tick() == []
    placed = [one for _ in range(24) for one in site.tick()]
    assert sorted(one.agent_id for one in placed) == ["a1", "a2"]


def test_the_first_checks_of_a_new_agent_follow_each_other_at_once(site: Site) -> None:
    site.database.write_now(lambda tx: agent_store.change(tx, "a1", last_seen=site.now))

    def place(tx: Tx) -> list[StoredOrder]:
        assert scheduled_scan.find_due(tx, DAY, site.now) == []
        return scheduled_scan.place(tx, scheduled_scan.find_due(tx, DAY, site.now, of_new=True), site.now)

    for target in ("host", "lxc:100"):
        placed = site.database.write_now(place)
        assert ([one.target for one in placed], site.database.write_now(place)) == ([target], [])
        site.end(placed)
    assert site.database.write_now(place) == []


def test_scan_records_why_a_target_could_not_be_checked(site: Site) -> None:
    site.first_hours()
    rows, _ = site.database.read_now(
        lambda tx: patch_status.page(tx, PERSON, patch_status.TargetFilter(), 100, 0, site.now)
    )
    odd = next(row for row in rows if row.name == "alp")  # it runs a distribution that no script is for
    assert odd.state == "unknown"
    assert odd.kept_by == "own_tools"


def test_offline_agent_is_not_scanned(site: Site) -> None:
    site.now += timedelta(days=2)
    assert site.database.read_now(lambda tx: scheduled_scan.find_due(tx, DAY, site.now)) == []
    assert site.database.read_now(lambda tx: agent_store.get(tx, "a1", [TEAM])) is not None


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_more_agents_cost_no_more_queries(site: Site) -> None:
    def read(tx: Tx) -> list[scheduled_scan.Target]:
        return scheduled_scan.find_due(tx, DAY, site.now)

    before = cost_of(site.database, read).queries
    known = site.database.read_now(lambda tx: agent_store.find(tx, "a1"))
    assert known is not None
    for number in range(5):
        more = replace(known, id=f"more-{number}", last_seen=site.now)
        site.database.write_now(lambda tx, more=more: agent_store.add(tx, more))
    assert cost_of(site.database, read).queries == before


def test_targets_with_a_recent_check_are_not_read(site: Site) -> None:
    def candidates(tx: Tx) -> list[scan_store.Candidate]:
        search = scan_store.Search([], "survey", site.now, False, site.now - DAY * scheduled_scan.EARLIEST)
        return list(scan_store.candidates(tx, search, site.now))

    site.tick()
    assert len(site.database.read_now(candidates)) == 6
    site.first_hours()
    assert site.database.read_now(candidates) == []


@pytest.mark.parametrize(
    "change",
    [{"body": {CHECK_DUE: True, "text": "\0"}}, {"agent_id": "a2"}],
    ids=["its status asks for it", "the agent of its last check is silent"],
)
def test_recent_check_is_repeated_if_flagged_due_or_its_agent_is_offline(site: Site, change: dict[str, Any]) -> None:
    site.first_hours()

    def due(tx: Tx) -> list[str]:
        agent_store.change(tx, "a2", last_seen=site.now - DAY)
        kept = PatchStatus("c1", "lxc:100", TEAM, looked_at=site.now, tried_at=site.now, agent_id="a1")
        patch_status_store.put(tx, kept)
        assert scheduled_scan.find_due(tx, DAY, site.now) == []
        patch_status_store.put(tx, replace(kept, **change))
        return [target.vmid for target in scheduled_scan.find_due(tx, DAY, site.now)]

    assert site.database.write_now(due) == ["lxc-100"]


def test_two_control_planes_that_find_a_target_due_check_it_once(site: Site) -> None:
    site.now += timedelta(hours=2)
    site.database.write_now(lambda tx: agent_store.change(tx, "a1", last_seen=site.now))
    due = site.database.read_now(lambda tx: scheduled_scan.find_due(tx, DAY, site.now))
    placed = [site.database.write_now(lambda tx: scheduled_scan.place(tx, due, site.now)) for _ in range(2)]
    assert [len(orders) for orders in placed] == [1, 0]
