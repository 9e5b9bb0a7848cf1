"""Nothing begins that is not expected to end inside the window; the tests start at 02:00."""

from datetime import timedelta

import pytest

from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.forecasts import estimate
from nanny_ops.control.windows import window_service
from nanny_ops.protocol.text.clock import stamp
from nanny_ops.protocol.window import WindowRequest
from tests.fakes.simulated_fleet import SimulatedFleet
from tests.unit.control.cluster_site import PERSON, TEAM
from tests.unit.control.rollouts.site import GUESTS, ONE_BY_ONE


def night(sim: SimulatedFleet, seconds: int) -> str:
    wanted = WindowRequest(name="night", cron="0 2 * * *", duration_seconds=seconds)
    return sim.database.write_now(lambda tx: window_service.create(tx, PERSON, wanted, sim.now)).name


@pytest.mark.safeguard
def test_a_rollout_continues_in_the_next_window(sim: SimulatedFleet) -> None:
    key = sim.start(window=night(sim, 750), rings=ONE_BY_ONE)
    sim.run()
    assert (sim.get(key).state, len(sim.begun())) == ("waiting", 3)
    assert "2026-02-01 02:00" in sim.get(key).reason
    sim.now += timedelta(hours=21)
    sim.run()
    assert (sim.get(key).outcome, sim.begun()) == ("ok", list(GUESTS))
    assert {job.start.hour for job in sim.jobs} == {2}


def test_an_agent_that_comes_back_late_begins_nothing(sim: SimulatedFleet) -> None:
    sim.silent = {"pve1"}
    key = sim.start(window=night(sim, 900), select={"names": ["db"]})
    sim.run(301)
    sim.silent.clear()
    sim.run()
    assert (sim.get(key).state, sim.targets(key)["db"].state, sim.begun()) == ("waiting", "pending", [])


@pytest.mark.safeguard
def test_patch_overrunning_the_window_finishes_and_its_reboot_waits(sim: SimulatedFleet) -> None:
    sim.machines["db"].seconds = 1000
    key = sim.start(window=night(sim, 900), select={"names": ["db"]}, reboot="always")
    sim.run()
    assert (sim.events().count("overrun"), sim.targets(key)["db"].outcome, sim.begun("reboot")) == (1, "ok", [])
    sim.now += timedelta(hours=21)
    sim.run()
    assert (sim.get(key).outcome, sim.begun(), sim.begun("reboot")) == ("ok", ["db"], ["db"])


def test_past_durations_replace_the_default_estimate(sim: SimulatedFleet) -> None:
    sim.start(select={"names": ["db"]})
    sim.run(60)
    known = sim.database.read_now(lambda tx: estimate.load(tx, TEAM, "apply", sim.now))
    assert (known.patch(TargetId("lab", "lxc:103")), known.patch(TargetId("lab", "lxc:104"))) == (75, 600)
    key = sim.start(window=night(sim, 300), select={"names": ["db", "mail"]})
    sim.run()
    assert sim.get(key).counts == {"succeeded": 1, "missed": 1}
    assert "extend the window" in sim.targets(key)["mail"].reason


def test_until_pauses_and_resume_lifts_it(sim: SimulatedFleet) -> None:
    key = sim.start(until=stamp(sim.now + timedelta(seconds=700)), rings=ONE_BY_ONE)
    sim.run()
    assert (sim.get(key).state, len(sim.begun())) == ("paused", 2)
    sim.act(key, "resume")
    sim.run()
    assert sim.get(key).outcome == "ok"
