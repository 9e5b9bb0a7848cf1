"""A canary speaks only for the versions that the other guest is offered too."""

from dataclasses import dataclass, replace
from typing import Any

import pytest

from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.control.rollouts import kind as rollout_kind
from nanny_ops.protocol.installed import InstalledPackage, InstalledReport
from nanny_ops.protocol.patch import PackageChange, ResultMetadata
from nanny_ops.protocol.patch_report import PatchReport, RemainingPackage, System
from tests.fakes import simulated_fleet
from tests.fakes.simulated_fleet import PERSON, Job, SimulatedFleet
from tests.unit.control.rollouts.site import CANARY


@dataclass
class Guest:
    """Its version of the package ``node``, its candidate, and a version that it leaves with the reason."""

    has: str
    offered: str
    leaves: tuple[str, str] | None = None
    fails_checks: bool = False
    #: Whether its list of installed packages has ``node``.
    is_in_inventory: bool = True


class Site:
    """Guests with repositories of their own; ``test`` is the canary, and an update of ``tls`` keeps it from idling."""

    def __init__(self, sim: SimulatedFleet) -> None:
        self.sim, self.system = sim, "debian"
        self.guests: dict[str, Guest] = {}

    def result(self, job: Job) -> ResultMetadata:
        guest, limit = self.guests[job.machine.name], job.order.request_as(PatchSpec).limit
        done = ResultMetadata(operation_id=job.order.id, success=True, outcome="ok", claim="c")
        if guest.fails_checks and job.kind == "dry-run":
            return replace(done, success=False, outcome="script_failed")
        changes, leaves, untested = [PackageChange(name="tls", old_version="1", version="2")], guest.leaves, []
        is_listed = limit is None or f"node={guest.offered}" in limit.versions
        if guest.offered != guest.has:
            if is_listed or ("node" in limit.untested and limit.if_untested == "install"):
                changes.append(PackageChange(name="node", old_version=guest.has, version=guest.offered))
                untested = [] if is_listed else ["node"]
                guest.has = guest.offered if job.kind == "apply" else guest.has
            else:
                leaves = guest.offered, "untested" if "node" in limit.untested else "tested_gone"
        left = (
            [RemainingPackage(name="node", old_version=guest.has, version=leaves[0], why=leaves[1])] if leaves else []
        )
        rows = [InstalledPackage("node" if guest.is_in_inventory else "tls", guest.has, "all", origin="Node").to_row()]
        installed = InstalledReport(digest="d", count=1, rows=rows, architecture="amd64")
        report = PatchReport(system=System(id=self.system), installed=installed, left=left, untested=untested)
        return replace(done, package_list=changes, report=report)

    def check(self, **guests: Guest) -> None:
        self.guests = guests
        self.sim.start(select={"names": list(guests)}, policy={"mode": "dry-run"})
        self.sim.run(100)

    def terms(self) -> dict[str, Any]:
        return {"select": {"names": list(self.guests)}, "rings": [*CANARY, {"concurrency": 1}], "versions": "tested"}

    def night(self, **terms: Any) -> str:
        """Return the reason of the guest ``db``."""
        key = self.sim.start(**self.terms(), **terms)
        self.sim.run(600)
        assert self.sim.get(key).outcome == "ok"
        return self.sim.targets(key)["db"].reason


@pytest.fixture
def site(sim: SimulatedFleet, monkeypatch: pytest.MonkeyPatch) -> Site:
    made = Site(sim)
    monkeypatch.setattr(simulated_fleet, "_patch_result", made.result)
    return made


@pytest.mark.parametrize(
    ("has", "at_check", "at_night", "gets"),
    [
        pytest.param("20.1", "20.2", "20.2", "20.2", id="older series"),
        pytest.param("20.1", "20.1", "20.2", "20.2", id="older series, published after the check"),
        pytest.param("24.1", "24.1", "24.2", "24.2", id="newer series, published after the check"),
        pytest.param("22.1", "22.1", "22.4", "22.4", id="mirror that lags"),
        pytest.param("22.1", "22.10", "22.10", "22.10", id="mirror that leads"),
        pytest.param("22.1", "22.4", "22.5", "22.5", id="outdated check"),
        pytest.param("22.1", "22.4", "22.10", "22.1", id="outdated check, published after the canary"),
        pytest.param("22.1", "22.5", "22.10", "22.1", id="published after the canary"),
    ],
)
def test_a_guest_gets_its_own_candidate_unless_that_came_after_the_canary(
    site: Site, has: str, at_check: str, at_night: str, gets: str
) -> None:
    site.check(test=Guest("22.1", "22.5"), db=Guest(has, at_check))
    site.guests["db"].offered = at_night
    reason = site.night()
    assert site.guests["db"].has == gets
    assert ("no canary got" in reason) == (gets not in (has, "22.5"))


@pytest.mark.parametrize(("system", "tested", "own"), [("alpine", "2-r0", "2_rc1-r0"), ("rocky", "2.1-1", "2.a-1")])
def test_versions_compare_as_in_the_package_manager(site: Site, system: str, tested: str, own: str) -> None:
    site.system = system
    site.check(test=Guest(tested, tested), db=Guest("1-r0", "1-r0"))
    site.guests["db"].offered = own
    site.night()
    assert site.guests["db"].has == own


def test_plan_and_patch_follow_the_rule_for_untested_updates(site: Site) -> None:
    site.check(test=Guest("22.5", "22.5"), db=Guest("20.1", "20.2"))
    request = simulated_fleet.request(**site.terms(), if_untested="skip")
    plan = site.sim.database.read_now(lambda tx: rollout_kind.preview(tx, PERSON, request, site.sim.now))
    assert (
        plan.rings[1].targets[0].warning.endswith("no canary gets the same version of node. Such updates are skipped.")
    )
    assert site.night(if_untested="skip") == "Left (no canary tested this version): node."


def test_a_version_that_a_pin_keeps_away_is_not_offered(site: Site) -> None:
    site.check(test=Guest("22.5", "22.5"), db=Guest("20.1", "20.1", ("22.5", "pinned")))
    site.guests["db"].offered = "20.2"
    site.night()
    assert site.guests["db"].has == "20.2"


@pytest.mark.parametrize(("offered", "rule"), [("20.2", "skip"), ("22.5", "install")])
def test_a_pinned_canary_speaks_only_for_the_version_that_it_got(site: Site, offered: str, rule: str) -> None:
    site.check(test=Guest("20.1", "20.2", ("22.5", "pinned")), db=Guest("20.1", "20.1"))
    site.guests["db"].offered = offered
    site.night(if_untested=rule)
    assert site.guests["db"].has == offered


@pytest.mark.parametrize(("why", "gets"), [("phased", "3"), ("not_fetched", "3"), ("too_new", "2")])
def test_a_version_that_the_canary_left_is_untested_only_if_the_reason_was_its_own(
    site: Site, why: str, gets: str
) -> None:
    site.check(test=Guest("1", "1", ("3", why)), db=Guest("2", "3"))
    site.night()
    assert site.guests["db"].has == gets


def test_the_first_guest_of_another_series_speaks_for_the_next(site: Site) -> None:
    site.check(test=Guest("22.1", "22.5"), db=Guest("20.1", "20.2"), wiki=Guest("20.1", "20.1"))
    site.guests["wiki"].offered = "20.3"
    site.night()
    assert [guest.has for guest in site.guests.values()] == ["22.5", "20.2", "20.1"]


def test_an_update_is_installed_although_the_list_of_packages_lacks_it(site: Site) -> None:
    site.check(test=Guest("22.5", "22.5", is_in_inventory=False), db=Guest("20.1", "20.2", is_in_inventory=False))
    site.night()
    assert site.guests["db"].has == "20.2"


def test_a_failed_check_lets_no_untested_version_through(site: Site) -> None:
    site.check(test=Guest("22.1", "22.5"), db=Guest("22.1", "22.4"))
    site.guests["db"] = Guest("22.1", "22.6", fails_checks=True)
    site.night()
    assert site.guests["db"].has == "22.1"


def test_a_guest_that_agrees_with_the_canary_gets_no_further_check(site: Site) -> None:
    site.check(test=Guest("22.1", "22.5"), db=Guest("22.0", "22.5"))
    site.night()
    assert site.sim.begun("dry-run").count("db") == 1


def test_a_kept_back_release_is_checked_for_its_successors_if_untested_packages_are_left(site: Site) -> None:
    site.check(test=Guest("2", "2"), db=Guest("1", "1", leaves=("2", "kept_back")))
    site.night(if_untested="skip", policy={"mode": "apply", "replace_packages": True})
    assert site.sim.begun("dry-run").count("db") == 2
