"""What an admin gets after a quiet night and after a rollback, with 7 and with 50 guests.

The agents' results are synthetic; schedule, orders, verdicts, events, outbox and overview are the product's. The mails
are kept in ``morning_reports``, and with NANNY_GOLDEN=write the test writes them again.
"""

import os
import re
import textwrap
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from nanny_ops.cli.operator.notifications.notification import MAIL_RULES
from nanny_ops.control.activity import attention, overview
from nanny_ops.control.db.database import Tx
from nanny_ops.control.findings import tracking
from nanny_ops.control.fleet import guest_search
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.guest_state import seen
from nanny_ops.control.holds import hold_admin, update_supply
from nanny_ops.control.holds.store import hold_store
from nanny_ops.control.notifications import outbox
from nanny_ops.control.notifications import store as notification_store
from nanny_ops.control.settings import Settings
from nanny_ops.control.update_status import announcement
from nanny_ops.protocol.hold import ExceptionRequest
from nanny_ops.protocol.patch import ResultMetadata
from nanny_ops.protocol.patch_report import SavedEvidence, Watch
from tests.fakes.packaged_fleet import SERVICE, PackagedFleet
from tests.fakes.simulated_fleet import PERSON, TEAM, Job
from tests.support.overview import overview_of
from tests.unit.control.notifications.conftest import Site
from tests.unit.control.schedules.site import DAY, HOUR

KEPT = Path(__file__).with_name("morning_reports")
ADDRESS = "https://ops.example.com:8443"
UUID = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")
#: Characters and lines of text on a phone's screen of 390 by 844 px.
COLUMNS, ROWS = 48, 36
BASE = ["libssl3", "tzdata"]
GUESTS = {
    "shop": [*BASE, "cart", "curl"],
    "wiki": [*BASE, "libc6"],
    "db1": [*BASE, "libpq5"],
    "dns": BASE,
    "git": ["vim"],
    "lab": BASE,
    "old": BASE,
}
#: What the inventory says of OpenWrt, an OCI container, Home Assistant OS, TrueNAS, Windows and a firewall.
APPLIANCES: dict[str, dict[str, Any]] = {
    "router": {"ostype": "unmanaged"},
    "cache": {"ostype": "alpine", "body": {"has_entrypoint": True}},
    "home": {"kind": "qemu", "ostype": "l26", "body": {"guest_agent": {"running": True, "os_id": "haos"}}},
    "nas": {
        "kind": "qemu",
        "ostype": "l26",
        "body": {"guest_agent": {"running": True, "os_id": "debian", "kernel": "6.12.15-production+truenas"}},
    },
    "desktop": {"kind": "qemu", "ostype": "win11"},
    "firewall": {"kind": "qemu", "ostype": "other", "body": {"guest_agent": {"running": False}}},
}


class Fleet(PackagedFleet):
    """Its agents also report the health check, and the log of a failure."""

    def _result(self, job: Job) -> ResultMetadata:
        done = super()._result(job)
        if done.outcome == "rolled_back":
            log = SavedEvidence(subject=SERVICE, line="ModuleNotFoundError: No module named 'basket'")
            return replace(done, report=replace(done.report, evidence=[log], discarded_seconds=48))
        if done.outcome == "ok" and job.kind == "apply":
            return replace(done, report=replace(done.report, watch=Watch(result="healthy"), restarted=[SERVICE]))
        if job.order.request.get("verifies"):
            return replace(done, report=replace(done.report, watch=Watch(result="healthy")))
        return done


def prepare(site: Site, size: int = 7) -> Fleet:
    """Return a fleet whose admin holds a security fix, has excluded and stopped guests, and gets mail."""
    more = {f"app{number:03}": [*BASE, f"tool{number % 40}"] for number in range(size - len(GUESTS))}
    tags = dict.fromkeys(["lab", *list(more)[::10]], "manual")
    fleet = Fleet(site.database, site.now, GUESTS | more, **tags)
    fleet.report("old", status="stopped")
    fleet.call(hold_admin.add, ExceptionRequest(package="libpq5", reason="The shop needs this version."))
    seen = [tracking.Sighting("no_backup", "c", "guest-104", "git (104)", "", "It has no backup.")]
    site.database.write_now(lambda tx: tracking.record(tx, TEAM, seen, fleet.now))
    fleet.publish(*sorted(set(fleet.newest) - {"vim", "cart"}))
    recheck = 0 if more else 15  # it would be a third order for each guest, and changes nothing in a good night
    fleet.schedule(name="weekly", exclude={"tags": ["manual"]}, recheck_minutes=recheck)
    return fleet


def night(site: Site, fleet: Fleet, *, awaits_report: bool = True) -> list[dict[str, Any]]:
    """Play a check and a night; return all mails of the night."""
    fleet.check()
    site.database.write_now(lambda tx: announcement.announce_waiting_fixes(tx, TEAM, fleet.now))
    site.now = fleet.now
    site.add(rules=MAIL_RULES)
    site.change(type="apprise", awaits_report=awaits_report)
    fleet.run(6 * HOUR)
    fleet.run(0)  # the agents send a heartbeat
    return mails(site, fleet)


def mails(site: Site, fleet: Fleet) -> list[dict[str, Any]]:
    def read(tx: Tx) -> list[dict[str, Any]]:
        last = None
        while last != (last := notification_store.get(tx, site.target_id).last_seq):
            outbox.collect(tx, site.target_id, Settings(), fleet.now, ADDRESS)
        return [item.message for item in notification_store.pending(tx, site.target_id, 100)]

    return site.database.write_now(read)


def attention_items(fleet: Fleet) -> list[attention.Item]:
    """Return all that ``nanny-ops status`` and the overview list."""

    def read(tx: Tx) -> list[attention.Item]:
        guests = attention.GuestCounts(guest_search.load(tx, PERSON, fleet.now, rated=True))
        return attention.list_items(overview.load(tx, PERSON, Settings(), fleet.now), guests)

    return fleet.database.read_now(read)


def status(fleet: Fleet) -> list[str]:
    """Return what they list as problems, and the items of guests."""
    return [f"{item.title}. {item.detail}" for item in attention_items(fleet) if item.tone == "bad" or item.state]


def compare(name: str, text: str) -> None:
    path, text = KEPT / name, UUID.sub("...", text)
    if os.environ.get("NANNY_GOLDEN") == "write":
        path.write_text(text)
    assert text == path.read_text(), "look at the change, and run this test with NANNY_GOLDEN=write"


def keep(name: str, sent: list[dict[str, Any]], fleet: Fleet) -> None:
    blocks = [f"=== Mail: {mail['title']}\n\n{mail['body']}\n\n{mail['url']}" for mail in sent]
    blocks += [f"=== Chat\n\n{sent[-1]['short']}", "\n".join(["=== Problems in the status\n", *status(fleet)])]
    compare(f"{name}.txt", "\n\n".join(blocks) + "\n")
    if name in {"quiet-7", "rollback-7"}:
        compare(f"{name}.html", sent[-1]["html"] + "\n")


def rows(mail: dict[str, Any], columns: int = COLUMNS) -> int:
    lines = f"{mail['title']}\n{mail['body']}".splitlines()
    return sum(len(textwrap.wrap(line, columns)) or 1 for line in lines)


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
@pytest.mark.parametrize("size", [7, 50])
def test_a_quiet_night_is_one_mail_that_fits_a_phone(site: Site, size: int) -> None:
    fleet = prepare(site, size)
    sent = night(site, fleet)
    keep(f"quiet-{size}", sent, fleet)
    (report,) = sent
    assert report["severity"] == "success"
    assert rows(report) <= ROWS
    assert status(fleet) == []
    words = re.findall(r"\w+", report["body"].partition("finding is open")[0])
    assert max(map(words.count, fleet.guests)) == 1


def with_appliances(site: Site) -> Fleet:
    """Return ten ordinary containers and six appliances under a schedule that excludes none."""
    containers = ("cloud", "db1", "dns", "git", "mail", "media", "photos", "proxy", "shop", "wiki")
    fleet = Fleet(site.database, site.now, dict.fromkeys((*containers, *APPLIANCES), BASE))
    for name, reported in APPLIANCES.items():
        fleet.report(name, **reported)
    fleet.publish(*BASE)
    fleet.schedule(name="weekly")
    return fleet


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_appliances_are_one_line_of_a_quiet_night_and_get_no_order(site: Site) -> None:
    fleet = with_appliances(site)
    sent = night(site, fleet)
    keep("appliances-16", sent, fleet)
    (report,) = sent
    assert report["severity"] == "success"
    assert rows(report, 45) <= 25
    assert APPLIANCES.keys().isdisjoint(job.machine.name for job in fleet.jobs)
    listed = " ".join(f"{item.title} {item.detail}" for item in attention_items(fleet))
    assert APPLIANCES.keys().isdisjoint(re.findall(r"\w+", listed))
    assert "/console/guests?updates=unknown" not in [item.url for item in attention_items(fleet)]


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
@pytest.mark.parametrize("size", [7, 50])
def test_a_rollback_is_told_once_with_its_cause_and_what_follows(site: Site, size: int) -> None:
    fleet = prepare(site, size).without_downgrades()
    fleet.publish("cart", breaks=("shop",))
    sent = night(site, fleet)
    keep(f"rollback-{size}", sent, fleet)
    assert [sent[-1]["body"].count(text) for text in ("- shop", "No module named", "Planned: ")] == [1, 1, 1]


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_a_rollback_that_halts_the_run_is_not_told_again_for_the_rollout(site: Site) -> None:
    fleet = prepare(site).without_downgrades()
    fleet.publish("cart", breaks=("shop",))
    fleet.guests["shop"].names_suspects = False
    sent = night(site, fleet, awaits_report=False)
    keep("halted-7", sent, fleet)
    assert (fleet.runs("weekly")[0].result, sent[-1]["body"].count("No module named")) == ("halted", 1)
    assert (
        sum("halted" in line for line in status(fleet)) == sum("No module named" in line for line in status(fleet)) == 1
    )
    fleet.call(seen.mark, overview_of(fleet).states)  # the failure is no longer listed, but the rollout still waits
    assert any(line.startswith("Rollout weekly") for line in status(fleet))


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_the_week_after_a_rollback_names_the_held_version_and_its_release(site: Site) -> None:
    fleet = prepare(site).without_downgrades()
    fleet.publish("cart", breaks=("shop",))
    earlier = night(site, fleet)
    fleet.run(7 * DAY)
    fleet.run(0)
    sent = mails(site, fleet)[len(earlier) :]
    keep("held-back-7", sent, fleet)
    assert "cart 2 held" in sent[-1]["title"]
    assert "hold remove 'cart 2'" in sent[-1]["body"]


def held_fleet(site: Site) -> Fleet:
    """Return a fleet whose only update is a security fix that the admin holds; the mailbox gets no report."""
    fleet = Fleet(site.database, site.now, {"db1": ["libpq5"]})
    fleet.call(hold_admin.add, ExceptionRequest(package="libpq5", reason="Not yet."))
    fleet.publish("libpq5")
    fleet.schedule()
    site.add(rules=["failures"])
    site.change(type="apprise")
    fleet.check()
    site.database.write_now(lambda tx: announcement.announce_waiting_fixes(tx, TEAM, fleet.now))
    fleet.run(6 * HOUR)
    fleet.run(0)
    return fleet


def test_a_held_security_fix_raises_no_alarm_until_it_is_overdue(site: Site) -> None:
    fleet = held_fleet(site)
    assert (mails(site, fleet), status(fleet)) == ([], [])
    fleet.run(28 * DAY)
    fleet.run(0)
    assert (mails(site, fleet), status(fleet)) == ([], [])
    fleet.run(7 * DAY)
    fleet.run(0)
    assert "held updates are pending" in mails(site, fleet)[0]["title"]
    assert status(fleet)[0].startswith("Security updates for 1 guest")
    assert "Held: libpq5, for more than 30 days" in fleet.morning_report()


def test_the_security_fix_of_an_excluded_guest_is_a_problem_once_it_is_overdue(site: Site) -> None:
    fleet = Fleet(site.database, site.now, {"lab": ["libssl3"], "git": ["vim"]})
    fleet.publish("libssl3")
    fleet.schedule(exclude={"names": ["lab"]})
    for days, problems in ((0, 0), (31, 1)):
        fleet.run(days * DAY)
        fleet.check()
        fleet.run(0)
        assert len(status(fleet)) == problems


def test_a_security_fix_is_a_problem_again_as_soon_as_its_hold_has_ended(site: Site) -> None:
    fleet = held_fleet(site)
    (hold,) = fleet.database.read_now(lambda tx: hold_store.active(tx, TEAM, fleet.now))
    fleet.call(hold_admin.remove_hold, hold.id)
    assert status(fleet)[0].startswith("Security updates for 1 guest")


def held_for_cves(fleet: Fleet, target: str) -> dict[str, str]:
    def read(tx: Tx) -> dict[str, str]:
        (upkeep,) = patch_status_store.of_teams(tx, [TEAM], targets=[target]).values()
        return update_supply.held(tx, upkeep, [], fleet.now)

    return fleet.database.read_now(read)


@pytest.mark.parametrize("waiting", ["libpq-dev", "psql"])
def test_an_update_that_only_waits_for_a_hold_raises_no_alarm_while_that_lasts(site: Site, waiting: str) -> None:
    fleet = Fleet(site.database, site.now, {"db1": ["postgresql", waiting], "git": ["vim"]})
    fleet.guests["db1"].needs[waiting] = "postgresql"
    hold, _ = fleet.call(hold_admin.add, ExceptionRequest(package="postgresql", reason="Not yet."))
    fleet.publish("postgresql", waiting)
    fleet.schedule()
    site.add(rules=["failures"])
    site.change(type="apprise")
    fleet.check()
    site.database.write_now(lambda tx: announcement.announce_waiting_fixes(tx, TEAM, fleet.now))
    fleet.run(6 * HOUR)
    fleet.run(0)
    assert fleet.guests["db1"].has[waiting] == 1
    assert mails(site, fleet) == []
    assert status(fleet) == []
    assert "Held by an admin" in fleet.morning_report()
    assert "Nothing needs attention in this run." in fleet.morning_report()
    is_fix = waiting.startswith("lib")
    assert (waiting in held_for_cves(fleet, "lxc:100")) == is_fix
    fleet.call(hold_admin.remove_hold, hold.id)
    assert bool(status(fleet)) == is_fix
    assert held_for_cves(fleet, "lxc:100") == {}


def test_a_webhook_still_gets_the_warning_of_a_held_security_fix(site: Site) -> None:
    fleet = held_fleet(site)
    site.change(type="webhook")
    assert {"security.waiting", "patch.ended"} <= {mail["type"] for mail in mails(site, fleet)}
