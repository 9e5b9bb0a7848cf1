"""Reads whose cost must not grow with the history of tasks, or with the number of holds."""

import random
from collections.abc import Callable
from datetime import timedelta
from fnmatch import fnmatchcase
from functools import partial
from typing import Any
from unittest.mock import Mock

import pytest
from sqlalchemy import Engine, event

from nanny_ops.control.activity import order_history
from nanny_ops.control.activity import store as activity_store
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.documents.store import generation_store
from nanny_ops.control.forecasts import estimate
from nanny_ops.control.forecasts.store import estimate_store
from nanny_ops.control.holds import hold_admin
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.patch_records.store import release_upgrade_store
from nanny_ops.control.reports import results
from nanny_ops.control.reports import store as report_store
from nanny_ops.control.reports import subject as report_subject
from nanny_ops.control.rollouts import forecast as rollout_forecast
from nanny_ops.control.rollouts import kind as rollout_kind
from nanny_ops.control.rollouts import view as rollout_view
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.schedules import hold_list
from nanny_ops.control.update_status.package_pattern import bare_name, matches_of, matching
from nanny_ops.protocol.hold import ExceptionRequest
from nanny_ops.protocol.patch_report import Protection
from nanny_ops.protocol.report import ReportTarget
from nanny_ops.protocol.rollout import Rollout
from tests.fakes.packaged_fleet import PackagedFleet
from tests.fakes.simulated_fleet import SimulatedFleet, request
from tests.support.query_plan import plan_of
from tests.unit.control.cluster_site import PERSON, TEAM
from tests.unit.control.sqlite_store import NOW


def count_queries(database: Database, read: Callable[[Tx], object]) -> int:
    return len(statements_of(database, read))


def statements_of(database: Database, read: Callable[[Tx], object]) -> list[str]:
    statements: list[str] = []

    def note(*arguments: Any) -> None:
        statements.append(arguments[2])

    event.listen(Engine, "before_cursor_execute", note)
    try:
        database.read_now(read)
    finally:
        event.remove(Engine, "before_cursor_execute", note)
    return statements


@pytest.mark.parametrize(
    ("read", "index"),
    [
        (lambda tx: report_store.children(tx, TEAM, "rollout-1", None), "ix_operations_parent_id"),
        (lambda tx: release_upgrade_store.ended_upgrades(tx, TEAM, NOW, NOW), "ix_operations_finished_at"),
    ],
    ids=["tasks of a run", "release upgrades"],
)
@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_a_report_does_not_read_the_history_of_its_team(
    database: Database, read: Callable[[Tx], object], index: str
) -> None:
    plan = plan_of(database, read, "FROM operations")
    assert index in plan
    assert "ix_operations_team_id" not in plan
    assert "SCAN operations" not in plan


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_the_estimate_of_a_patch_does_not_read_the_daily_scans(database: Database) -> None:
    plan = plan_of(database, lambda tx: estimate_store.longest(tx, TEAM, "patch", "apply", NOW, 5), "FROM operations")
    assert "ix_operations_applied " in plan


@pytest.mark.parametrize(
    "read",
    [
        lambda tx: report_store.page(tx, [TEAM], 5, 0),
        lambda tx: rollout_store.page(tx, [TEAM], 5, 0, by_hand="omit"),
        lambda tx: generation_store.kept(tx, [TEAM], PERSON.id, 5, 0),
    ],
    ids=["reports", "rollouts", "generated files"],
)
@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_a_list_of_other_tasks_does_not_read_the_patches(database: Database, read: Callable[[Tx], object]) -> None:
    plan = plan_of(database, read, "LIMIT")
    assert "(team_id=? AND kind=?)" in plan
    assert "SCAN operations" not in plan


@pytest.mark.parametrize("word", ["count(", "LIMIT"])
@pytest.mark.parametrize("scans", [False, True])
@pytest.mark.parametrize("state", ["", "failed", "completed"])
@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_an_index_alone_filters_and_counts_the_tasks(database: Database, state: str, scans: bool, word: str) -> None:
    wanted = order_history.visible(PERSON, state=state, scans=scans)
    plan = plan_of(database, lambda tx: activity_store.page(tx, wanted, 5, 5), word)
    assert "COVERING INDEX ix_operations_listed " in plan


@pytest.mark.parametrize("filters", [{"guest_id": "guest-100"}, {"state": "open"}], ids=str)
@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_a_few_tasks_are_not_searched_among_those_of_the_team(database: Database, filters: dict[str, Any]) -> None:
    wanted = order_history.visible(PERSON, **filters)
    assert "team_id=?" not in plan_of(database, lambda tx: activity_store.page(tx, wanted, 5, 5), "count(")


@pytest.mark.parametrize("mode", ["apply", "dry-run"])
@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_patches_are_counted_by_mode_without_reading_the_scans(database: Database, mode: str) -> None:
    def read(tx: Tx) -> object:
        return order_store.page(tx, "patch", [TEAM], 5, 0, mode=mode)

    counts = [text for text in statements_of(database, read) if "count(" in text]
    [by_mode] = [text for text in counts if "json_extract" in text.lower()]
    assert "ix_operations_applied " in plan_of(database, read, by_mode)


def test_the_totals_of_both_modes_are_those_of_their_lists(sim: SimulatedFleet) -> None:
    for mode in ("apply", "dry-run", "dry-run"):
        sim.start(policy={"mode": mode})
        sim.run()
    everything, _ = sim.database.read_now(lambda tx: order_store.page(tx, "patch", [TEAM], 500, 0))
    for mode in ("apply", "dry-run"):
        expected = [order for order in everything if order.spec.mode == mode]
        listed = sim.database.read_now(
            partial(order_store.page, kind="patch", teams=[TEAM], limit=2, offset=0, mode=mode)
        )
        assert listed == (expected[:2], len(expected))
        assert len(expected) > 2


def test_the_list_of_tasks_filters_and_pages_by_its_index(sim: SimulatedFleet) -> None:
    sim.start()
    sim.run()
    waiting = sim.start()

    def listed(limit: int = 500, offset: int = 0, **filters: Any) -> tuple[list[str], int]:
        wanted = order_history.visible(PERSON, **filters)
        found, total = sim.database.read_now(lambda tx: activity_store.page(tx, wanted, limit, offset))
        return [order.id for order in found], total

    everything, total = sim.database.read_now(lambda tx: order_store.page(tx, None, [TEAM], 500, 0))
    ids = [order.id for order in everything]
    assert listed(2, 1) == (ids[1:3], total)
    assert listed(state="completed") == ([key for key in ids if key != waiting], total - 1)
    assert (listed(state="open"), listed(state="failed")) == (([waiting], 1), ([], 0))


def test_more_rollouts_take_no_more_queries_to_list(sim: SimulatedFleet) -> None:
    def read(tx: Tx) -> list[Rollout]:
        return rollout_view.page(tx, PERSON, 50, 0)[0]

    counts = []
    for name in ("", "db", ""):
        for machine in sim.machines.values():
            machine.protection = (
                Protection(why_not="No space.") if machine.name == name else Protection(kind="snapshot")
            )
        sim.start(policy={"mode": "apply", "protect": "prefer-snapshot"})
        sim.run()
        counts.append(count_queries(sim.database, read))
    assert len(set(counts)) == 1
    listed = sim.database.read_now(read)
    assert [one.unprotected for one in listed] == [0, 1, 0]
    assert listed == [sim.get(one.id) for one in listed]


def test_the_estimate_of_a_dry_run_reads_only_the_last_days(sim: SimulatedFleet) -> None:
    for mode in ("apply", "dry-run"):
        sim.start(policy={"mode": mode})
        sim.run()

    def is_known(mode: str, days: int) -> bool:
        return bool(sim.database.read_now(lambda tx: estimate.load(tx, TEAM, mode, sim.now + timedelta(days))).patches)

    assert (is_known("dry-run", 7), is_known("dry-run", 9), is_known("apply", 100)) == (True, False, True)


def test_a_plan_compares_a_package_with_the_holds_once(database: Database, monkeypatch: pytest.MonkeyPatch) -> None:
    fleet = PackagedFleet(database, NOW, {name: ["nginx", "libssl", "bash"] for name in ("web", "db", "mail")})
    fleet.publish("nginx", "libssl", "bash")
    fleet.check()
    fleet.call(hold_admin.add, ExceptionRequest(package="lib*", reason="test"))
    fleet.call(hold_admin.add, ExceptionRequest(package="nginx", reason="test", scope="guest", guest_id="guest-100"))
    compare = Mock(wraps=matches_of)
    monkeypatch.setattr(rollout_forecast, "matches_of", compare)
    plan = database.read_now(lambda tx: rollout_kind.preview(tx, PERSON, request(), fleet.now))
    planned = {one.name: [item.name for item in one.packages or ()] for ring in plan.rings for one in ring.targets}
    assert planned == {"web": ["bash"], "db": ["bash", "nginx"], "mail": ["bash", "nginx"]}
    assert compare.call_count == 3


def test_the_list_of_reports_has_the_results_of_the_whole_reports(database: Database) -> None:
    fleet = PackagedFleet(database, NOW, {"web": ["nginx"], "db": ["postgresql"], "idle": ["bash"]})
    fleet.schedule()
    fleet.publish("nginx")
    fleet.publish("postgresql", breaks=("db",))
    fleet.night()

    def read(tx: Tx, find: Callable[..., list[ReportTarget]]) -> list[tuple[str, str, object]]:
        subject = report_subject.get(tx, PERSON, run_id, fleet.now)
        children = report_store.children(tx, TEAM, subject.parent_id, subject.run)
        return [(one.name, one.result, one.verdict) for one in find(tx, subject, children)]

    run_id = fleet.runs()[-1].id
    brief = database.read_now(lambda tx: read(tx, results.in_brief))
    assert brief == database.read_now(lambda tx: read(tx, results.of_subject))
    assert len({result for _, result, _ in brief}) > 1


def test_more_holds_take_no_more_queries_to_find_the_held_updates(database: Database) -> None:
    names = [f"tool{number}" for number in range(5)]
    fleet = PackagedFleet(database, NOW, {"web": names})
    fleet.publish(*names)
    fleet.check()

    def read(tx: Tx) -> object:
        return hold_list.sentences(tx, [TEAM], fleet.now), hold_list.holding(tx, [TEAM], names, fleet.now)

    counts = []
    for name in names:
        fleet.call(hold_admin.add, ExceptionRequest(package=name, reason="test", scope="guest", guest_id="guest-100"))
        counts.append(count_queries(database, read))
    assert len(set(counts)) == 1
    held = database.read_now(lambda tx: hold_list.holding(tx, [TEAM], names, fleet.now))
    assert held == {name: {"guest-100"} for name in names}


def test_plain_names_and_patterns_match_as_in_a_shell() -> None:
    chance = random.Random(1)
    for _ in range(200):
        names = ["".join(chance.choices("ab", k=2)) + chance.choice(("", ":i386", ".i686")) for _ in range(4)]
        patterns = ["".join(chance.choices("aabb*?", k=2)) + chance.choice(("", "", ":i386")) for _ in range(3)]
        expected = {
            name: [one for one in patterns if fnmatchcase(name, one) or fnmatchcase(bare_name(name), one)]
            for name in names
        }
        assert {name: list(matches_of(name, patterns)) for name in names} == expected
        assert matching(names, patterns) == [name for name in names if expected[name]]
