"""Only our own changes of a guest's servers excuse its errors."""

from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any

import pytest

from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.dependencies import links, server_work
from nanny_ops.control.fleet.store.patch_status_store import PatchStatus
from nanny_ops.control.orders.store import order_store
from tests.unit.control import cluster_site
from tests.unit.control.cluster_site import TEAM
from tests.unit.control.gate.stored_order import order

MINUTE = timedelta(minutes=1)


@pytest.mark.safeguard
def test_each_change_of_a_current_server_counts_until_its_services_have_settled(
    database: Database, now: datetime
) -> None:
    start = now - 60 * MINUTE
    counted = [("patch", {}), ("reboot", {}), ("rollback", {"vmid": 101}), ("restart", {})]
    counted.append(("patch", {"status": "running", "finished_at": None}))
    ignored: list[tuple[str, dict[str, Any]]] = [
        ("patch", {"request": {"mode": "dry-run"}}),
        ("prune", {}),
        ("patch", {"agent_id": "far"}),
        ("patch", {"started_at": None}),
        ("patch", {"finished_at": start}),
        *(("patch", {"vmid": vmid}) for vmid in (102, 105, 106)),
    ]

    def write(tx: Tx) -> None:
        agent_store.add(tx, replace(agent_store.find(tx, "a1"), id="far", hostname="far", cluster_pk=None))
        for number, (kind, fields) in enumerate((*counted, *ignored)):
            times = {"started_at": start + number * MINUTE, "finished_at": now - MINUTE, "status": "completed"}
            order_store.add(tx, order(kind, now, id=str(number), **times | fields))

    def link(vmid: int, **fields: Any) -> dict[str, Any]:
        flags = {"is_inbound": False, "is_open": True, "is_remote": False}
        return {"guest_id": f"guest-{vmid}", "port": 80, "seen_at": now, **flags} | fields

    cluster_site.build(database, now)
    database.write_now(write)
    used = [link(100), link(101), link(102, is_inbound=True), link(105, seen_at=now - links.KEPT)]
    client = PatchStatus("c1", "lxc:108", TEAM, body={"links": used})
    ends = [now - MINUTE] * 4 + [now]
    assert database.read_now(lambda tx: server_work.since(tx, client, start, now)) == [
        (int((start + number * MINUTE).timestamp()), int(end.timestamp()) + server_work.SETTLING)
        for number, end in enumerate(ends)
    ]
    assert database.read_now(lambda tx: server_work.since(tx, replace(client, body={}), start, now)) == []
