"""Orders over time."""

from datetime import datetime

from nanny_ops.control.activity import order_history
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.orders import order_service
from nanny_ops.control.orders.store import order_store
from nanny_ops.protocol.patch import PatchRequest
from tests.unit.control.cluster_site import PERSON, build


def add_ended(
    database: Database, at: datetime, status: str, mode: str = "apply", vmid: int = 100, **fields: str
) -> None:
    def write(tx: Tx) -> None:
        placed, _ = order_service.place(tx, PERSON, "patch", PatchRequest(agent_id="a1", vmid=vmid, mode=mode), "", at)
        order_store.change(tx, placed.id, status=status, finished_at=at, **fields)

    database.write_now(write)


def test_scans_are_listed_on_request(database: Database, now: datetime) -> None:
    build(database, now)
    add_ended(database, now, "completed", "dry-run", created_by="survey")
    assert database.read_now(lambda tx: order_history.page(tx, order_history.visible(PERSON), 9)) == ([], 0)
    (row,), _ = database.read_now(lambda tx: order_history.page(tx, order_history.visible(PERSON, scans=True), 9))
    assert (row.name, row.node, row.author) == ("web1", "pve1", "scheduled update check")
