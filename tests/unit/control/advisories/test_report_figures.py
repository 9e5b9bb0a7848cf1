"""The time to fix, the chart and the excluded guests of the CVE report."""

import csv
import io
import random
from dataclasses import astuple, replace
from datetime import UTC, datetime
from typing import Any

import pytest
from fastapi.testclient import TestClient

from nanny_ops.control.advisories.store import exposure_store
from nanny_ops.control.advisories.store.exposure_store import Exposure
from nanny_ops.control.db.tables.advisory import exposures
from nanny_ops.control.fleet.store import inventory_store
from nanny_ops.control.notifications import cve_report as cve_message
from nanny_ops.control.notifications import store as notification_store
from nanny_ops.control.reports import cve_chart, cve_file, cve_report, period
from nanny_ops.control.schedules import cover as schedule_cover
from nanny_ops.control.settings import Settings
from nanny_ops.protocol.cve_report import TimeToFix
from nanny_ops.protocol.text.clock import stamp
from tests.fakes import advisory_feeds as feeds
from tests.unit.control.advisories.site import OPERATOR, TEAM, A, CveSite, package
from tests.unit.control.advisories.test_history import NEW, OLD, accept
from tests.unit.control.advisories.test_report import DAY, HOLES, exposed, report

__all__ = ["exposed"]

D = 86_400
DECEMBER = ("2026-12-01", "2026-12-31")
#: Days of December 2026, at noon; 0 is 30 November. The deadlines are 7 days if exploited, 14 if high, 90 if medium.
# fmt: off
CASE = [
    # guest, severity, exploited, fix known, closed, as       days to fix, deadline
    ("g100", "high", True, 1, 3, "fixed"),                  # 2, met
    ("g100", "medium", True, 1, 10, "fixed"),               # 9, missed
    ("g100", "high", True, 20, None, ""),                   # open, missed on the 27th
    ("g100", "high", True, None, None, ""),                 # open without a fix: no deadline
    ("g100", "high", False, -9, 11, "fixed"),               # 20, missed; counted from before the period
    ("g100", "high", False, 2, 16, "fixed"),                # 14, met at the last instant
    ("g100", "high", False, 5, 6, "removed"),               # 1, met
    ("g100", "high", False, 25, 33, "fixed"),               # fixed after the period: open, not due yet
    ("g100", "high", False, 1, 20, "gone"),                 # no fix, missed on the 15th
    ("g100", "high", False, 1, 20, "withdrawn"),            # does not count
    ("g100", "high", False, -20, -5, "fixed"),              # before the period
    ("g100", "high", False, 3, None, ""),                   # CVE-2099-0011 is accepted: open, no verdict
    ("g100", "low", False, 1, 31, "fixed"),                 # 30, no deadline
    ("g101", "high", False, 1, None, ""),                   # excluded on the 10th: does not count
    ("g101", "high", False, 1, 5, "fixed"),                 # 4, met; before the exclusion
]
#: Fixes that were undone: the number of the CVE, and the day on which it returned.
UNDONE = [
    (20, None, ("g100", "critical", False, 1, 2, "fixed")),
    (20, 4, ("g100", "critical", False, 1, None, "")),          # open again, missed on the 15th
    (21, None, ("g100", "critical", False, 1, 2, "fixed")),
    (21, 3, ("g100", "critical", False, 1, 4, "fixed")),
    (21, 6, ("g100", "critical", False, 1, 9, "fixed")),        # 8, met; the third fix counts
    (22, None, ("g100", "critical", False, -9, -8, "fixed")),
    (22, 5, ("g100", "critical", False, -9, 7, "fixed")),       # 16, missed; the first fix was before the period
    (23, None, ("g100", "critical", False, 1, 4, "fixed")),     # 3, met
    (23, 35, ("g100", "critical", False, 1, None, "")),         # undone after the period
    (24, None, ("g100", "critical", False, 1, 2, "withdrawn")),
    (24, 3, ("g100", "critical", False, 1, 6, "fixed")),        # 5, met; it returned, but no fix was undone
]
# fmt: on


def noon(day: float) -> datetime:
    return datetime(2026, 11, 30, 12, tzinfo=UTC) + day * DAY


def exposure(site: CveSite, number: int, row: tuple[Any, ...]) -> Exposure:
    name, severity, exploited, known, closed, how = row
    return Exposure(
        *(number + 1, TEAM, "scope", f"lxc:{name[1:]}", site.ids[name], name, f"CVE-2099-{number:04}", "openssl"),
        *("3.0.1-1", "3.0.2-1", severity, exploited, "fix_available", ""),
        first_seen_at=noon(1 if known is None else known),
        fixable_at=None if known is None else noon(known),
        closed_at=None if closed is None else noon(closed),
        closed_as=how,
    )


def store(site: CveSite, vulns: list[Exposure]) -> None:
    site.database.write_now(lambda tx: tx.connection.execute(exposures.delete()))
    site.database.write_now(lambda tx: tx.connection.execute(exposures.insert(), [vars(one) for one in vulns]))


def exclude(site: CveSite, name: str, reason: str, at: datetime) -> None:
    exclusion = {"reason": reason, "expires_at": None, "created_by": "op@example.com", "created_at": stamp(at)}
    site.database.write_now(lambda tx: inventory_store.mark_guests(tx, [site.ids[name]], exclusion=exclusion))


def test_figures_match_a_case_that_was_calculated_by_hand(site: CveSite) -> None:
    site.now = noon(4)
    accept(site, "CVE-2099-0011", until="2027-02-01")
    store(site, [exposure(site, number, row) for number, row in enumerate(CASE)])
    exclude(site, "g101", "The vendor patches it", noon(10))
    site.now = noon(40)
    summary = report(site, *DECEMBER).summary
    assert [astuple(row) for row in summary.time_to_fix] == [
        # class, fixed, median, longest, open, met, missed
        ("exploited", 2, 5.5 * D, 9 * D, 2, 1, 2),  # 2, 9
        ("high", 4, 9 * D, 20 * D, 2, 3, 2),  # 1, 4, 14, 20
        ("low", 1, 30 * D, 30 * D, 0, 0, 0),
        ("all", 7, 9 * D, 30 * D, 4, 4, 4),  # 1, 2, 4, 9, 14, 20, 30
    ]
    assert summary.time_to_fix[0].describe() == (
        "Exploited: 2 fixed (median 5 d 12 h, longest 9 d), 2 still open; 1 of 3 (33 %) met the deadline"
    )
    by_day = [8, 9, 9, 9, 9, 8, 8, 8, 8, 7, 6, 6, 6, 6, 6, 5, 5, 5, 5, 4, 4, 4, 4, 4, 5, 5, 5, 5, 5, 5, 4]
    assert summary.open_by_day == {f"2026-12-{day:02}": count for day, count in enumerate(by_day, 1)}
    chart = cve_chart.draw(summary.open_by_day)
    assert chart
    assert (chart.ticks, chart.line[:30]) == ([10, 5, 0], "M0,20.0V20.0H3.23V10.0H6.45V10")
    assert chart.text.endswith("8 on 2026-12-01, and 4 on 2026-12-31. The chart peaks at 9 on 2026-12-02.")


def test_a_vulnerability_whose_fix_was_undone_counts_once(site: CveSite) -> None:
    vulns = [(exposure(site, number, row), back) for number, back, row in UNDONE]
    vulns = [(replace(one, first_seen_at=noon(back)) if back else one, back) for one, back in vulns]
    store(site, [replace(one, seq=seq) for seq, (one, _) in enumerate(vulns, 1)])
    site.now = noon(40)
    found = report(site, *DECEMBER)
    assert found.summary.verdict.startswith(
        "5 vulnerabilities: 1 overdue, 1 closed late, 3 fixed. A fix was undone for 3 vulnerabilities."
    )
    assert [astuple(row) for row in found.summary.time_to_fix] == [("critical", 4, 6.5 * D, 16 * D, 1, 3, 2)]
    assert list(found.summary.open_by_day.values()) == [4, 1, 3, 2, 3, 3, 2, 2] + [1] * 23
    assert {one.cve[-2:]: (one.first_seen_at, one.undone_at) for one in found.records} == {
        "20": (stamp(noon(1)), stamp(noon(4))),
        "21": (stamp(noon(1)), stamp(noon(6))),
        "22": (stamp(noon(-9)), stamp(noon(5))),
        "23": (stamp(noon(1)), None),
        "24": (stamp(noon(1)), None),
    }
    for content in (cve_file.as_html(found), cve_file.as_csv(found)):
        assert b"A fix was undone on 2026-12-04." in content
    target = notification_store.Target("n1", TEAM, "audit", "apprise", rules=["cves-monthly"], enabled=True)
    due = cve_message.Due(target, "cves-monthly", period.last_month(site.now))
    mail = site.database.read_now(lambda tx: cve_message.compose(tx, due, Settings(), site.now))
    assert "Affects g100 (fix undone)" in mail.body


def naive_figures(vulns: list[Exposure], since: datetime, until: datetime) -> tuple[Any, ...]:
    times, still_open, met, missed = [], 0, 0, 0
    for one in vulns:
        if one.first_seen_at >= until or (one.closed_at and one.closed_at < since):
            continue
        how = one.closed_as if one.closed_at and one.closed_at < until else "open"
        still_open += how == "open"
        if one.fixable_at is None or one.fixable_at >= until or how == "withdrawn":
            continue
        waited = ((until if how == "open" else one.closed_at or until) - one.fixable_at).total_seconds()
        allowed = 7 if one.exploited else {"critical": 14, "high": 14, "medium": 90, "low": None}[one.severity]
        times += [int(waited)] if how in {"fixed", "removed"} else []
        missed += allowed is not None and waited > allowed * D
        met += allowed is not None and waited <= allowed * D and how in {"fixed", "removed"}
    times.sort()
    middle = (times[(len(times) - 1) // 2] + times[len(times) // 2]) // 2 if times else None
    return len(times), middle, times[-1] if times else None, still_open, met, missed


@pytest.mark.parametrize("seed", range(3))
def test_figures_match_a_naive_computation(site: CveSite, seed: int) -> None:
    rng, site.now = random.Random(seed), noon(400)
    exclude(site, "g101", "", noon(-1))
    for _ in range(12):
        vulns = []
        for number in range(rng.choice((1, 5, 80))):
            known, how = rng.randrange(1200) / 4, rng.choice(("", "fixed", "fixed", "removed", "gone", "withdrawn"))
            closed = known + rng.choice((0, 7, 14, rng.randrange(400) / 4)) if how else None
            severity, name = rng.choice(("critical", "high", "medium", "low")), rng.choice(("g100", "g100", "g101"))
            one = exposure(site, number, (name, severity, rng.random() < 0.3, known, closed, how))
            one = replace(one, first_seen_at=noon(known - rng.choice((0, 0.5))))
            vulns.append(replace(one, fixable_at=None) if one.exploited and rng.random() < 0.2 else one)
        store(site, vulns)
        since = noon(rng.randrange(100) + 0.5)
        until = since + rng.choice((1, 31, 92, 93, 280)) * DAY
        summary = report(site, stamp(since), stamp(until), operation_retention_days=0).summary
        first, vulns = min(one.first_seen_at for one in vulns), [one for one in vulns if one.name == "g100"]
        expected = {}
        for name in ("exploited", "critical", "high", "medium", "low"):
            some = [one for one in vulns if name == ("exploited" if one.exploited else one.severity)]
            expected |= {name: figures} if any(figures := naive_figures(some, since, until)) else {}
        expected |= {"all": naive_figures(vulns, since, until)} if len(expected) > 1 else {}
        assert [astuple(row) for row in summary.time_to_fix] == [(name, *row) for name, row in expected.items()]
        ends = [datetime.fromisoformat(f"{day}T00:00Z") + DAY for day in summary.open_by_day]
        assert list(summary.open_by_day.values()) == [
            sum(one.first_seen_at < end <= (one.closed_at or end) for one in vulns) for end in ends
        ]
        assert ends[-1:] == ([until] if first < until else [])
        assert len(ends) <= 92
        assert all(end > max(first, since) for end in ends)


def test_a_share_is_rounded_down() -> None:
    row = TimeToFix(name="high", fixed=999, median_seconds=59, longest_seconds=D + 59, open=1, met=999, missed=1)
    assert (row.share, row.median, row.longest) == ("999 of 1,000 (99 %)", "under 1 min", "1 d")


@pytest.fixture
def scheduled(exposed: CveSite, monkeypatch: pytest.MonkeyPatch) -> CveSite:
    """Return the site on 1 January with a schedule for everything: g100 is fixed, g101 is not, g200 runs Windows."""
    exposed.database.write_now(lambda tx: inventory_store.mark_guests(tx, [exposed.ids["g200"]], ostype="win11"))
    exposed.now += DAY
    exposed.check("g100", NEW)
    exposed.now += 30 * DAY
    for name, content in (
        ("debian", feeds.debian(HOLES | {"curl": {A: feeds.fixed("8.0-1")}})),
        ("end-of-life", feeds.ends({"debian": [{"name": "12", "eolFrom": "2029-01-31"}]})),
        ("kev", feeds.kev("CVE-2099-9999")),
        ("epss", feeds.epss({A: 0.1})),
    ):
        exposed.load(name, content)
    for name, installed in (
        ("pve1", package("linux-image-6.1.0-1-amd64", "6.1.4-1", "linux")),
        ("g100", NEW),
        ("g101", OLD),
    ):
        exposed.check(name, installed, kernel="6.1.0-1-amd64")
    known = exposed.database.read_now(lambda tx: exposure_store.targets(tx, [TEAM]))
    places = {(row.scope, row.target) for row in known.values()}
    monkeypatch.setattr(schedule_cover, "with_cron", lambda *_: schedule_cover.Cover(places, {}))
    return exposed


def test_an_unsupported_guest_is_not_called_scheduled(scheduled: CveSite) -> None:
    found = report(scheduled, *DECEMBER)
    (gap,) = (gap for gap in found.gaps if gap.name == "g200")
    assert (gap.scheduled, "Windows" in gap.why) == (False, True)
    assert "guest exclude GUEST --reason" in " ".join(found.summary.warnings)


def test_excluded_guests_are_named_and_leave_the_report_green(scheduled: CveSite) -> None:
    exclude(scheduled, "g200", "Patched by <b>WSUS</b>", noon(2))
    exclude(scheduled, "g101", "Frozen", scheduled.now)
    assert cve_file.tone_of(report(scheduled, *DECEMBER).summary) == "bad"  # an exclusion does not mend the past
    exclude(scheduled, "g101", "Frozen", noon(2))
    found = report(scheduled, *DECEMBER)
    assert (found.summary.warnings, found.gaps, cve_file.tone_of(found.summary)) == ([], [], "ok")
    assert found.summary.verdict == (
        "2 vulnerabilities: 1 open, 1 fixed. 2 hosts and guests in scope: all covered and scheduled. "
        "Out of scope: 2 excluded guests, with 1 of the open vulnerabilities."
    )
    left = found.records[0]
    assert (left.name, left.cve, left.status, left.due_at, left.excluded) == ("g101", A, "open", None, True)
    assert b"Patched by &lt;b&gt;WSUS" in cve_file.as_html(found)
    rows = csv.DictReader(io.StringIO(cve_file.as_csv(found).decode("utf-8-sig")))
    assert {row["name"]: row["note"].partition(": ")[2] for row in rows if row["status"] == "target_excluded"} == {
        "g101": "Frozen. Open vulnerabilities: 1.",
        "g200": "Patched by <b>WSUS</b>. Open vulnerabilities: unknown.",
    }
    target = notification_store.Target("n1", TEAM, "audit", "apprise", rules=["cves-monthly"], enabled=True)
    due = cve_message.Due(target, "cves-monthly", period.last_month(scheduled.now))
    mail = scheduled.database.read_now(lambda tx: cve_message.compose(tx, due, Settings(), scheduled.now))
    assert mail.severity == "success"
    for part in ("High: 1 fixed (median 1 d, longest 1 d)", "g200: excluded", f"OPEN ON EXCLUDED GUESTS\n- {A}"):
        assert part in mail.body


def test_an_excluded_guest_without_data_causes_no_warning(exposed: CveSite) -> None:
    assert "The state of 2 hosts and guests is unknown." in report(exposed).summary.warnings
    exposed.database.write_now(lambda tx: inventory_store.mark_guests(tx, [exposed.ids["g200"]], tags="no-patch"))
    found = report(exposed)
    assert "The state of 1 host or guest is unknown." in found.summary.warnings
    assert [guest.reason for guest in found.excluded] == ["Excluded by the tag no-patch in Proxmox VE."]


def test_the_report_of_one_guest_warns_only_about_that_guest(exposed: CveSite) -> None:
    def warnings(name: str) -> str:
        days, key = period.parse(*DECEMBER, exposed.now), exposed.ids[name]
        found = exposed.database.read_now(
            lambda tx: cve_report.build(tx, OPERATOR, Settings(), days, exposed.now, target_id=key)
        )
        return " ".join(found.summary.warnings)

    exposed.now += 30 * DAY  # the feed of g100's release becomes stale
    assert ("The state of" in warnings("g100"), "debian" in warnings("g100").lower()) == (False, True)
    assert "The state of 1 host or guest is unknown." in warnings("g200")
    assert "debian" not in warnings("g200").lower()


def test_an_exclusion_names_the_email_address_of_its_author(fleet: TestClient) -> None:
    assert fleet.put("/api/proxmox/guests/guest-100/exclusion", json={"reason": "Frozen"}).is_success
    (guest,) = fleet.get("/api/cve-report").json()["excluded"]
    email = guest["exclusion"]["created_by"]
    assert "@" in email
    assert f"Excluded by {email} on" in fleet.get("/api/cve-report?format=csv").text
