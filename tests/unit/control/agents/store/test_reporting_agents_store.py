"""Whose word counts now; what people see of it is in test_source.py."""

from datetime import datetime
from typing import Any

import pytest

from nanny_ops.control.agents.store import agent_store, reporting_agents_store
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.fleet.store import inventory_store, proxmox_store
from nanny_ops.control.fleet.store.inventory_store import Reporter, Scope
from nanny_ops.protocol.agents.enrollment import OFFLINE_AFTER
from nanny_ops.protocol.text.clock import SECOND
from tests.unit.control import cluster_site
from tests.unit.control.cluster_site import TEAM


@pytest.mark.parametrize(
    ("agent", "node", "until", "mute"),
    [
        ({}, "pve1", 0, False),
        ({"last_seen": -OFFLINE_AFTER}, "pve1", 0, False),
        ({"last_seen": -OFFLINE_AFTER - 1}, "pve1", 0, True),
        ({"status": "revoked"}, "pve1", 0, True),
        ({"cluster_pk": None}, "pve1", 0, True),
        ({}, "pve9", 0, False),  # it speaks for the cluster, so for other nodes too
        ({}, "pve9", -1, True),
    ],
)
def test_guests_count_as_reported_only_with_a_live_agent(
    database: Database, now: datetime, agent: dict[str, Any], node: str, until: int, mute: bool
) -> None:
    cluster_site.build(database, now)
    at = now
    values = {name: at + value * SECOND if name == "last_seen" else value for name, value in agent.items()}

    def write(tx: Tx) -> set[str]:
        if values:
            agent_store.change(tx, "a1", **values)
        inventory_store.put_reporter(tx, Reporter("a1", TEAM, "c1", node, at, at, at), known=True)
        inventory_store.put_scope(
            tx, Scope("c1", TEAM, at, speaker="a1", speaker_until=at + until * SECOND), known=False
        )
        found, _ = proxmox_store.guest_page(tx, [TEAM], 10, 0, proxmox_store.GuestFilter(node="pve1", kind="lxc"))
        assert [one.id for one in found] == ["guest-100", "guest-102", "guest-104"]
        return reporting_agents_store.unreported_ids(tx, "guest", found[:2], at)

    assert database.write_now(write) == ({"guest-100", "guest-102"} if mute else set())
