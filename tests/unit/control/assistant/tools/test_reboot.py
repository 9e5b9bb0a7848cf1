import pytest

from nanny_ops.control.db.tables.proxmox import guests
from nanny_ops.errors import Conflict
from tests.unit.control.assistant.site import Site


async def test_only_what_needs_a_reboot_gets_one(site: Site) -> None:
    [action] = (await site.ask("reboot everything that needs it")).pending_actions
    assert site.placed("reboot") == []
    assert site.approve(action) == site.approve(action)
    assert [order.target for order in site.placed("reboot")] == ["qemu:103"]
    site.change(guests, "db1", name="another")
    with pytest.raises(Conflict):
        site.approve(action)


def test_nodes_and_stopped_guests_are_not_rebooted(known: Site) -> None:
    assert known.call("reboot_targets", targets=["pve1", "legacy"]).actions == []
