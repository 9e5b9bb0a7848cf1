"""What a node checks just before its reboot."""

import pytest

from nanny_ops.errors import ProxmoxError
from nanny_ops.lab.pve.state.cluster import Ceph
from nanny_ops.machine.drain import spare
from tests.unit.machine.drain.node import Node, node

__all__ = ["node"]


def test_ceph_must_have_recovered_from_the_last_reboot(node: Node) -> None:
    node.state.ceph = Ceph(flags={"noout"})
    spare.demand(node)
    node.state.ceph = Ceph(osds_up=2)
    with pytest.raises(ProxmoxError, match=r"not safe for Ceph.*2 of 3 OSDs"):
        spare.demand(node)
