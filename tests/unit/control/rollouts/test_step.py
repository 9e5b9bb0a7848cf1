"""Rings go in order, bake, and halt."""

from typing import Any

import pytest

from nanny_ops.control.orders.store import wakeup_store
from tests.fakes.simulated_fleet import SimulatedFleet
from tests.unit.control.rollouts.site import CANARY, GUESTS


@pytest.mark.safeguard
def test_a_ring_starts_after_the_bake_time_of_the_one_before(sim: SimulatedFleet) -> None:
    key = sim.start(rings=[{"tags": ["canary"], "bake_seconds": 600}, {"concurrency": 2}])
    sim.run(659)
    assert (sim.get(key).state, sim.begun()) == ("baking", ["test"])
    sim.run(1)
    assert len(sim.begun()) == 3
    sim.run()
    assert (sim.get(key).outcome, sorted(sim.begun())) == ("ok", sorted(GUESTS))
    assert " ".join(sim.events()) == "created started ring_started baking ring_passed ring_started ring_passed ended"
    assert sim.database.read_now(wakeup_store.first) is None


def test_a_failed_ring_halts_the_rest(sim: SimulatedFleet) -> None:
    sim.machines["test"].outcome = "rolled_back"
    key = sim.start(rings=CANARY)
    sim.run(86_400)
    assert ([ring.state for ring in sim.get(key).rings], sim.begun()) == (["halted", "pending"], ["test"])
    assert "test: rolled_back" in sim.get(key).reason


def test_a_halt_withdraws_orders_that_have_not_begun(sim: SimulatedFleet) -> None:
    sim.machines["test"].outcome, sim.silent = "script_failed", {"pve2"}
    key = sim.start()
    sim.run(61)
    sim.silent.clear()
    sim.run()
    assert (sim.begun(), sim.targets(key)["web1"].state) == (["test", "db"], "pending")


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("criteria", "outcome"),
    [({"max_failures": 1}, None), ({"max_failure_percent": 34}, "partial"), ({"accept": ["blocked"]}, "ok")],
)
def test_ring_failure_thresholds_decide_the_rollout_outcome(
    sim: SimulatedFleet, criteria: dict[str, Any], outcome: str | None
) -> None:
    sim.machines["db"].outcome = sim.machines["mail"].outcome = "blocked"
    key = sim.start(rings=[criteria])
    sim.run()
    assert sim.get(key).outcome == outcome


@pytest.mark.safeguard
def test_unreachable_canary_halts_the_rollout(sim: SimulatedFleet) -> None:
    sim.silent = {"pve1"}
    key = sim.start(rings=CANARY)
    sim.run()
    assert (sim.get(key).state, sim.targets(key)["test"].state, sim.begun()) == ("halted", "missed", [])
    sim.act(key, "resume")
    sim.run()
    assert (sim.get(key).outcome, sim.get(key).counts) == ("partial", {"succeeded": 4, "missed": 2})
