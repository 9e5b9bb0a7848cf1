"""After a night with tries, each guest is one short item that tells its end. The agents' results are synthetic."""

import re
from dataclasses import replace
from typing import Any

import pytest

from nanny_ops.control.db.database import Tx
from nanny_ops.control.failure_details import patch_details
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records import verdict as patch_verdict
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.protocol import record_text
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.patch import ResultMetadata
from nanny_ops.protocol.patch_report import Intake, PatchReport, Watch
from nanny_ops.protocol.report import ReportItem, WorkReport, as_text
from nanny_ops.protocol.verdict import MAIN_FIELDS
from tests.fakes.packaged_fleet import FAILED, SERVICE
from tests.fakes.simulated_fleet import Job
from tests.unit.control.notifications.conftest import Site
from tests.unit.control.notifications.test_morning_report import Fleet, night, status
from tests.unit.control.schedules.site import DAY
from tests.unit.control.schedules.test_tries import ALL, BreaksAtBoot

pytestmark = pytest.mark.parametrize("database", ["sqlite"], indirect=True)

ATTENTION, ROLLED_BACK, HELD = "Needs attention", "Rolled back", "Held back"
RESTORE = "pct restore 101 local:backup/vzdump-lxc-101.tar.zst --force"
LOSSES = f"That destroys {', '.join(f'the volume mp{number}' for number in range(30))} and its snapshots"


class Flaky(Fleet):
    def _result(self, job: Job) -> ResultMetadata:
        found = super()._result(job)
        if found.outcome == "rolled_back":
            self.guests["shop"].broken_by = set()
        return found


class LosesByItself(Flaky):
    def _result(self, job: Job) -> ResultMetadata:
        found = super()._result(job)
        if found.outcome != "rolled_back":
            return found
        report = replace(found.report, end=StepEnd.LOSS_STAYS, suspects=[])
        return replace(found, outcome="rollback_failed", report=report)


class Unchecked(Fleet):
    def _result(self, job: Job) -> ResultMetadata:
        found = super()._result(job)
        return replace(found, report=replace(found.report, watch=None, probes=[]))


class Restorable(Fleet):
    def _result(self, job: Job) -> ResultMetadata:
        found = super()._result(job)
        if found.outcome != "unhealthy":
            return found
        backup = replace(found.report.protection, restore_command=RESTORE, restore_losses=LOSSES)
        return replace(found, report=replace(found.report, protection=backup))


def main_lines(tx: Tx, patch: StoredOrder) -> list[str]:
    record = patch_details.of(tx, patch, patch_verdict.of(patch)).as_record()
    return record_text.labelled(record.only(*MAIN_FIELDS, "planned"))


def make(site: Site, guilty: str = "shop", kind: type = Fleet, **traits: Any) -> Fleet:
    others = {} if kind is BreaksAtBoot else {"wiki": ALL}
    fleet = kind(site.database, site.now, {"shop": traits.pop("packages", ALL)} | others)
    fleet.publish(*ALL)
    vars(fleet.guests["shop"]).update(traits, broken_by={(name, 2) for name in guilty.split()})
    fleet.schedule()
    return fleet


def only_item(report: WorkReport, name: str) -> tuple[str, ReportItem]:
    """Return the heading and the item of a guest; the full report adds its packages and its routine facts."""
    for sections, most in ((report.sections, 15), (report.summary, 11)):
        ((heading, item),) = [(one.heading, item) for one in sections for item in one.items if item.name == name]
        sentences = [part.strip('."') for line in (*item.lines, item.advice) for part in re.split(r'(?<=[."]) ', line)]
        assert len(item.lines) <= most
        assert sorted(sentences) == sorted(set(sentences))
        assert as_text(sections, "", 9000).count("No module named") <= 1
    return heading, item


@pytest.mark.parametrize(
    ("traits", "heading", "told"),
    [
        ({}, ROLLED_BACK, "7 other updates, including 2 security updates"),
        ({"names_suspects": False}, ROLLED_BACK, "UTC were discarded"),
        ({"needs": {"a": "shop"}}, ROLLED_BACK, "No module named 'basket'"),
        ({"packages": ["shop"]}, ROLLED_BACK, "no updates"),
        ({"guilty": "", "stops_at": {("shop", 2): False}}, HELD, "shop 2 (confirmed: the installation failed)"),
        ({"guilty": "libssl"}, ATTENTION, "security updates: libssl"),
        ({"needs": {"libxml": "shop"}}, ATTENTION, "security updates: libxml"),
        ({"intake": [Intake(kind="mail")]}, ATTENTION, "receives data from outside (mail)"),
        ({"kind": LosesByItself}, ATTENTION, "the updates are not the cause"),
        ({"kind": BreaksAtBoot, "guilty": ""}, ATTENTION, "check whether the guest received data"),
    ],
)
def test_a_guest_is_one_short_item_and_needs_attention_only_for_a_reason(
    site: Site, traits: dict[str, Any], heading: str, told: str
) -> None:
    fleet = make(site, **traits)
    *at_once, mail = night(site, fleet)
    assert len(at_once) == (LosesByItself in traits.values())  # the report is enough for what the run has handled
    assert not any("rollback failed" in early["title"] + early["body"] for early in at_once)
    assert "no protection" not in mail["body"]
    report = fleet.last_report()
    found, item = only_item(report, "shop")
    assert found == heading
    assert [line.partition(":")[0].split()[0] for line in status(fleet)] == (["shop"] if heading == ATTENTION else [])
    assert told in mail["body"]
    assert told in mail["short"]
    if heading == ATTENTION:
        assert report.summary[0].items == [item]  # not wiki, which only leaves the suspect
    else:
        assert report.severity == "warning"
        assert item.advice.startswith("Check whether the guest received data") == item.has_data_loss
        assert item.has_data_loss == ("stops_at" not in traits)


def test_a_broken_guest_comes_first_with_its_whole_way_back_also_a_week_later(site: Site) -> None:
    fleet = make(site, "libssl", Restorable)
    vars(fleet.guests["wiki"]).update(has_snapshots=False, broken_by={("a", 2)})
    *_, at_once, mail = night(site, fleet)
    assert LOSSES in at_once["body"]
    assert (RESTORE in mail["short"]) == (LOSSES in mail["short"])
    for days in (0, 7):
        fleet.run(days * DAY)
        fleet.run(0)
        report = fleet.last_report()
        only_item(report, "shop")
        _, item = only_item(report, "wiki")
        assert report.summary[0].items[0] == item
        assert RESTORE in as_text(report.summary, "", 40)
        assert "To repair: wiki." in report.lead
        assert [" ".join(item.lines).count(text) for text in (RESTORE, LOSSES)] == [1, 1]


def test_no_report_keeps_a_suspect_that_the_bisection_has_cleared(site: Site) -> None:
    fleet = make(site, scapegoat="libssl", has_saved_packages=True)
    (mail,) = night(site, fleet)
    assert ("Cause:      shop 2 (confirmed)" in mail["body"], status(fleet)) == (True, [])
    first = fleet.targets(fleet.runs()[-1].rollout_id)["shop"].orders["patch"]
    lines = fleet.database.read_now(lambda tx: main_lines(tx, order_store.find(tx, first)))
    assert [line for line in lines if line.startswith("Cause: ")] == ["Cause: shop 2 (confirmed)"]


class KeepsItsLoss(LosesByItself):
    is_back = False

    def _result(self, job: Job) -> ResultMetadata:
        found = super()._result(job)
        if found.outcome == "rollback_failed":
            return replace(found, report=replace(found.report, service_changes=[FAILED]))
        return replace(found, report=replace(found.report, boot_services=[SERVICE] if self.is_back else []))


class FailsAtRecheck(Fleet):
    def _result(self, job: Job) -> ResultMetadata:
        found = super()._result(job)
        report = found.report or PatchReport()
        if job.machine.name == "shop" and job.order.request_as(PatchSpec).is_recheck:
            self.guests["shop"].is_healthy = False
            watch = Watch(result="broken", reason=FAILED.text)
            return replace(found, report=replace(report, watch=watch, service_changes=[FAILED]))
        return replace(
            found, report=replace(report, watch=report.watch or (report.protection and Watch(result="healthy")))
        )


@pytest.mark.parametrize(("kind", "guilty"), [(KeepsItsLoss, "shop"), (FailsAtRecheck, ""), (FailsAtRecheck, "a")])
def test_later_reports_repeat_a_loss_while_it_lasts(site: Site, kind: type, guilty: str) -> None:
    fleet = kind(site.database, site.now, {"shop": ALL})
    fleet.publish(*ALL)
    fleet.guests["shop"].broken_by = {(guilty, 2)}
    fleet.schedule(recheck_minutes=15)
    night(site, fleet)
    for _week in range(2):
        fleet.run(7 * DAY)
        report = fleet.last_report()
        (item,) = report.summary[0].items
        assert (report.severity, report.summary[0].heading) == ("failure", ATTENTION)
        assert "To repair: shop." in report.lead
        assert FAILED.text in " ".join(item.lines)
        assert "--accept-failure" in item.advice
    fleet.is_back = fleet.guests["shop"].is_healthy = True
    fleet.run(7 * DAY)
    assert "To repair" not in fleet.last_report().lead


def test_tries_without_a_check_do_not_say_how_the_guest_runs(site: Site) -> None:
    fleet = make(site, kind=Unchecked)
    night(site, fleet)
    assert "Installed: 7 other updates" in fleet.morning_report()
    assert "Status: healthy" not in fleet.morning_report()


def test_a_guest_that_broke_after_its_tries_is_not_said_to_work(site: Site) -> None:
    fleet = make(site)
    *_, mail = night(site, fleet)
    assert mail["data"]["to_repair"] == []
    fleet.guests["shop"].has_snapshots = False
    fleet.publish("a", breaks=("shop",))
    fleet.order("shop")
    item = fleet.last_report().summary[0].items[0]
    assert item.status.startswith("needs repair; rolled back, then updated")
    assert item.advice.count("--accept-failure") == 1
    assert "Status: healthy" not in fleet.morning_report()


def test_the_data_of_a_report_names_a_broken_guest_whose_patch_has_succeeded(site: Site) -> None:
    fleet = make(site, has_snapshots=False)
    fleet.order("shop")
    site.add(rules=["digest"])
    fleet.start()
    fleet.run(1800)
    (mail,) = site.queued()
    assert (mail["data"]["problems"], mail["data"]["to_repair"]) == ([], ["shop"])
