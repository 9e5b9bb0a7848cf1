"""The complete text of typical run reports. The agents' results are synthetic; all else is the product's own."""

from dataclasses import replace
from typing import Any
from zoneinfo import ZoneInfo

import pytest

from nanny_ops.cli.operator.notifications.notification import MAIL_RULES
from nanny_ops.control.notifications import short_report
from nanny_ops.control.reports import wording
from nanny_ops.protocol.patch import ResultMetadata
from nanny_ops.protocol.patch_report import PatchReport, SavedEvidence, ServiceChange, Watch
from tests.fakes.packaged_fleet import PackagedFleet
from tests.fakes.simulated_fleet import Job
from tests.support import golden_message
from tests.unit.control.maintenance.site import Nodes
from tests.unit.control.maintenance.test_trial import FAILED
from tests.unit.control.notifications.conftest import Site
from tests.unit.control.notifications.test_morning_report import mails, night

pytestmark = pytest.mark.parametrize("database", ["sqlite"], indirect=True)

BASE = ["libssl3", "curl", "tzdata"]
SHOPS = ("shop1", "shop2")
GUESTS = {"dns": BASE, "wiki": [*BASE, "libc6"], "mail": BASE} | {name: [*BASE, "webshop"] for name in SHOPS}
FAILURE = ServiceChange(kind="service", name="webshop.service", how="failed", lost=True, text="webshop.service failed")
LOG = SavedEvidence(subject="webshop.service", line="the setting legacy_cart has been removed")
#: Seconds from the snapshot to the rollback.
DISCARDED = {"shop1": 55, "shop2": 48}
FAULTY = "webshop"


class Fleet(PackagedFleet):
    """Its agents also report the health check, the restarts, the log of a failure and the time of a rollback."""

    def _result(self, job: Job) -> ResultMetadata:
        done = super()._result(job)
        report = done.report or PatchReport()
        if done.outcome == "rolled_back":
            watch = Watch(result="broken", reason=f"{FAILURE.text}.", lost=[FAILURE])
            return replace(
                done, report=replace(report, watch=watch, evidence=[LOG], discarded_seconds=DISCARDED[job.machine.name])
            )
        if done.outcome == "unhealthy":
            return replace(done, report=replace(report, evidence=[LOG]))
        if done.outcome == "ok" and job.kind == "apply":
            restarted = [] if report.reboot_required else ["ssh.service"]
            return replace(done, report=replace(report, watch=Watch(result="healthy"), restarted=restarted))
        if job.order.request.get("verifies") and self.guests[job.machine.name].is_healthy:
            return replace(done, report=replace(report, watch=Watch(result="healthy")))
        return done


@pytest.fixture(autouse=True)
def berlin(monkeypatch: pytest.MonkeyPatch) -> None:
    """Show the reports in another time zone than that of the stored texts, so that a missed time stands out."""
    monkeypatch.setattr(wording, "zone_of", lambda *_: ZoneInfo("Europe/Berlin"))


def make(site: Site, *broken: str, **schedule: Any) -> Fleet:
    """Return five guests with pending updates, one of which breaks the guests ``broken``."""
    fleet = Fleet(site.database, site.now, GUESTS)
    fleet.publish(*BASE, "libc6")
    fleet.publish(FAULTY, breaks=broken)
    for name in broken:
        fleet.guests[name].loses = FAILURE
    fleet.schedule(**{"name": "weekly", "searches": True} | schedule)
    return fleet


def test_good_run_states_the_snapshot_and_the_health_check(site: Site) -> None:
    (report,) = night(site, make(site))
    golden_message.compare_mail("run-good", report)
    assert report["title"] == 'Patch run "weekly": 5 guests updated'
    assert "Safeguards: snapshot taken; health check passed" in report["body"]


def test_run_with_rollbacks_states_them_in_the_subject_and_lists_the_data_loss_first(site: Site) -> None:
    fleet = make(site, *SHOPS, rings=[{"names": list(SHOPS), "max_failure_percent": 100}])
    (report,) = night(site, fleet)
    golden_message.compare_mail("run-rollback", report)
    golden_message.compare_short("run-rollback-short", report)
    assert report["title"] == 'Patch run "weekly": 2 guests rolled back, then updated; 3 more guests updated'
    assert "Nothing needs attention" not in report["body"]
    assert report["body"].index("Data loss:") < report["body"].index("PATCHED")
    assert (report["severity"], "NEEDS ATTENTION" in report["body"]) == ("warning", False)
    assert len(f"{report['short']}\n{report['url']}") <= short_report.LIMIT
    assert all(name in report["short"] for name in (*SHOPS, "Data loss: changes made from"))


def test_run_that_leaves_a_guest_broken_names_the_repair(site: Site) -> None:
    fleet = make(site, "shop1")
    fleet.guests["shop1"].has_snapshots = False
    *_, report = night(site, fleet)
    golden_message.compare_mail("run-guest-needs-repair", report)
    assert ": 1 guest needs repair" in report["title"]


def test_halted_run_names_the_commands_that_resume_and_abort_it(site: Site) -> None:
    fleet = make(site, "shop1", after_failure="wait", rings=[{"names": ["shop1"]}])
    *_, report = night(site, fleet)
    golden_message.compare_mail("run-halted", report)
    key = fleet.runs("weekly")[0].rollout_id
    assert all(f"'nanny-ops rollout {verb} {key}'" in report["body"] for verb in ("resume", "abort"))


def test_failed_kernel_trial_names_both_kernels_and_what_was_missing(site: Site, nodes: Nodes) -> None:
    site.add(rules=MAIL_RULES)
    site.change(type="apprise", awaits_report=True)
    nodes.cluster.trial_obstacles["pve3"] = "The node has no EFI system partition."
    nodes.machines["pve1"].reboot_outcome, nodes.machines["pve1"].trial = "unhealthy", FAILED
    nodes.patch("pve1", "pve2", "pve3", kernel_trial=True)
    nodes.after()
    nodes.run(0)  # the agents send a heartbeat
    reboot, report = mails(site, nodes)
    golden_message.compare_mail("reboot-kernel-trial-failed", reboot)
    golden_message.compare_mail("maintenance-kernel-trial-failed", report)


def test_halted_maintenance_states_each_node_and_the_commands(site: Site, nodes: Nodes) -> None:
    site.add(rules=MAIL_RULES)
    site.change(type="apprise", awaits_report=True)
    nodes.machines["pve2"].outcome = "disk_full"
    nodes.patch("pve1", "pve2", "pve3")
    nodes.after()
    nodes.run(0)  # the agents send a heartbeat
    *_, report = mails(site, nodes)
    golden_message.compare_mail("maintenance-halted", report)
    assert all(
        state in report["body"] for state in ("pve1: updated", "pve2: stopped at the patch", "pve3: not started")
    )
    assert all(f"'nanny-ops node patch {verb} {nodes.key}'" in report["body"] for verb in ("resume", "abort"))
