"""Nights in which guests have troubles of their own: only harm halts a run."""

from dataclasses import replace
from datetime import datetime

import pytest

from nanny_ops.control.db.database import Database
from nanny_ops.control.notifications import step_event
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.protocol.application import ImageUpdate
from nanny_ops.protocol.patch import ResultMetadata
from nanny_ops.protocol.patch_report import Interrupted, PatchReport, ProbeResult, Watch
from tests.fakes.packaged_fleet import PackagedFleet
from tests.fakes.simulated_fleet import Job
from tests.unit.control.schedules.test_tries import night

ALL = ["libc6", "libperl", "app"]
ALWAYS = 99
HEALTHY = PatchReport(watch=Watch(result="healthy"), probes=[ProbeResult(name="services", healthy=True)])


class Fleet(PackagedFleet):
    """The guest shop is the canary."""

    def __init__(self, database: Database, now: datetime, *others: str) -> None:
        super().__init__(database, now, dict.fromkeys(["shop", *others], ALL), shop="canary")
        self.publish(*ALL)
        #: By guest: the number of patches that cannot fetch libperl, and the result of each patch.
        self.outages: dict[str, int] = {}
        self.results: dict[str, tuple[str, PatchReport]] = {}

    def _result(self, job: Job) -> ResultMetadata:
        name, spec = job.machine.name, job.order.request_as(PatchSpec)
        if spec.mode == "apply" and name in self.results:
            outcome, report = self.results[name]
            return ResultMetadata(operation_id=job.order.id, success=False, outcome=outcome, claim="c", report=report)
        if spec.mode != "apply" or not self.outages.get(name):
            return super()._result(job)
        self.outages[name] -= 1
        without = job.order.with_request(replace(spec, exclude=[*spec.exclude, "libperl"]))
        found = super()._result(replace(job, order=without))
        if not found.success:
            return found
        left = [replace(one, why="not_fetched") if one.name == "libperl" else one for one in found.report.left]
        report = replace(found.report, left=left, end="no_network")
        if found.package_list:
            report = replace(report, end="failed", watch=HEALTHY.watch)
        return replace(found, success=False, outcome="partial", reason="The cache answers 503.", report=report)


@pytest.mark.safeguard
def test_canary_gets_a_download_that_failed_once_and_nothing_needs_attention(database: Database, now: datetime) -> None:
    fleet = Fleet(database, now, "wiki")
    fleet.outages["shop"] = 1
    shop = night(fleet)
    report = fleet.last_report()
    assert (shop.state, fleet.pending()) == ("succeeded", {})
    assert fleet.begun("apply") == ["shop", "shop", "wiki"]
    assert fleet.begun("reboot") == ["shop", "wiki"]
    assert (report.needs_attention, report.severity) == (False, "success")
    assert [len(target.security) for target in report.targets] == [2, 2]


def test_canary_without_a_download_steps_aside_and_is_told_once(database: Database, now: datetime) -> None:
    fleet = Fleet(database, now, "wiki", "mail")
    fleet.outages["shop"] = ALWAYS
    shop = night(fleet)
    report = fleet.last_report()
    assert (shop.state, shop.outcome, fleet.pending()) == ("failed", "partial", {"shop": ["libperl"]})
    assert fleet.begun("apply")[:3] == ["shop", "shop", "wiki"]
    assert fleet.begun("apply").count("shop") == 6
    assert "recheck" in shop.orders
    assert report.title.endswith(": 1 guest partly updated; 2 guests updated")
    (item,) = report.summary[0].items
    assert item.lines[:3] == [
        "Status: part of the work could not be done (libperl)",
        "Failure: the cache answers 503",
        "Installed: libc6 (security), app",
    ]
    assert database.read_now(lambda tx: step_event.is_taken_up(tx, order_store.find(tx, shop.orders["patch"])))


def test_failure_after_a_whole_installation_is_not_hidden_by_a_repetition(database: Database, now: datetime) -> None:
    class WithFailingScriptlet(Fleet):
        def _result(self, job: Job) -> ResultMetadata:
            found = super()._result(job)
            if job.kind != "apply" or not found.package_list:
                return found
            return replace(found, success=False, outcome="partial", reason="The %post script of app failed.")

    fleet = WithFailingScriptlet(database, now)
    night(fleet)
    assert "Failure: the %post script of app failed" in fleet.morning_report()


@pytest.mark.parametrize("patches", [1, 2])
def test_loss_during_a_pause_is_not_excused_by_a_repetition(database: Database, now: datetime, patches: int) -> None:
    class WithLateCrash(Fleet):
        def _result(self, job: Job) -> ResultMetadata:
            found = super()._result(job)
            self.guests["shop"].is_healthy = self.outages["shop"] > 0
            return found

    fleet = WithLateCrash(database, now, "wiki")
    fleet.outages["shop"] = patches
    shop = night(fleet, reboot="never")
    assert fleet.begun("apply").count("shop") == patches
    assert (shop.state, shop.verdict.level) == ("failed", "degraded")
    assert "app.service has failed" in fleet.morning_report()
    assert fleet.history("shop").damage is not None
    assert not database.read_now(lambda tx: step_event.is_taken_up(tx, order_store.find(tx, shop.orders["recheck"])))
    if patches == 1:  # it is still the canary
        assert "wiki" not in fleet.begun("apply")


def test_check_before_a_patch_leaves_older_damage_to_the_report(database: Database, now: datetime) -> None:
    fleet = Fleet(database, now, "wiki")
    fleet.guests["wiki"].half_configured = "old"
    fleet.schedule(reboot="never")
    fleet.run(2 * 3600)
    check = next(job.order for job in fleet.jobs if job.machine.name == "wiki")
    assert check.spec.mode == "dry-run"
    assert database.read_now(lambda tx: step_event.is_taken_up(tx, order_store.find(tx, check.id)))
    assert fleet.last_report().needs_attention


def test_half_configured_package_gets_no_repetition_but_its_command(database: Database, now: datetime) -> None:
    fleet = Fleet(database, now)
    fleet.results["shop"] = "partial", replace(HEALTHY, interrupted=Interrupted(what="old (half-configured)"))
    night(fleet)
    assert fleet.begun("apply") == ["shop"]
    (item,) = fleet.last_report().summary[0].items
    assert "'nanny-ops patch shop --repair'" in item.advice
    assert "start the task again" not in item.advice


def test_failed_pull_is_repeated_twice_and_fails_no_guest(database: Database, now: datetime) -> None:
    class WithoutRegistry(Fleet):
        def _result(self, job: Job) -> ResultMetadata:
            found = super()._result(job)
            image = ImageUpdate(project="shop", service="web", image="nginx:1", why="not_pulled")
            return replace(found, report=replace(found.report, images=[image]))

    fleet = WithoutRegistry(database, now)
    shop = night(fleet)
    assert (shop.state, fleet.begun("apply")) == ("succeeded", ["shop"] * 3)
    assert shop.verdict.reason("images_left").names == ["nginx:1"]


def test_download_that_fails_for_all_guests_costs_no_error_budget(database: Database, now: datetime) -> None:
    fleet = Fleet(database, now, *"abcde")
    fleet.outages = dict.fromkeys(fleet.guests, ALWAYS)
    night(fleet, reboot="never", if_untested="skip")
    assert fleet.pending() == {name: ["libperl"] for name in fleet.guests}
    assert fleet.last_report().title.endswith(": 6 guests partly updated")


@pytest.mark.parametrize(
    ("outcome", "report", "patches"),
    [
        ("script_failed", HEALTHY, 2),
        ("hook_failed", PatchReport(end="failed_unchanged"), 2),
        ("quarantined", replace(HEALTHY, interrupted=Interrupted(what="app: Depends: libold")), 1),
        ("script_failed", PatchReport(end="no_network"), 8),
    ],
)
def test_two_canaries_that_can_install_nothing_do_not_halt_the_run(
    database: Database, now: datetime, outcome: str, report: PatchReport, patches: int
) -> None:
    fleet = Fleet(database, now, "wiki", "mail")
    fleet.results = dict.fromkeys(["shop", "wiki"], (outcome, report))
    assert night(fleet).outcome == outcome
    assert fleet.pending() == {"shop": ALL, "wiki": ALL}
    assert fleet.begun("apply").count("shop") == patches
    assert "halted" not in fleet.last_report().title


@pytest.mark.parametrize(
    ("outcome", "report", "after_failure"),
    [
        ("partial", replace(HEALTHY, watch=Watch(result="degraded")), "continue"),
        ("script_failed", PatchReport(), "continue"),
        ("script_failed", replace(HEALTHY, interrupted=Interrupted(what="an unfinished journal")), "continue"),
        ("signature_invalid", PatchReport(end="failed_unchanged"), "continue"),
        ("partial", HEALTHY, "wait"),
    ],
)
def test_harm_doubt_and_the_rule_to_wait_still_halt_the_run(
    database: Database, now: datetime, outcome: str, report: PatchReport, after_failure: str
) -> None:
    fleet = Fleet(database, now, "wiki")
    fleet.results["shop"] = outcome, report
    night(fleet, after_failure=after_failure)
    assert fleet.begun("apply") == ["shop"]
    assert "halted" in fleet.last_report().title


@pytest.mark.safeguard
def test_harm_to_the_next_canary_halts_and_ends_the_tries_of_the_first(database: Database, now: datetime) -> None:
    fleet = Fleet(database, now, "wiki", "mail")
    fleet.outages["shop"] = ALWAYS
    vars(fleet.guests["wiki"]).update(broken_by={("libperl", 2)}, has_snapshots=False)
    shop = night(fleet)
    assert (shop.state, shop.verdict.changed) == ("failed", True)
    assert "mail" not in fleet.begun("apply")


@pytest.mark.parametrize(
    ("guilty", "outages", "left"), [("libperl", 1, {"libperl"}), ("app", ALWAYS, {"libperl", "app"})]
)
def test_incomplete_guest_is_searched_like_any_other(
    database: Database, now: datetime, guilty: str, outages: int, left: set[str]
) -> None:
    fleet = Fleet(database, now)
    fleet.outages["shop"] = outages
    fleet.guests["shop"].broken_by = {(guilty, 2)}
    night(fleet)
    assert set(fleet.pending()["shop"]) == left
    assert list(fleet.suspects()) == [guilty]
    assert ("503" in fleet.morning_report()) == (outages == ALWAYS)


def test_version_that_dpkg_refuses_is_called_neither_installed_nor_harmful(database: Database, now: datetime) -> None:
    class Untested(Fleet):
        def _result(self, job: Job) -> ResultMetadata:
            found = super()._result(job)
            return replace(found, report=replace(found.report, untested=["app", "libc6"]))

    fleet = Untested(database, now)
    fleet.guests["shop"].stops_at["app", 2] = False
    fleet.schedule()
    assert "no canary tested: libc6" in fleet.night()
    assert "app 2 (confirmed: the installation failed)" in fleet.night()
    assert fleet.suspects()["app"].charge == "failed to install on shop"


def test_version_that_dpkg_refuses_on_the_canary_is_tested_by_another(database: Database, now: datetime) -> None:
    fleet = Fleet(database, now, "wiki", "mail")
    fleet.guests["shop"].stops_at["libperl", 2] = False
    night(fleet, if_untested="skip")
    assert fleet.pending() == {"shop": ["libperl"]}
