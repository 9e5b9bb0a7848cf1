"""Drain orders need an agent and a policy that allow them."""

import pytest

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.agents import policies
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.maintenance import drain
from nanny_ops.errors import Conflict
from nanny_ops.machine.trust.policy import Policy, report
from tests.unit.control.cluster_site import TEAM
from tests.unit.control.maintenance.site import Nodes


def test_an_older_agent_is_refused(nodes: Nodes) -> None:
    nodes.database.write_now(lambda tx: agent_store.change(tx, "pve2", version="0.9.0"))
    with pytest.raises(Conflict, match="pve2 is outdated"):
        nodes.patch("pve1", "pve2")


def test_a_guest_outside_the_policy_of_the_last_node_stops_the_first(nodes: Nodes) -> None:
    allowed = Policy(operations=frozenset({"patch", "reboot", drain.KIND.name}), targets=frozenset({"host"}))
    agent = HostAgent("pve2", TEAM, "pve2")
    nodes.database.write_now(lambda tx: policies.ingest(tx, agent, report(allowed, "policy.toml"), nodes.now))
    nodes.patch("pve1", "pve2")
    assert "does not allow the target 101" in nodes.after().reason
    assert nodes.changes() == []
