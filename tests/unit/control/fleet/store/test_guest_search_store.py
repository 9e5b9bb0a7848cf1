"""The last patch and backup of guests."""

from datetime import datetime, timedelta

from nanny_ops.control.db.database import Database
from nanny_ops.control.fleet.store import guest_search_store, inventory_store
from nanny_ops.control.orders.store import order_store
from tests.unit.control.fleet.snapshot_site import Site

IDS = ["guest-100", "guest-101", "guest-102"]


def test_a_patch_counts_on_any_node_but_not_for_an_earlier_guest(database: Database, now: datetime) -> None:
    site, later = Site(database, now), now + timedelta(hours=1)
    for vmid, agent, outcome in ((100, "a2", "ok"), (101, "a2", "rolled_back"), (102, "a1", "ok")):
        order_id = site.patch(vmid, outcome, agent=agent)
        site.write(lambda tx, key=order_id: order_store.change(tx, key, finished_at=later))
    backup = {"found": True, "last_at": 5}
    site.write(lambda tx: inventory_store.mark_guests(tx, ["guest-102"], created_at=later, body={"backup": backup}))
    assert database.read_now(lambda tx: guest_search_store.last_patches(tx, IDS)) == {"guest-100": later}
    found = database.read_now(lambda tx: guest_search_store.backups(tx, IDS))
    assert found == {"guest-100": {}, "guest-101": {}, "guest-102": backup}
