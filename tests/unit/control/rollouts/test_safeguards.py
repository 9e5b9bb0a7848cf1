"""Runs with the default safeguards: of named guests, of a dry run, and of NannyAgent's guests."""

from typing import Any

import pytest
from sqlalchemy import update

from nanny_ops.control.db.tables.core import agents
from nanny_ops.control.patching import safeguards
from nanny_ops.control.rollouts.store import careful_store, rollout_store
from nanny_ops.protocol.agents.dialect import NANNYAGENT
from nanny_ops.protocol.text.clock import EPOCH
from tests.fakes.simulated_fleet import TEAM, SimulatedFleet
from tests.unit.control.rollouts.site import GUESTS

pytestmark = pytest.mark.safeguard


def start(sim: SimulatedFleet, **given: Any) -> str:
    key = sim.start(**safeguards.rollout({"all": True, "policy": {"mode": "apply"}} | given))
    sim.run()
    return key


@pytest.mark.parametrize("names", [["web1"], ["web1", "web2", "test"]])
def test_named_guests_get_a_canary_and_their_run_ends_by_itself(sim: SimulatedFleet, names: list[str]) -> None:
    for name in names:
        sim.machines[name].outcome = "rolled_back"
    key = start(sim, select={"names": names}, by_hand=True, careful=True, after_failure="wait")
    assert (len(sim.begun()), sim.get(key).state) == (1, "completed" if len(names) == 1 else "aborted")
    assert sim.database.write_now(lambda tx: rollout_store.get(tx, key).until) is None
    assert not sim.database.write_now(lambda tx: careful_store.patched_since(tx, TEAM, EPOCH))


def test_a_failure_does_not_stop_a_dry_run(sim: SimulatedFleet) -> None:
    for machine in sim.machines.values():
        machine.outcome = "script_failed"
    key = start(sim, policy={"mode": "dry-run"}, by_hand=True)
    assert (sim.get(key).state, len(sim.targets(key))) == ("completed", len(GUESTS))


def test_nannyagents_guests_are_patched_without_the_default_safeguards(sim: SimulatedFleet) -> None:
    sim.database.write_now(lambda tx: tx.connection.execute(update(agents).values(dialect=NANNYAGENT)))
    key = start(sim, select={"names": ["web1", "web2"]})
    assert (sim.get(key).outcome, sorted(sim.begun()), sim.begun("dry-run")) == ("ok", ["web1", "web2"], [])
