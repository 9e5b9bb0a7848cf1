"""A rollout is an order like any other."""

from nanny_ops.control.admin.store import team_content_store
from nanny_ops.control.orders import order_service
from nanny_ops.control.orders.store import retention_store, wakeup_store
from nanny_ops.control.rollouts import view as rollout_view
from tests.fakes.simulated_fleet import SimulatedFleet
from tests.unit.control.cluster_site import PERSON, TEAM
from tests.unit.control.rollouts.site import ONE_BY_ONE


def test_cancelling_lets_running_orders_finish(sim: SimulatedFleet) -> None:
    key = sim.start(rings=ONE_BY_ONE)
    sim.run(1)
    sim.database.write_now(lambda tx: order_service.cancel(tx, PERSON, key, sim.now))
    assert (sim.get(key).state, sim.get(key).status) == ("aborting", "running")
    sim.run()
    assert (sim.get(key).status, sim.get(key).counts) == ("cancelled", {"succeeded": 1, "skipped": 5})


def test_rollouts_are_deleted_by_retention_and_with_their_team(sim: SimulatedFleet) -> None:
    ended, waiting = sim.start(), sim.start(approvers=1)
    sim.run()
    old = sim.database.write_now(lambda tx: retention_store.old(tx, sim.now, sim.now, 100))
    assert ended in old
    sim.database.write_now(lambda tx: retention_store.drop(tx, old))
    assert [item.id for item in sim.database.read_now(lambda tx: rollout_view.page(tx, PERSON, 9, 0))[0]] == [waiting]
    sim.database.write_now(lambda tx: team_content_store.drop(tx, TEAM))
    assert sim.database.read_now(wakeup_store.first) is None
