"""The advice for a node's updates works. The node's answers are synthetic."""

import pytest

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.accounts.store.team_store import DEFAULT
from nanny_ops.control.agents import policies
from nanny_ops.protocol.agents.policy import PolicyReport
from tests.unit.control.downgrades import site
from tests.unit.control.downgrades.site import Node


def report_policy(node: Node, *, host_downgrades: bool) -> None:
    policy = PolicyReport(file="policy.toml", host_downgrades=host_downgrades)
    node.write(lambda tx: policies.ingest(tx, HostAgent("a1", DEFAULT, "a1"), policy, node.now))


@pytest.fixture
def host(node: Node, monkeypatch: pytest.MonkeyPatch) -> Node:
    """A node on which a vendor's release has caused a regression."""
    monkeypatch.setattr(site, "WEB1", {"agent_id": "a1"})
    report_policy(node, host_downgrades=True)
    node.replaced, node.guilty = {}, "nginx"
    node.patch(protect="none")
    node.check()
    return node


def test_a_vendors_release_is_offered_with_the_option_and_without_a_snapshot(host: Node) -> None:
    listed = host.plan()
    assert "add --allow-vendor" in listed["updates"][0]["refusal"]
    assert listed["way_back"].endswith("nginx --allow-vendor")
    assert "a host has no snapshot" in listed["advice"]
    assert host.downgrade("nginx", allow_vendor=True)["outcome"] == "ok"
    assert host.has["nginx"] == 1


def test_the_list_says_how_to_allow_downgrades(host: Node) -> None:
    assert "host-downgrades" not in str(host.plan()["notes"])
    report_policy(host, host_downgrades=False)
    assert "nanny-agent allow host-downgrades" in host.plan()["notes"][-1]


def test_an_unsaved_update_is_not_referred_to_a_snapshot(host: Node) -> None:
    host.replaced, host.newest = {"not_saved": "no_room"}, 3
    host.patch(protect="none")
    assert host.plan("acl")["refusal"].endswith("if a repository still has one.")
