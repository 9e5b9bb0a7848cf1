"""Deadlines, the CVE report with its files and messages, and metrics."""

import csv
import io
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from nanny_ops.control.advisories import attention as cve_attention
from nanny_ops.control.advisories import metrics as cve_metrics
from nanny_ops.control.fleet.store import inventory_store
from nanny_ops.control.notifications import cve_report as cve_message
from nanny_ops.control.notifications import outbox
from nanny_ops.control.notifications import store as notification_store
from nanny_ops.control.reports import cve_file, cve_report, period
from nanny_ops.control.settings import Settings
from nanny_ops.errors import ValidationFailed
from nanny_ops.protocol.cve_report import CveReport
from tests.fakes import advisory_feeds as feeds
from tests.fakes.advisory_feeds import fixed, unfixed
from tests.unit.control.advisories.site import OPERATOR, TEAM, A, B, C, CveSite, package
from tests.unit.control.advisories.test_history import NEW, OLD, accept

DAY = timedelta(days=1)
HOLES = {"openssl": {A: fixed("3.0.2-1", "high"), B: unfixed(), C: fixed("3.0.2-1", "unimportant")}}


@pytest.fixture
def exposed(site: CveSite) -> CveSite:
    """Return the site on 1 December, from when g100 and g101 have a hole with 14 days to close it."""
    site.load("debian", feeds.debian(HOLES))
    site.check("g100", OLD)
    site.check("g101", OLD)
    return site


def report(site: CveSite, since: str = "2026-12-01", until: str = "", **settings: Any) -> CveReport:
    days = period.parse(since, until, site.now)
    return site.database.read_now(lambda tx: cve_report.build(tx, OPERATOR, Settings(**settings), days, site.now))


def statuses(site: CveSite, *days: str, **settings: Any) -> dict[str, str]:
    return {one.name: one.status for one in report(site, *days, **settings).records}


def overdue(site: CveSite, **settings: Any) -> list[Any]:
    return site.database.read_now(lambda tx: cve_attention.load(tx, OPERATOR, Settings(**settings), site.now)).overdue


def add_target(site: CveSite, *rules: str) -> None:
    target = notification_store.Target("n1", TEAM, "audit", "apprise", rules=list(rules), enabled=True)
    site.database.write_now(lambda tx: notification_store.add(tx, target))


def queued(site: CveSite) -> list[dict[str, Any]]:
    return [one.message for one in site.database.read_now(lambda tx: notification_store.pending(tx, "n1", 10))]


def test_report_shows_each_cve_as_of_the_end_of_the_period(exposed: CveSite) -> None:
    exposed.now += 2 * DAY
    exposed.check("g100", NEW, order_id="patch-1", stale={"nginx.service": ["libssl3"]})
    exposed.now += 2 * DAY
    exposed.check("g100", NEW, order_id="patch-2")
    exposed.now += 16 * DAY
    exposed.check("g101", NEW)
    assert statuses(exposed) == {"g100": "fixed", "g101": "late"}
    assert statuses(exposed, "2026-12-06", "2026-12-14") == {"g101": "open"}
    assert statuses(exposed, "2026-12-06", "2026-12-15") == {"g101": "overdue"}
    assert statuses(exposed, cve_high_days=0) == {"g100": "fixed", "g101": "fixed"}
    done, waiting = report(exposed).records[1], report(exposed, until="2026-12-03").records[0]
    times = (done.first_seen_at, done.due_at, done.installed_at, done.effective_at)
    assert ([str(at)[5:10] for at in times], done.order_id) == (["12-01", "12-15", "12-03", "12-05"], "patch-1")
    assert (waiting.status, waiting.effective_at, waiting.note) == ("open", None, "Installed, not yet running.")


def test_a_guest_that_is_left_alone_raises_no_overdue_alarm(exposed: CveSite) -> None:
    exposed.now += 20 * DAY
    assert overdue(exposed) == [(A, 2)]
    exposed.database.write_now(lambda tx: inventory_store.mark_guests(tx, [exposed.ids["g100"]], tags="no-patch"))
    assert overdue(exposed) == [(A, 1)]


def test_overdue_cves_follow_deadline_settings_and_risk_acceptances(exposed: CveSite) -> None:
    exposed.now += 8 * DAY
    assert (overdue(exposed), overdue(exposed, cve_high_days=7)) == ([], [(A, 2)])
    exposed.load("kev", feeds.kev(A, B))
    assert (overdue(exposed), overdue(exposed, cve_exploited_days=0)) == ([(A, 2)], [])  # B has no fix
    accept(exposed, until="2026-12-11", target_id=exposed.ids["g100"])
    assert overdue(exposed) == [(A, 1)]
    found = {(one.cve, one.name): one for one in report(exposed).records}
    assert (found[A, "g100"].status, found[A, "g101"].status, found[B, "g100"].status) == (
        "accepted",
        "overdue",
        "open",
    )
    assert found[A, "g100"].note == "Accepted by op@example.com on 2026-12-09 until 2026-12-11: Not reachable"
    exposed.now += 3 * DAY
    assert (overdue(exposed), report(exposed, until="2026-12-10").summary.counts["accepted"]) == ([(A, 2)], 1)


def test_report_does_not_show_unknown_targets_as_clean(site: CveSite) -> None:
    empty = report(site)
    assert empty.summary.verdict == "No vulnerability was recorded. 4 hosts and guests: 4 unknown, 4 in no schedule."
    assert cve_file.tone_of(empty.summary) == "warn"
    assert all(b"There are no advisories" in write(empty) for write in (cve_file.as_html, cve_file.as_csv))
    site.load("debian", feeds.debian(HOLES))
    site.check("g100", OLD)
    site.check("g100", package("libssl3", "9", "openssl", origin="Other"))
    assert statuses(site) == {"g100": "not_covered"}
    assert "The records begin on 2026-12-01" in " ".join(report(site, "2026-11-01").summary.warnings)


def test_report_escapes_html_and_csv_formulas(exposed: CveSite) -> None:
    accept(exposed, reason="<script>x</script>;=1+1")
    found = report(exposed)
    assert b"<script>" not in cve_file.as_html(found)
    assert b"&lt;script&gt;" in cve_file.as_html(found)
    rows = list(csv.DictReader(io.StringIO(cve_file.as_csv(found).decode("utf-8-sig"))))
    assert rows[0]["note"].endswith("<script>x</script>;'=1+1")
    assert {row["name"] for row in rows if row["status"] == "target_unknown"} == {"pve1", "g200"}


@pytest.mark.parametrize(
    ("since", "until"),
    [("soon", ""), ("", "2026-02-30"), ("2099-01-01", ""), ("", "0001-01-01"), ("2026-05-02", "2026-05-01")],
)
def test_a_wrong_period_is_refused(since: str, until: str) -> None:
    with pytest.raises(ValidationFailed, match="give a day"):
        period.parse(since, until, datetime(2026, 12, 1, tzinfo=UTC))


def test_a_report_is_sent_once_for_each_period_with_its_files(exposed: CveSite) -> None:
    def tick() -> list[str]:
        for due in exposed.database.read_now(lambda tx: cve_message.find_due(tx, exposed.now)) * 2:
            exposed.database.write_now(
                lambda tx, due=due: cve_message.enqueue(
                    tx, due, cve_message.compose(tx, due, Settings(), exposed.now), exposed.now
                )
            )
        return [one["title"].removeprefix("CVE report, ") for one in queued(exposed)]

    add_target(exposed, "cves-weekly", "cves-monthly")
    assert tick() == tick() == ["2026-11-23 to 2026-11-29", "2026-11-01 to 2026-11-30"]
    exposed.now += 31 * DAY
    assert tick()[2:] == ["2026-12-21 to 2026-12-27", "2026-12-01 to 2026-12-31"]
    last = queued(exposed)[-1]
    assert (last["severity"], last["data"]["counts"]) == ("failure", {"overdue": 2})
    assert [(name[-4:], A in text) for name, text in last["files"].items()] == [("html", True), (".csv", True)]


def test_newly_exploited_cve_sends_a_failure_notification(exposed: CveSite) -> None:
    add_target(exposed, "failures")
    exposed.load("kev", feeds.kev(A))
    exposed.database.write_now(lambda tx: outbox.collect(tx, "n1", Settings(), exposed.now))
    (sent,) = (one for one in queued(exposed) if one["type"] == "cve.exposed")
    assert sent["title"] == f"{A} in openssl is exploited, and open on 2 hosts and guests"
    assert (sent["severity"], sent["url"]) == ("failure", f"/console/cves/{A}")


def test_metrics_count_only_what_is_known(site: CveSite) -> None:
    def scrape() -> str:
        return site.database.read_now(lambda tx: cve_metrics.exposition(tx, OPERATOR, Settings(), site.now)).decode()

    assert "nanny_cves_open{" not in scrape()
    assert 'nanny_cve_targets{coverage="unknown",team="default"} 4.0' in scrape()
    site.load("debian", feeds.debian(HOLES))
    site.check("g100", OLD)
    site.now += 15 * DAY
    wanted = (
        'cves_open{severity="high",team="default"} 1.0',
        'overdue{team="default"} 1.0',
        'current{feed="debian"} 0.0',
    )
    assert [line for line in wanted if line not in scrape()] == []
