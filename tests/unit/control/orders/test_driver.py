"""The loop that advances parent orders."""

import asyncio
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta

import pytest

from nanny_ops.control.events.bus import Bus
from nanny_ops.control.orders import parent
from nanny_ops.control.orders.driver import Driver
from nanny_ops.control.rollouts import kind as rollout_kind
from nanny_ops.control.support.process_metrics import ProcessMetrics
from tests.fakes.simulated_fleet import SimulatedFleet
from tests.unit.control.cluster_site import TEAM


def test_a_step_that_fails_is_postponed_and_the_others_go_on(
    sim: SimulatedFleet, monkeypatch: pytest.MonkeyPatch
) -> None:
    broken, sound = sim.start(), sim.start(select={"names": ["db"]})
    advance = rollout_kind.KIND.advance
    monkeypatch.setattr(
        rollout_kind.KIND, "advance", lambda tx, item, now: 1 / 0 if item.id == broken else advance(tx, item, now)
    )
    driver = Driver(sim.database, Bus(), ProcessMetrics(), lambda: sim.now)
    assert [asyncio.run(driver.advance_due()) for _ in range(2)] == [0, 10]
    assert (sim.get(broken).state, sim.get(sound).state) == ("waiting", "running")
    sim.now -= timedelta(days=365)
    assert [asyncio.run(driver.advance_due()) for _ in range(2)] == [0, 10]


def test_steps_at_the_same_time_place_one_order_for_a_service(sim: SimulatedFleet) -> None:
    keys = [sim.start(select={"names": [name]}) for name in ("web1", "web2")]
    with ThreadPoolExecutor(4) as threads:
        list(
            threads.map(lambda key: sim.database.write_now(lambda tx: parent.advance(tx, key, TEAM, sim.now)), keys * 2)
        )
    assert sorted(state for key in keys for state in sim.get(key).counts) == ["pending", "running"]
    assert sim.events().count("started") == 2
