"""Rollout, schedule, report and messages agree on the verdict of a target."""

from typing import Any

import pytest

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.proxmox import guests
from nanny_ops.control.events.fleet_events import Place
from nanny_ops.control.fleet import patch_status, task
from nanny_ops.control.notifications import event_text
from nanny_ops.control.reports import report as report_service
from nanny_ops.protocol.patch_report import Protection, SavedEvidence, ServiceChange, Suspect
from nanny_ops.protocol.pve.inventory import TaskReport
from nanny_ops.protocol.report import last_night
from nanny_ops.protocol.text.clock import EPOCH
from tests.fakes.simulated_fleet import PERSON, TEAM
from tests.unit.control.notifications.conftest import Site
from tests.unit.control.notifications.test_digest import TOLERANT, watch
from tests.unit.control.schedules.site import DAY, HOUR, ScheduledFleet

LOST = ServiceChange(kind="service", name="shop.service", how="failed", lost=True, text="shop.service has failed")
PROBED = {"mode": "apply", "probes": [{"kind": "tcp", "port": 80}]}


@pytest.mark.parametrize(
    ("machine", "terms", "level", "severity", "words"),
    [
        (
            {"service_changes": [LOST]},
            {},
            "degraded",
            "failure",
            ("needs repair", "degraded by a failed service"),
        ),
        ({"reboot_required": True}, {}, "warning", "warning", ("waiting for a reboot",) * 2),
        (
            {"reboot_required": None},
            {"reboot": "if-required"},
            "warning",
            "warning",
            ("possibly in need of a reboot",) * 2,
        ),
        (
            {"outcome": "rolled_back"},
            {"rings": [{"accept": ["rolled_back"]}]},
            "failed",
            "failure",
            ("rolled back",) * 2,
        ),
    ],
)
def test_digest_rollout_and_run_agree_on_the_verdict(
    site: Site,
    night: ScheduledFleet,
    machine: dict[str, Any],
    terms: dict[str, Any],
    level: str,
    severity: str,
    words: tuple[str, str],
) -> None:
    site.add(rules=["digest"])
    vars(night.machines["web1"]).update(machine)
    night.add(**terms)
    (report,) = watch(site, night, 1.5 * HOUR)
    (run,) = night.runs()
    assert report["data"]["verdict_counts"] == night.get(run.rollout_id).verdict_counts == {level: 1, "success": 1}
    assert report["severity"] == severity
    assert f"1 guest {words[0]}" in report["title"]
    assert f"1 {words[1]}" in run.summary


def test_a_probe_that_fails_after_the_reboot_is_counted_once_for_its_target(site: Site, night: ScheduledFleet) -> None:
    site.add(rules=["digest"])
    night.add(policy=PROBED, reboot="always")
    night.run(HOUR + 70)
    night.machines["web1"].healthy = False
    (report,) = watch(site, night, HOUR / 2)
    assert report["data"]["verdict_counts"] == {"degraded": 1, "success": 1}


def test_every_form_begins_with_what_broke_and_keeps_the_suspect(site: Site, night: ScheduledFleet) -> None:
    site.add(rules=["digest", "failures"], events=["patch.ended"])
    web1 = night.machines["web1"]
    web1.outcome, web1.service_changes = "rolled_back", [LOST]
    web1.reported = {
        "evidence": [SavedEvidence(subject="shop.service", line="No module named cart " + "x" * 480)],
        "suspects": [Suspect(name="shop", version="2", why="unit")],
        "restarted": ["cron.service"],
        "discarded_seconds": 95,
    }
    night.add(rings=[{"names": ["web1"]}])
    patch, report = watch(site, night, HOUR + 300)
    said = ["shop.service has failed", "Log", "No module named cart", "shop 2 (possible", "the 95 seconds"]
    for text in (patch["body"], patch["gist"], report["body"], report["short"], report["html"]):
        places = [" ".join(text.split()).index(part) for part in said]
        assert places == sorted(places)
        assert "cron" not in text
    assert "NEEDS ATTENTION\n- web1 (CT 100 on pve1): rolled back" in report["body"]


def test_report_mentions_that_an_older_backup_was_used(site: Site, night: ScheduledFleet) -> None:
    site.add(rules=["digest"])
    older = Protection(kind="backup", made_at="2026-01-24T01:00:00Z", why_not="Its storage keeps 1 backup.")
    night.machines["web1"].protection = older
    night.add(policy={"mode": "apply", "protect": "prefer-snapshot"})
    (report,) = watch(site, night, 1.5 * HOUR)
    assert "only an earlier backup from Sat 24 Jan, 01:00 UTC" in report["body"]
    assert "no new backup was taken: Its storage keeps 1 backup" in report["body"]


def test_guest_is_named_after_three_runs_without_a_patch(site: Site, night: ScheduledFleet) -> None:
    site.add(rules=["digest"])
    night.machines["web1"].outcome = "disk_full"
    night.add(rings=TOLERANT)
    reports = watch(site, night, 1.5 * HOUR, DAY, DAY)
    named = [" not patched in the last 3 runs\n" in report["body"] for report in reports]
    assert named == [False, False, True]


def test_manual_patch_does_not_hide_the_last_scheduled_run(night: ScheduledFleet) -> None:
    night.add()
    night.run(4 * HOUR)
    night.start(name="web1", select={"names": ["web1"]})
    found, _ = night.database.read_now(lambda tx: report_service.page(tx, PERSON, 10, 0))
    assert ([item.name for item in found], last_night(found)) == (["web1", "web"], found[1])


def test_a_guest_that_was_rolled_back_needs_no_reboot(night: ScheduledFleet) -> None:
    for name in ("web1", "web2"):
        night.machines[name].reboot_required = True
    night.machines["web1"].outcome, night.machines["web1"].reported = "rolled_back", {"rolled_back": True}
    night.add(rings=TOLERANT)
    night.run(2 * HOUR)
    rows, _ = night.database.read_now(
        lambda tx: patch_status.page(tx, PERSON, patch_status.TargetFilter(), 100, 0, night.now)
    )
    assert [row.name for row in rows if row.restart_required] == ["web2"]


@pytest.mark.parametrize(("release", "has_advice"), [("", True), ("13", False)])
def test_the_mail_of_a_refused_upgrade_has_no_advice_on_policies(site: Site, release: str, has_advice: bool) -> None:
    site.add()
    site.emit("patch.ended", outcome="refused", reason="It lacks nesting.", agent_id="a1", release=release)
    assert ("the reason names the rule" in site.queued()[0]["body"]) is has_advice


def test_the_message_about_a_failed_backup_names_the_guest(night: ScheduledFleet) -> None:
    def title(tx: Tx) -> str:
        scope = tx.connection.execute(guests.select()).first().scope
        failed = TaskReport(upid="U", node="pve1", kind="vzdump", id="100", start=5, status="job errors")
        (change,) = task.ingest(tx, Place(TEAM, scope, None, ""), [failed], "a", night.now, EPOCH, EPOCH)
        record = vars(change) | {"cluster_name": None, "at": ""}
        return event_text.describe(tx, TEAM, record).title

    assert night.database.write_now(title) == "web1 (100) on pve1: backup failed"


def test_a_title_counts_a_target_under_one_trouble(site: Site, night: ScheduledFleet) -> None:
    site.add(rules=["digest"])
    vars(night.machines["web1"]).update(service_changes=[LOST], reboot_required=True)
    night.add()
    (report,) = watch(site, night, 1.5 * HOUR)
    assert report["title"].endswith(": 1 guest needs repair; 1 guest updated")
