"""Nights of a guest with harmless packages, and an application whose updater tells no version."""

from dataclasses import replace
from datetime import timedelta

import pytest

from nanny_ops.control.failures import failure_history
from nanny_ops.control.schedules import hold_list
from nanny_ops.protocol.patch import PackageChange, ResultMetadata
from nanny_ops.protocol.patch_report import PatchReport
from nanny_ops.protocol.text.clock import parse_stamp
from nanny_ops.protocol.updater import COMMUNITY, UNKNOWN_KIND, Updater
from tests.fakes import simulated_fleet
from tests.fakes.simulated_fleet import TEAM, Job, SimulatedFleet
from tests.unit.control.updaters.site import Site

WEEK = 7 * 24


class VersionlessSite(Site):
    def __init__(self, sim: SimulatedFleet) -> None:
        super().__init__(sim, "db")
        self.listed = Updater(name="notes", kind=COMMUNITY)
        self.pending = {"curl": "8.1", "vim": "9.2"}

    def result(self, job: Job) -> ResultMetadata:
        result = super().result(job)
        if job.machine.name != "db":
            return result
        names = [name for name in self.pending if name not in self.record(job).exclude]
        changes = [PackageChange(name=name, old_version="1", version=self.pending[name]) for name in names]
        if names and result.success:
            result = replace(result, outcome="ok")
            if job.kind == "apply":
                self.pending = {name: new for name, new in self.pending.items() if name not in names}
        return replace(result, package_list=changes, report=self._without_versions(result.report))

    def _without_versions(self, report: PatchReport) -> PatchReport:
        results = [
            replace(one, version="", old_version="", why="unproven" if one.has_run else one.why)
            for one in report.updater_results
        ]
        suspects = [replace(one, version="") for one in report.suspects]
        return replace(report, updaters=report.updaters and [self.listed], updater_results=results, suspects=suspects)

    def next_week(self) -> int:
        """Play the night, and return how often the updater has started."""
        self.wait(WEEK)
        self.started.clear()
        self.patch(after_failure="continue")
        return len(self.started)


@pytest.fixture
def site(sim: SimulatedFleet, monkeypatch: pytest.MonkeyPatch) -> VersionlessSite:
    made = VersionlessSite(sim)
    monkeypatch.setattr(simulated_fleet, "_patch_result", made.result)
    return made


def test_it_is_held_instead_of_the_packages_and_tried_every_second_week(site: VersionlessSite) -> None:
    site.bad = "1.1"
    site.check()
    assert [site.next_week(), site.next_week()] == [1, 0]
    assert site.pending == {}
    assert [site.next_week(), site.next_week()] == [1, 0]
    site.newest = "1.2"
    assert [site.next_week(), site.next_week()] == [1, 1]
    assert site.runs == {"db": "1.2"}
    assert not site.sim.database.read_now(lambda tx: failure_history.of_team(tx, TEAM))


def test_a_guest_whose_update_is_not_understood_is_not_up_to_date(site: VersionlessSite) -> None:
    site.pending = {}
    site.listed = Updater(name="update", kind=UNKNOWN_KIND, problem="It has a new form.")
    site.check()
    row = site.upkeep()["db"]
    assert (row.state, row.why) == ("unknown", "It has a new form.")


def test_a_broken_version_program_is_named_in_the_list(site: VersionlessSite) -> None:
    site.pending = {}
    site.listed = Updater(name="notes", problem="notes.version has failed: its exit code is 1.")
    site.check()
    row = site.upkeep()["db"]
    assert (row.state, row.why) == ("unknown", site.listed.problem)


@pytest.mark.parametrize("tells_version", [True, False])
def test_a_held_release_is_pending_and_its_hold_names_its_end(
    sim: SimulatedFleet, monkeypatch: pytest.MonkeyPatch, tells_version: bool
) -> None:
    site = Site(sim, "db") if tells_version else VersionlessSite(sim)
    monkeypatch.setattr(simulated_fleet, "_patch_result", site.result)
    site.bad, site.status, site.pending = "1.1", 404, {}
    site.check()
    assert site.upkeep()["db"].state == "up_to_date"
    site.patch(after_failure="continue")
    site.check()
    row = site.upkeep()["db"]
    assert row.state == "pending"
    assert f"{'1.1' if tells_version else 'an update'} was rolled back" in row.applications[0].describe()
    (hold,) = sim.database.read_now(lambda tx: hold_list.of_target(tx, TEAM, row.guest_id, [], sim.now))
    assert timedelta(days=12) < parse_stamp(hold.retry_at) - sim.now < timedelta(days=14)
    assert hold.retry_at[:10] in hold.ends_with
    site.newest = "1.2"
    site.wait(2 * WEEK)
    site.patch(after_failure="continue")
    site.check()
    assert site.upkeep()["db"].state == "up_to_date"
