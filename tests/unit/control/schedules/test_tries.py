"""A night with today's careful defaults finishes its work: in the morning only the guilty update is pending."""

from collections.abc import Callable
from dataclasses import replace
from datetime import datetime
from typing import Any

import pytest

from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.fleet import snapshot
from nanny_ops.control.fleet.store.snapshot_store import Filter
from nanny_ops.control.investigations import trigger
from nanny_ops.control.notifications import step_event
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.patching import prune, rollback
from nanny_ops.protocol import search_result
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.patch import ResultMetadata
from nanny_ops.protocol.patch_report import Intake, Watch
from nanny_ops.protocol.rollout import RolloutTarget
from nanny_ops.protocol.text.clock import SECOND, stamp
from tests.fakes.packaged_fleet import PackagedFleet
from tests.fakes.simulated_fleet import Job
from tests.support import careful
from tests.unit.control.cluster_site import PERSON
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
    ("traits", "left", "rollbacks"),
    [
        ({}, ["shop"], 1),
        ({"scapegoat": "libssl"}, ["shop"], 2),
        ({"names_suspects": False}, ["shop"], 3),
        ({"guilty": "b shop"}, ["b", "shop"], 3),
        ({"needs": {"a": "shop"}}, ["a", "shop"], 2),
        ({"needs": {"shop": "libssl"}, "scapegoat": "libssl"}, ["shop"], 2),
        ({"sources": {"a": "shop"}}, ["a", "shop"], 1),
        ({"scapegoat": "a", "restarted_by": "a"}, ["shop"], 2),
    ],
    ids=str,
)
def test_only_the_guilty_update_and_what_needs_it_is_left(
    make: Make, traits: dict[str, Any], left: list[str], rollbacks: int
) -> None:
    fleet = make(discards=100, **traits)
    target = night(fleet)
    search = target.verdict.search
    assert (fleet.pending(), len(fleet.guests["shop"].rollbacks)) == ({"shop": left}, rollbacks)
    assert (target.state, target.verdict.level, search.stop, held(target)["shop"]) == (
        "succeeded",
        "warning",
        "done",
        "guest",
    )
    assert (search.installed, search.discarded_seconds) == (len(ALL) - len(left), 100 * rollbacks)
    (reported,) = fleet.last_report().targets
    assert (reported.result, len(reported.security + reported.others)) == ("patched", search.installed)
    fleet.night()
    fleet.night()
    assert (fleet.pending(), len(fleet.guests["shop"].rollbacks)) == ({"shop": left}, rollbacks)


def test_fixes_go_first_no_try_is_mailed_and_the_way_back_to_the_evening_is_the_newest_snapshot(make: Make) -> None:
    fleet = make(names_suspects=False)
    search = night(fleet).verdict.search
    orders = fleet.database.read_now(lambda tx: [order_store.find(tx, one.order_id) for one in search.tries])
    assert {hold["name"] for hold in orders[1].request["held_back"]} == set(ALL) - set(FIXES)
    assert {order.request["protect"] for order in orders[1:]} == {"require-snapshot"}
    assert (
        fleet.database.read_now(lambda tx: [one for one in orders if not step_event.is_taken_up(tx, one)]) == orders[:1]
    )
    fleet.database.write_now(lambda tx: prune.sweep(tx, fleet.now))
    fleet.run(HOUR)
    assert sorted(fleet.guests["shop"].kept) == [search.snapshot]


@pytest.mark.safeguard
def test_the_last_snapshot_of_a_search_warns_of_its_part_and_expires_with_the_run(make: Make) -> None:
    fleet = make(names_suspects=False)
    fleet.check()
    rollout_id = fleet.start(**careful.schedule({}))
    fleet.run()
    search = fleet.targets(rollout_id)["shop"].verdict.search
    rows, _ = fleet.database.read_now(lambda tx: snapshot.page(tx, PERSON, Filter(), 20, 0, fleet.now))
    assert [row.name for row in rows if row.expires_at > stamp(fleet.now)] == [search.snapshot]
    warnings = fleet.database.read_now(
        lambda tx: {row.operation_id: rollback.preview(tx, PERSON, row.id, fleet.now).warnings for row in rows}
    )
    assert warnings[search.kept[0].order_id] == []
    assert f"'nanny-ops snapshot rollback {search.snapshot}'" in warnings[search.kept[-1].order_id][0]


def install_sanoid(fleet: PackagedFleet) -> None:
    shop = fleet.machines["shop"]
    fleet.report("shop", body={"rootfs": f"tank:subvol-{shop.vmid}-disk-0,size=4G"})
    setups = [{"name": "tank", "type": "zfspool"}]
    fleet.report(shop.node, body={"storage_setups": setups, "zfs_snapshot_series": {str(shop.vmid): ["autosnap_*"]}})


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("traits", "stop", "left"),
    [({"needs": {"a": "shop"}}, "done", ["a", "shop"]), ({"names_suspects": False}, "other_snapshots", ALL[2:])],
)
def test_beside_sanoid_a_guest_gets_no_try_that_is_likely_to_fail(
    make: Make, traits: dict[str, Any], stop: str, left: list[str]
) -> None:
    fleet = make(**traits)
    install_sanoid(fleet)
    search = night(fleet).verdict.search
    assert (search.stop, search.rollbacks, fleet.pending()) == (stop, 1, {"shop": left})


def test_a_search_spares_its_guest_once_the_node_has_reported_sanoid(make: Make) -> None:
    fleet = make(needs={"a": "shop"})
    night(fleet, max_rollbacks=1)
    install_sanoid(fleet)
    fleet.night()
    fleet.night()
    assert (len(fleet.guests["shop"].rollbacks), fleet.pending()) == (1, {"shop": ["a", "shop"]})


@pytest.mark.parametrize(("clone_loses", "rollbacks", "proof"), [("app.service", 1, "clone"), ("", 3, "guest")])
def test_the_guest_is_tried_only_if_clones_cannot_show_the_failure(
    make: Make, clone_loses: str, rollbacks: int, proof: str
) -> None:
    fleet = make(names_suspects=False, clone_loses=clone_loses)
    fleet.allow_rehearsals()
    assert held(night(fleet)) == {"shop": proof}
    assert (fleet.pending(), len(fleet.guests["shop"].rollbacks)) == ({"shop": ["shop"]}, rollbacks)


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
def test_after_a_failure_at_the_reboot_each_try_of_a_virtual_machine_is_rebooted(make: Make) -> None:
    fleet = make(guilty="", kind=BreaksAtBoot)
    fleet.report("shop", kind="qemu")
    target = night(fleet)
    assert (target.state, fleet.pending(), fleet.guests["shop"].is_healthy) == ("succeeded", {"shop": ["b"]}, True)
    assert len(fleet.begun("reboot")) == len(target.verdict.search.tries)
    assert "recheck" in target.orders


@pytest.mark.safeguard
def test_a_search_stops_at_its_limit_and_goes_on_in_the_next_window(make: Make) -> None:
    fleet = make("wiki", names_suspects=False)
    fleet.guests["wiki"].broken_by = {("shop", 2)}
    target = night(fleet, max_rollbacks=3)
    assert (target.verdict.search.stop, set(held(target).values())) == ("rollbacks", {"undecided"})
    assert (fleet.pending(), fleet.guests["wiki"].rollbacks) == (dict.fromkeys(fleet.guests, ALL[-3:]), [])
    fleet.night()
    fleet.night()
    assert fleet.pending() == {name: ["shop"] for name in fleet.guests}


@pytest.mark.safeguard
@pytest.mark.parametrize(("seconds", "patches"), [(1200, 1), (1400, 2)])
def test_a_try_begins_only_if_its_rollback_fits_the_window_too(make: Make, seconds: int, patches: int) -> None:
    fleet = make()
    fleet.check()
    fleet.start(**careful.schedule({"reboot": "never"}), until=stamp(fleet.now + seconds * SECOND))
    fleet.run()
    assert len(fleet.begun()) == patches


@pytest.mark.safeguard
def test_failed_tries_that_take_long_end_the_search_of_a_night(make: Make) -> None:
    fleet = make(names_suspects=False)
    fleet.check()
    fleet.machines["shop"].seconds = 1900
    search = night(fleet).verdict.search
    assert (search.stop, search.rollbacks, search.tries[-1].result) == ("downtime", 2, "passed")


@pytest.mark.safeguard
@pytest.mark.parametrize(("is_named", "stop", "left"), [(True, "done", ["shop"]), (False, "intake", ALL[2:])])
def test_a_guest_that_takes_mail_gets_its_fixes_and_no_try_that_is_likely_to_fail(
    make: Make, is_named: bool, stop: str, left: list[str]
) -> None:
    fleet = make(names_suspects=is_named, intake=[Intake(kind="mail", name="tcp/25")])
    search = night(fleet).verdict.search
    assert (search.stop, search.rollbacks, fleet.pending()) == (stop, 1, {"shop": left})


def test_result_says_whether_a_later_run_tests_the_candidates_of_a_guest_that_receives_mail(make: Make) -> None:
    fleet = make(names_suspects=False, intake=[Intake(kind="mail", name="tcp/25")])
    first = night(fleet).verdict.search
    fleet.run(7 * 24 * HOUR)
    second = fleet.targets(fleet.runs()[-1].rollout_id)["shop"].verdict.search
    assert (first.stop, second.stop) == ("intake", "intake")
    assert search_result.of(first).values("held") == [
        "a 2, b 2, c 2, d 2, e 2, shop 2, until the faulty update is found"
    ]
    assert search_result.of(second).values("held") == ["e 2, shop 2, until a newer version is available"]
    fleet.run(7 * 24 * HOUR)
    assert (len(fleet.guests["shop"].rollbacks), fleet.pending()) == (2, {"shop": ["e", "shop"]})


def test_after_a_loss_that_outlasts_the_rollback_all_is_installed_and_the_loss_is_reported(make: Make) -> None:
    class LosesByItself(PackagedFleet):
        def _result(self, job: Job) -> ResultMetadata:
            found = super()._result(job)
            if found.outcome != "rolled_back":
                return found
            self.guests["shop"].broken_by = set()
            report = replace(found.report, end=StepEnd.LOSS_STAYS, suspects=[])
            return replace(found, outcome="rollback_failed", report=report)

    fleet = make("wiki", kind=LosesByItself)
    target = night(fleet)
    assert (target.state, target.needs_repair, fleet.pending(), fleet.suspects()) == ("succeeded", False, {}, {})
    told = "so the updates are not the cause Failure: app.service has failed Installed: 8 updates, including 2 security"
    assert told in fleet.morning_report()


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
    fleet = make("wiki", "mail", scapegoat="libxml")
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
    night(fleet, max_rollbacks=1)
    assert fleet.begun() == ["shop", "wiki", "mail"]
