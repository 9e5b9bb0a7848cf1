"""Open pages read the overview again at each event, so it must read little."""

from datetime import timedelta

from nanny_ops.control.activity import overview
from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import operations
from nanny_ops.control.settings import Settings
from tests.fakes.simulated_fleet import PERSON
from tests.unit.control.cost import Cost, cost_of
from tests.unit.control.schedules.site import HOUR, ScheduledFleet

ORDERS = 1000


def test_the_overview_visits_no_order_from_before_its_twelve_weeks(night: ScheduledFleet) -> None:
    def cost() -> Cost:
        return cost_of(night.database, lambda tx: overview.load(tx, PERSON, Settings(), night.now))

    def add_old_orders(tx: Tx) -> None:
        patch = tx.connection.execute(operations.select().filter_by(kind="patch", status="completed")).all()[0]
        then = night.now - timedelta(weeks=13)
        old = patch._asdict() | {"parent_id": None, "created_at": then, "finished_at": then}
        tx.connection.execute(operations.insert(), [old | {"id": f"patch-{number}"} for number in range(ORDERS)])

    night.add(rings=[{"max_failure_percent": 100}])
    night.machines["web2"].outcome = "rolled_back"
    night.run(6 * HOUR)
    cost()  # a connection's first read also loads the schema
    before = cost()
    night.database.write_now(add_old_orders)
    after = cost()
    assert after.queries == before.queries
    assert after.steps - before.steps < ORDERS
