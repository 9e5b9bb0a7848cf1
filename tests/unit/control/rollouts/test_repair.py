"""A run repairs a guest by downgrades, whenever it finds the failure, and rolls back only as the last resort."""

from datetime import datetime
from random import Random
from typing import Any

import pytest

from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.failure_details import target_details
from nanny_ops.control.holds import unpin
from nanny_ops.control.notifications import step_event
from nanny_ops.control.orders import order_service
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.control.patching import kind as patch_kind
from nanny_ops.protocol.patch import PatchOperation
from nanny_ops.protocol.rollback import RollbackRequest
from nanny_ops.protocol.rollout import RolloutTarget
from nanny_ops.protocol.text.clock import SECOND, stamp
from tests.fakes.packaged_fleet import PackagedFleet
from tests.fakes.simulated_fleet import TEAM, Job
from tests.support import careful
from tests.unit.control.schedules.site import HOUR

ALL = ["libssl", "libxml", "a", "b", "c", "shop"]
MOMENTS = ["patch", "reboot", "recheck"]


def fleet_of(database: Database, now: datetime, *others: str, kind: type = PackagedFleet, **traits: Any) -> Any:
    """Return the canary shop and other guests, all of which version 2 of the package b breaks."""
    fleet = kind(database, now, {"shop": ALL} | dict.fromkeys(others, ALL[:-1]), shop="nanny-canary")
    fleet.publish(*ALL)
    for guest in fleet.guests.values():
        vars(guest).update({"has_saved_packages": True, "broken_by": {("b", 2)}} | traits)
    return fleet


def night(fleet: PackagedFleet, **fields: Any) -> RolloutTarget:
    fleet.schedule(**{"reboot": "always"} | fields)
    fleet.check()
    fleet.run(6 * HOUR)
    assert fleet.get(fleet.runs()[-1].rollout_id).state in {"completed", "aborted", "halted"}
    return fleet.targets(fleet.runs()[-1].rollout_id)["shop"]


def undos(fleet: PackagedFleet) -> list[Job]:
    return [job for job in fleet.jobs if job.order.request.get("undo")]


def state(fleet: PackagedFleet, name: str = "shop") -> str:
    stories = fleet.database.read_now(lambda tx: target_details.of_team(tx, TEAM)).values()
    return next((one.condition.state for one in stories if one.name == name), "works")


@pytest.mark.safeguard
@pytest.mark.parametrize("traits", [{}, {"names_suspects": False}, {"scapegoat": "libssl"}], ids=str)
@pytest.mark.parametrize("moment", MOMENTS)
def test_only_the_faulty_update_stays_out_and_nothing_is_rolled_back(
    database: Database, now: datetime, moment: str, traits: dict[str, Any]
) -> None:
    fleet = fleet_of(database, now, fails_at=moment, **traits)
    target, shop = night(fleet), fleet.guests["shop"]
    assert (fleet.pending(), shop.rollbacks, shop.is_healthy) == ({"shop": ["b"]}, [], True)
    assert (target.state, target.verdict.level, state(fleet)) == ("succeeded", "warning", "works")
    assert [reason.code for reason in target.verdict.reasons] == ["downgraded"]
    assert (len(undos(fleet)), "bisection" in target.orders) == (int(moment != "patch"), bool(traits))
    assert list(fleet.suspects()) == ["b"]


def test_a_downgraded_version_is_held_until_a_newer_one_comes(database: Database, now: datetime) -> None:
    fleet = fleet_of(database, now, fails_at="reboot", has_snapshots=False)
    fleet.schedule(reboot="always")
    assert "app.service has failed" in fleet.night()
    fleet.night()
    assert (fleet.pending(), len(undos(fleet))) == ({"shop": ["b"]}, 1)
    fleet.publish("b")
    fleet.night()
    assert fleet.pending() == {}


@pytest.mark.safeguard
@pytest.mark.parametrize("moment", MOMENTS[:2])
@pytest.mark.parametrize("rings", [{}, {"rings": [{"concurrency": 1}]}], ids=["canary", "one ring"])
def test_the_others_skip_only_the_faulty_update(
    database: Database, now: datetime, moment: str, rings: dict[str, Any]
) -> None:
    fleet = fleet_of(database, now, "wiki", "www", fails_at=moment, names_suspects=False)
    night(fleet, **rings)
    assert fleet.pending() == {name: ["b"] for name in fleet.guests}
    assert [name for name, guest in fleet.guests.items() if guest.restorable] == ["shop"]


@pytest.mark.parametrize("harmless", ["y", "libssl"], ids=["no candidate", "a candidate that has passed"])
def test_a_patch_waits_while_a_search_suspects_its_updates(database: Database, now: datetime, harmless: str) -> None:
    packages = {"shop": ALL, "slow": ["x"], "wiki": ALL[:-1], "www": [harmless]}
    fleet = PackagedFleet(database, now, packages)
    fleet.publish(*dict.fromkeys([*ALL, "x", harmless]))
    for guest in fleet.guests.values():
        vars(guest).update(has_saved_packages=True, broken_by={("b", 2)}, names_suspects=False)
    fleet.machines["slow"].seconds = 90
    night(fleet, reboot="never", rings=[{"concurrency": 2}])
    assert [name for name in fleet.begun() if name != "shop"] == ["slow", "www", "wiki"]
    assert (fleet.pending(), fleet.guests["wiki"].restorable) == ({"shop": ["b"], "wiki": ["b"]}, {})


def test_the_recheck_repairs_the_guests_of_all_rings(database: Database, now: datetime) -> None:
    fleet = fleet_of(database, now, "wiki", fails_at="recheck")
    night(fleet)
    targets = fleet.targets(fleet.runs()[-1].rollout_id).values()
    assert {(one.ring, one.state, one.verdict.level) for one in targets} == {
        (0, "succeeded", "warning"),
        (1, "succeeded", "warning"),
    }
    assert fleet.pending() == {"shop": ["b"], "wiki": ["b"]}
    checks = fleet.database.read_now(
        lambda tx: order_store.get_many(tx, [one.orders["undone_check"] for one in targets])
    )
    assert (
        fleet.database.read_now(lambda tx: [step_event.leads_to_rollback(tx, one) for one in checks.values()])
        == [True] * 2
    )


@pytest.mark.safeguard
@pytest.mark.parametrize("moment", MOMENTS)
def test_the_rollback_follows_only_if_no_downgrade_helps(database: Database, now: datetime, moment: str) -> None:
    fleet = fleet_of(database, now, fails_at=moment, has_saved_packages=False, irreversible={"c"}, names_suspects=True)
    night(fleet)
    shop, kinds = fleet.guests["shop"], ["undo" if job in undos(fleet) else job.kind for job in fleet.jobs]
    assert (len(shop.rollbacks), shop.is_healthy, state(fleet)) == (1, True, "works")
    assert [kind for kind in kinds if kind in {"undo", "rollback"}] == (
        [] if moment == "patch" else ["undo", "rollback"]
    )
    assert fleet.pending() == {"shop": ALL if moment == "recheck" else ["b", "c"]}
    fleet.run(7 * 24 * HOUR)
    assert (fleet.pending(), len(shop.rollbacks)) == ({"shop": ["b"]}, 1)


@pytest.mark.safeguard
@pytest.mark.parametrize("moment", MOMENTS)
def test_a_second_faulty_update_after_the_rollback_is_downgraded(
    database: Database, now: datetime, moment: str
) -> None:
    fleet = fleet_of(database, now, fails_at=moment, irreversible={"b"}, broken_by={("b", 2), ("c", 2)})
    night(fleet)
    fleet.run(7 * 24 * HOUR)
    shop = fleet.guests["shop"]
    assert (fleet.pending(), len(shop.rollbacks), shop.is_healthy) == ({"shop": ["b", "c"]}, 1, True)


@pytest.mark.safeguard
@pytest.mark.parametrize("moment", MOMENTS[:2])
def test_no_run_rolls_a_guest_back_twice(database: Database, now: datetime, moment: str) -> None:
    fleet = fleet_of(database, now, fails_at=moment, irreversible={"b"}, broken_by={("b", 2), ("c", 2)})
    install = fleet._install

    def lose_saved_package(job: Job, guest: Any, *rest: Any) -> Any:
        guest.irreversible |= {"c"} if guest.rollbacks else set()
        return install(job, guest, *rest)

    fleet._install = lose_saved_package
    target = night(fleet)
    assert (target.state, len(fleet.guests["shop"].rollbacks), state(fleet)) == ("failed", 1, "needs_repair")


@pytest.mark.safeguard
@pytest.mark.parametrize("moment", MOMENTS[1:])
@pytest.mark.parametrize(
    ("traits", "policy", "tasks"),
    [({"has_snapshots": False, "irreversible": {"b"}}, {}, 1), ({}, {"rollback": "never"}, 0)],
    ids=["no remedy", "switched off"],
)
def test_a_guest_without_a_remedy_is_left_to_the_admin(
    database: Database, now: datetime, moment: str, traits: dict[str, Any], policy: dict[str, Any], tasks: int
) -> None:
    fleet = fleet_of(database, now, fails_at=moment, **traits)
    target = night(fleet, policy=policy)
    assert (target.state, target.needs_repair, len(undos(fleet)), fleet.begun("rollback")) == (
        "failed",
        True,
        tasks,
        [],
    )
    assert "app.service has failed" in fleet.morning_report()
    for job in undos(fleet):  # its failure is sent at once
        assert not fleet.database.read_now(lambda tx, job=job: step_event.leads_to_rollback(tx, job.order))


def test_a_guest_that_has_recovered_by_itself_keeps_its_updates(database: Database, now: datetime) -> None:
    class Recovers(PackagedFleet):
        def begin(self, tx: Tx, job: Job) -> None:
            if job.order.request.get("undo"):
                vars(self.guests["shop"]).update(is_healthy=True, broken_by=set())
            super().begin(tx, job)

    fleet = fleet_of(database, now, kind=Recovers, fails_at="reboot")
    target = night(fleet)
    assert (target.state, target.verdict.level, fleet.pending(), fleet.suspects()) == ("succeeded", "success", {}, {})


@pytest.mark.safeguard
def test_the_search_ends_with_the_window_and_leaves_a_working_guest(database: Database, now: datetime) -> None:
    fleet = fleet_of(database, now, names_suspects=False)
    fleet.check()
    fleet.machines["shop"].seconds = 300
    end = fleet.now + 900 * SECOND
    rollout_id = fleet.start(**careful.schedule({"reboot": "never"}), until=stamp(end))
    fleet.run()
    target = fleet.targets(rollout_id)["shop"]
    search = database.read_now(lambda tx: order_store.find(tx, target.orders["bisection"]))
    assert (search.outcome, target.state, fleet.guests["shop"].is_healthy) == ("cancelled", "succeeded", True)
    assert sum(job.kind == "apply" and job.start > end for job in fleet.jobs) <= 1  # the return to a working state


def test_a_patch_by_hand_ends_after_its_search(database: Database, now: datetime) -> None:
    fleet = fleet_of(database, now, names_suspects=False)
    fleet.check()
    rollout_id = fleet.start(by_hand=True, **careful.schedule({"reboot": "never"}))
    fleet.run(120)
    assert (fleet.get(rollout_id).state, fleet.targets(rollout_id)["shop"].state) == ("running", "running")
    assert "harmless updates are being reinstalled" in fleet.targets(rollout_id)["shop"].reason
    fleet.run()
    assert (fleet.get(rollout_id).state, fleet.pending()) == ("completed", {"shop": ["b"]})

    def shown(tx: Tx) -> PatchOperation:
        return patch_kind.KIND.to_detail(tx, order_store.find(tx, patch_id), fleet.now)

    patch_id = fleet.targets(rollout_id)["shop"].orders["patch"]
    patch = database.read_now(shown)
    assert {one.name for one in patch.package_list} == set(ALL) - {"b"}
    assert ([one.name for one in patch.report.left], patch.package_count) == (["b"], len(ALL) - 1)


@pytest.mark.parametrize("seed", range(6))
def test_any_failure_ends_with_a_working_guest_after_at_most_one_rollback(
    database: Database, now: datetime, seed: int
) -> None:
    dice = Random(seed)
    faulty = dice.sample(ALL, dice.randint(1, 2))
    fleet = fleet_of(
        database,
        now,
        fails_at=dice.choice(MOMENTS),
        broken_by={(name, 2) for name in faulty},
        irreversible=set(dice.sample(ALL, dice.randint(0, 3))),
        names_suspects=dice.random() < 0.5,
    )
    night(fleet)
    shop = fleet.guests["shop"]
    assert (shop.is_healthy, shop.bad, state(fleet)) == (True, [], "works")
    assert len(shop.rollbacks) == bool(shop.irreversible.intersection(faulty))


@pytest.mark.safeguard
@pytest.mark.parametrize("traits", [{}, {"names_suspects": False}], ids=["downgrade", "search"])
@pytest.mark.parametrize("moment", MOMENTS)
@pytest.mark.parametrize("is_ordered", [True, False], ids=["ordered", "in Proxmox VE"])
def test_after_a_rollback_of_a_repaired_patch_only_the_faulty_update_is_held_and_pinned(
    database: Database, now: datetime, is_ordered: bool, moment: str, traits: dict[str, Any]
) -> None:
    fleet = fleet_of(database, now, fails_at=moment, **traits)
    target, shop = night(fleet), fleet.guests["shop"]
    shop.lost_pins, shop.pins = shop.pins, []
    if is_ordered:
        report = database.read_now(lambda tx: patch_store.read_report(tx, target.orders["patch"]))
        machine = fleet.machines["shop"]
        request = RollbackRequest(agent_id=machine.node, vmid=machine.vmid, snapshot=report.snapshot_name())
        fleet.call(order_service.place, "rollback", request, "")
        fleet.run(600)
    shop.has, shop.recent, shop.restorable = dict.fromkeys(ALL, 1), {}, {}
    fleet.check()
    fleet.run(0)
    database.write_now(lambda tx: unpin.sweep(tx, fleet.now))
    fleet.run(600)
    assert (fleet.history("shop").held, shop.pins) == ([("b", "2")], ["b=2"])
    fleet.night()
    assert (fleet.pending(), shop.is_healthy) == ({"shop": ["b"]}, True)
