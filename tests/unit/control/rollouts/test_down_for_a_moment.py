"""A guest that is not running when a rollout is planned gets its updates if it runs later."""

from typing import Any

import pytest

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import fresh_reading
from nanny_ops.control.orders.store import wakeup_store
from nanny_ops.control.rollouts import plan as rollout_plan
from nanny_ops.control.rollouts import reading_wakeup
from nanny_ops.control.rollouts.store import rollout_store
from tests.fakes.simulated_fleet import SimulatedFleet, request
from tests.unit.control.cluster_site import TEAM
from tests.unit.control.rollouts.site import CANARY

UNDER_HA = {"body": {"ha_state": "started"}}


def add_latecomers(sim: SimulatedFleet, key: str, **terms: Any) -> bool:
    def add(tx: Tx) -> bool:
        progress = rollout_store.get(tx, key)
        has_added = rollout_plan.add_latecomers(tx, progress, request(**terms), sim.now)
        rollout_store.save(tx, progress)
        return has_added

    return sim.database.write_now(add)


@pytest.mark.parametrize("cause", [{"lock": "backup"}, {"lock": "migrate"}, UNDER_HA])
def test_a_guest_that_will_be_started_again_stays_in_the_plan(sim: SimulatedFleet, cause: dict[str, Any]) -> None:
    sim.report("db", status="stopped", **cause)
    key = sim.start()
    sim.run(300)
    assert "db" not in sim.begun()
    sim.report("db", status="running", lock="")
    sim.run()
    assert sim.targets(key)["db"].state == "succeeded"


def test_a_guest_that_ha_keeps_stopped_is_left_out(sim: SimulatedFleet) -> None:
    sim.report("db", status="stopped", body={"ha_state": "stopped"})
    assert "db" not in sim.targets(sim.start())


def test_a_guest_that_was_started_after_the_plan_joins_the_last_ring(sim: SimulatedFleet) -> None:
    sim.report("db", status="stopped")
    key = sim.start(rings=CANARY)
    assert not add_latecomers(sim, key, rings=CANARY)
    sim.report("db", status="running", node="pve3")
    assert add_latecomers(sim, key, rings=CANARY)
    assert not add_latecomers(sim, key, rings=CANARY)
    sim.run()
    assert sim.targets(key)["db"].state == "succeeded"
    assert sim.begun()[0] == "test"


@pytest.mark.parametrize("terms", [{"approvers": 1}, {"plan_hash": "0" * 12}])
def test_a_plan_that_somebody_has_agreed_to_gets_no_latecomer(sim: SimulatedFleet, terms: dict[str, Any]) -> None:
    sim.report("db", status="stopped")
    key = sim.start()
    sim.report("db", status="running")
    assert not add_latecomers(sim, key, **terms)


def test_an_answer_wakes_the_rollout_that_waits_for_a_guest_and_a_poll_does_not(sim: SimulatedFleet) -> None:
    def is_woken(tx: Tx) -> bool:
        reading_wakeup.after_report(tx, HostAgent("pve1", TEAM, "pve1"), sim.now)
        return key in wakeup_store.due(tx, sim.now)

    sim.report("db", status="stopped", **UNDER_HA)
    key = sim.start(select={"names": ["db"]})
    sim.run(10)
    assert not sim.database.write_now(is_woken)
    sim.database.write_now(lambda tx: fresh_reading.ask(tx, TEAM, "lab", sim.now))
    assert sim.database.write_now(is_woken)
