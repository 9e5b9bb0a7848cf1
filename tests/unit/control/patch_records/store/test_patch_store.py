"""Package lists as rows."""

from datetime import datetime

from nanny_ops.control.accounts.store import team_store
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Database
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.protocol.patch import PackageChange


def test_package_changes_keep_their_order_and_duplicates(database: Database, now: datetime) -> None:
    at = now
    agent = agent_store.Agent("agent-1", team_store.DEFAULT, "pve1", "", "", "", "", "", "", [], "active", at)
    operation = order_store.StoredOrder(
        "patch-1", team_store.DEFAULT, agent.id, "patch", "completed", "host", {}, "user-1", at, at, at
    )
    told = [
        PackageChange(name="zlib1g", version="2", old_version="1", security=True, repository="security"),
        PackageChange(name="adduser", version="3", security=False),
        PackageChange(name="zlib1g", version="2"),
    ]
    database.write_now(lambda tx: agent_store.add(tx, agent))
    database.write_now(lambda tx: order_store.add(tx, operation))
    database.write_now(lambda tx: patch_store.add_changes(tx, operation, told))
    database.write_now(lambda tx: patch_store.add_changes(tx, operation, []))
    assert database.read_now(lambda tx: patch_store.changes_of(tx, "patch-1")) == told
    assert database.read_now(lambda tx: patch_store.changes_of(tx, "patch-2")) == []
