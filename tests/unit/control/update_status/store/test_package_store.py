"""The overview finds the held updates without reading every package of a fleet."""

import pytest

from nanny_ops.control.accounts.store import team_store
from nanny_ops.control.holds.chosen_holds import CHOSEN
from nanny_ops.control.update_status.store.package_store import PackageFilter, list_targets
from tests.support.query_plan import plan_of


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_held_updates_are_found_by_their_reason(database):
    wanted = PackageFilter(pending=True, left_because=CHOSEN)
    plan = plan_of(database, lambda tx: list_targets(tx, [team_store.DEFAULT], wanted), "packages")
    assert "ix_packages_left (team_id=? AND left_because=?)" in plan
