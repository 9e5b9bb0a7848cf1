"""A guest is stopped only if its storages and the HA manager would let it start again."""

from contextlib import nullcontext
from unittest.mock import Mock

import pytest

from nanny_ops.errors import ProxmoxError
from nanny_ops.machine.procedure import start_check
from nanny_ops.machine.proxmox.power import Guest

pytestmark = pytest.mark.safeguard
GUEST = Guest("pve1", "lxc", 101)
MASTER, OWN, OTHER = (
    {"type": kind, "node": node, "status": f"{node} (active, Mon Jan  5 02:00:00 2026)"}
    for kind, node in (("master", "pve2"), ("lrm", "pve1"), ("lrm", "pve2"))
)


@pytest.mark.parametrize(
    ("managers", "would_start"), [([MASTER, OWN], True), ([MASTER, OTHER], False), ([OWN, OTHER], False), ([], False)]
)
def test_an_ha_manager_that_is_not_listed_does_not_count_as_active(managers: list[dict], would_start: bool) -> None:
    api = Mock(get=lambda _: managers)
    obstacle = start_check.ha_obstacle(api, api, GUEST, {"ha": {"managed": 1, "state": "started"}})
    assert (obstacle == "") is would_start


@pytest.mark.parametrize("key", ["", "mp0", "scsi1", "virtio0", "sata0", "ide2", "efidisk0", "tpmstate0", "hookscript"])
def test_a_start_needs_the_storage_of_every_volume(key: str) -> None:
    api = Mock(get=lambda path: {"active": int("/offline/" not in path)})
    volumes = start_check.needed_volumes({"rootfs": "fast:vm-101-disk-0", key or "unused0": "offline:volume"})
    with pytest.raises(ProxmoxError, match="Storage offline") if key else nullcontext():
        start_check.check_storages(api, api, GUEST, volumes)
