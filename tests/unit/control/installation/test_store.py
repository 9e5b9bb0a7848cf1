"""The queries of the checks and of the announcements, on each kind of database."""

from datetime import datetime, timedelta

from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.installation import announcement
from nanny_ops.control.installation import problems as installation_problems
from nanny_ops.control.installation import store as installation_store
from nanny_ops.control.settings import Settings
from tests.unit.control.fleet.site import TEAM, Site


def test_a_problem_and_a_version_keep_their_first_time(database: Database, now: datetime) -> None:
    site, (team_id,) = Site(database, now, ["pve1"]), TEAM
    site.all_say()

    def look(tx: Tx) -> None:
        installation_store.note_version(tx, "1.0.0", site.now)
        announcement.record(tx, team_id, installation_problems.find(tx, TEAM, Settings(), site.now), site.now)

    for hours in (1, 2, 3):
        site.now = now + timedelta(hours=hours)
        database.write_now(look)
    assert site.events().count(("installation.problem", "installation/agent_silent")) == 1
    assert database.read_now(lambda tx: installation_store.first_run(tx, "1.0.0")) == now + timedelta(hours=1)
    assert database.read_now(lambda tx: agent_store.is_name_taken(tx, team_id, "PVE1"))
