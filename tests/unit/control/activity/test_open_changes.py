"""The runs that an uninstall waits for."""

from datetime import datetime

import pytest
from fastapi.testclient import TestClient

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.activity import open_changes
from nanny_ops.control.db.database import Database
from nanny_ops.control.orders.store import order_store
from tests.unit.control.cluster_site import TEAM
from tests.unit.control.downgrades.site import WEB1, Node
from tests.unit.control.maintenance.site import Nodes

pytestmark = pytest.mark.safeguard


def needing(site: Nodes, node: str) -> list[str]:
    return site.database.read_now(lambda tx: open_changes.of_agent(tx, HostAgent(node, TEAM, node), site.now))


def test_a_rollout_counts_between_its_tasks_and_only_for_the_nodes_of_its_guests(
    database: Database, now: datetime
) -> None:
    site = Nodes(database, now)
    site.add_cluster("other", ["far"], {"shop": ""})
    rings = [{"percent": 50, "bake_seconds": 600}, {"percent": 100}]
    key = site.start(all=False, select={"names": ["web1", "web2"]}, rings=rings)
    site.run(300)
    assert database.read_now(lambda tx: order_store.open_by_agent(tx, ["pve1", "pve2"])) == {"pve1": [], "pve2": []}
    assert [needing(site, node) for node in ("pve1", "pve2", "pve3", "far")] == [[key], [key], [], []]
    site.run()
    assert needing(site, "pve1") == []


def test_a_paused_maintenance_counts_and_a_plan_or_dry_run_does_not(database: Database, now: datetime) -> None:
    site = Nodes(database, now)
    site.patch("pve1", policy={"mode": "dry-run"})
    site.start(policy={"mode": "dry-run"})
    site.run(1)
    assert needing(site, "pve1") == []
    site.patch("pve1", "pve2")
    site.do("pause")
    assert [needing(site, node) for node in ("pve1", "pve2", "pve3")] == [[site.key], [site.key], []]


def test_an_agent_reads_its_downgrades_and_single_tasks(fleet: TestClient, now: datetime) -> None:
    node = Node(fleet, now)
    fleet.app.state.control.clock = lambda: node.now
    node.monday()
    placed = [node.place("nginx").json()["id"], fleet.post("/api/reboots", json=WEB1).json()["id"]]
    assert fleet.get("/api/join/progress").json()["open_changes"] == placed
