"""A node whose agent has registered but not reported yet is not described as a node without an agent."""

from datetime import datetime

import pytest

from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Database
from nanny_ops.control.fleet import missing_agent
from tests.unit.control import cluster_site


@pytest.mark.parametrize(
    ("hostname", "status", "expected"),
    [
        ("pve3.example.com", "active", "its first report has not been stored yet"),
        ("pve3", "revoked", "No agent runs"),
        ("pve30", "active", "No agent runs"),
    ],
)
def test_explanation_depends_on_a_registered_agent_with_the_node_name(
    database: Database, now: datetime, hostname: str, status: str, expected: str
) -> None:
    cluster_site.build(database, now)
    agent = Agent("a3", cluster_site.TEAM, hostname, "proxmox", "debian", "1", "", "6.8", "linux", [], status, now)
    database.write_now(lambda tx: agent_store.add(tx, agent))
    assert expected in database.write_now(lambda tx: str(missing_agent.explain(tx, "c1", "pve3")))
