"""A maintenance in the assistant's answer about some hosts."""

from nanny_ops.control.assistant import overview_items
from nanny_ops.control.assistant.fleet_view import FleetView
from nanny_ops.control.db.database import Tx
from nanny_ops.control.settings import Settings
from tests.unit.control.cluster_site import PERSON
from tests.unit.control.maintenance.lab_site import Site


def titles(site: Site, host: str) -> str:
    def read(tx: Tx) -> str:
        view = FleetView(tx, PERSON, Settings(), site.now)
        (target,) = [one for one in view.targets if one.node == host and not one.vmid]
        return "\n".join(item.title for item in overview_items.find(view, [target]))

    return site.database.read_now(read)


def test_a_halted_maintenance_of_another_node_is_not_called_aborted(site: Site) -> None:
    site.pve.add(200, "qemu", ha=True)
    site.machines["pve1"].reboot_outcome = "timed_out"
    site.patch("pve1")
    assert site.after().state == "halted"
    assert "is halted" in titles(site, "pve1")
    assert "aborted by force" not in titles(site, "pve2")

    site.do("abort", force=True)
    site.after()
    assert "aborted by force" in titles(site, "pve1")
