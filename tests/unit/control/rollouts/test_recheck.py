"""Before the report each changed target is checked once more; what has failed by then is not rolled back."""

from collections.abc import Callable
from datetime import timedelta
from typing import Any

import pytest

from nanny_ops.control.failures import carried_baseline
from nanny_ops.control.fleet import agent_decision
from nanny_ops.control.reports import subject as report_subject
from nanny_ops.protocol.patch_report import Protection, Watch
from nanny_ops.protocol.text.clock import stamp
from tests.fakes.simulated_fleet import PERSON, SimulatedFleet
from tests.unit.control.documents.test_corpus import ADMIN
from tests.unit.control.rollouts.site import BROKEN, CANARY, GUESTS, HEALTHY, WATCHED, codes, watch_all
from tests.unit.control.rollouts.test_careful import report_of
from tests.unit.control.rollouts.test_concurrency import FROM_SIX, configure

TERMS: dict[str, Any] = {"policy": WATCHED, "recheck_minutes": 15}
pytestmark = pytest.mark.usefixtures("watched")


@pytest.fixture
def watched(sim: SimulatedFleet) -> None:
    watch_all(sim)


def with_fact(sim: SimulatedFleet, key: str, fact: str) -> set[str]:
    return {target.name for target in report_of(sim, key).targets if fact in target.facts}


def is_over(sim: SimulatedFleet, key: str) -> bool:
    return sim.database.read_now(
        lambda tx: report_subject.is_over(tx, report_subject.get(tx, PERSON, key, sim.now), sim.now)
    )


@pytest.mark.safeguard
def test_a_guest_that_fails_after_its_watch_and_has_no_remedy_is_reported(sim: SimulatedFleet) -> None:
    sim.machines["db"].protection = Protection(kind="backup", name="local:backup/1")
    key = sim.start(rings=CANARY, **TERMS)
    sim.run(600)
    assert (sim.get(key).state, sim.get(key).verdict_counts, is_over(sim, key)) == ("baking", {"success": 6}, False)
    assert "Nothing needs attention in this run so far." in report_of(sim, key).lead
    sim.machines["db"].probed = BROKEN
    sim.run()
    rollout, verdict = sim.get(key), sim.targets(key)["db"].verdict
    assert (rollout.state, rollout.outcome, is_over(sim, key)) == ("completed", "partial", True)
    assert rollout.verdict_counts == {"degraded": 1, "success": 5}
    assert (codes(sim, key, "db"), sim.begun("rollback")) == (["failed_later", "restorable"], [])
    assert with_fact(sim, key, "checked") == set(GUESTS) - {"db"}
    assert "'nanny-ops snapshot rollback 103'" in verdict.remedy("lxc:103", "")
    last_patch = max(job.end for job in sim.jobs if job.kind == "apply")
    assert min(job.start for job in sim.jobs if job.kind == "dry-run") == last_patch + timedelta(minutes=15)


@pytest.mark.parametrize("offline", [set(), {"pve1"}], ids=str)
def test_a_rollout_that_widens_orders_its_rechecks_as_there_is_room(sim: SimulatedFleet, offline: set[str]) -> None:
    key = sim.start(rings=FROM_SIX, select={"names": ["test", "db", "wiki"]}, **TERMS)
    sim.run(600)
    configure(sim, patch_node_limit=1)
    sim.silent = offline
    sim.run(361)
    assert [name for name, target in sim.targets(key).items() if "recheck" in target.orders] == ["test", "wiki"]
    assert not is_over(sim, key)
    sim.run()
    assert (is_over(sim, key), len(sim.begun("dry-run"))) == (True, 1 if offline else 3)


def test_only_changed_targets_are_rechecked(sim: SimulatedFleet) -> None:
    sim.machines["wiki"].packages, sim.machines["wiki"].outcome = {}, "nothing_to_do"
    key = sim.start(**TERMS)
    sim.run()
    assert (sim.get(key).outcome, sorted(sim.begun("dry-run"))) == ("ok", sorted(set(GUESTS) - {"wiki"}))


def test_a_guest_that_another_run_has_broken_since_is_no_failure_of_this_run(sim: SimulatedFleet) -> None:
    key = sim.start(**TERMS)
    sim.run(600)
    sim.machines["db"].probed = BROKEN
    sim.start(select={"names": ["db"]}, policy=WATCHED)
    sim.run()
    assert (sim.get(key).outcome, sim.get(key).verdict_counts) == ("ok", {"success": len(GUESTS)})
    assert with_fact(sim, key, "not_rechecked") == {"db"}


def test_a_night_without_changes_does_not_wait(sim: SimulatedFleet) -> None:
    sim.machines["wiki"].packages, sim.machines["wiki"].outcome = {}, "nothing_to_do"
    key = sim.start(select={"names": ["wiki"]}, **TERMS)
    sim.run(61)
    assert sim.get(key).state == "completed"


def test_the_recheck_comes_before_the_window_closes(sim: SimulatedFleet) -> None:
    end = sim.now + timedelta(minutes=50)
    key = sim.start(until=stamp(end), **TERMS | {"recheck_minutes": 120})
    sim.run(50 * 60)
    assert (sim.get(key).state, len(sim.begun("dry-run"))) == ("completed", len(GUESTS))


def test_a_halt_rechecks_what_was_patched_before_the_report(sim: SimulatedFleet) -> None:
    sim.machines["db"].outcome, sim.machines["test"].probed = "script_failed", BROKEN
    key = sim.start(rings=[{"concurrency": 1}], **TERMS)
    sim.run(241)
    assert (sim.get(key).state, is_over(sim, key)) == ("halted", False)
    sim.run()
    assert (codes(sim, key, "test"), is_over(sim, key)) == (["failed_later"], True)


def test_a_guest_that_cannot_be_rechecked_is_not_called_good(sim: SimulatedFleet) -> None:
    key = sim.start(**TERMS)
    sim.run(600)
    sim.silent.add("pve1")
    sim.run()
    assert (sim.get(key).outcome, codes(sim, key, "db")) == ("ok", ["not_rechecked"])


def test_a_guest_that_a_backup_has_locked_is_left_out(sim: SimulatedFleet) -> None:
    key = sim.start(**TERMS)
    sim.run(600)
    sim.report("db", lock="backup")
    sim.run()
    assert "db" not in sim.begun("dry-run")
    assert (sim.get(key).verdict_counts, codes(sim, key, "db")) == ({"warning": 1, "success": 5}, ["not_rechecked"])


def revoke_agent(sim: SimulatedFleet, _key: str) -> None:
    sim.database.write_now(lambda tx: agent_decision.revoke(tx, ADMIN, sim.machines["db"].node, sim.now))


def pause_for_a_day(sim: SimulatedFleet, key: str) -> None:
    sim.act(key, "pause")
    sim.run(86_400)
    sim.act(key, "resume")


def abort_when_ordered(sim: SimulatedFleet, key: str) -> None:
    sim.silent.update(("pve1", "pve2", "pve3"))
    sim.run(600)
    sim.act(key, "abort")


@pytest.mark.safeguard
@pytest.mark.parametrize("rings", [CANARY, FROM_SIX], ids=["fixed", "widening"])
@pytest.mark.parametrize(
    "hinder", [revoke_agent, pause_for_a_day, abort_when_ordered, lambda sim, key: sim.act(key, "abort")]
)
def test_a_second_check_that_has_not_run_has_not_passed(
    sim: SimulatedFleet, rings: Any, hinder: Callable[[SimulatedFleet, str], None]
) -> None:
    key = sim.start(rings=rings, **TERMS)
    sim.run(600)
    hinder(sim, key)
    sim.run()
    assert (codes(sim, key, "db"), is_over(sim, key)) == (["not_rechecked"], True)
    assert "db" not in with_fact(sim, key, "checked")
    assert "Nothing needs attention" not in " ".join(report_of(sim, key).lead)


def test_a_skipped_last_ring_leaves_the_second_check_of_the_canary_out(sim: SimulatedFleet) -> None:
    key = sim.start(rings=CANARY, **TERMS)
    sim.run(90)
    sim.act(key, "skip-ring")
    sim.run()
    assert codes(sim, key, "test") == ["not_rechecked"]


def test_a_guest_whose_last_inventory_shows_its_snapshot_is_checked_again(sim: SimulatedFleet) -> None:
    sim.start(**TERMS)
    sim.run(600)
    sim.report("db", lock="snapshot")
    sim.run()
    assert "db" in sim.begun("dry-run")


def test_an_abort_withdraws_the_recheck(sim: SimulatedFleet) -> None:
    key = sim.start(**TERMS)
    sim.run(600)
    sim.silent.update(("pve1", "pve2", "pve3"))
    sim.run(600)
    sim.act(key, "abort")
    sim.silent.clear()
    sim.run()
    assert (sim.get(key).state, sim.begun("dry-run"), is_over(sim, key)) == ("aborted", [], True)
    assert with_fact(sim, key, "rechecked") == set()


def test_a_retry_forgets_the_earlier_recheck(sim: SimulatedFleet) -> None:
    sim.machines["db"].outcome, sim.machines["test"].probed = "script_failed", BROKEN
    key = sim.start(rings=[{"concurrency": 1}], **TERMS)
    sim.run()
    sim.machines["db"].outcome, sim.machines["test"].probed = "ok", HEALTHY
    sim.act(key, "retry")
    sim.run()
    assert (sim.get(key).outcome, sim.get(key).verdict_counts) == ("ok", {"success": 6})


def test_a_recheck_of_unknown_health_is_not_called_good(sim: SimulatedFleet) -> None:
    sim.machines["db"].probed = {
        "watch": Watch(result="unknown", reason="The state of the services could not be read.")
    }
    key = sim.start(**TERMS)
    sim.run()
    assert codes(sim, key, "db") == ["health_unknown"]
    assert with_fact(sim, key, "rechecked") == set(GUESTS) - {"db"}


def test_the_report_says_which_guest_was_not_checked_again(sim: SimulatedFleet) -> None:
    key = sim.start(**TERMS)
    sim.run(600)
    sim.report("db", lock="backup")
    sim.run()
    report = report_of(sim, key)
    assert [target.name for target in report.targets if "rechecked" not in target.facts] == ["db"]
    assert "did not run: the guest was locked (backup)." in sim.targets(key)["db"].verdict.summary()


def test_the_report_does_not_miss_the_recheck_of_a_guest_that_was_just_checked(sim: SimulatedFleet) -> None:
    sim.machines["db"].outcome = "script_failed"
    sim.machines["db"].seconds = 10
    key = sim.start(rings=[{"concurrency": 1}], **TERMS)
    sim.run()
    report = report_of(sim, key)
    patched = [target for target in report.targets if target.result == "patched"]
    assert {"rechecked" in target.facts for target in patched} == {True, False}
    assert [target.name for target in patched if "not_rechecked" in target.facts] == []


@pytest.mark.parametrize("undo_losses", [True, False])
def test_only_the_recheck_of_a_policy_that_undoes_losses_may_restart(sim: SimulatedFleet, undo_losses: bool) -> None:
    sim.start(**TERMS | {"policy": WATCHED | {"undo_losses": undo_losses}})
    sim.run()
    assert (
        sim.database.read_now(
            lambda tx: carried_baseline.baseline_for_check(tx, sim.jobs[-1].order, sim.now)
        ).may_remedy
        is undo_losses
    )


def test_a_function_that_a_restart_at_the_recheck_brings_back_is_a_warning(sim: SimulatedFleet) -> None:
    key = sim.start(**TERMS)
    sim.run(600)
    sim.machines["db"].probed = HEALTHY | {"watch": Watch(result="healthy", restarted=["app.service"])}
    sim.run()
    assert (sim.get(key).outcome, codes(sim, key, "db")) == ("ok", ["restarted_later"])
    assert "app.service" in sim.targets(key)["db"].verdict.lines()[0]


@pytest.mark.safeguard
def test_a_recheck_that_begins_after_its_window_restarts_nothing(sim: SimulatedFleet) -> None:
    end = sim.now + timedelta(hours=3)
    sim.start(until=stamp(end), **TERMS | {"policy": WATCHED | {"undo_losses": True}})
    sim.run()
    last = sim.jobs[-1]
    found = sim.database.read_now(
        lambda tx: [carried_baseline.baseline_for_check(tx, last.order, at) for at in (last.start, end)]
    )
    assert [one.may_remedy for one in found] == [True, False]
