"""Where a node allows rehearsals, clones prove the suspect, and the guest gets its other updates in the same night."""

from dataclasses import replace
from datetime import datetime
from functools import partial
from itertools import combinations
from types import SimpleNamespace
from typing import Any, cast

import pytest
from sqlalchemy import select

from nanny_ops.control.db.database import Database
from nanny_ops.control.db.tables import core as core_tables
from nanny_ops.control.notifications import rule
from nanny_ops.control.notifications.store import Target
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.patching import kind as patch_kind
from nanny_ops.control.schedules import hold_list
from nanny_ops.protocol.patch import ResultMetadata
from nanny_ops.protocol.patch_report import PatchReport, ServiceChange, Watch
from nanny_ops.protocol.rollout import RolloutAction
from nanny_ops.protocol.text.clock import SECOND, stamp
from tests.fakes.packaged_fleet import SERVICE, PackagedFleet
from tests.fakes.simulated_fleet import TEAM, Job
from tests.support import careful
from tests.unit.control.schedules.site import HOUR

INNOCENT = [f"pkg{number:02}" for number in range(20)]
ALL = [*INNOCENT, "shop"]


def broken_by_shop(database: Database, now: datetime, *others: str, **traits: Any) -> PackagedFleet:
    """Return a fleet in which the update of the package shop breaks the guest shop, which has the most updates."""
    fleet = PackagedFleet(database, now, {"shop": ALL} | dict.fromkeys(others, ALL[10:]))
    vars(fleet.guests["shop"]).update(traits)
    fleet.allow_rehearsals()
    fleet.publish(*INNOCENT)
    fleet.publish("shop", breaks=("shop",))
    return fleet


def start(fleet: PackagedFleet, **fields: Any) -> str:
    fleet.check()
    return fleet.start(**careful.terms({"after_failure": "continue"} | fields))


def holds(fleet: PackagedFleet) -> dict[str, str]:
    found, _ = fleet.database.read_now(
        lambda tx: hold_list.page(tx, [TEAM], 50, 0, fleet.now, ended=False, suspects=True, prefix="")
    )
    return {hold.package: hold.reason for hold in found}


def advice(fleet: PackagedFleet, job: Job) -> str:
    """Return the advice that 'patch show' prints."""
    shown = fleet.database.read_now(
        lambda tx: patch_kind.KIND.to_detail(tx, order_store.find(tx, job.order.id) or job.order, fleet.now)
    )
    return " ".join(shown.advice)


def patches(fleet: PackagedFleet) -> list[Job]:
    return [job for job in fleet.jobs if job.kind == "apply"]


@pytest.mark.parametrize(
    ("traits", "clones"), [({}, 2), ({"scapegoat": "pkg03"}, 4), ({"names_suspects": False}, 9)], ids=str
)
def test_the_only_guest_gets_all_but_the_guilty_package_in_the_same_night(
    database: Database, now: datetime, traits: dict[str, Any], clones: int
) -> None:
    fleet = broken_by_shop(database, now, **traits)
    fleet.schedule()
    fleet.night()
    shop = fleet.guests["shop"]
    assert (fleet.pending(), len(shop.rollbacks), len(shop.tries)) == ({"shop": ["shop"]}, 1, clones)
    assert holds(fleet) == {"shop": "shop 2 broke shop (confirmed on a clone)."}
    assert all("Cause: shop 2 (confirmed on a clone)" in advice(fleet, job) for job in patches(fleet))
    assert "Cause: shop 2 (confirmed on a clone)" in fleet.night()
    assert (len(shop.rollbacks), len(shop.tries)) == (1, clones)
    fleet.publish("shop")
    assert "confirmed" not in fleet.night()
    assert (fleet.pending(), shop.kept) == ({}, set())


def test_the_report_has_one_entry_with_the_rollback_the_proof_and_the_other_updates(
    database: Database, now: datetime
) -> None:
    fleet = broken_by_shop(database, now, scapegoat="pkg03", discards=95)
    fleet.schedule()
    fleet.check()
    fleet.run(6 * HOUR)
    report = fleet.last_report()
    (entry,) = [item for section in report.summary for item in section.items if item.name == "shop"]
    assert (report.title, report.severity) == ('Patch run "web": 1 guest rolled back, then updated', "warning")
    assert entry.lines == [
        "Status: healthy",
        "Failure: before the rollback: app.service has failed",
        "Cause: shop 2 (confirmed on a clone)",
        "Data loss: changes made from 2026-01-31 03:00:00 to 03:01:35 UTC were discarded",
        "Installed: 20 other updates",
        "Held: shop 2, until a newer version is available",
    ]
    events = select(core_tables.events.c.payload).where(core_tables.events.c.kind == "patch.ended")
    ended = [row[0]["record"] for row in database.read_now(lambda tx: tx.connection.execute(events).all())]
    tries = [record for record in ended if "clone_only" in record["detail"]]
    assert len(tries) == len(fleet.guests["shop"].tries)
    receiver = cast("Target", SimpleNamespace(events=[], rules=["all"]))
    assert [
        record for record in ended if not database.read_now(partial(rule.wants, target=receiver, record=record))
    ] == tries


def test_the_other_guests_follow_the_canary_and_get_its_innocent_suspect_but_not_the_guilty_one(
    database: Database, now: datetime
) -> None:
    fleet = broken_by_shop(database, now, "wiki", "mail", scapegoat="pkg13")
    fleet.schedule()
    assert "held on wiki, mail Cause: this update broke shop (confirmed on a clone)" in fleet.night()
    assert fleet.begun() == ["shop", "shop", "wiki", "mail"]
    assert fleet.pending() == {name: ["shop"] for name in fleet.guests}


def test_a_schedule_that_rehearses_finds_the_cause_without_any_rollback(database: Database, now: datetime) -> None:
    fleet = broken_by_shop(database, now, scapegoat="pkg03")
    fleet.schedule(policy={"rehearse": True})
    text = fleet.night()
    assert "on the clone: app.service has failed" in text
    assert (fleet.pending(), fleet.guests["shop"].rollbacks) == ({"shop": ["shop"]}, [])
    assert holds(fleet) == {"shop": "shop 2 broke a clone of shop, which has no network."}
    for said in (text, *(advice(fleet, job) for job in patches(fleet)), fleet.night()):
        assert "shop 2 (broke a clone, which has no network)" in said
        assert "confirmed" not in said


@pytest.mark.parametrize("newer", [[], ["pkg01"]], ids=["alone", "with a newer update"])
@pytest.mark.parametrize(("has_clones", "proof"), [(True, "confirmed on a clone"), (False, "confirmed")])
def test_a_proof_outlasts_a_failed_rehearsal_of_the_same_version(
    database: Database, now: datetime, has_clones: bool, proof: str, newer: list[str]
) -> None:
    fleet = broken_by_shop(database, now, has_clones=has_clones)
    fleet.schedule(searches=True)
    fleet.night()
    proven = {"shop": f"shop 2 broke shop ({proof})."}
    assert holds(fleet) == proven
    harm = fleet.history("shop").harm

    fleet.publish(*newer)
    fleet.check()
    fleet.order("shop", rehearse=True, include_held=["shop"])
    assert patches(fleet)[-1].order.id == fleet.history("shop").order_id
    assert fleet.history("shop").has_failed
    assert holds(fleet) == proven
    assert fleet.history("shop").harm == harm
    assert "has no network" not in fleet.night()
    assert fleet.pending() == {"shop": ["shop"]}


@pytest.mark.parametrize(
    ("needs", "also_bad", "guilty", "left"),
    [
        ({"pkg04": "shop", "pkg19": "pkg04"}, [], ["shop"], ["pkg04", "pkg19", "shop"]),
        ({"shop": "pkg04"}, [], ["shop"], ["shop"]),
        ({"shop": "pkg19", "pkg19": "shop"}, [], ["pkg19", "shop"], ["pkg19", "shop"]),
        ({}, ["pkg02"], ["pkg02", "shop"], ["pkg02", "shop"]),
    ],
    ids=["needed by others", "needs another", "one source", "two causes"],
)
def test_the_proof_goes_by_what_the_clones_have_installed(
    database: Database, now: datetime, needs: dict[str, str], also_bad: list[str], guilty: list[str], left: list[str]
) -> None:
    fleet = broken_by_shop(database, now, needs=needs)
    fleet.guests["shop"].broken_by |= {(name, 2) for name in also_bad}
    fleet.schedule()
    fleet.night()
    assert (fleet.pending(), len(fleet.guests["shop"].rollbacks)) == ({"shop": left}, 1)
    expected = {name: f"{name} 2 broke shop (confirmed on a clone)." for name in guilty}
    if needs.get("shop") in guilty:  # no try can tell the two apart
        expected = {
            name: f"{name} 2 can only be installed together with {needs[name]}, and one of these updates broke shop."
            for name in guilty
        }
    assert holds(fleet) == expected


@pytest.mark.parametrize(
    ("traits", "clones", "why"),
    [
        ({"clone_loses": ""}, 1, "a clone with all its updates stayed healthy"),
        ({"clone_loses": "other.service"}, 1, "a clone failed in another way: other.service has failed"),
        ({"clone_lacks": SERVICE}, 1, "a clone proves nothing about app.service"),
        ({"has_clones": False}, 0, "it is privileged"),
    ],
)
def test_without_a_clone_that_fails_alike_the_next_night_holds_the_suspect_back(
    database: Database, now: datetime, traits: dict[str, Any], clones: int, why: str
) -> None:
    fleet = broken_by_shop(database, now, **traits)
    fleet.schedule()
    text, shop = fleet.night(), fleet.guests["shop"]
    assert (fleet.begun(), len(shop.tries), fleet.pending()) == (["shop"], clones, {"shop": ALL})
    for words in (": 1 guest rolled back", "Cause: shop 2 (suspected)", f"search on clones ended early: {why}"):
        assert words in text
    assert holds(fleet) == {"shop": "shop 2 is suspected of having broken shop."}
    assert "confirmed" not in text + fleet.night()
    assert (fleet.pending(), len(shop.rollbacks)) == ({"shop": ["shop"]}, 1)


@pytest.mark.safeguard
@pytest.mark.parametrize("obstacle", ["vm", "policy", "wait"])
def test_no_try_is_sent_where_it_is_not_possible_or_not_allowed(
    database: Database, now: datetime, obstacle: str
) -> None:
    fleet = broken_by_shop(database, now)
    if obstacle == "vm":
        fleet.report("shop", kind="qemu")
    elif obstacle == "policy":
        fleet.allow_rehearsals(is_allowed=False)
    rollout = start(fleet, **({"after_failure": "wait"} if obstacle == "wait" else {}))
    fleet.run()
    assert [job for job in fleet.jobs if job.order.request.get("clone_only")] == []
    assert fleet.targets(rollout)["shop"].outcome == "rolled_back"


@pytest.mark.parametrize("action", ["pause", "abort", "skip-ring", None])
def test_a_stop_or_the_end_of_the_window_leaves_the_narrowed_search_to_the_next_run(
    database: Database, now: datetime, action: RolloutAction | None
) -> None:
    fleet = broken_by_shop(database, now, scapegoat="pkg03")
    # The check takes 1800 seconds, the patch 60 and a try 30; a try needs 600 left.
    until = {} if action else {"until": stamp(now + (1800 + 705) * SECOND)}
    rollout, shop = start(fleet, reboot="never", **until), fleet.guests["shop"]
    if action:
        fleet.run(105)
        fleet.act(rollout, action)
    fleet.run()
    target = fleet.targets(rollout)["shop"]
    assert (target.state, target.outcome, list(target.orders)) == ("failed", "rolled_back", ["patch"])
    assert (fleet.begun(), len(shop.tries)) == (["shop"], 2)
    held = "Held: shop 2, until a newer version is available Held: pkg03 2, until the faulty update is found"
    assert held in advice(fleet, patches(fleet)[0])
    if "abort" in fleet.get(rollout).actions:
        fleet.act(rollout, "abort")
    for _ in range(2):
        start(fleet)
        fleet.run()
    assert (fleet.pending(), len(shop.rollbacks)) == ({"shop": ["shop"]}, 1)


def test_a_try_whose_agent_stays_away_leaves_the_guest_as_failed_as_it_was(database: Database, now: datetime) -> None:
    fleet = broken_by_shop(database, now)
    rollout = start(fleet)
    fleet.later(61, lambda _tx: fleet.silent.add("pve1"))
    fleet.run(12 * HOUR)
    target = fleet.targets(rollout)["shop"]
    assert (target.state, target.outcome, list(target.orders)) == ("failed", "rolled_back", ["patch"])
    assert "the search on clones ended early" in advice(fleet, patches(fleet)[0])


def test_a_second_patch_that_fails_as_no_clone_did_is_not_searched_again(database: Database, now: datetime) -> None:
    fleet = broken_by_shop(database, now)
    rollout, shop = start(fleet), fleet.guests["shop"]
    fleet.later(130, lambda _tx: shop.broken_by.add(("pkg07", 2)))  # after both tries
    fleet.run()
    target = fleet.targets(rollout)["shop"]
    assert (target.state, len(shop.tries), len(shop.rollbacks)) == ("failed", 2, 2)
    assert [reason.code for reason in target.verdict.reasons] == ["rolled_back", "rolled_back_first"]
    assert "Installed:" not in " ".join(target.verdict.lines())


def test_a_guest_that_is_still_reported_as_stopped_by_its_rollback_is_waited_for(
    database: Database, now: datetime
) -> None:
    fleet = broken_by_shop(database, now)
    start(fleet)
    fleet.later(50, lambda tx: fleet.report("shop", tx, status="stopped"))
    fleet.later(130, lambda tx: fleet.report("shop", tx, status="running"))
    fleet.run()
    assert fleet.pending() == {"shop": ["shop"]}


def test_tries_leave_their_place_in_the_ring_to_the_next_guest(database: Database, now: datetime) -> None:
    fleet = broken_by_shop(database, now, "wiki", names_suspects=False)
    rollout = start(fleet, rings=[{"concurrency": 1, "max_failures": 1}])
    fleet.run()
    assert (fleet.begun(), fleet.get(rollout).counts) == (["shop", "wiki", "shop"], {"succeeded": 2})


def test_a_rollback_uses_up_the_error_budget_also_if_its_cause_is_proven(database: Database, now: datetime) -> None:
    fleet = broken_by_shop(database, now, "wiki", "mail", "db")
    fleet.guests["wiki"].broken_by = {("pkg15", 2)}
    rollout = start(fleet, rings=[{"concurrency": 1, "max_failures": 1}])
    fleet.machines["wiki"].seconds = 600
    fleet.run()
    assert (fleet.get(rollout).state, fleet.begun(), fleet.guests["wiki"].tries) == ("halted", ["shop", "wiki"], [])


def test_a_middle_ring_beyond_its_error_budget_halts_without_a_search(database: Database, now: datetime) -> None:
    fleet = broken_by_shop(database, now, "wiki", "mail")
    rollout = start(fleet, rings=[{"names": ["wiki"]}, {"names": ["shop"]}], versions="newest")
    fleet.run()
    assert (fleet.get(rollout).state, fleet.begun(), fleet.guests["shop"].tries) == ("halted", ["wiki", "shop"], [])


@pytest.mark.parametrize("rehearse", [False, True])
def test_a_try_never_shares_its_node_with_another_rehearsal(database: Database, now: datetime, rehearse: bool) -> None:
    fleet = PackagedFleet(database, now, dict.fromkeys("abcde", ALL))
    fleet.allow_rehearsals()
    fleet.publish(*INNOCENT)
    fleet.publish("shop", breaks=("a", "c"))
    fleet.machines["e"].seconds = 100
    start(fleet, rings=[{"concurrency": 5, "max_failures": 5}], policy={"mode": "apply", "rehearse": rehearse})
    fleet.run()
    rehearsals = [job for job in fleet.jobs if job.order.request.get("rehearse")]
    for one, other in combinations(rehearsals, 2):
        if one.machine.node == other.machine.node and "dry-run" in {one.kind, other.kind}:
            assert one.end <= other.start
    assert fleet.pending() == {"a": ["shop"], "c": ["shop"]}


def test_a_try_cannot_begin_in_the_last_ten_minutes_of_the_window(database: Database, now: datetime) -> None:
    fleet = broken_by_shop(database, now)
    fleet.start(policy={"mode": "apply", "only": ["pkg00"]})  # its patches are known to be quick from then on
    fleet.run(600)
    end = fleet.now + (1800 + 900) * SECOND
    start(fleet, reboot="never", until=stamp(end))
    fleet.run()
    tries = [job.order for job in fleet.jobs if job.order.request.get("clone_only")]
    assert {(order.spec.estimate_seconds, order.expires_at) for order in tries} == {(600, end - 600 * SECOND)}


@pytest.mark.parametrize("is_locked", [True, False], ids=["lock", "retry"])
def test_a_second_patch_that_is_repeated_keeps_its_limit_and_the_rollback_in_the_verdict(
    database: Database, now: datetime, monkeypatch: pytest.MonkeyPatch, is_locked: bool
) -> None:
    fleet = broken_by_shop(database, now)
    usual = fleet._result

    def result(job: Job) -> ResultMetadata:
        if job.kind != "apply" or len(patches(fleet)) != 2:
            return usual(job)
        outcome, report = ("blocked", PatchReport(end="locked")) if is_locked else ("unprotected", None)
        return ResultMetadata(operation_id=job.order.id, success=False, outcome=outcome, report=report, claim="c")

    monkeypatch.setattr(fleet, "_result", result)
    rollout = start(fleet)
    fleet.run()
    if not is_locked:
        fleet.act(rollout, "retry")
        fleet.run()
    _, second, third = (job.order.request for job in patches(fleet))
    assert all(third.get(name) == second[name] for name in ("follows", "guilty", "limit"))
    target = fleet.targets(rollout)["shop"]
    assert (target.state, fleet.pending()) == ("succeeded", {"shop": ["shop"]})
    assert target.verdict.reason("rolled_back_first")
    assert "Installed: 20 other updates" in " ".join(target.verdict.lines())


def test_a_failure_after_the_reboot_is_searched_too(database: Database, now: datetime) -> None:
    class BreaksAtBoot(PackagedFleet):
        """The patch passes; the check after the reboot finds the loss, and the rollout orders the rollback."""

        def finish(self, tx: Any, job: Job) -> None:
            if job.kind == "rollback":
                self.guests["shop"].has = dict.fromkeys(ALL, 1)
                super(PackagedFleet, self).finish(tx, job)
            else:
                super().finish(tx, job)

        def _result(self, job: Job) -> Any:
            guest, is_try = self.guests["shop"], job.order.request.get("clone_only")
            guest.broken_by = {("shop", 2)} if is_try else set()
            found = super()._result(job)
            if is_try or not (job.kind == "apply" or job.order.request.get("verifies")):
                return found
            is_broken = job.kind != "apply" and guest.has["shop"] == 2
            lost = [ServiceChange(kind="service", name=SERVICE, how="failed", lost=True, text="It is down.")]
            watch = Watch(result="broken" if is_broken else "healthy")
            report = replace(found.report, watch=watch, service_changes=lost if is_broken else [])
            return replace(found, report=report)

    fleet = BreaksAtBoot(database, now, {"shop": ALL})
    fleet.allow_rehearsals()
    fleet.publish(*ALL)
    rollout = start(fleet, reboot="always")
    fleet.run()
    target = fleet.targets(rollout)["shop"]
    assert (target.state, fleet.pending(), fleet.begun("rollback")) == ("succeeded", {"shop": ["shop"]}, ["shop"])
    assert target.verdict.record().values("data_loss")
