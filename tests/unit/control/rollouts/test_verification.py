"""The check after a reboot: without saved packages it may roll a guest back, and that rollback is proven too."""

from dataclasses import replace
from datetime import timedelta
from typing import Any

import pytest

from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.store import snapshot_store
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.rollouts.repair import choice
from nanny_ops.control.rollouts.state import Run
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.rollouts.store.target_orders import TargetOrders
from nanny_ops.protocol.outside_state import OutsideState
from nanny_ops.protocol.patch_report import Protection, Watch
from tests.fakes.simulated_fleet import SimulatedFleet
from tests.unit.control.rollouts.site import BROKEN, HEALTHY, WATCHED, codes, watch_all

pytestmark = pytest.mark.safeguard

TERMS: dict[str, Any] = {"policy": WATCHED, "select": {"names": ["db"]}, "reboot": "always"}


@pytest.fixture
def db(sim: SimulatedFleet):
    """A guest that is healthy after its patch, and broken after its reboot."""
    watch_all(sim)
    machine = sim.machines["db"]
    machine.protection = Protection(kind="snapshot", name="nanny-1", ours=True, kept=True)
    machine.probed, machine.probed_after_rollback = BROKEN, HEALTHY
    return machine


def play(sim: SimulatedFleet, **more: Any) -> tuple[str, list[str]]:
    key = sim.start(**TERMS | more)
    sim.run()
    return key, [job.kind for job in sim.jobs]


def test_a_guest_that_its_reboot_breaks_is_rolled_back_and_checked_again(sim: SimulatedFleet, db) -> None:
    key, kinds = play(sim)
    assert kinds == ["apply", "reboot", "dry-run", "undo", "rollback", "dry-run"]
    assert (sim.targets(key)["db"].outcome, codes(sim, key, "db")) == ("rolled_back", ["rolled_back"])
    assert "as healthy as before" in sim.targets(key)["db"].reason


@pytest.mark.parametrize("after", [BROKEN, {"watch": Watch(result="unknown", reason="It cannot be read.")}, {}])
def test_a_rollback_that_is_not_proven_has_failed(sim: SimulatedFleet, db, after: dict) -> None:
    db.probed_after_rollback = after
    key, _ = play(sim)
    assert (codes(sim, key, "db")[0], sim.targets(key)["db"].verdict.level) == ("rollback_failed", "degraded")


def test_a_rollback_that_the_node_refuses_leaves_the_guest_degraded(sim: SimulatedFleet, db) -> None:
    db.rollback_outcome = "refused"
    key, kinds = play(sim)
    assert (kinds[-1], codes(sim, key, "db")) == ("rollback", ["failed_later"])


def test_a_guest_whose_updated_project_has_outside_data_is_not_rolled_back(sim: SimulatedFleet, db) -> None:
    db.reported = HEALTHY | {"outside_data": ["media"]}
    key, kinds = play(sim)
    assert (kinds[-1], codes(sim, key, "db")) == ("undo", ["failed_later", "state_outside"])


@pytest.mark.parametrize(("changed", "guards"), [([], [True]), (["/media/app.db"], [])])
def test_only_unchanged_outside_state_gets_a_rollback_and_the_node_compares_it_again(
    sim: SimulatedFleet, db, changed: list[str], guards: list[bool]
) -> None:
    db.reported = HEALTHY | {"outside_state": OutsideState(files=["/media/app.db"], changed=changed)}
    play(sim)
    assert [job.order.request.get("guards_state") for job in sim.jobs if job.kind == "rollback"] == guards


@pytest.mark.parametrize("checks", [(HEALTHY, HEALTHY), (BROKEN, HEALTHY), (BROKEN, BROKEN)])
def test_a_bind_snapshot_outlasts_its_rollout(sim: SimulatedFleet, db, checks: tuple[dict, dict]) -> None:
    db.protection = replace(db.protection, name="nanny-1-bind")
    db.probed, db.probed_after_rollback = checks
    play(sim)
    assert sim.database.read_now(lambda tx: snapshot_store.to_review(tx, sim.now, 1)) == []


def test_weak_evidence_after_the_reboot_rolls_nothing_back(sim: SimulatedFleet, db) -> None:
    db.probed = {"watch": Watch(result="degraded", reason="The page gives 404.")}
    key, kinds = play(sim)
    assert (kinds[-1], codes(sim, key, "db")) == ("dry-run", ["failed_later"])


def test_a_guest_whose_reboot_never_came_is_reported_as_not_watched(sim: SimulatedFleet, db) -> None:
    key = sim.start(**TERMS)
    sim.run(30)
    sim.act(key, "abort")
    sim.run()
    assert codes(sim, key, "db") == ["reboot_required", "not_watched"]


def test_a_job_in_progress_prevents_the_reboot(sim: SimulatedFleet, db) -> None:
    db.reported, db.reboot_required = {"watch": Watch(result="healthy", jobs=["dump.service"])}, True
    key, kinds = play(sim)
    assert (kinds, codes(sim, key, "db")) == (["apply"], ["reboot_required"])


def test_a_rollout_that_forbids_rollbacks_leaves_a_broken_guest(sim: SimulatedFleet, db) -> None:
    key, kinds = play(sim, policy=WATCHED | {"rollback": "never"})
    assert "rollback" not in kinds
    assert codes(sim, key, "db") == ["failed_later"]


@pytest.mark.parametrize(("hours", "is_rolled_back"), [(11, True), (13, False)])
def test_a_guest_goes_back_only_to_a_snapshot_of_the_same_night(
    sim: SimulatedFleet, db, hours: int, is_rolled_back: bool
) -> None:
    key = sim.start(**TERMS)
    sim.run(30)
    sim.act(key, "pause")
    sim.run(hours * 3600)
    sim.act(key, "resume")
    sim.run()
    assert sim.begun("reboot") == ["db"]
    assert bool(sim.begun("rollback")) is is_rolled_back


def test_a_guest_that_breaks_while_it_bakes_gets_the_same_remedies(sim: SimulatedFleet, db) -> None:
    db.probed = HEALTHY
    sim.later(400, lambda _: setattr(db, "probed", BROKEN))
    key, kinds = play(sim, select={"names": ["db", "wiki"]}, rings=[{"names": ["db"], "bake_seconds": 600}])
    assert kinds[-3:] == ["undo", "rollback", "dry-run"]
    assert sim.get(key).state == "halted"


@pytest.mark.parametrize("protection", [Protection(), Protection(kind="backup", name="local:backup/1", ours=True)])
def test_no_rollback_is_tried_without_a_snapshot(sim: SimulatedFleet, db, protection: Protection) -> None:
    db.protection = protection
    key, _ = play(sim)
    assert sim.targets(key)["db"].outcome == "unhealthy"


def test_a_rollout_does_not_make_the_rollback_that_a_job_has_declined(sim: SimulatedFleet, db) -> None:
    db.outcome = "unhealthy"
    db.reported = BROKEN | {"end": "unhealthy"}
    assert play(sim)[1] == ["apply"]


@pytest.mark.parametrize(
    ("result", "kinds"), [("healthy", ["apply", "dry-run", "apply"]), ("unknown", ["apply", "dry-run"])]
)
def test_an_interrupted_patch_is_repeated_only_on_a_healthy_guest(
    sim: SimulatedFleet, db, result: str, kinds: list[str]
) -> None:
    db.prevented = {"apply": [("target_lost", "interrupted")]}
    db.probed = {"watch": Watch(result=result)}
    assert play(sim, reboot="never")[1] == kinds


@pytest.mark.parametrize(
    ("end", "status", "is_rolled_back"),
    [("did_not_start", "running", False), ("did_not_start", "stopped", True), ("did_not_boot", "running", True)],
)
def test_a_guest_that_was_started_while_its_rollback_waited_is_checked_first(
    sim: SimulatedFleet, db, end: str, status: str, is_rolled_back: bool
) -> None:
    db.probed = HEALTHY
    db.reboot_outcome = "target_stopped"
    db.reboot_end = end
    key = sim.start(**TERMS)
    sim.run(70)
    sim.act(key, "pause")
    sim.run(600)
    sim.report("db", status=status, updated_at=sim.now, reported_by="an agent without inventories")
    sim.act(key, "resume")
    sim.run()
    assert bool(sim.begun("rollback")) is is_rolled_back


@pytest.mark.parametrize(
    ("step", "hours_ago", "expected"),
    [
        ("probe", {"patch": 0}, "allowed"),
        ("probe", {"patch": 3, "reboot": 1}, "allowed urgent"),
        ("probe", {"patch": 3, "reboot": 2}, "allowed"),
        ("probe", {"patch": 12, "reboot": 1}, ""),
        ("probe", {"patch": 12, "reboot": 3, "failed_check": 1}, "due urgent"),
        ("probe", {"patch": 4, "reboot": 3, "failed_check": 2}, "allowed due"),
        ("probe", {"patch": 4, "reboot": 3, "failed_check": 3, "rollback": 1}, "allowed urgent"),
        ("probe", {"patch": 4, "reboot": 3, "failed_check": 3, "rollback": 2}, "allowed"),
        ("patch", {"patch": 1, "failed_check": 1}, "allowed"),
    ],
)
def test_the_last_orders_of_a_guest_say_whether_its_rollback_is_allowed_due_and_urgent(
    sim: SimulatedFleet, db, step: str, hours_ago: dict[str, int], expected: str
) -> None:
    assert judge(sim, step, hours_ago) == expected


@pytest.mark.parametrize(("hours", "expected"), [(1, "allowed urgent"), (2, "allowed")])
def test_the_check_of_a_guest_that_was_lost_from_sight_is_urgent_for_two_hours(
    sim: SimulatedFleet, db, hours: int, expected: str
) -> None:
    db.reported = {"end": "out_of_sight", "watch": Watch(result="unknown")}
    assert judge(sim, "probe", {"patch": hours}) == expected


def judge(sim: SimulatedFleet, step: str, hours_ago: dict[str, int]) -> str:
    """Return what holds for the rollback of a patched guest whose orders have ended so long ago."""
    key = sim.start(**TERMS)
    sim.run(1)
    (job,) = sim.jobs
    ids = {name: name for name in hours_ago} | {"patch": job.order.id}

    def ask(tx: Tx) -> dict[str, bool]:
        sim.finish(tx, job)
        for name, hours in hours_ago.items():
            if name != "patch":
                order_store.add(tx, replace(job.order, id=name, status="completed"))
            order_store.change(tx, ids[name], finished_at=sim.now - timedelta(hours=hours))
        run = Run.load(tx, order_store.find(tx, key), sim.now)
        (target,) = rollout_store.in_state(tx, run.progress, "running")
        target = replace(target, step=step, orders=TargetOrders(**ids))
        return {
            "allowed": choice.is_possible(run, replace(target, orders=replace(target.orders, rollback=""))),
            "due": choice.is_due(target),
            "urgent": choice.is_urgent(run, target),
        }

    return " ".join(word for word, holds in sim.database.write_now(ask).items() if holds)
