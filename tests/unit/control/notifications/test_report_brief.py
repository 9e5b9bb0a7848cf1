"""The summary of a report stays short for any fleet, and loses nothing that needs attention or is unknown."""

from datetime import datetime
from typing import Any

import pytest

from nanny_ops.control.db.database import Database
from nanny_ops.control.findings import tracking
from nanny_ops.control.reports import report as report_service
from nanny_ops.control.reports import subject as report_subject
from nanny_ops.control.settings import Settings
from nanny_ops.protocol.finding import TOPICS
from nanny_ops.protocol.patch_report import Protection, RemainingPackage, StaleService, Watch
from nanny_ops.protocol.rehearsal import Rehearsal
from nanny_ops.protocol.report import ReportItem, ReportSection, WorkReport, as_text, last_night, newest, shorten
from tests.fakes.simulated_fleet import PERSON, TEAM, SimulatedFleet

pytestmark = pytest.mark.parametrize("database", ["sqlite"], indirect=True)
PROTECTED = {"mode": "apply", "protect": "prefer-snapshot"}


@pytest.fixture
def sim(database: Database, now: datetime) -> SimulatedFleet:
    made = SimulatedFleet(database, now)
    # Tests count these names in a text whose links have random ids, so no name may be hexadecimal.
    made.add_cluster("c", ["pve1"], dict.fromkeys(("x1", "y2", "z3"), ""))
    return made


def play(sim: SimulatedFleet, **fields: object) -> WorkReport:
    key = sim.start(**{"name": "once", "policy": PROTECTED} | fields)
    sim.run()
    return sim.database.read_now(
        lambda tx: report_service.build(tx, report_subject.get(tx, PERSON, key, sim.now), Settings(), sim.now)
    )


def text_of(report: WorkReport) -> str:
    return as_text(report.in_brief(), "", 900)


def test_guests_with_the_same_warning_are_one_item_with_its_reason_and_are_not_named_again(sim: SimulatedFleet) -> None:
    sim.machines["x1"].reboot_required = sim.machines["y2"].reboot_required = None
    report = play(sim, reboot="if-required")
    text = text_of(report)
    assert "- x1, y2: possibly in need of a reboot\n" in text
    assert "not rebooted, because the system does not report" in text
    assert ([text.count(name) for name in ("x1", "y2", "z3")], report.severity) == ([1, 1, 1], "warning")
    assert [len(section.items) for section in report.sections[:2]] == [2, 3], "programs still get each by itself"


def test_a_guest_with_several_warnings_and_a_note_is_one_item_that_has_them_all(sim: SimulatedFleet) -> None:
    guest = sim.machines["y2"]
    guest.reboot_required, guest.protection = True, Protection(why_not="Its storage has no snapshots.")
    left = [RemainingPackage(name="php", old_version="1", version="2", why="kept_back", security=True)]
    guest.reported = {"left": left, "conffiles": ["/etc/ssh/sshd_config"]}
    text = text_of(play(sim))
    assert "y2 (CT 101 on pve1): patched without a snapshot, waiting for a reboot, missing security updates" in text
    assert ["no snapshots" in text, "skipped (php)" in text, "sshd_config" in text, text.count("y2")] == [True] * 3 + [
        1
    ]
    assert "Safeguards: snapshot taken" in text.partition("- x1, z3: updated")[2]


def test_report_lists_the_restarts_and_the_reboot_of_each_target(sim: SimulatedFleet) -> None:
    many = [f"worker{number}" for number in range(7)]
    sim.machines["x1"].reported = {"restarted": ["nginx"]}
    sim.machines["y2"].reported = {"restarted": many}
    sim.machines["z3"].reboot_required = True
    report = play(sim, reboot="if-required")
    brief = text_of(report)
    assert "  Restarted:  nginx (on 1 of 2), worker0 (on 1 of 2), " in brief
    assert "Restarted:  the system (reboot)" in brief.partition("- z3")[2]
    assert f"Restarted:  {', '.join(many)}\n" in as_text(report.sections, "", 900)


def test_target_that_needs_attention_lists_its_restarts_and_its_reboot(sim: SimulatedFleet) -> None:
    guest = sim.machines["y2"]
    guest.reboot_required, guest.protection = True, Protection(why_not="Its storage has no snapshots.")
    guest.reported = {"restarted": ["nginx"]}
    assert "Restarted: the system (reboot) nginx" in " ".join(text_of(play(sim, reboot="if-required")).split())


def test_services_that_wait_for_a_skipped_reboot_are_reported(sim: SimulatedFleet) -> None:
    waiting = [StaleService(name="nginx", packages=["libssl3"], why="reboot")]
    sim.machines["y2"].reported = {"stale": waiting, "watch": Watch(result="healthy", jobs=["backup.service"])}
    report = play(sim, reboot="always")
    assert "y2 (CT 101 on pve1): waiting for a reboot" in text_of(report)
    assert "still use replaced files: nginx (waiting for the reboot)" in text_of(report)


def test_what_is_not_known_of_patched_guests_is_said(sim: SimulatedFleet) -> None:
    assert "snapshot taken; no health check" in text_of(play(sim))
    sim.machines["x1"].reported = {"watch": Watch(result="healthy")}
    checked, unchecked = text_of(play(sim)).split("- y2, z3: updated")
    assert "health check passed" in checked
    assert "no health check" in unchecked
    assert all("update status unknown" in text for text in (checked, unchecked))


@pytest.mark.parametrize("seen", [{}, {"only_running": ["cron.service"]}, {"unasked_applications": ["shop.service"]}])
def test_services_that_were_not_asked_are_not_said_to_answer(sim: SimulatedFleet, seen: dict[str, Any]) -> None:
    for guest in sim.machines.values():
        guest.reported = {"watch": Watch(result="healthy", **seen)}
    report = play(sim)
    for text in (text_of(report), as_text(report.sections, "", 900)):
        assert "health check passed" in text
        assert "answer" not in text


def test_a_snapshot_that_is_gone_is_not_said_to_protect(sim: SimulatedFleet) -> None:
    sim.machines["x1"].protection = Protection(kind="snapshot", name="nanny-1", kept=False)
    assert play(sim).targets[0].notes == ["Safeguards: snapshot taken; no health check"]


def test_a_failed_backup_is_not_reported_beside_the_backup_that_the_patch_has_made(sim: SimulatedFleet) -> None:
    seen = [tracking.Sighting("backup_failed", "c", f"guest-{n}", f"g{n}", "", "It failed.") for n in (100, 101)]
    sim.database.write_now(lambda tx: tracking.record(tx, TEAM, seen, sim.now))
    sim.machines["x1"].protection = Protection(kind="backup", ours=True)
    assert "1 finding is open. Failed backup: g101" in text_of(play(sim))


def test_many_lines_on_what_is_unknown_are_not_merged_like_guests(sim: SimulatedFleet) -> None:
    seen = [tracking.Sighting(kind, "c", "guest-100", "x1", "", None) for kind in TOPICS if kind != "no_schedule"]
    sim.database.write_now(lambda tx: tracking.record(tx, TEAM, seen, sim.now))
    assert text_of(play(sim)).count("not known for x1.") == len(seen)


def test_a_version_that_the_clone_did_not_get_is_not_blamed_on_a_canary(sim: SimulatedFleet) -> None:
    left = [RemainingPackage(name="notes", why="newer_than_tested")]
    sim.machines["x1"].reported = {"left": left, "rehearsal": Rehearsal(result="passed")}
    assert "notes (the rehearsal did not test this version)" in text_of(play(sim))


def test_a_plan_that_awaits_approval_is_not_the_last_run(sim: SimulatedFleet) -> None:
    play(sim, select={"names": ["x1"]}, all=False)
    plan = sim.start(name="plan", approvers=1)
    for _ in ("while it waits", "after it was given up"):
        found, _ = sim.database.read_now(lambda tx: report_service.page(tx, PERSON, 10, 0))
        assert [(item.name, item.begun) for item in found] == [("plan", False), ("once", True)]
        assert newest(found) == last_night(found) == found[1]
        if sim.get(plan).state == "awaiting_approval":
            sim.act(plan, "abort")


@pytest.mark.usefixtures("database")
def test_the_suspect_stays_when_many_broken_guests_are_merged() -> None:
    def broken(number: int) -> ReportItem:
        suspect = "Suspect: rare 1." if number == 39 else "Suspect: libc6 2."
        return ReportItem(name=f"g{number}", status="rolled back", lines=[f"at {number}", suspect], suspect=suspect)

    text = as_text(shorten([ReportSection(heading="Needs attention", items=[*map(broken, range(40))])]), "")
    assert "- g39: rolled back\n  Suspect: rare 1." in text
    assert "g38\n  Suspect: libc6 2." in text
