"""A night with today's careful defaults finishes its work: in the morning only the guilty update is pending."""

from collections.abc import Callable
from dataclasses import replace
from datetime import datetime
from typing import Any

import pytest

from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.investigations import trigger
from nanny_ops.control.notifications import step_event
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.snapshots import prune
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.patch import ResultMetadata
from nanny_ops.protocol.patch_report import Watch
from nanny_ops.protocol.rollout import RolloutTarget
from nanny_ops.protocol.text.clock import SECOND, stamp
from tests.fakes.packaged_fleet import FAILED, PackagedFleet
from tests.fakes.simulated_fleet import Job
from tests.support import careful
from tests.unit.control.schedules.site import HOUR

FIXES = ["libssl", "libxml"]
ALL = [*FIXES, "a", "b", "c", "d", "e", "shop"]
Make = Callable[..., PackagedFleet]


@pytest.fixture
def make(database: Database, now: datetime) -> Make:
    def made(*others: str, guilty: str = "shop", kind: type = PackagedFleet, **traits: Any) -> PackagedFleet:
        fleet = kind(database, now, {"shop": ALL} | dict.fromkeys(others, ALL[1:]))
        fleet.publish(*ALL)
        vars(fleet.guests["shop"]).update(traits, broken_by={(name, 2) for name in guilty.split()})
        return fleet

    return made


def night(fleet: PackagedFleet, **fields: Any) -> RolloutTarget:
    """Play the first night, and return the guest shop in the morning."""
    fleet.schedule(**fields)
    fleet.check()
    fleet.run(6 * HOUR)
    return fleet.targets(fleet.runs()[-1].rollout_id)["shop"]


def held(target: RolloutTarget) -> dict[str, str]:
    return {one.name: one.proof for one in target.verdict.search.held}


@pytest.mark.parametrize(
    ("traits", "left"),
    [
        ({}, ["shop"]),
        ({"scapegoat": "libssl"}, ["libssl", "shop"]),
        ({"names_suspects": False}, ["shop"]),
        ({"guilty": "b shop"}, ["b", "shop"]),
        ({"needs": {"a": "shop"}}, ["a", "shop"]),
        ({"sources": {"a": "shop"}}, ["a", "shop"]),
    ],
    ids=str,
)
def test_after_a_rollback_the_same_run_installs_the_unsuspected_updates_that_a_downgrade_could_undo(
    make: Make, traits: dict[str, Any], left: list[str]
) -> None:
    fleet = make(discards=100, **traits)
    target = night(fleet)
    search = target.verdict.search
    assert (fleet.pending(), len(fleet.guests["shop"].rollbacks)) == ({"shop": left}, 1)
    assert (target.state, target.verdict.level) == ("succeeded", "warning")
    assert (search.installed, search.discarded_seconds) == (len(ALL) - len(left), 100)
    (reported,) = fleet.last_report().targets
    assert (reported.result, len(reported.security + reported.others)) == ("patched", search.installed)
    assert "Held by an admin" not in fleet.morning_report()
    fleet.night()
    fleet.night()
    assert fleet.pending() == {"shop": left}


def test_the_second_patch_is_not_mailed_and_its_snapshot_is_the_way_back_to_the_evening(make: Make) -> None:
    fleet = make()
    search = night(fleet).verdict.search
    first, second = fleet.database.read_now(lambda tx: [order_store.find(tx, one.order_id) for one in search.tries])
    assert [hold["name"] for hold in second.request["held_back"]] == ["shop"]
    assert (second.request["protect"], second.request["was_rolled_back"]) == ("require-snapshot", True)
    assert fleet.database.read_now(lambda tx: [step_event.is_taken_up(tx, one) for one in (first, second)]) == [
        False,
        True,
    ]
    fleet.database.write_now(lambda tx: prune.sweep(tx, fleet.now))
    fleet.run(HOUR)
    assert sorted(fleet.guests["shop"].kept) == ["nanny-2-100", search.snapshot]  # it was rolled back to the first


class BreaksAtBoot(PackagedFleet):
    """A guest with the new package b fails at its next boot, and only the package a asks for a reboot."""

    def finish(self, tx: Tx, job: Job) -> None:
        guest = self.guests["shop"]
        if job.kind == "apply":
            self.snapshot = dict(guest.has)
        elif job.kind == "rollback":
            guest.has = self.snapshot
        if job.kind in {"reboot", "rollback"}:
            guest.is_healthy = guest.has["b"] == 1
        super().finish(tx, job)

    def _result(self, job: Job) -> ResultMetadata:
        found = super()._result(job)
        if job.kind != "apply":
            return found
        needs_reboot = any(change.name == "a" for change in found.package_list)
        return replace(found, report=replace(found.report, watch=Watch(result="healthy"), reboot_required=needs_reboot))


@pytest.mark.safeguard
def test_after_a_failure_at_the_reboot_the_next_patch_of_a_virtual_machine_is_rebooted(make: Make) -> None:
    fleet = make(guilty="", kind=BreaksAtBoot).without_downgrades()
    fleet.report("shop", kind="qemu")
    assert (night(fleet).outcome, len(fleet.begun("reboot"))) == ("rolled_back", 1)
    fleet.run(7 * 24 * HOUR)
    assert (len(fleet.begun("reboot")), fleet.guests["shop"].has["a"], fleet.guests["shop"].is_healthy) == (2, 1, True)


@pytest.mark.safeguard
@pytest.mark.parametrize(("seconds", "patches"), [(1200, 1), (1400, 2)])
def test_a_try_begins_only_if_its_rollback_fits_the_window_too(make: Make, seconds: int, patches: int) -> None:
    fleet = make()
    fleet.check()
    fleet.start(**careful.schedule({"reboot": "never"}), until=stamp(fleet.now + seconds * SECOND))
    fleet.run()
    assert len(fleet.begun()) == patches


def test_after_a_loss_that_outlasts_the_rollback_the_updates_are_installed_and_the_loss_is_reported(make: Make) -> None:
    class LosesByItself(PackagedFleet):
        def _result(self, job: Job) -> ResultMetadata:
            found = super()._result(job)
            if found.outcome != "rolled_back":
                return found
            self.guests["shop"].broken_by = set()
            report = replace(found.report, end=StepEnd.LOSS_STAYS, suspects=[], service_changes=[FAILED])
            return replace(found, outcome="rollback_failed", report=report)

    fleet = make("wiki", kind=LosesByItself)
    target = night(fleet)
    assert (target.state, fleet.suspects()) == ("succeeded", {})
    assert fleet.pending() == {"shop": ["shop"]}, "no downgrade could undo that update"
    assert all(text in fleet.morning_report() for text in ("so the updates are not the cause", "Installed: 7 updates"))


@pytest.mark.parametrize(("outcome", "investigations"), [("unhealthy", 1), ("rollback_failed", 0)])
def test_a_broken_guest_is_not_investigated_after_a_failed_rollback(
    make: Make, outcome: str, investigations: int
) -> None:
    class StaysBroken(PackagedFleet):
        def _result(self, job: Job) -> ResultMetadata:
            found = super()._result(job)
            if found.outcome != "rolled_back":
                return found
            return replace(found, outcome=outcome, report=replace(found.report, end="", rolled_back=False))

    fleet = make(kind=StaysBroken)
    evening = fleet.now
    night(fleet)
    assert len(fleet.database.read_now(lambda tx: list(trigger.after_patches(tx, evening)))) == investigations


@pytest.mark.parametrize("has_snapshots", [True, False])
def test_a_guest_that_breaks_at_its_reboot_is_investigated_only_without_a_rollback(
    make: Make, has_snapshots: bool
) -> None:
    due: list[trigger.Trigger] = []

    class Investigated(BreaksAtBoot):
        def control(self, tx: Tx) -> datetime:
            due.extend(trigger.after_patches(tx, self.now))  # the rollout has yet to see the last result
            following = super().control(tx)
            due.extend(trigger.after_patches(tx, self.now))
            return following

    fleet = make(guilty="", kind=Investigated, has_snapshots=has_snapshots)
    night(fleet)
    assert (bool(fleet.begun("rollback")), bool(due)) == (has_snapshots, not has_snapshots)


def test_a_canary_whose_installation_was_repaired_keeps_no_guest_from_its_updates(make: Make) -> None:
    fleet = make("wiki", guilty="", stops_at={("shop", 2): False})
    target = night(fleet)
    assert (target.state, held(target), target.verdict.search.installed) == ("succeeded", {"shop": "installation"}, 7)
    assert fleet.pending() == {"shop": ["shop"]}


@pytest.mark.safeguard
@pytest.mark.parametrize("rings", [{}, {"rings": [{"concurrency": 1}]}], ids=["canary", "one ring"])
def test_the_others_get_the_innocent_suspect_and_not_the_guilty_version(make: Make, rings: dict[str, Any]) -> None:
    fleet = make("wiki", "mail", scapegoat="libxml", has_saved_packages=True)
    night(fleet, **rings)
    assert fleet.pending() == {name: ["shop"] for name in fleet.guests}


@pytest.mark.safeguard
def test_a_version_that_only_the_canary_bears_breaks_three_guests_at_most(make: Make) -> None:
    fleet = make(*"uvwxy", guilty="")
    fleet.publish("shop", breaks=tuple("uvwxy"))
    night(fleet, rings=[{"canary": True}, {"concurrency": 1}])
    assert sum(len(guest.rollbacks) for guest in fleet.guests.values()) == 3
    assert fleet.pending() == {name: ["shop"] for name in "uvwxy"}


@pytest.mark.safeguard
@pytest.mark.parametrize(("broken", "begun"), [(3, 8), (8, 4)])
def test_guests_whose_only_update_is_guilty_halt_a_run_only_if_they_are_many(
    database: Database, now: datetime, broken: int, begun: int
) -> None:
    names = ["shop", *"tuvwxyz"]
    fleet = PackagedFleet(database, now, {name: [name] for name in names})
    for name in names:
        fleet.publish(name, breaks=(name,) if name in names[:broken] else ())
    assert night(fleet).outcome == "rolled_back"
    assert (len(fleet.begun()), fleet.runs()[0].result == "halted") == (begun, broken == len(names))


def test_one_rollback_within_the_budget_does_not_keep_the_guests_in_doubt_waiting(make: Make) -> None:
    fleet = make("wiki", "mail", guilty="")
    fleet.guests["wiki"].broken_by = {("a", 2)}
    fleet.guests["mail"].has_dead_repository = True
    night(fleet.without_downgrades())
    assert fleet.begun() == ["shop", "wiki", "mail"]
