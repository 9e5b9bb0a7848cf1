"""An order to remove snapshots is open until it has ended, for its guest on whichever node."""

from datetime import datetime

import pytest

from nanny_ops.control.db.database import Database
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.snapshots.store import prune_store
from nanny_ops.protocol.text.clock import from_micros
from tests.unit.control import cluster_site
from tests.unit.control.cluster_site import TEAM


def test_open_prune_orders_are_found_by_guest(database: Database, now: datetime) -> None:
    cluster_site.build(database, now)
    one = StoredOrder(
        "prune-1",
        TEAM,
        "a1",
        "prune",
        "pending",
        "lxc:100",
        {},
        "u",
        from_micros(1),
        from_micros(1),
        from_micros(9),
        vmid=100,
    )
    database.write_now(lambda tx: order_store.add(tx, one))
    assert [found.id for found in database.read_now(lambda tx: prune_store.open_on(tx, "c1", "lxc:100"))] == ["prune-1"]
    assert database.read_now(lambda tx: prune_store.open_on(tx, "c1", "lxc:101")) == []
    database.write_now(lambda tx: order_store.change(tx, "prune-1", status="completed"))
    assert database.read_now(lambda tx: prune_store.open_on(tx, "c1", "lxc:100")) == []


@pytest.mark.safeguard
def test_only_removals_and_rollbacks_in_the_same_cluster_count(database: Database, now: datetime) -> None:
    cluster_site.build(database, now)
    for kind in ("prune", "rollback", "patch"):
        one = StoredOrder(kind, TEAM, "a2", kind, "running", "lxc:100", {}, "u", now, now, now, vmid=100)
        database.write_now(lambda tx, one=one: order_store.add(tx, one))
    assert {one.id for one in database.read_now(lambda tx: prune_store.open_on(tx, "c1", "lxc:100"))} == {
        "prune",
        "rollback",
    }
    assert database.read_now(lambda tx: prune_store.open_on(tx, "c2", "lxc:100")) == []
