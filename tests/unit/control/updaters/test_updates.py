"""Holds, minimum age, approvals and suspects apply to applications as to packages."""

from dataclasses import replace
from typing import Any

import pytest

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.agents import policies
from nanny_ops.control.failures import failure_history, undone_patch
from nanny_ops.control.fleet.store.patch_status_store import PatchStatus
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.holds import hold_admin, withholding
from nanny_ops.control.holds import release as suspect_release
from nanny_ops.control.patch_records import updater
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.control.rollouts import kind as rollout_kind
from nanny_ops.control.settings import Settings
from nanny_ops.control.updaters import status as application_status
from nanny_ops.errors import ValidationFailed
from nanny_ops.protocol.agents.policy import PolicyReport
from nanny_ops.protocol.hold import ExceptionRequest
from nanny_ops.protocol.logic import plan_words
from nanny_ops.protocol.patch import PatchRecord, script_argv
from nanny_ops.protocol.patch_report import PatchReport
from nanny_ops.protocol.rollout import RolloutPlan
from nanny_ops.protocol.text.clock import EPOCH
from nanny_ops.protocol.updater import Updater, UpdaterPlan, UpdaterResult, as_package
from tests.fakes import simulated_fleet
from tests.fakes.simulated_fleet import PERSON, TEAM, SimulatedFleet
from tests.unit.control.rollouts.site import codes
from tests.unit.control.updaters.site import UPDATERS, Site


@pytest.fixture
def site(sim: SimulatedFleet, monkeypatch: pytest.MonkeyPatch) -> Site:
    made = Site(sim, "db")
    monkeypatch.setattr(simulated_fleet, "_patch_result", made.result)
    return made


def plan_of(site: Site, **fields: Any) -> RolloutPlan:
    request = simulated_fleet.request(**{"policy": UPDATERS} | fields)
    return site.sim.database.read_now(lambda tx: rollout_kind.preview(tx, PERSON, request, site.sim.now))


def hold(site: Site, pattern: str) -> str:
    request = ExceptionRequest(package=pattern, reason="by hand")
    return site.sim.database.write_now(
        lambda tx: hold_admin.hint(tx, hold_admin.add(tx, PERSON, request, site.sim.now)[0])
    )


def last_order(site: Site) -> PatchRecord:
    return site.record(next(job for job in reversed(site.sim.jobs) if job.machine.name == "db"))


def test_a_guest_with_an_old_application_is_not_up_to_date(site: Site) -> None:
    site.check()
    row = site.upkeep()["db"]
    assert (row.state, row.package_state) == ("pending", "up_to_date")
    assert [item.describe() for item in row.applications] == ["notes 1.0 (1.1 is out)"]
    site.patch()
    site.wait(0)
    assert site.upkeep()["db"].state == "up_to_date"


@pytest.mark.safeguard
def test_no_updater_runs_unless_the_patch_asks_for_it(site: Site) -> None:
    site.check()
    site.patch(policy={"mode": "apply"})
    assert site.started == []


def test_the_updater_of_a_current_application_is_not_started(site: Site) -> None:
    site.newest = "1.0"
    site.check()
    site.patch()
    assert site.started == []


def test_an_old_answer_does_not_keep_the_updater_from_running(site: Site) -> None:
    site.newest = "1.0"
    site.check()
    site.newest = "1.1"
    site.sim.run(13 * 3600)
    site.sim.run(0)
    site.patch()
    assert site.runs == {"db": "1.1"}


def test_github_is_asked_once_for_all_guests_and_never_by_its_api(site: Site) -> None:
    site.runs["wiki"] = "1.0"
    site.check()
    site.ask()
    assert [request.headers["host"] for request in site.requests] == [
        "raw.githubusercontent.com",
        "github.com",
        "github.com",
    ]


def test_without_the_setting_nothing_is_asked_and_answers_are_forgotten(site: Site) -> None:
    site.check()
    site.settings = Settings()
    site.requests.clear()
    site.wait(7)
    assert site.requests == []
    assert site.upkeep()["db"].applications[0].state == "unchecked"


def test_a_short_outage_keeps_the_answer_and_a_long_one_makes_it_unknown(site: Site) -> None:
    site.check()
    site.status = 429
    site.wait(7)
    assert site.upkeep()["db"].applications[0].state == "pending"
    site.wait(7)
    (application,) = site.upkeep()["db"].applications
    assert application.state == "unknown"
    assert "429" in application.reason


@pytest.mark.safeguard
def test_a_release_that_was_rolled_back_waits_for_its_successor(site: Site) -> None:
    site.bad = "1.1"
    site.check()
    site.patch(after_failure="continue")
    described = " ".join(plan_words.describe(plan_of(site, after_failure="continue")))
    assert "Held by nanny-ops: the application notes 1.1 on db" in described
    site.patch(after_failure="continue")
    assert site.started == ["db"]
    site.newest = "1.2"
    site.wait(7)
    site.patch(after_failure="continue")
    assert site.runs == {"db": "1.2"}
    assert not site.sim.database.read_now(lambda tx: failure_history.of_team(tx, TEAM))


def test_without_a_known_newest_version_a_rolled_back_application_waits_for_its_release(site: Site) -> None:
    site.bad = "1.1"
    site.settings = Settings()
    site.check()
    site.patch(after_failure="continue")
    site.newest = "1.2"
    site.patch(after_failure="continue")
    assert site.started == ["db"]
    site.sim.database.write_now(
        lambda tx: suspect_release.make(tx, TEAM, suspect_release.for_all(tx, TEAM, [("app:notes", "1.1")]))
    )
    site.patch(after_failure="continue")
    site.patch(after_failure="continue")
    assert site.runs == {"db": "1.2"}
    assert site.started == ["db", "db", "db"]


@pytest.mark.parametrize(("after_failure", "state"), [("continue", "completed"), ("wait", "halted")])
def test_broken_applications_do_not_halt_a_schedule(site: Site, after_failure: str, state: str) -> None:
    site.runs = dict.fromkeys(("test", "db", "wiki"), "1.0")
    site.bad = "1.1"
    site.settings = Settings()
    key = site.sim.start(policy=UPDATERS, after_failure=after_failure, rings=[{"max_failures": 0}])
    site.sim.run()
    assert site.sim.get(key).state == state, site.sim.get(key).reason


def test_a_download_that_breaks_off_holds_nothing(site: Site) -> None:
    site.trouble = "download_failed"
    site.breaks_off = True
    site.check()
    site.patch(after_failure="continue")
    site.trouble = ""
    site.breaks_off = False
    site.patch(after_failure="continue")
    assert site.runs == {"db": "1.1"}


def test_a_refusal_is_a_warning_once_for_each_release_and_stays_in_the_list(site: Site) -> None:
    def warns() -> bool:
        return "application_not_updated" in codes(site.sim, site.patch(), "db")

    site.trouble = "refused"
    site.check()
    assert [warns(), warns(), warns()] == [True, False, False]
    assert site.upkeep()["db"].applications[0].describe() == "notes 1.0 (1.1 is out; its updater refused)"
    site.newest = "1.2"
    site.wait(7)
    assert [warns(), warns()] == [True, False]
    site.trouble = ""
    site.patch()
    assert site.upkeep()["db"].applications[0].describe() == "notes 1.2"


def test_a_rate_limit_is_a_warning_and_no_success(site: Site) -> None:
    site.trouble = "rate_limit"
    assert codes(site.sim, site.patch(), "db") == ["application_not_updated"]


@pytest.mark.safeguard
def test_a_hold_leaves_an_application_and_does_not_reach_the_script(site: Site) -> None:
    site.check()
    assert "matches no application" in hold(site, "app:other")
    assert hold(site, "app:notes") == ""
    site.patch()
    assert site.started == []
    assert "notes" not in " ".join(script_argv(last_order(site), []))
    with pytest.raises(ValidationFailed):
        hold(site, "app:a,b")


@pytest.mark.safeguard
def test_a_release_waits_for_the_minimum_age(site: Site) -> None:
    site.check()
    site.patch(min_age_hours=48)
    assert site.started == []
    site.wait(48)
    site.patch(min_age_hours=48)
    assert site.started == ["db"]


def test_a_minimum_age_leaves_a_release_of_unknown_age(site: Site) -> None:
    site.patch(min_age_hours=48)
    assert site.started == []


@pytest.mark.safeguard
def test_an_approved_plan_runs_only_its_updaters(site: Site) -> None:
    site.check()
    key = site.sim.start(policy=UPDATERS, plan_hash=plan_of(site).hash)
    site.runs["wiki"] = "1.0"
    site.sim.run()
    assert site.sim.get(key).outcome == "ok"
    assert site.started == ["db"]


def test_without_a_snapshot_the_plan_says_how_to_accept_that(site: Site) -> None:
    site.check()
    bare = UPDATERS | {"protect": "none"}
    assert "--accept-outside-data" in " ".join(plan_words.describe(plan_of(site, policy=bare)))
    site.patch(policy=bare)
    assert site.started == []
    site.patch(policy=bare | {"accept_outside_data": ["notes"]})
    assert site.started == ["db"]


@pytest.mark.safeguard
def test_a_node_that_does_not_allow_updaters_still_patches_packages(site: Site) -> None:
    site.check()
    for node in ("pve1", "pve2", "pve3"):
        if node in site.sim.machines:
            agent = HostAgent(node, TEAM, node)
            site.sim.database.write_now(
                lambda tx, agent=agent: policies.ingest(tx, agent, PolicyReport(), site.sim.now)
            )
    assert "nanny-agent allow updaters" in " ".join(plan_of(site).warnings())
    key = site.patch()
    assert (last_order(site).mode, last_order(site).run_updaters) == ("apply", False)
    assert codes(site.sim, key, "db") == ["application_not_updated"]


def status_with(own: Updater) -> PatchStatus:
    return application_status.remember(PatchStatus("home", "lxc:100", TEAM), PatchReport(updaters=[own]), EPOCH)


@pytest.mark.parametrize(("newest", "state"), [("v1.0", "up_to_date"), ("v1.1", "pending")])
def test_a_leading_v_makes_no_newer_version(newest: str, state: str) -> None:
    (found,) = application_status.of(status_with(Updater(name="notes", version="1.0", newest=newest)))
    assert found.status.state == state


def test_an_installed_release_is_remembered_in_the_spelling_of_the_newest() -> None:
    status = status_with(Updater(name="notes", version="1.0", newest="v1.1"))
    result = UpdaterResult(name="notes", old_version="1.0", version="1.1", has_run=True)
    (change,) = updater.changes(PatchReport(updater_results=[result]), status)
    assert change.version == "v1.1"


@pytest.mark.safeguard
def test_a_release_that_an_admin_has_undone_waits_for_its_successor(site: Site) -> None:
    site.check()
    site.patch()
    site.runs["db"] = "1.0"
    site.patch()
    assert (site.runs, site.started) == ({"db": "1.0"}, ["db"])
    site.newest = "1.2"
    site.wait(7)
    site.patch()
    assert site.runs == {"db": "1.2"}


def test_an_ordered_rollback_shows_the_old_version_before_any_check(site: Site) -> None:
    site.check()
    site.patch()
    site.wait(0)
    by_admin = replace(next(job.order for job in site.sim.jobs if job.machine.name == "db"), parent_id=None)
    site.sim.database.write_now(lambda tx: undone_patch.hold_rolled_back_versions(tx, by_admin, EPOCH, site.sim.now))
    assert [item.describe() for item in site.upkeep()["db"].applications] == ["notes 1.0 (1.1 was rolled back)"]


@pytest.mark.safeguard
def test_only_a_patch_that_runs_updaters_is_told_of_a_suspect_release(site: Site) -> None:
    def plan(**terms: Any) -> UpdaterPlan | None:
        spec = PatchSpec(mode="apply", **terms)
        return site.sim.database.read_now(lambda tx: withholding.apply(tx, TEAM, place, spec, site.sim.now)).updaters

    place, faulty = TargetId("lab", "lxc:103"), [(as_package("notes"), "1.1")]
    site.check()
    site.sim.database.write_now(lambda tx: failure_history.blame_downgraded(tx, place, faulty, ()))
    assert plan(updaters=UpdaterPlan(), run_updaters=True).why_left("notes", has_snapshot=True) == "suspect"
    assert plan(updaters=UpdaterPlan()) == UpdaterPlan()
    assert plan(run_updaters=True) is None


@pytest.mark.parametrize(
    ("why", "newest", "is_quiet"), [("failed", "", False), ("failed", "2", True), ("refused", "", True)]
)
def test_a_failure_is_told_again_if_no_release_would_bring_it_up(why: str, newest: str, is_quiet: bool) -> None:
    listed, result = Updater(name="notes", version="1", newest=newest), UpdaterResult(name="notes", why=why)
    report = PatchReport(updaters=[listed], updater_results=[result])
    status = application_status.remember(PatchStatus("home", "lxc:100", TEAM), report, EPOCH)
    assert bool(updater.plan_of(status, EPOCH).told) is is_quiet


def test_a_half_done_update_to_the_newest_version_is_pending(site: Site) -> None:
    site.runs["db"], site.is_unfinished = site.newest, True
    site.check()
    assert site.upkeep()["db"].state == "pending"
    assert site.upkeep()["db"].applications[0].describe() == "notes 1.1 (its update did not finish)"
    site.patch()
    assert site.started == ["db"]
