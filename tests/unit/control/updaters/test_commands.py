"""The commands of docs/updaters.md, the pages and the report, against the app with simulated agents."""

import re
from collections.abc import Iterator
from dataclasses import replace
from datetime import datetime
from typing import Any

import pytest
from fastapi.testclient import TestClient
from typer.testing import CliRunner

from nanny_ops.cli.operator.fleet import updates
from nanny_ops.cli.operator.notifications import report
from nanny_ops.cli.operator.patching import hold, order, patch_now, patch_wait
from nanny_ops.cli.operator.schedules import schedule
from nanny_ops.client import Client
from nanny_ops.protocol.patch import PackageChange, ResultMetadata
from nanny_ops.protocol.updater import Updater
from tests.fakes import simulated_fleet
from tests.fakes.simulated_fleet import Job, SimulatedFleet
from tests.support import transcripts
from tests.support.operator_client import sign_in_as
from tests.support.tree import ROOT
from tests.unit.control.applications.test_commands import app, check, roll_out, run, words
from tests.unit.control.updaters.site import UPDATERS, Site


@pytest.fixture
def site(fleet: TestClient, order_command: object, now: datetime, monkeypatch: pytest.MonkeyPatch) -> Site:
    """Return a second cluster whose guest shop has an old application; time passes while a command watches."""
    control = fleet.app.state.control
    sim = SimulatedFleet(control.database, now)
    sim.by_vmid.update(dict.fromkeys(range(100, 110)))  # the numbers of the first cluster are taken
    sim.add_cluster("home", ["n1"], {"shop": ""})
    control.clock = lambda: sim.now
    made = Site(sim, "shop")

    def watch(*_: Any) -> Iterator[tuple[str, dict[str, Any]]]:
        for _step in range(20):
            sim.run(20)
            yield "", {}

    monkeypatch.setattr(Client, "watch", watch)
    monkeypatch.setattr(simulated_fleet, "_patch_result", made.result)
    for module in (updates, report, hold, patch_now, schedule):
        monkeypatch.setattr(module, "connect", order.connect)
    return made


def test_the_commands_of_the_manual_list_update_schedule_and_hold_an_application(
    site: Site, fleet: TestClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    check(site)
    lines = re.findall(r"^nanny-ops .*", (ROOT / "docs/updaters.md").read_text(), re.MULTILINE)
    transcripts.use_terminal(monkeypatch, lambda: site.sim.now)
    shown = {line: run(line) for line in transcripts.commands("updaters.md")}
    for line, output in shown.items():
        transcripts.check("updaters.md", line, output)
    for line in lines:
        run(line)
    listed, patched = shown.values()
    assert "notes 1.0 (1.1 is out)" in listed
    assert "Installed:  application notes 1.0 to 1.1" in patched
    (added,) = fleet.get("/api/schedules").json()["items"]
    assert added["policy"]["run_updaters"]


@pytest.mark.parametrize("options", ["--dry-run", "--yes"])
def test_an_order_that_runs_no_updater_names_the_application(site: Site, options: str) -> None:
    said = words(f"nanny-ops patch shop {options}")
    assert "no package has an update" in said
    assert "notes 1.0" in said


@pytest.mark.safeguard
@pytest.mark.parametrize("in_advance", [False, True])
def test_a_hold_by_the_listed_name_keeps_an_application_without_an_alarm(
    site: Site, fleet: TestClient, in_advance: bool
) -> None:
    if not in_advance:
        check(site)
    assert ("the application notes" in words("nanny-ops hold add notes --reason r")) != in_advance
    key = roll_out(site, UPDATERS)
    assert site.started == []
    assert site.sim.targets(key)["shop"].verdict.level == "success"
    assert guest_items(fleet) == []
    run("nanny-ops hold remove notes")
    run("nanny-ops patch shop --updaters --yes --exclude notes")
    assert site.started == []
    roll_out(site, UPDATERS)
    assert site.runs == {"shop": "1.1"}


def test_a_dry_run_tells_what_the_version_programs_have_said(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    def with_own_updaters(job: Job) -> ResultMetadata:
        found = site.result(job)
        own = [
            Updater(name="gitea", version="1.22", newest="v1.23"),
            Updater(name="pihole", version="6.1", newest="v6.1"),
            Updater(name="wiki", problem="wiki.version is not executable."),
        ]
        return replace(found, report=replace(found.report, updaters=own))

    monkeypatch.setattr(simulated_fleet, "_patch_result", with_own_updaters)
    said = words("nanny-ops patch shop --dry-run")
    assert "gitea 1.22 (newest: v1.23)" in said
    assert "v6.1" not in said
    assert "wiki.version is not executable." in said


def test_the_report_names_an_application_once(site: Site) -> None:
    unasked = run(f"nanny-ops report {roll_out(site, {'mode': 'apply'})}")
    assert "not checked for updates: notes 1.0 on shop" in unasked
    site.ask()
    assert "notes 1.0 (1.1 is out) on shop" in run(f"nanny-ops report {roll_out(site, {'mode': 'apply'})}")
    updated = run(f"nanny-ops report {roll_out(site, UPDATERS)}")
    assert updated.count("notes") == 1
    assert "notes 1.0 to 1.1" in updated


def test_the_report_says_why_an_application_was_not_updated(site: Site) -> None:
    site.trouble = "rate_limit"
    check(site)
    said = words(f"nanny-ops report {roll_out(site, UPDATERS)}")
    assert said.count("rate limit") == 1


def test_a_guest_without_an_updater_says_so_only_if_one_was_asked_for(site: Site) -> None:
    site.runs.clear()
    assert "the guest has no application updater" in words("nanny-ops patch shop --updaters --yes")
    assert "updater" not in words("nanny-ops patch shop --yes")


def test_the_pages_name_the_application(site: Site, fleet: TestClient) -> None:
    check(site)
    console = sign_in_as(fleet, "operator")
    assert 'id="applications"' in console.get("/console/guests/guest-110").text
    assert "Run the updater of notes" in console.get("/console/guests/guest-110/patch").text
    key = roll_out(site, UPDATERS)
    patch = site.sim.targets(key)["shop"].orders["patch"]
    assert "notes 1.0 to 1.1: updated." in console.get(f"/console/orders/{patch}").text


def guest_items(fleet: TestClient) -> list[str]:
    return [item["title"] for item in fleet.get("/api/overview").json()["attention"] if item["target_id"]]


def test_a_failed_updater_heads_the_result_and_stays_in_the_status(site: Site, fleet: TestClient) -> None:
    site.trouble = "rate_limit"
    done = CliRunner().invoke(app, ["patch", "shop", "--updaters", "--yes"])
    assert done.exit_code == patch_wait.PARTIAL
    assert "the update of notes failed" in done.stdout.splitlines()[0]
    assert guest_items(fleet) == ["shop: missing an application update"]
    site.trouble = ""
    run("nanny-ops patch shop --updaters --yes")
    assert "application" not in " ".join(guest_items(fleet))


def test_a_patch_by_hand_leaves_a_release_that_a_schedule_holds(site: Site) -> None:
    site.bad = "1.1"
    check(site)
    site.ask()
    run("nanny-ops schedule add weekly thu 02:00 --updaters")
    assert CliRunner().invoke(app, ["patch", "shop", "--updaters", "--yes"]).exit_code == patch_wait.ROLLED_BACK
    assert "app:notes" in run("nanny-ops hold list")
    assert "--include-held app:notes" in run("nanny-ops patch shop --updaters --yes")
    assert site.started == ["shop"]
    site.bad = ""
    run("nanny-ops patch shop --updaters --yes --include-held app:notes")
    assert site.runs == {"shop": "1.1"}


def test_a_rollback_for_an_application_blames_none_of_its_packages(
    site: Site, fleet: TestClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    def with_a_package(job: Job) -> ResultMetadata:
        library = PackageChange(name="libssl", old_version="1", version="2")
        return replace(site.result(job), package_list=[library])

    monkeypatch.setattr(simulated_fleet, "_patch_result", with_a_package)
    site.bad = "1.1"
    check(site)
    site.ask()
    failed = CliRunner().invoke(app, ["patch", "shop", "--updaters", "--after-failure", "wait", "--yes"])
    assert "Cause:      the application notes 1.1 (possible" in failed.stdout
    (proposal,) = fleet.get("/api/package-exceptions/proposals").json()["items"]
    assert proposal["command"].startswith("nanny-ops hold add app:notes --guest 110")
    run("nanny-ops schedule add weekly thu 02:00 --updaters")
    assert fleet.get("/api/package-exceptions/proposals?suspects=false").json()["total"] == 0
    assert "hold proposals" not in words("nanny-ops report")
    checked = words("nanny-ops patch shop --updaters --dry-run")
    assert "to update applications" not in checked
    assert "--include-held app:notes" in checked


def test_the_report_names_a_guilty_application_once(
    site: Site, fleet: TestClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    def with_a_package(job: Job) -> ResultMetadata:
        found, library = site.result(job), PackageChange(name="libssl", old_version="1", version="2")
        return replace(found, outcome="ok" if found.success else found.outcome, package_list=[library])

    monkeypatch.setattr(simulated_fleet, "_patch_result", with_a_package)
    site.bad = "1.1"
    check(site)
    key = site.sim.start(policy=UPDATERS, select={"names": ["shop"]}, all=False, after_failure="continue")
    site.sim.run(600)
    said = words(f"nanny-ops report {key}")
    assert "Cause: the application notes 1.1 (suspected)" in said
    assert "is not updated" not in said
    assert "for two weeks" in said
    assert site.sim.targets(key)["shop"].outcome == "rolled_back"
    (guest,) = fleet.get("/api/proxmox/guests?name=shop").json()["items"]
    assert "or for two weeks" in fleet.get(f"/api/proxmox/guests/{guest['id']}").text


def test_a_request_says_which_ids_and_fields_it_takes(fleet: TestClient) -> None:
    assert "lists the ids" in fleet.get("/api/proxmox/guests/101").text
    assert "reason, expires_at" in fleet.put("/api/proxmox/guests/101/exclusion", json={"until": "2030-01-01"}).text


def test_the_list_of_orders_marks_a_dry_run(site: Site) -> None:
    run("nanny-ops patch shop --dry-run")
    assert "Dry run" in words("nanny-ops task history --kind patch --wide")
