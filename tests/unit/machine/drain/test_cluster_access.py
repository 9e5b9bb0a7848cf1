"""The node's own programs."""

import pytest

from nanny_ops.errors import ProxmoxError
from nanny_ops.machine.drain.cluster_access import ClusterAccess
from tests.unit.machine.drain.node import Node


def test_the_node_is_not_the_one_that_the_token_talks_to(node: Node) -> None:
    cluster = ClusterAccess(node.api, {"PATH": str(node.lab.nodes[1].bin_dir)})
    assert cluster.node == "pve2"
    with pytest.raises(ProxmoxError, match="failed: no such cluster node 'pve9'"):
        cluster.output("ha-manager", "crm-command", "node-maintenance", "enable", "pve9")
