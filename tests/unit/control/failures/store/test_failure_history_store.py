"""The held versions and the failures of a target are its own."""

from datetime import datetime

import pytest

from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.failures import failure_history
from nanny_ops.control.failures.version_table import VersionTable
from nanny_ops.control.fleet.store.patch_status_store import PatchStatus
from nanny_ops.control.fleet.target_id import TargetId
from tests.unit.control.cluster_site import TEAM
from tests.unit.control.fleet.snapshot_site import OTHER_TEAM, Site

pytestmark = pytest.mark.safeguard
TEAMS = {
    TargetId("c1", "lxc:100"): TEAM,
    TargetId("c1", "lxc:101"): TEAM,
    TargetId("c2", "lxc:100"): TEAM,
    TargetId("c3", "lxc:100"): OTHER_TEAM,
}


def test_no_guest_gets_or_loses_the_holds_of_another_guest_cluster_or_team(database: Database, now: datetime) -> None:
    Site(database, now).add_other_team()
    held = {place: [("vim", str(number)), ("app", str(number))] for number, place in enumerate(TEAMS)}

    def write(tx: Tx) -> None:
        for place, team_id in TEAMS.items():
            history = failure_history.FailureHistory(versions=VersionTable().blaming(held[place]))
            failure_history.put(tx, PatchStatus(*place, team_id), history)

    database.write_now(write)
    assert database.read_now(lambda tx: {place: failure_history.at(tx, place).versions.held for place in TEAMS}) == held
    for team_id in (TEAM, OTHER_TEAM):
        found = database.read_now(lambda tx, team_id=team_id: failure_history.of_team(tx, team_id))
        assert {place: one.versions.held for place, one in found.items()} == {
            place: versions for place, versions in held.items() if TEAMS[place] == team_id
        }
