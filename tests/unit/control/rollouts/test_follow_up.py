"""What a rollout does after each kind of end: it follows, tries again, checks or rolls back."""

from datetime import timedelta
from typing import Any

import pytest

from nanny_ops.control.failures import failure_history
from nanny_ops.control.orders import order_kind
from nanny_ops.control.rollouts import follow_up
from nanny_ops.control.rollouts.repair import choice
from nanny_ops.control.rollouts.store.target_orders import TargetOrders
from nanny_ops.protocol.patch_report import Interrupted, Protection, Watch
from nanny_ops.protocol.text.clock import stamp
from tests.fakes.simulated_fleet import Machine, SimulatedFleet
from tests.support.overview import overview_of
from tests.unit.control.cluster_site import TEAM
from tests.unit.control.rollouts.site import BROKEN, GUESTS, HEALTHY, ONE_BY_ONE, WATCHED, codes, watch_all
from tests.unit.control.rollouts.stored_run import Orders, target

TERMS: dict[str, Any] = {"policy": WATCHED, "select": {"names": ["db"]}}
NO_NETWORK = ("script_failed", "no_network")
MOVED = ("target_lost", "moved")


@pytest.fixture
def db(sim: SimulatedFleet) -> Machine:
    """A healthy guest on pve1 whose patches get a snapshot."""
    watch_all(sim)
    machine = sim.machines["db"]
    machine.protection = Protection(kind="snapshot", name="nanny-1", ours=True, made_at=stamp(sim.now))
    machine.probed_after_rollback = HEALTHY
    return machine


def play(sim: SimulatedFleet, **more: Any) -> str:
    key = sim.start(**TERMS | more)
    sim.run()
    return key


def kinds(sim: SimulatedFleet) -> list[str]:
    return [job.kind for job in sim.jobs if job.machine.name == "db"]


def histories(sim: SimulatedFleet) -> list[failure_history.FailureHistory]:
    return list(sim.database.read_now(lambda tx: failure_history.of_team(tx, TEAM)).values())


@pytest.mark.parametrize("named", ["moved", ""], ids=["present agent", "earlier agent"])
def test_a_guest_that_has_moved_is_patched_on_its_new_node(sim: SimulatedFleet, db: Machine, named: str) -> None:
    db.prevented = {"apply": [("target_lost", named)]}
    sim.later(100, lambda tx: sim.report("db", tx, node="pve3", reported_by="pve3"))
    key = play(sim)
    assert [job.order.agent_id for job in sim.jobs] == ["pve1", "pve3"]
    assert sim.get(key).outcome == "ok"
    assert sim.targets(key)["db"].node == "pve3"
    assert standing(sim) == []
    assert histories(sim) == []


@pytest.mark.parametrize("end", [NO_NETWORK, ("blocked", "node_not_ready"), ("target_stopped", "not_running")])
def test_a_passing_fault_costs_no_budget(sim: SimulatedFleet, db: Machine, end: tuple[str, str]) -> None:
    db.prevented = {"apply": [end, end]}
    key = play(sim, select={})
    assert sim.get(key).counts == {"succeeded": len(GUESTS)}
    assert "halted" not in sim.events()


@pytest.mark.parametrize("outcome", ["script_failed", "partial"])
def test_a_lasting_fault_is_missed_with_its_outcome(sim: SimulatedFleet, db: Machine, outcome: str) -> None:
    db.prevented = {"apply": [(outcome, "no_network")] * 20}
    key = play(sim, select={}, rings=ONE_BY_ONE)
    jobs = [job for job in sim.jobs if job.machine is db]
    assert len(jobs) == 3
    assert jobs[2].start - jobs[1].end >= timedelta(minutes=2)
    assert sim.targets(key)["db"].outcome == outcome
    assert codes(sim, key, "db") == [outcome]
    assert sim.get(key).counts == {"succeeded": len(GUESTS) - 1, "missed": 1}
    assert sim.targets(key)["db"].verdict.changed is False
    assert histories(sim) == []


def standing(sim: SimulatedFleet) -> list[str]:
    """Return the machines and the other failures that the overview lists."""
    found = overview_of(sim)
    return [*(state.machine.name for state in found.states), *(row.name for row in found.failures)]


def test_the_overview_has_only_the_last_attempt(sim: SimulatedFleet, db: Machine) -> None:
    db.prevented = {"apply": [NO_NETWORK] * 20}
    play(sim)
    assert standing(sim) == [db.name]


def test_a_retry_by_hand_has_all_attempts_again(sim: SimulatedFleet, db: Machine) -> None:
    db.prevented = {"apply": [NO_NETWORK] * 5}
    key = play(sim, select={}, rings=[{"names": ["db"]}])
    assert sim.get(key).state == "halted"
    sim.act(key, "retry")
    sim.run()
    assert sim.get(key).outcome == "ok"


def test_a_reboot_follows_its_guest(sim: SimulatedFleet, db: Machine) -> None:
    db.prevented = {"reboot": [MOVED]}
    sim.later(100, lambda tx: sim.report("db", tx, node="pve3", reported_by="pve3"))
    play(sim, reboot="always")
    assert [job.order.agent_id for job in sim.jobs if job.kind == "reboot"] == ["pve1", "pve3"]


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("outcome", "end"),
    [("target_stopped", "did_not_start"), ("target_lost", "did_not_boot")],
)
def test_a_guest_that_does_not_come_back_is_rolled_back_with_a_suspect(
    sim: SimulatedFleet, db: Machine, outcome: str, end: str
) -> None:
    db.packages = {"curl": "8.1", "base-files": "13.8+deb13u1"}
    db.reboot_outcome = outcome
    db.reboot_end = end
    key = play(sim, reboot="always")
    assert kinds(sim) == ["apply", "reboot", "rollback", "dry-run"]
    assert sim.jobs[2].order.request["start"]
    assert codes(sim, key, "db") == ["rolled_back"]
    assert sim.targets(key)["db"].verdict.breakage.package == "base-files"
    assert histories(sim)[0].held == [("base-files", "13.8+deb13u1")]


@pytest.mark.parametrize("starts", [False, True])
def test_pending_changes_are_suspected_before_any_package(sim: SimulatedFleet, db: Machine, starts: bool) -> None:
    db.packages, db.pending_changes = {"base-files": "13.8"}, ["cores: 4"]
    if starts:
        db.probed = BROKEN
    else:
        db.reboot_outcome, db.reboot_end = "target_stopped", "did_not_start"
    key = play(sim, reboot="always")
    assert codes(sim, key, "db") == ["rolled_back", "pending_discarded"]
    assert "cores: 4" in sim.targets(key)["db"].verdict.breakage.suspect
    assert histories(sim)[0].suspects == []


def test_without_a_snapshot_such_a_guest_is_reported_as_down(sim: SimulatedFleet, db: Machine) -> None:
    db.protection = Protection(kind="backup", name="local:backup/1")
    db.reboot_outcome = "target_lost"
    db.reboot_end = "did_not_boot"
    key = play(sim, reboot="always")
    assert kinds(sim) == ["apply", "reboot"]
    assert codes(sim, key, "db") == ["down_after_patch", "restorable"]


@pytest.mark.parametrize("outcome", ["ok", "target_lost"])
def test_a_guest_whose_agent_is_silent_is_in_doubt_and_stays(sim: SimulatedFleet, db: Machine, outcome: str) -> None:
    db.reboot_outcome = outcome
    db.reboot_end = "agent_silent"
    key = play(sim, reboot="always")
    assert kinds(sim) == ["apply", "reboot"]
    assert codes(sim, key, "db") == ["health_unknown"]


def test_a_guest_that_its_node_lost_from_sight_is_checked_and_passes(sim: SimulatedFleet, db: Machine) -> None:
    db.reported = {"end": "out_of_sight", "watch": Watch(result="unknown")}
    key = play(sim)
    assert kinds(sim) == ["apply", "dry-run"]
    assert sim.targets(key)["db"].verdict.level == "success"
    assert histories(sim) == []
    assert standing(sim) == []


@pytest.mark.safeguard
def test_such_a_guest_is_rolled_back_if_the_check_finds_it_broken(sim: SimulatedFleet, db: Machine) -> None:
    db.reported = {"end": "out_of_sight", "watch": Watch(result="unknown")}
    db.probed = BROKEN
    key = play(sim)
    assert kinds(sim) == ["apply", "dry-run", "undo", "rollback", "dry-run"]
    assert codes(sim, key, "db") == ["rolled_back"]


@pytest.mark.safeguard
def test_a_broken_guest_that_has_moved_is_rolled_back_by_the_rollout(sim: SimulatedFleet, db: Machine) -> None:
    db.outcome = "rollback_failed"
    db.reported = BROKEN | {"end": "broken_and_moved", "rolled_back": False}
    db.probed = BROKEN
    key = play(sim)
    assert kinds(sim) == ["apply", "undo", "rollback", "dry-run"]
    assert codes(sim, key, "db") == ["rolled_back"]
    assert histories(sim)[0].damage is None


@pytest.mark.parametrize(("found", "code"), [(HEALTHY, "rolled_back"), (BROKEN, "rollback_failed")])
def test_a_rollback_that_its_job_could_not_check_is_checked(sim: SimulatedFleet, db: Machine, found, code) -> None:
    db.outcome = "rolled_back"
    db.reported = BROKEN | {"end": "rolled_back_unchecked", "rolled_back": True}
    db.probed = found
    key = play(sim)
    assert kinds(sim) == ["apply", "dry-run"]
    assert codes(sim, key, "db")[0] == code


@pytest.mark.parametrize("undo_losses", [True, False])
def test_a_loss_after_the_reboot_that_stays_clears_the_updates(sim: SimulatedFleet, db: Machine, undo_losses) -> None:
    db.probed = db.probed_after_rollback = BROKEN
    key = play(sim, reboot="always", policy=WATCHED | {"undo_losses": undo_losses})
    assert kinds(sim) == ["apply", "reboot", "dry-run", "undo", "rollback", "dry-run"]
    assert sim.jobs[2].order.request.get("undo_losses", False) is undo_losses
    assert ("the updates are not its cause" in sim.targets(key)["db"].reason) is undo_losses


def test_a_rollback_that_is_blocked_is_ordered_again(sim: SimulatedFleet, db: Machine) -> None:
    db.probed = BROKEN
    db.prevented = {"rollback": [("blocked", "")]}
    key = play(sim, reboot="always")
    assert kinds(sim)[3:] == ["undo", "rollback", "rollback", "dry-run"]
    assert codes(sim, key, "db") == ["rolled_back"]


def test_a_probe_that_still_fails_after_the_rollback_is_not_called_healthy(sim: SimulatedFleet, db: Machine) -> None:
    db.probed = BROKEN
    sim.later(100, lambda _: setattr(db, "healthy", False))
    key = play(sim, reboot="always")
    assert codes(sim, key, "db")[0] == "rollback_failed"


def test_a_guest_with_a_half_installed_package_is_not_rebooted(sim: SimulatedFleet, db: Machine) -> None:
    db.reported = HEALTHY | {"interrupted": Interrupted(what="grub-pc (half-configured)")}
    db.reboot_required = True
    key = play(sim, reboot="if-required")
    assert kinds(sim) == ["apply"]
    assert codes(sim, key, "db") == ["reboot_required"]


@pytest.mark.safeguard
def test_a_halt_by_another_failure_does_not_stop_a_rollback(sim: SimulatedFleet, db: Machine) -> None:
    db.probed = BROKEN
    sim.machines["mail"].outcome = "script_failed"
    sim.machines["mail"].seconds = 70
    key = play(sim, reboot="always", select={"names": ["db", "mail"]})
    assert sim.get(key).state == "halted"
    assert codes(sim, key, "db") == ["rolled_back"]


def test_a_halt_by_a_person_does(sim: SimulatedFleet, db: Machine) -> None:
    db.probed = BROKEN
    key = sim.start(**TERMS, reboot="always")
    sim.run(70)
    sim.act(key, "halt")
    sim.run()
    assert kinds(sim) == ["apply", "reboot"]


@pytest.mark.safeguard
def test_the_end_of_the_window_does_not_stop_a_rollback(sim: SimulatedFleet, db: Machine) -> None:
    db.reboot_outcome = "target_stopped"
    db.reboot_end = "did_not_start"
    db.prevented = {"rollback": [("blocked", "")] * 4}
    db.seconds = 900
    end = sim.now + timedelta(minutes=25)
    rings = [{"concurrency": 1, "max_failures": 1}]
    key = play(sim, reboot="always", until=stamp(end), select={"names": ["db", "wiki"]}, rings=rings)
    assert [job.start > end for job in sim.jobs if job.kind == "rollback"][-1]
    assert codes(sim, key, "db") == ["rolled_back"]


@pytest.mark.parametrize("action", ["pause", "abort", "skip-ring"])
def test_a_broken_guest_whose_rollback_a_person_stops_is_degraded(sim: SimulatedFleet, db: Machine, action) -> None:
    db.probed = BROKEN
    db.prevented = {"rollback": [("blocked", "")]}
    key = sim.start(**TERMS, reboot="always")
    sim.run(160)
    sim.act(key, action)
    sim.run()
    assert kinds(sim)[-1] == "rollback"
    assert sim.targets(key)["db"].verdict.level == "degraded"


@pytest.mark.safeguard
def test_no_further_guest_is_patched_while_a_rollback_will_exceed_the_budget(sim: SimulatedFleet, db: Machine) -> None:
    db.probed = BROKEN
    db.prevented = {"rollback": [("blocked", "")]}
    key = play(sim, reboot="always", select={"names": ["db", "wiki"]}, rings=ONE_BY_ONE)
    assert sim.begun() == ["db"]
    assert sim.get(key).state == "halted"


@pytest.mark.parametrize("outcome", ["blocked", "refused"])
def test_a_retry_checks_a_guest_that_could_not_be_rolled_back(sim: SimulatedFleet, db: Machine, outcome: str) -> None:
    db.probed = BROKEN
    db.prevented = {"rollback": [(outcome, "")] * 5}
    key = sim.start(**TERMS, reboot="always")
    sim.run(1800)
    db.probed = HEALTHY
    before = len(sim.jobs)
    sim.act(key, "retry")
    sim.run()
    assert kinds(sim)[before:] == ["dry-run"]
    assert sim.get(key).outcome == "ok"


@pytest.mark.safeguard
def test_a_rollback_that_is_overdue_needs_new_evidence(sim: SimulatedFleet, db: Machine) -> None:
    db.probed = BROKEN
    key = sim.start(**TERMS, reboot="always")
    sim.run(100)
    sim.act(key, "pause")
    sim.run(3 * 3600)
    db.probed = HEALTHY
    sim.act(key, "resume")
    sim.run()
    assert kinds(sim) == ["apply", "reboot", "dry-run", "dry-run"]
    assert sim.get(key).outcome == "ok"


def test_the_recheck_of_a_guest_that_is_down_for_a_moment_is_repeated(sim: SimulatedFleet, db: Machine) -> None:
    db.prevented = {"dry-run": [("target_stopped", "not_running")]}
    key = play(sim, recheck_minutes=15)
    assert kinds(sim) == ["apply", "dry-run", "dry-run"]
    assert sim.targets(key)["db"].verdict.level == "success"


def test_the_orders_of_a_target_keep_their_stored_names() -> None:
    names = ("patch", "reboot", "probe", "failed_check", "rollback", "rollback_check")
    stored = {f"first_{name}": f"a-{name}" for name in names}
    stored |= {name: f"b-{name}" for name in ("second_patch", "check", *names, "recheck")}
    orders = TargetOrders.from_stored(stored)
    assert orders.rounds[0].rollback_check == "a-rollback_check"
    assert list(orders.to_stored().items()) == list(stored.items())


def test_a_reboot_into_a_kernel_without_its_module_is_left_out(sim: SimulatedFleet, db: Machine) -> None:
    db.reboot_required = True
    db.prevented = {"reboot": [("blocked", "next_boot_unsafe")]}
    key = play(sim, reboot="if-required")
    assert kinds(sim) == ["apply", "reboot"]
    assert codes(sim, key, "db")[0] == "next_boot"
    assert order_kind.find("reboot").to_record(sim.jobs[-1].order).after_patch


@pytest.mark.safeguard
def test_the_next_guest_does_not_wait_for_a_rollback_within_the_budget(sim: SimulatedFleet, db: Machine) -> None:
    db.probed = BROKEN
    db.prevented = {"rollback": [("blocked", "")]}
    sim.start(
        **TERMS | {"select": {"names": ["db", "wiki"]}}, reboot="always", rings=[{"concurrency": 1, "max_failures": 1}]
    )
    sim.run(160)
    assert sim.begun("rollback") == ["db"]
    assert sim.begun() == ["db", "wiki"]


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("rule", "report", "step"),
    [
        ("if-required", {"reboot_required": True}, "reboot"),
        ("if-required", {"reboot_required": None}, "ended"),
        ("always", {}, "reboot"),
        ("always", {"interrupted": Interrupted(what="grub-pc", repaired=True)}, "reboot"),
        ("always", {"interrupted": Interrupted(what="grub-pc", repaired=False)}, "ended"),
        ("always", {"watch": Watch(result="healthy", jobs=["dump.service"])}, "ended"),
    ],
)
def test_a_patched_guest_is_rebooted_only_if_that_is_wanted_and_safe(
    orders: Orders, monkeypatch: pytest.MonkeyPatch, rule: str, report: dict[str, Any], step: str
) -> None:
    steps = []
    monkeypatch.setattr(follow_up.version_limit, "record", lambda *_: None)
    monkeypatch.setattr(follow_up.kernel, "futile_reason", lambda *_: "")
    monkeypatch.setattr(follow_up.transition, "go_to", lambda _run, _old, _new, to: steps.append(to))
    monkeypatch.setattr(follow_up.transition, "end", lambda *_: steps.append("ended"))
    follow_up._after_patch(orders.run(reboot=rule), target(), orders.add("p0", report))
    assert steps == [step]


@pytest.mark.safeguard
@pytest.mark.parametrize(("has_ended", "is_allowed"), [(True, True), (False, False)])
def test_no_guest_is_rolled_back_if_the_time_of_its_patch_is_unknown(
    orders: Orders, monkeypatch: pytest.MonkeyPatch, has_ended: bool, is_allowed: bool
) -> None:
    monkeypatch.setattr(failure_history, "changes_of", lambda *_: [])
    report = {"end": "out_of_sight", "protection": Protection(kind="snapshot", name="nanny-1", ours=True)}
    orders.add("p0", report, finished_at=orders.now if has_ended else None)
    assert choice.is_possible(orders.run(policy=WATCHED), target()) is is_allowed
