"""The report: what it says of a simulated night, and when it is sent."""

from datetime import timedelta
from functools import partial
from typing import Any

import pytest

from nanny_ops.control.accounts.store.team_store import DEFAULT as TEAM
from nanny_ops.control.findings import tracking
from nanny_ops.control.notifications import digest, message, outbox, retry
from nanny_ops.control.orders import parent
from nanny_ops.control.reports import report as report_service
from nanny_ops.protocol.patch_report import PatchReport, Protection
from nanny_ops.protocol.report import ReportItem, ReportSection, shorten
from nanny_ops.protocol.text.clock import parse_stamp
from tests.fakes import simulated_fleet
from tests.unit.control.notifications.conftest import Site
from tests.unit.control.schedules.site import DAY, HOUR, ScheduledFleet

TOLERANT = [{"max_failures": 5}]


def watch(site: Site, night: ScheduledFleet, *spans: float) -> list[dict[str, Any]]:
    """Let time pass, and read the events after each span, as the notifier does."""
    for seconds in spans:
        night.run(seconds)
        site.now = night.now
        site.queued()
    return site.queued()


def test_digest_lists_items_needing_attention_before_completed_work(site: Site, night: ScheduledFleet) -> None:
    site.add(rules=["digest"])
    night.add_cluster("more", ["pve2"], {"shop": "web", "off": "web"})
    night.change_window(cron="0 4 * * *", time_zone="Europe/Berlin")
    night.report("off", status="stopped")
    night.machines["web1"].packages = {"bash": "5.2", "openssl": "3.0.2"}
    night.machines["web1"].reboot_required = True
    night.machines["web2"].outcome = "rolled_back"
    night.machines["shop"].protection = Protection(why_not="Its storage has no snapshots.")
    night.add(policy={"mode": "apply", "protect": "prefer-snapshot"}, reboot="if-required", rings=TOLERANT)
    (report,) = watch(site, night, 1.5 * HOUR)
    assert (report["title"], report["severity"]) == (
        'Patch run "web": 1 guest rolled back; 2 guests updated; 1 guest patched without a snapshot',
        "failure",
    )
    expected = [
        "Sat 31 Jan, 04:00 CET to 04:0",
        "NEEDS ATTENTION\n- web2 (CT 101 on pve1): rolled back",
        "security updates undone by the rollback: openssl 3.0.2\n",
        "Action:     check whether the guest received data",
        "fix the cause and patch again",
        "\n  /console/orders/",
        "- shop (CT 103 on pve2): patched without a snapshot\n",
        "storage has no snapshots",
        "PATCHED\n- web1 (CT 100 on pve1): 2 updates installed",
        "Installed:  openssl (security), bash",
        "Restarted:  the system (reboot)",
        "- Not running: off",
        "Next run: Sun 1 Feb, 04:00 CET",
    ]
    places = [report["body"].index(text) for text in expected]
    assert places == sorted(places)
    assert report["short"].splitlines()[1].startswith("- web2: rolled back")
    assert report["short"].endswith("Next run: Sun 1 Feb, 04:00 CET")


def test_an_update_of_a_third_party_hides_no_pending_security_fix(site: Site, night: ScheduledFleet) -> None:
    site.add(rules=["digest"])
    night.machines["web2"].packages = {"docker-ce": "29", "openssl": "3.0.2"}
    night.start(policy={"mode": "dry-run"})
    night.run(600)
    night.machines["web2"].outcome = "disk_full"
    night.add(rings=TOLERANT)
    report = watch(site, night, 1.5 * HOUR)[-1]
    assert "Pending:    2 updates, including at least 1 security update" in report["body"]


def test_digest_is_sent_once_when_the_work_is_done(site: Site, night: ScheduledFleet) -> None:
    site.add(rules=["digest"])
    night.add()
    assert watch(site, night, HOUR + 10) == []
    (report,) = watch(site, night, 600)
    assert night.states() == ["open"]
    assert watch(site, night, 3 * HOUR) == [report]
    assert report["data"]["id"] == night.show().id
    assert report["data"]["detail"].keys() == {"run_id", "start", "end", "reason", "rollout_id", "maintenance_id"}


def test_digest_waits_for_an_order_that_outlasts_the_window(site: Site, night: ScheduledFleet) -> None:
    site.add(rules=["digest"])
    night.change_window(duration_seconds=1800)
    night.machines["web2"].seconds = 2400
    night.add()
    assert watch(site, night, HOUR + 2000) == []
    assert [item["title"] for item in watch(site, night, HOUR)] == ['Patch run "web": 2 guests updated']


def test_digest_waits_until_the_rollout_has_evaluated_its_last_order(site: Site, night: ScheduledFleet) -> None:
    site.add(rules=["digest"])
    night.change_window(duration_seconds=1800)
    night.machines["web2"].seconds = 2400
    night.machines["web2"].reboot_required = True
    night.add(reboot="if-required")
    watch(site, night, HOUR + 2000)
    night.database.write_now(lambda tx: night.finish(tx, night.jobs[-1]))
    assert site.queued() == []
    night.database.write_now(lambda tx: parent.advance_due(tx, night.now))
    (report,) = site.queued()
    assert report["title"] == 'Patch run "web": 1 guest updated; 1 guest not finished'
    assert report["severity"] == "warning"


def test_halt_is_reported_immediately_and_for_each_run_it_blocks(site: Site, night: ScheduledFleet) -> None:
    site.add(rules=["digest"])
    night.machines["web1"].outcome = "rolled_back"
    night.add(rings=[{"names": ["web1"]}])
    assert len(watch(site, night, HOUR + 300)) == 1
    halted, blocked = watch(site, night, 3 * HOUR, DAY)
    assert halted["title"] == 'Patch run "web" halted: 1 guest rolled back; 1 guest not patched yet'
    assert (blocked["title"].partition(":")[0], blocked["severity"]) == ('Patch run "web" blocked', "failure")


def test_the_report_of_a_schedule_that_waits_names_the_held_suspect(
    site: Site, night: ScheduledFleet, monkeypatch: pytest.MonkeyPatch
) -> None:
    site.add(rules=["digest"])
    night.start(policy={"mode": "dry-run"})
    night.run(300)
    monkeypatch.setattr(simulated_fleet, "PatchReport", partial(PatchReport, rolled_back=True))
    night.machines["web1"].outcome = "rolled_back"
    night.add(rings=[{"names": ["web1"]}])
    item = watch(site, night, HOUR + 300)[-1]["body"].partition("- openssl 3.0.2: held on web2\n")[2]
    assert "Pending:    security updates: openssl\n" in item


def test_missed_run_and_run_without_work_each_get_a_report(site: Site, night: ScheduledFleet) -> None:
    site.add(rules=["digest"])
    night.start(name="first")
    night.add(select={"tags": ["web"], "updates": "security"})
    watch(site, night, HOUR + 60)
    night.run(3 * HOUR)
    night.now += timedelta(days=1)
    titles = [item["title"] for item in watch(site, night, 60)]
    assert titles == [
        'Patch run "first": 3 guests updated',
        'Patch run "web": nothing to patch',
        'Patch run "web" missed: no patch was recorded',
    ]


def test_check_reports_guests_with_pending_security_updates(site: Site, night: ScheduledFleet) -> None:
    site.add(rules=["digest", "all"], events=["patch.ended"])
    night.machines["db1"].packages = night.machines["web2"].packages = {"bash": "5.2"}
    night.start(name="look", policy={"mode": "dry-run"})
    *checks, report = watch(site, night, 300)
    assert "web1 on pve1: 1 update pending, including 1 security update" in [item["title"] for item in checks]
    assert report["title"] == 'Update check "look": 3 guests checked for updates; security updates pending on 1 guest'
    assert report["severity"] == "warning"
    assert "NEEDS ATTENTION\n- web1 (CT 100 on pve1): security updates pending\n" in report["body"]


def test_a_mailbox_gets_the_report_by_itself_and_in_place_of_the_halt(site: Site, night: ScheduledFleet) -> None:
    site.add(rules=["digest", "failures"])
    site.change(type="apprise")
    night.machines["web1"].outcome = "refused"
    night.add(rings=[{"names": ["web1"]}])
    refusal, report = watch(site, night, HOUR + 300)
    assert (refusal["title"], report["type"]) == ("web1 on pve1: update refused", "digest")
    now = parse_stamp(report["timestamp"])
    assert len(site.database.write_now(lambda tx: retry.claim(tx, site.target_id, now))[1]) == 1


def test_a_mailbox_that_reads_a_backlog_gets_no_message_beside_the_report_on_the_same_end(
    site: Site, night: ScheduledFleet, monkeypatch: pytest.MonkeyPatch
) -> None:
    site.add(rules=["digest", "failures"])
    site.change(type="apprise")
    night.machines["web1"].outcome = "refused"
    night.start(rings=TOLERANT)
    monkeypatch.setattr(outbox, "READ_BATCH", 1)
    assert [item["type"] for item in watch(site, night, HOUR, *[0] * 20)] == ["patch.ended", "digest"]


@pytest.mark.usefixtures("plain_log")
def test_a_report_that_cannot_be_made_blocks_no_alarm(
    site: Site, night: ScheduledFleet, monkeypatch: pytest.MonkeyPatch
) -> None:
    site.add(rules=["digest", "failures"])
    monkeypatch.setattr(digest, "of_subject", lambda *_: 1 / 0)
    night.start(name="once")
    night.run(300)
    site.emit("node.offline", "node/pve2")
    assert [item["title"] for item in site.queued()] == [
        "once: the report could not be created",
        "node/pve2: node offline",
    ]


def test_the_list_has_runs_and_work_without_a_schedule(night: ScheduledFleet) -> None:
    night.start(name="once")
    night.add()
    night.run(DAY)
    found, total = night.database.read_now(lambda tx: report_service.page(tx, simulated_fleet.PERSON, 10, 0))
    assert ([item.name for item in found], total) == (["web", "once"], 2)


def test_500_guests_fit_a_mail_and_a_phone_and_their_text_stays_text() -> None:
    def items(status: str) -> list[ReportItem]:
        lines = [[f"<b>{number % 50}</b> " + "package, " * 50] * 3 for number in range(250)]
        return [ReportItem(name=f"<i>{n}", status=status, tone="bad", lines=text) for n, text in enumerate(lines)]

    sections = shorten([ReportSection(heading=status, items=items(status)) for status in ("failed", "patched")])
    made = message.of_sections("digest", "", "failure", "<u>", "lead", sections, "https://ops.test", "/console/reports")
    assert len(made.html) < 70_000  # Gmail cuts a mail at 102 kB, after encoding
    assert len(made.short) < 900
    assert not any(tag in made.html for tag in ("<b>0", "<i>", "<u>"))
    assert "- 190 guests: failed" in made.body
    assert "and 22 more" in made.short


def test_digest_lists_open_findings_without_raising_the_severity(site: Site, night: ScheduledFleet) -> None:
    site.add(rules=["digest"])
    seen = [tracking.Sighting("no_backup", "c", name, name, "", "It has no backup.") for name in ("web1", "web2")]
    night.database.write_now(lambda tx: tracking.record(tx, TEAM, seen, night.now))
    night.add()
    (report,) = watch(site, night, 1.5 * HOUR)
    assert report["severity"] == "success"
    assert "2 findings are open" in report["body"]
    assert "No current backup: 2 guests\n  /console/findings\n" in report["body"]
