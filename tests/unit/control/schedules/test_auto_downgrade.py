"""A careful night after a job has downgraded the suspect of a guest that has no snapshot."""

from datetime import datetime

from nanny_ops.control.db.database import Database
from nanny_ops.control.patching.failure import story
from tests.fakes.packaged_fleet import PackagedFleet
from tests.fakes.simulated_fleet import TEAM


def test_a_downgraded_version_is_told_and_held_until_a_newer_one_comes(database: Database, now: datetime) -> None:
    fleet = PackagedFleet(database, now, {"shop": ["libssl", "vim", "shop"], "wiki": ["libssl", "vim"]})
    fleet.guests["shop"].has_snapshots, fleet.guests["shop"].has_saved_packages = False, True
    fleet.publish("vim", "shop")
    fleet.publish("libssl", breaks=("shop",))
    fleet.schedule()
    report = " ".join(fleet.night().split())
    told = next(one for one in database.read_now(lambda tx: story.of_team(tx, TEAM)).values() if one.name == "shop")
    assert "libssl 1 is installed again, and version 2 is held" in report
    assert "before the downgrade: app.service has failed" in report
    assert told.condition.state == "works"
    assert [(one.name, one.version) for one in told.story.held] == [("libssl", "2")]
    assert fleet.pending() == {"shop": ["libssl"], "wiki": ["libssl"]}
    fleet.night()
    assert len(fleet.guests["shop"].restarts) == 1  # no second installation
    fleet.publish("libssl")
    fleet.night()
    assert fleet.pending() == {}
