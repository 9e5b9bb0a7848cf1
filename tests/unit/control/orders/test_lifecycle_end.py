"""People's stream hears of the end of each order, with what a follow-up needs; daily dry runs stay silent."""

from dataclasses import replace
from datetime import datetime
from typing import get_args

import pytest

from nanny_ops.control.activity.event import page
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.events.fleet_events import subject
from nanny_ops.control.events.store import event_store
from nanny_ops.control.orders.lifecycle import emit_end
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.protocol.operation import Kind
from tests.unit.control import cluster_site
from tests.unit.control.cluster_site import PERSON, TEAM


def test_end_event_carries_the_target_and_outcome_details(database: Database, now: datetime) -> None:
    cluster_site.build(database, now)
    at = now
    order = StoredOrder(
        "patch-1", TEAM, "a1", "patch", "completed", "lxc:100", {"mode": "apply"}, "user-1", at, at, at, outcome="ok"
    )  # fmt: skip
    daily, host = replace(order, id="patch-2", created_by="survey"), replace(order, id="patch-3", target="host")

    def end(tx: Tx) -> None:
        for one in (order, daily, host):
            emit_end(tx, one, now)

    database.write_now(end)
    found = database.read_now(lambda tx: event_store.after(tx, 0, 100, subjects=[subject(TEAM)]))
    records = [one.payload["record"] for one in found]
    assert [(one["kind"], one["object"], one["node"]) for one in records] == [
        ("patch.ended", "lxc/100", "pve1"),
        ("patch.ended", "node/pve1", "pve1"),
    ]
    assert records[0]["cluster_name"] == "lab"
    assert records[0]["detail"] == {
        "agent_id": "a1", "operation_id": "patch-1", "target": "lxc:100", "mode": "apply", "status": "completed",
        "outcome": "ok", "reason": "", "batch_id": "", "verdict": "success",
    }  # fmt: skip


@pytest.mark.parametrize("kind", get_args(Kind))
def test_end_event_can_be_filtered_by_order_kind(database: Database, now: datetime, kind: str) -> None:
    cluster_site.build(database, now)
    at, request = now, {"mode": "apply"}
    order = StoredOrder("order-1", TEAM, "a1", kind, "completed", "host", request, "user-1", at, at, at, outcome="ok")
    database.write_now(lambda tx: emit_end(tx, order, now))
    for wanted, number in ((kind, 1), (f"{kind}.ended", 1), ("guest", 0)):
        assert database.read_now(lambda tx, wanted=wanted: page(tx, PERSON, 9, 0, wanted, "", 0))[1] == number
