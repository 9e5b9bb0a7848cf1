"""Proxmox VE's objections to a migration count even if their names are unknown."""

from unittest.mock import Mock

from nanny_ops.machine.drain.precondition import with_refusals
from nanny_ops.protocol.drain import DrainGuest


def test_unknown_reasons_and_devices_count_but_not_the_ha_rules_that_the_plan_judges() -> None:
    cluster = Mock()
    cluster.root().get.return_value = {
        "local_resources": ["accelerator0"],
        "not_allowed_nodes": {
            "pve2": {"unavailable_storages": []},
            "pve3": {"blocking-ha-resources": [{"sid": "vm:100", "cause": "node-affinity"}]},
            "pve4": {"blocking-ha-resources": [{"sid": "vm:100", "cause": "later-rule"}]},
            "pve5": {"later-reason": 1},
        },
    }
    guest = with_refusals(cluster, DrainGuest(vmid=100, kind="qemu", node="pve1", running=True))
    assert guest.local_resources == ["accelerator0"]
    assert guest.refused_targets == {
        "pve4": "is refused by Proxmox VE (blocking-ha-resources)",
        "pve5": "is refused by Proxmox VE (later-reason)",
    }
