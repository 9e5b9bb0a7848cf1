"""Nights of a careful schedule in which the failure is not simply a package that breaks a service."""

from dataclasses import replace
from datetime import datetime
from functools import partial

import pytest

from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.failure_details import target_details
from nanny_ops.control.failures import failure_history
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.protocol.dependency import ClientResult, Connection
from nanny_ops.protocol.downgrade import RecentUpdate, ReplacedPackage
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.patch import ResultMetadata
from nanny_ops.protocol.patch_report import PatchReport, Suspect, Watch
from tests.fakes.packaged_fleet import FAILED, SERVICE, PackagedFleet
from tests.fakes.simulated_fleet import TEAM, Job
from tests.unit.control.schedules.site import DAY
from tests.unit.control.schedules.test_tries import ALL, night


class Fleet(PackagedFleet):
    """The guest shop is watched by its patches, and goes back by an ordered rollback."""

    def __init__(self, database: Database, now: datetime, *others: str) -> None:
        super().__init__(database, now, {"shop": ALL} | {name: [] for name in others})
        self.publish(*ALL)
        self.shop = self.guests["shop"]

    def finish(self, tx: Tx, job: Job) -> None:
        if job.kind == "apply" and job.machine.name == "shop":
            self.snapshot = dict(self.shop.has)
        elif job.kind == "rollback":
            self.shop.has, self.shop.is_healthy = self.snapshot, True
        super().finish(tx, job)

    def amended(self, _job: Job, report: PatchReport) -> PatchReport:
        return report

    def _result(self, job: Job) -> ResultMetadata:
        found = super()._result(job)
        report = found.report or PatchReport()
        if report.protection and not report.watch:
            report = replace(report, watch=Watch(result="healthy"))
        return replace(found, report=self.amended(job, report))


def test_after_a_pending_change_that_prevents_the_start_the_next_run_installs_all(
    database: Database, now: datetime
) -> None:
    class DoesNotStart(Fleet):
        def finish(self, tx: Tx, job: Job) -> None:
            end = ("target_stopped", "did_not_start") if job.machine.pending_changes else ("ok", "")
            job.machine.reboot_outcome, job.machine.reboot_end = end
            super().finish(tx, job)

    fleet = DoesNotStart(database, now)
    fleet.report("shop", kind="qemu")
    fleet.machines["shop"].pending_changes = ["cores: 64"]
    target = night(fleet, reboot="always")
    assert (target.outcome, fleet.suspects(), fleet.begun("rollback")) == ("rolled_back", {}, ["shop"])
    assert "cores: 64" in fleet.morning_report()
    fleet.run(7 * DAY)
    assert fleet.pending() == {}


def test_the_owner_of_a_port_is_downgraded_first_after_a_client_broke(database: Database, now: datetime) -> None:
    class BreaksClient(Fleet):
        def amended(self, job: Job, report: PatchReport) -> PatchReport:
            is_new = self.shop.has["shop"] == 2
            if job.machine.name == "shop":
                return replace(report, port_owners=[Suspect(name="shop", version="2", why="port")] if is_new else [])
            if job.order.request_as(PatchSpec).client:
                result = ClientResult(result="broken" if is_new else "healthy", reason="Its page gives 500.")
                return replace(report, as_client=result)
            return replace(report, connections=[Connection(address="192.0.2.9", port=5432)])

    fleet = BreaksClient(database, now, "wiki")
    fleet.report("shop", body={"addresses": ["192.0.2.9"], "net0": "bridge=vmbr0"})
    fleet.shop.has_saved_packages = True
    assert (night(fleet).state, fleet.begun("rollback"), fleet.pending()) == ("succeeded", [], {"shop": ["shop"]})
    assert "client wiki fails" in fleet.morning_report()


@pytest.mark.parametrize("left", [["shop"], ["b", "shop"]], ids=["boots", "fails at boot"])
def test_a_repaired_installation_gets_its_reboot(database: Database, now: datetime, left: list[str]) -> None:
    class NeedsReboot(Fleet):
        booted = 1

        def finish(self, tx: Tx, job: Job) -> None:
            super().finish(tx, job)
            if job.kind in {"reboot", "rollback"}:
                self.booted = self.shop.has["a"]

        def amended(self, _job: Job, report: PatchReport) -> PatchReport:
            return replace(report, reboot_required=self.booted != self.shop.has["a"])

    fleet = NeedsReboot(database, now)
    fleet.shop.stops_at, fleet.shop.has_saved_packages = {("shop", 2): False}, True
    fleet.shop.fails_at, fleet.shop.broken_by = "reboot", {(name, 2) for name in left if name == "b"}
    target = night(fleet)
    assert (target.state, fleet.booted, fleet.shop.is_healthy) == ("succeeded", 2, True)
    assert (fleet.pending(), sorted(fleet.suspects())) == ({"shop": left}, left)
    assert "waiting for a reboot" not in fleet.morning_report()
    assert ("recheck" in target.orders, fleet.last_report().targets[0].reason) == (True, "")


@pytest.mark.parametrize("is_accepted", [False, True])
def test_a_loss_that_stays_is_listed_until_it_ends(database: Database, now: datetime, is_accepted: bool) -> None:
    class LosesByItself(Fleet):
        is_back = False

        def _result(self, job: Job) -> ResultMetadata:
            found = super()._result(job)
            if found.outcome != "rolled_back":
                return replace(found, report=replace(found.report, boot_services=[SERVICE] if self.is_back else []))
            self.shop.broken_by = set()
            report = replace(found.report, end=StepEnd.LOSS_STAYS, suspects=[], service_changes=[FAILED])
            return replace(found, outcome="rollback_failed", report=report)

    fleet, listed = (
        LosesByItself(database, now),
        partial(target_details.at, team_id=TEAM, place=TargetId("c", "lxc:100")),
    )
    fleet.shop.broken_by = {("shop", 2)}
    night(fleet)
    fleet.publish("a")
    fleet.run(7 * DAY)
    today = database.read_now(listed)
    assert today.condition.state == "needs_repair"
    assert (FAILED.text in today.story.symptom, fleet.pending()) == (True, {})
    if is_accepted:
        database.write_now(lambda tx: failure_history.accept_failure(tx, TargetId("c", "lxc:100"), fleet.now))
    else:
        fleet.is_back = True
        fleet.order("shop")
    assert database.read_now(listed).condition.state == "works"


def test_a_rollback_that_fails_after_useless_downgrades_holds_the_suspect_and_offers_no_downgrade(
    database: Database, now: datetime
) -> None:
    class StaysLocked(Fleet):
        def _result(self, job: Job) -> ResultMetadata:
            found = super()._result(job)
            if found.outcome != "rolled_back":
                return found
            updates = [
                RecentUpdate(
                    source=name,
                    packages=[ReplacedPackage(name=name, old_version="1", version="2", from_distribution=True)],
                    patch_id="patch-1",
                    installed_at=self.now.isoformat(),
                )
                for name in ALL
            ]
            report = replace(
                found.report,
                end=StepEnd.ROLLBACK_FAILED,
                rolled_back=False,
                left_in="stopped",
                suspects=[Suspect(name="shop", version="2", why="unit")],
                downgraded=updates[3:],
                recent_updates=updates[:3],
            )
            return replace(found, outcome="rollback_failed", package_list=[], report=report)

    fleet = StaysLocked(database, now)
    fleet.shop.broken_by = {("shop", 2)}
    night(fleet)
    told = database.read_now(partial(target_details.at, team_id=TEAM, place=TargetId("c", "lxc:100")))
    assert told.condition.state == "needs_repair"
    assert "shop 2" in str(told.story.as_record().values("held"))
    assert told.offer.actions == []
