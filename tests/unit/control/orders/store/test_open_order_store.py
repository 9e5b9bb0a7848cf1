"""The orders that background work gives way to."""

from datetime import datetime

import pytest

from nanny_ops.control.db.database import Database
from nanny_ops.control.orders.store import open_order_store, order_store
from tests.unit.control import cluster_site
from tests.unit.control.gate.stored_order import order


@pytest.mark.safeguard
def test_every_waiting_or_running_change_holds_its_target(database: Database, now: datetime) -> None:
    holding = [("patch", "pending"), ("patch", "running"), ("reboot", "running"), ("rollback", "pending")]
    cases = [*holding, ("patch", "completed"), ("reboot", "failed"), ("investigation", "running")]
    orders = [order(kind, now, id=str(n), status=status, target=f"lxc:{n}") for n, (kind, status) in enumerate(cases)]
    cluster_site.build(database, now)
    database.write_now(lambda tx: [order_store.add(tx, one) for one in orders])
    found = database.read_now(open_order_store.open_orders)
    assert {one.target: one.mode for one in found} == {"lxc:0": "apply", "lxc:1": "apply", "lxc:2": None, "lxc:3": None}
