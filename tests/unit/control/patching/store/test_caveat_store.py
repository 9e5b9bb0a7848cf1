"""Finding the patches that ran without their protection."""

from nanny_ops.control.patching.store import caveat_store
from nanny_ops.protocol.patch_report import Protection
from tests.fakes.simulated_fleet import SimulatedFleet


def test_unprotected_orders_are_found_by_parent(sim: SimulatedFleet) -> None:
    sim.machines["db"].protection = Protection(why_not="No space.")
    key = sim.start(policy={"mode": "apply", "protect": "prefer-snapshot"})
    sim.run()
    found = sim.database.read_now(lambda tx: caveat_store.of_parents(tx, [key, "other"]))
    assert ([order.request["name"] for order in found[key]], found["other"]) == (["db"], [])
