"""Plans and advice for a release that replaces a package."""

from datetime import datetime

from nanny_ops.control.db.database import Database
from nanny_ops.control.failure_details.downgrade_offer import reinstall_action
from nanny_ops.protocol.downgrade import RecentUpdate, ReplacedPackage
from nanny_ops.protocol.patch_report import Caution, RemainingPackage
from nanny_ops.protocol.report import as_text
from tests.fakes.packaged_fleet import PackagedFleet
from tests.fakes.simulated_fleet import SimulatedFleet
from tests.unit.control.rollouts.test_careful import report_of
from tests.unit.control.rollouts.test_plan import plan

DB = {"names": ["db"]}


def test_a_left_release_is_reported_with_its_command_and_stays_planned(sim: SimulatedFleet) -> None:
    left = [
        RemainingPackage(name="media", old_version="1", version="2", why="kept_back", removes=["x"], security=False),
        RemainingPackage(name="media-server", old_version="1", version="2", why="kept_back"),
        RemainingPackage(name="other", old_version="1", version="2", why="kept_back", needs=["absent"]),
    ]
    sim.machines["db"].reported = {"left": left, "cautions": [Caution(code="replacement_left", package="media")]}
    key = sim.start(select=DB)
    sim.run(400)
    report = report_of(sim, key)
    assert report.needs_attention
    assert "--dist-upgrade --only media" in repr(report)

    for replaces, names in ((True, ["media", "media-server"]), (False, [])):
        (target,) = plan(sim, select=DB, policy={"mode": "apply", "replace_packages": replaces}).rings[0].targets
        assert [package.name for package in target.packages] == names


def test_the_command_that_undoes_its_downgrade_may_remove_the_old_package() -> None:
    steps = [("media", "1", "2"), ("codec7", "7", ""), ("codec8", "", "8")]
    packages = [ReplacedPackage(name=name, old_version=old, version=new) for name, old, new in steps]
    command = reinstall_action("101", [RecentUpdate(source="media", packages=packages)], is_excluded=False).command
    assert command == "nanny-ops patch 101 --dist-upgrade --only media --include-held media"


def test_a_plain_patch_names_the_kept_back_update_and_its_command_without_an_alarm(sim: SimulatedFleet) -> None:
    left = RemainingPackage(name="media", old_version="1", version="2", why="kept_back", removes=["x"], security=False)
    sim.machines["db"].reported = {"left": [left]}
    key = sim.start(select=DB, policy={"mode": "apply", "protect": "prefer-snapshot"})
    sim.run(400)
    report = report_of(sim, key)
    assert not report.needs_attention
    command = f"'nanny-ops patch {sim.machines['db'].vmid} --dist-upgrade --only media'"
    assert command in " ".join(as_text(report.sections, "").split())


def test_a_newer_version_of_one_inseparable_update_frees_the_others(database: Database, now: datetime) -> None:
    fleet = PackagedFleet(database, now, {"tv": ["server", "web"]})
    fleet.guests["tv"].needs = {"server": "web", "web": "server"}
    fleet.publish("web")
    fleet.schedule()
    for _ in range(2):  # the first fix is none
        fleet.publish("server", breaks=("tv",))
        fleet.night()
        assert (fleet.guests["tv"].has, "server" in fleet.suspects()) == ({"server": 1, "web": 1}, True)
    fleet.publish("server")
    fleet.night()
    assert fleet.guests["tv"].has == {"server": 4, "web": 2}
