"""Later rings get the versions of the canary. What a package manager does with a limit is tested with the real one."""

from dataclasses import replace
from typing import Any

import pytest

from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.holds import hold_proposal
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.rollouts import kind as rollout_kind
from nanny_ops.control.rollouts import version_limit
from nanny_ops.control.rollouts.state import Run
from nanny_ops.control.rollouts.store import rollout_store, tested_store
from nanny_ops.errors import ValidationFailed
from nanny_ops.helper.authorizer import MAX_WORD
from nanny_ops.protocol.installed import InstalledPackage, InstalledReport
from nanny_ops.protocol.logic import patch_facts
from nanny_ops.protocol.patch import PackageChange, ResultMetadata
from nanny_ops.protocol.patch_order import VersionLimit
from nanny_ops.protocol.patch_report import PatchReport, RemainingPackage, StaleService, System
from nanny_ops.protocol.rollout import RolloutPlan
from tests.fakes import simulated_fleet
from tests.fakes.simulated_fleet import PERSON, TEAM, Job, SimulatedFleet
from tests.unit.control.rollouts.site import CANARY, GUESTS

TESTED = {"rings": CANARY, "versions": "tested"}


class Site:
    """Guests with packages; a patch installs the newest version of a repository that its limit lets through."""

    def __init__(self, sim: SimulatedFleet) -> None:
        self.sim = sim
        self.has = {name: {"tls": "1", "web": "1"} for name in GUESTS}
        self.release = dict.fromkeys(GUESTS, "12")
        self.offered = {"tls": ["2"], "web": [], "sql": ["2"]}
        self.held: dict[str, str] = {}

    def result(self, job: Job) -> ResultMetadata:
        name, request = job.machine.name, job.order.request
        has, limit = self.has[name], request.get("limit")
        new = {
            package: version
            for package in has
            for version in self.offered[package]
            if version > has[package] and self.held.get(name) != package and _allows(limit, package, version)
        }
        outcome = job.machine.outcome if job.kind == "apply" else "ok"
        changes = [PackageChange(name=package, old_version=has[package], version=new[package]) for package in new]
        if job.kind == "apply" and outcome == "ok":
            has |= new
        why = "held" if name in self.held else "untested"
        left = [
            RemainingPackage(name=package, old_version=has[package], version=max(self.offered[package]), why=why)
            for package in has
            if max(self.offered[package], default="") > new.get(package, has[package])
        ]
        rows = [InstalledPackage(package, version, "all", origin="Debian").to_row() for package, version in has.items()]
        report = PatchReport(
            system=System(id="debian", version=self.release[name]),
            installed=InstalledReport(digest="d", count=len(rows), rows=rows, architecture="amd64"),
            left=left,
            untested=[package for package in new if limit and f"{package}={new[package]}" not in limit["versions"]],
            rolled_back=outcome == "rolled_back" or None,
        )
        done = ResultMetadata(operation_id=job.order.id, success=outcome == "ok", outcome=outcome, claim="c")
        return replace(done, package_list=changes, report=report)

    def check(self) -> None:
        self.sim.start(policy={"mode": "dry-run"})
        self.sim.run(600)

    def plan(self, **fields: Any) -> RolloutPlan:
        request = simulated_fleet.request(**fields)
        return self.sim.database.read_now(lambda tx: rollout_kind.preview(tx, PERSON, request, self.sim.now))

    def limit(self, name: str) -> dict[str, Any]:
        return next(
            job.order.request["limit"] for job in self.sim.jobs if (job.machine.name, job.kind) == (name, "apply")
        )

    def versions(self, package: str) -> dict[str, str]:
        return {name: has[package] for name, has in self.has.items() if package in has}

    def publish_in(self, seconds: int, package: str, version: str) -> None:
        self.sim.later(seconds, lambda _tx: self.offered[package].append(version))


def _allows(limit: dict[str, Any] | None, package: str, version: str) -> bool:
    if limit is None or f"{package}={version}" in limit["versions"]:
        return True
    is_listed = any(entry.startswith(f"{package}=") for entry in limit["versions"])
    return not is_listed and limit["if_untested"] == "install" and bool({package, "*"} & set(limit["untested"]))


@pytest.fixture
def site(sim: SimulatedFleet, monkeypatch: pytest.MonkeyPatch) -> Site:
    made = Site(sim)
    monkeypatch.setattr(simulated_fleet, "_patch_result", made.result)
    return made


@pytest.mark.safeguard
@pytest.mark.parametrize(("versions", "later"), [("tested", "2"), ("newest", "3")])
def test_version_published_during_bake_is_installed_only_with_newest(site: Site, versions: str, later: str) -> None:
    key = site.sim.start(rings=[{**CANARY[0], "bake_seconds": 600}], versions=versions)  # nothing was checked before
    site.publish_in(300, "tls", "3")
    site.sim.run()
    assert site.versions("tls") == dict.fromkeys(GUESTS, later) | {"test": "2"}
    assert site.sim.get(key).outcome == "ok"
    assert site.sim.database.read_now(tested_store.set_ids) == set()


@pytest.mark.safeguard
def test_version_limit_lists_differences_from_the_canary_except_its_holds(site: Site) -> None:
    site.has["test"] |= {"web": "5", "sql": "1"}
    site.has["db"] |= {"sql": "1"}
    site.held["test"] = "sql"
    site.check()
    key = site.sim.start(**TESTED, if_untested="skip", if_gone="halt")
    site.sim.run()
    expected = {"versions": ["tls=2", "web=5"], "untested": ["sql"], "if_gone": "halt", "if_untested": "skip"}
    assert site.limit("db") == expected
    assert site.sim.targets(key)["db"].reason == "Left (no canary tested this version): sql."


@pytest.mark.safeguard
def test_first_target_with_an_untested_package_pins_its_version(site: Site) -> None:
    for name in ("db", "wiki"):
        site.has[name]["sql"] = "1"
    site.check()
    (warning,) = site.plan(**TESTED).warnings(brief=True).items()
    assert (warning[0].partition(". ")[0], warning[1]) == ("No canary has sql", ["db", "wiki"])
    site.sim.machines["mail"].seconds = 1000
    key = site.sim.start(rings=[*CANARY, {"concurrency": 1}], versions="tested")
    site.publish_in(800, "sql", "3")
    site.sim.run()
    assert site.versions("sql") == {"db": "2", "wiki": "2"}
    assert site.sim.targets(key)["db"].reason == "In a version that no canary got: sql."


@pytest.mark.safeguard
def test_each_release_has_its_own_first_target(site: Site) -> None:
    site.release |= {"mail": "13", "wiki": "13"}
    site.check()
    assert site.plan(**TESTED).rings[1].targets[-1].warning.startswith("No canary runs debian 13 amd64.")
    site.sim.start(**TESTED)
    site.sim.run()
    mail, wiki = (job for job in site.sim.jobs if job.kind == "apply" and job.machine.name in ("mail", "wiki"))
    assert wiki.start >= mail.end
    assert (site.limit("mail")["untested"], site.limit("wiki")["versions"]) == (["*"], ["tls=2"])


@pytest.mark.safeguard
def test_the_rule_halt_does_not_use_the_error_budget(site: Site) -> None:
    site.sim.machines["db"].outcome = "untested"
    key = site.sim.start(rings=[*CANARY, {"concurrency": 1, "max_failures": 3}], versions="tested", if_gone="halt")
    site.sim.run()
    assert (site.sim.get(key).state, site.sim.begun()[-1]) == ("halted", "db")
    site.sim.act(key, "resume")
    site.sim.run()
    assert site.sim.get(key).counts == {"succeeded": 5, "failed": 1}


def test_the_next_target_with_updates_replaces_an_idle_canary(site: Site) -> None:
    site.has["test"]["tls"] = site.has["web1"]["tls"] = "2"
    site.check()
    assert "has nothing to install" in site.plan(**TESTED).rings[1].targets[1].warning
    site.sim.machines["web2"].outcome = "rolled_back"
    key = site.sim.start(**TESTED)
    site.sim.run()
    assert (site.sim.get(key).state, site.sim.begun()) == ("halted", ["test", "web2"])
    assert site.sim.targets(key)["test"].reason == "The canary had nothing to install, so web2 became the canary."

    (proposal,) = site.sim.database.read_now(lambda tx: hold_proposal.find_proposed_holds(tx, [TEAM], site.sim.now))
    assert proposal.command == "nanny-ops hold add tls --reason '2 was rolled back on web2' --days 7"
    spared = [target.name for ring in site.plan().rings for target in ring.targets if target.held_back]
    assert (proposal.waiting, spared) == (3, ["web2", "db", "mail", "wiki"])


@pytest.mark.safeguard
def test_a_version_waits_for_its_minimum_age(site: Site) -> None:
    site.check()
    site.sim.run(3600)
    site.offered["web"].append("2")
    site.check()
    assert [package.name for package in site.plan(min_age_hours=1).packages()] == ["tls"]
    key = site.sim.start(**TESTED, min_age_hours=1)
    site.sim.run(1200)
    assert list(site.has.values()) == [{"tls": "2", "web": "1"}] * len(GUESTS)
    assert {target.reason for target in site.sim.targets(key).values()} == {"Left (below the minimum age): web."}


@pytest.mark.safeguard
def test_the_plan_names_an_agent_that_cannot_do_it(site: Site) -> None:
    def downgrade(tx: Tx) -> None:
        agent_store.change(tx, "pve2", dialect="nannyagent")

    site.sim.database.write_now(downgrade)
    warnings = site.plan(**TESTED, policy={"mode": "apply", "restart_services": True}).warnings(brief=True)
    ((text, names),) = warnings.items()
    assert names == ["web1", "mail"]
    assert all(f"NannyAgent on pve2 cannot {what}" in text for what in ("restart services", "choose versions"))
    key = site.sim.start(**TESTED, policy={"mode": "apply", "restart_services": True})
    site.sim.run()
    sent = {job.machine.name: job.order.request.keys() for job in site.sim.jobs if job.kind == "apply"}
    assert site.sim.get(key).outcome == "ok"
    assert sent["db"] - sent["mail"] >= {"limit", "restart_services", "known_inventory"}


def test_a_rule_without_tested_versions_is_refused(site: Site) -> None:
    with pytest.raises(ValidationFailed, match="if_gone: has no effect"):
        site.plan(if_gone="halt")


def test_version_options_change_the_plan_hash(site: Site) -> None:
    assert (
        len({site.plan(rings=CANARY, **more).hash for more in ({}, {"versions": "tested"}, {"min_age_hours": 1})}) == 3
    )


def test_thousands_of_versions_fit_the_arguments_of_a_process() -> None:
    versions = [f"libreoffice-l10n-{number}=4:25.2.3-2+deb13u{number}" for number in range(4000)]
    argv = VersionLimit(versions=versions).argv()
    assert max(map(len, argv)) <= MAX_WORD
    given = [word.removeprefix("--versions=") for word in argv if word.startswith("--versions=")]
    assert (",".join(given).split(","), VersionLimit().argv()[:2]) == (versions, ["--versions=", "--untested="])


def test_the_morning_report_names_what_was_untested_or_not_restarted() -> None:
    report = PatchReport(
        stale=[StaleService(name="docker.service", why="protected")],
        untested=["sql"],
        left=[
            RemainingPackage(name=name, why=why)
            for name, why in {"tls": "tested_gone", "a": "untested", "b": "newer_than_tested", "c": "too_new"}.items()
        ],
    )
    assert patch_facts.notes(patch_facts.of(report, changed=False, rebooted=False)) == [
        f"Pending: restart of services that still use replaced files: {report.to_restart()[0]}",
        "Pending: tls (the tested version is no longer available)",
        "Pending: a, b (no canary tested this version)",
        "Pending: c (below the minimum age)",
        "Note: installed in a version that no canary tested: sql",
    ]
    assert report.to_restart()[0].startswith("docker.service (never restarted")


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("terms", "wiki"), [({"versions": "newest"}, "13"), ({"if_untested": "skip"}, "13"), ({}, "11")]
)
def test_a_target_waits_for_no_other_whose_versions_it_would_not_get(site: Site, terms: dict, wiki: str) -> None:
    site.release |= {"mail": "13", "wiki": wiki}
    site.check()
    site.sim.start(**TESTED | terms, select={"names": ["test", "mail", "wiki"]})
    site.sim.run(61)
    assert site.sim.begun() == ["test", "mail", "wiki"]


@pytest.mark.safeguard
def test_a_minimum_age_holds_for_a_guest_that_was_never_checked(site: Site) -> None:
    site.sim.start(select={"names": ["db"]}, min_age_hours=1)
    site.sim.run(200)
    assert [job.kind for job in site.sim.jobs] == ["dry-run", "apply"]
    assert site.has["db"]["tls"] == "1"


@pytest.mark.safeguard
def test_a_guest_that_lists_no_packages_is_checked_only_once(sim: SimulatedFleet) -> None:
    sim.start(select={"names": ["db"]}, min_age_hours=1)
    sim.run(200)
    assert [job.kind for job in sim.jobs] == ["dry-run", "apply"]


@pytest.mark.safeguard
@pytest.mark.parametrize(("if_gone", "sent"), [("install", "skip"), ("halt", "halt")])
def test_a_minimum_age_loosens_no_rule_and_allows_no_young_successor(site: Site, if_gone: str, sent: str) -> None:
    site.has["db"]["sql"] = "1"
    site.check()
    site.sim.run(3600)
    site.sim.start(**TESTED, select={"names": ["test", "db"]}, min_age_hours=1, if_untested="skip", if_gone=if_gone)
    site.sim.run(300)
    assert site.has["db"] == {"tls": "2", "web": "1", "sql": "1"}
    assert site.limit("db")["if_gone"] == sent


@pytest.mark.safeguard
@pytest.mark.parametrize(("age", "versions"), [(3599, []), (3600, ["tls=2"])])
def test_a_version_is_allowed_from_the_second_of_its_minimum_age(site: Site, age: int, versions: list[str]) -> None:
    site.sim.start(select={"names": ["db"]}, policy={"mode": "dry-run"})
    site.sim.run(30 + age)  # the check takes 30 seconds
    site.sim.start(select={"names": ["db"]}, min_age_hours=1)
    site.sim.run(1)
    assert site.limit("db")["versions"] == versions


@pytest.mark.safeguard
@pytest.mark.parametrize("terms", [{}, {"versions": "tested"}, {"policy": {"mode": "dry-run"}, "min_age_hours": 1}])
def test_a_canary_without_a_minimum_age_and_a_dry_run_get_no_limit(site: Site, terms: dict) -> None:
    key = site.sim.start(select={"names": ["test"]}, rings=CANARY, **terms)
    site.sim.run(61)
    assert [job.order.request.get("limit") for job in site.sim.jobs] == [None]
    assert site.sim.get(key).outcome == "ok"


@pytest.mark.safeguard
def test_only_a_patch_that_would_install_untested_versions_waits_for_the_first_of_its_release(site: Site) -> None:
    def waits(step: str = "patch", **terms: Any) -> bool:
        def ask(tx: Tx) -> str:
            run = Run.load(tx, order_store.find(tx, key), site.sim.now)
            (wiki,) = rollout_store.in_state(tx, run.progress, "pending")
            run.request = replace(run.request, **terms)
            return version_limit.wait_reason(run, replace(wiki, step=step))

        return bool(site.sim.database.read_now(ask))

    site.release |= {"mail": "13", "wiki": "13"}
    key = site.sim.start(**TESTED, select={"names": ["test", "mail", "wiki"]})
    site.sim.run(91)
    assert site.sim.begun() == ["test", "mail"]
    assert waits()
    assert not waits("reboot")
    assert not waits(versions="newest")
    assert not waits(if_untested="skip")


@pytest.mark.safeguard
def test_targets_with_the_release_of_the_canary_are_checked_and_patched_side_by_side(site: Site) -> None:
    site.sim.start(**TESTED, select={"names": ["test", "mail", "wiki"]})
    site.sim.run(91)
    assert site.sim.begun("dry-run") == ["mail", "wiki"]
    assert site.sim.begun() == ["test", "mail", "wiki"]


@pytest.mark.safeguard
def test_no_check_precedes_a_patch_whose_canary_has_listed_no_packages(sim: SimulatedFleet) -> None:
    sim.start(**TESTED, select={"names": ["test", "mail"]})
    sim.run(61)
    assert [job.kind for job in sim.jobs] == ["apply", "apply"]
