"""The package history keeps teams and guests apart, and its periods include their start only."""

from datetime import timedelta
from typing import Any

import pytest

from nanny_ops.control.accounts.store import team_store
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.package_history.store import package_history_store
from nanny_ops.control.package_history.store.package_history_store import Change, HistoryFilter, Reading
from tests.unit.protocol.test_downgrade import NOW

pytestmark = pytest.mark.safeguard
SECOND = timedelta(seconds=1)


def row(package: str, **fields: Any) -> dict[str, Any]:
    empty = dict.fromkeys(("name", "node", "task", "outcome", "run", "run_name", "requester", "approver"), "")
    place = {"team_id": "team", "agent_id": "pve1", "target": "lxc:100", "vmid": 100, "target_id": "shop"}
    times = {"time": NOW, "recorded_at": NOW, "changed_after": None}
    return empty | place | times | Change(package, "1", "2", "upgrade", "patch")._asdict() | fields


@pytest.fixture
def history(database: Database) -> Database:
    rows = [
        row("earlier", time=NOW - SECOND, recorded_at=NOW - SECOND),
        row("foreign", team_id="other", target_id="far"),
        row("namesake", target_id="twin", agent_id="pve9"),
        row("own"),
        row("maybe-earlier", changed_after=NOW - SECOND),
        row("later", time=NOW + SECOND, changed_after=NOW),
    ]

    def write(tx: Tx) -> None:
        for team in ("team", "other"):
            team_store.add(tx, team, team, NOW)
        package_history_store.add(tx, rows)

    database.write_now(write)
    return database


def test_a_rollback_undoes_only_what_has_certainly_changed_in_its_guest_since_the_patch(history: Database) -> None:
    found = history.read_now(lambda tx: package_history_store.changes_since(tx, 100, "shop", NOW))
    assert [one.package for one in found] == ["own", "later"]


def test_a_page_has_only_the_rows_of_its_teams_its_period_and_all_its_criteria(history: Database) -> None:
    def packages(**criteria: Any) -> list[str]:
        wanted = HistoryFilter(teams=["team"], since=NOW, until=NOW + SECOND, **criteria)
        return [one.package for one in history.read_now(lambda tx: package_history_store.page(tx, wanted, 9, 0))[0]]

    assert packages() == ["maybe-earlier", "own", "namesake"]
    assert packages(vmid=100, agent_id="pve9") == packages(target_id="twin") == ["namesake"]
    assert packages(vmid=101) == packages(outcome="ok") == []


def test_only_rows_and_readings_from_before_the_limit_are_deleted(history: Database) -> None:
    def delete(tx: Tx) -> tuple[int, set[str]]:
        for key, at in (("old", NOW - SECOND), ("new", NOW)):
            package_history_store.put_reading(tx, Reading(key, "team", "pve1", key, at))
        return package_history_store.delete_old_history(tx, NOW), package_history_store.compared_package_sets(tx)

    assert history.write_now(delete) == (1, {"new"})
