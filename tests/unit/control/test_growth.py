"""Reads whose cost must not grow with the history of tasks, or with the number of holds."""

import random
from collections.abc import Callable
from fnmatch import fnmatchcase

import pytest
from sqlalchemy import Engine, event

from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.forecasts.store import estimate_store
from nanny_ops.control.holds import hold_admin
from nanny_ops.control.patch_records.store import release_upgrade_store
from nanny_ops.control.reports import results
from nanny_ops.control.reports import store as report_store
from nanny_ops.control.reports import subject as report_subject
from nanny_ops.control.schedules import hold_list
from nanny_ops.control.update_status.package_pattern import bare_name, matches_of, matching
from nanny_ops.protocol.hold import ExceptionRequest
from nanny_ops.protocol.report import ReportTarget
from tests.fakes.packaged_fleet import PackagedFleet
from tests.support.query_plan import plan_of
from tests.unit.control.cluster_site import PERSON, TEAM
from tests.unit.control.sqlite_store import NOW


def count_queries(database: Database, read: Callable[[Tx], object]) -> int:
    statements = []

    def note(*arguments: object) -> None:
        statements.append(arguments[2])

    event.listen(Engine, "before_cursor_execute", note)
    try:
        database.read_now(read)
    finally:
        event.remove(Engine, "before_cursor_execute", note)
    return len(statements)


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
