"""A guest that is locked by its backup holds nobody up, and fails nothing."""

from dataclasses import replace

import pytest

from nanny_ops.control.db.database import Tx
from nanny_ops.control.rollouts import action as rollout_action
from nanny_ops.control.rollouts import lock
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.patch import ResultMetadata
from nanny_ops.protocol.patch_report import PatchReport
from tests.fakes import simulated_fleet
from tests.fakes.simulated_fleet import PERSON, Job, SimulatedFleet
from tests.unit.control.rollouts.site import ONE_BY_ONE
from tests.unit.control.schedules.site import DAY, HOUR, ScheduledFleet


@pytest.mark.safeguard
def test_locked_guest_goes_last_and_is_patched_after_its_backup(sim: SimulatedFleet) -> None:
    sim.report("test", lock="backup")
    key = sim.start(rings=ONE_BY_ONE)
    sim.run(2 * HOUR)
    assert (sim.get(key).state, sim.get(key).counts) == ("running", {"succeeded": 5, "pending": 1})
    assert "test waits: Locked (backup)" in sim.get(key).reason
    sim.report("test", lock="")
    sim.run(600)
    assert (sim.get(key).outcome, sim.begun()[-1]) == ("ok", "test")


def test_locked_guest_moves_to_a_later_ring_and_approvals_stay(sim: SimulatedFleet) -> None:
    sim.report("test", lock="backup")
    key = sim.start(rings=[{"percent": 30}], approvers=1)
    sim.database.write_now(lambda tx: rollout_action.approve(tx, PERSON, key, sim.get(key).plan_hash, sim.now))
    sim.run(HOUR)
    assert (len(sim.begun()), sim.targets(key)["test"].ring) == (5, 1)
    sim.report("test", lock="")
    sim.act(key, "pause")
    sim.act(key, "resume")
    sim.run(600)
    assert sim.get(key).outcome == "ok"


@pytest.mark.safeguard
def test_locked_canary_blocks_later_rings(sim: SimulatedFleet) -> None:
    sim.report("test", lock="backup")
    key = sim.start(rings=[{"tags": ["canary"]}])
    sim.run(HOUR)
    assert (sim.get(key).state, sim.begun()) == ("running", [])


@pytest.mark.parametrize(("lock", "seconds"), [("backup", 13 * HOUR), ("snapshot", HOUR)])
def test_a_lock_that_stays_is_missed_with_advice(sim: SimulatedFleet, lock: str, seconds: int) -> None:
    sim.report("db", lock=lock)
    key = sim.start()
    sim.run(seconds)
    assert (sim.get(key).state, sim.get(key).counts) == ("completed", {"succeeded": 5, "missed": 1})
    assert "pct unlock" in sim.targets(key)["db"].reason


@pytest.mark.parametrize("name", ["backup", ""])
def test_a_lock_that_only_the_agent_sees_is_tried_again(
    sim: SimulatedFleet, monkeypatch: pytest.MonkeyPatch, name: str
) -> None:
    usual, report = simulated_fleet._patch_result, PatchReport(end=StepEnd.LOCKED, guest_lock=name)

    def result(job: Job) -> ResultMetadata:
        return replace(usual(job), report=report) if job.machine.outcome == "blocked" else usual(job)

    def unlock(_tx: Tx) -> None:
        sim.machines["test"].outcome = "ok"

    monkeypatch.setattr(simulated_fleet, "_patch_result", result)
    sim.machines["test"].outcome = "blocked"
    sim.later(HOUR, unlock)
    key = sim.start(rings=ONE_BY_ONE)
    sim.run()
    assert sim.get(key).outcome == "ok"
    assert sim.begun()[:7] == ["test", "web1", "web2", "db", "mail", "wiki", "test"]
    assert sim.begun().count("test") <= HOUR / lock.RETRY.total_seconds()


def test_the_target_names_the_lock_that_its_agent_has_met(sim: SimulatedFleet, monkeypatch: pytest.MonkeyPatch) -> None:
    usual, report = simulated_fleet._patch_result, PatchReport(end=StepEnd.LOCKED, guest_lock="disk")
    monkeypatch.setattr(
        simulated_fleet,
        "_patch_result",
        lambda job: replace(usual(job), report=report) if job.machine.outcome == "blocked" else usual(job),
    )
    sim.machines["test"].outcome = "blocked"
    key = sim.start(rings=ONE_BY_ONE)
    sim.run()
    assert "(disk)" in sim.targets(key)["test"].reason


@pytest.mark.safeguard
def test_a_host_is_not_rebooted_during_a_backup(sim: SimulatedFleet) -> None:
    sim.report("db", lock="backup")
    key = sim.start(select={"agents": ["pve1"]}, reboot="always")
    sim.run(HOUR)
    assert sim.begun("reboot") == []
    assert "waits for the backup of db" in sim.targets(key)["pve1"].reason


def test_locked_guest_is_patched_in_the_next_window(night: ScheduledFleet) -> None:
    night.report("web1", lock="backup")
    key = night.start(window="night", select={"tags": ["web"]})
    night.run(4 * HOUR)
    assert (night.get(key).state, night.begun()) == ("waiting", ["web2"])
    night.later(21 * HOUR + 300, lambda tx: night.report("web1", tx, lock=""))
    night.run(DAY)
    assert (night.get(key).outcome, night.begun()) == ("ok", ["web2", "web1"])


def test_locked_guest_does_not_block_the_next_scheduled_run(night: ScheduledFleet) -> None:
    night.report("web1", lock="backup")
    night.add()
    night.run(4 * HOUR)
    night.report("web1", lock="")
    night.run(DAY)
    assert sorted(night.begun()) == ["web1", "web2", "web2"]
    assert "halted" not in night.events()
