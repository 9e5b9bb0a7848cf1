"""One guest or host."""

from datetime import datetime, timedelta

from nanny_ops.control.activity import target_detail
from nanny_ops.control.db.database import Database
from tests.unit.control.activity.test_order_history import add_ended
from tests.unit.control.cluster_site import PERSON, build


def test_a_guest_has_the_agent_of_its_node_and_only_its_own_orders(database: Database, now: datetime) -> None:
    build(database, now)
    add_ended(database, now - timedelta(days=1), "failed")  # of an earlier guest with this VMID
    add_ended(database, now, "completed")
    found = database.read_now(
        lambda tx: [target_detail.of_guest(tx, PERSON, f"guest-{n}", now) for n in (100, 101, 105)]
    )
    assert [(row.agent and row.agent.id, len(row.orders)) for row in found] == [("a1", 1), ("a2", 0), (None, 0)]
