"""One guest or host."""

from datetime import datetime, timedelta

from nanny_ops.control.services import (
    target_detail,
)
from nanny_ops.control.store.database import Database
from tests.unit.control.services.batch_site import PERSON, build
from tests.unit.control.services.test_order_history import add_ended


def test_a_guest_has_the_agent_of_its_node_and_only_its_own_orders(database: Database, now: datetime) -> None:
    build(database, now)
    add_ended(database, now - timedelta(days=1), "failed")  # of an earlier guest with this VMID
    add_ended(database, now, "completed")
    found = database.read_now(
        lambda tx: [target_detail.of_guest(tx, PERSON, f"guest-{n}", now) for n in (100, 101, 105)]
    )
    assert [(row.agent and row.agent.id, len(row.orders)) for row in found] == [("a1", 1), ("a2", 0), (None, 0)]
