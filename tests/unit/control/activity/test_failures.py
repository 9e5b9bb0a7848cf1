"""The failures that need attention, on both databases."""

from datetime import datetime

import pytest

from nanny_ops.control.activity import store as activity_store
from nanny_ops.control.db.database import Database
from nanny_ops.control.db.tables.core import operations
from nanny_ops.control.db.tables.rollout import rollout_targets
from tests.unit.control.cluster_site import TEAM


@pytest.mark.parametrize(("states", "shown"), [(["failed"], {"patch"}), (["failed", "missed"], {"patch", "rollout"})])
def test_rollout_is_listed_only_for_failures_its_orders_do_not_cover(
    database: Database, now: datetime, states: list[str], shown: set[str]
) -> None:
    times = dict.fromkeys(("created_at", "updated_at", "expires_at", "finished_at"), now)
    order = times | {
        "team_id": TEAM,
        "status": "failed",
        "reason": "",
        "request": {},
        "created_by": "u",
        "lease_token": 0,
    }
    orders = [
        order | {"id": "r", "kind": "rollout", "outcome": "partial", "target": "", "parent_id": None},
        order | {"id": "p", "kind": "patch", "outcome": "rolled_back", "target": "lxc:0", "parent_id": "r"},
    ]
    target = {"operation_id": "r", "team_id": TEAM, "outcome": "rolled_back", "orders": {}, "plan": {}}
    target |= dict.fromkeys(("scope", "name", "node", "step", "reason"), "x")
    target |= dict.fromkeys(("ring", "patch_seconds", "reboot_seconds"), 0)
    targets = [target | {"position": n, "target": f"lxc:{n}", "state": state} for n, state in enumerate(states)]
    database.write_now(lambda tx: tx.connection.execute(operations.insert(), orders))
    database.write_now(lambda tx: tx.connection.execute(rollout_targets.insert(), targets))
    wanted = activity_store.Filter(teams=[TEAM], kinds=["patch", "rollout"])
    found, total = database.read_now(lambda tx: activity_store.standing_failures(tx, wanted, now, 5))
    assert ({row.kind for row in found}, total) == (shown, len(shown))
    assert database.read_now(lambda tx: activity_store.count_by_status(tx, wanted)) == {"failed": len(shown)}
