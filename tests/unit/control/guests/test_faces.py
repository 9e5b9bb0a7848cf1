"""What CLI and API show and accept after a guest has lost its VMID to another."""

import pytest

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.fleet import proxmox
from nanny_ops.protocol.pve.proxmox import LxcReport
from tests.support.typed_command import said
from tests.unit.control.cluster_site import TEAM
from tests.unit.control.patching import test_exclusion

sim = test_exclusion.sim


def replace_shop(sim):
    """Give the VMID of shop, 110, to the new guest blog."""
    for name, last in (("shop", 1), ("blog", 2)):
        guest = LxcReport(name=name, lxc_id="lxc/110", status="running", vmid=110, node="n1", ostype="debian")
        body = {"net0": f"hwaddr=BC:24:11:00:00:0{last}"}
        agent = HostAgent("n1", TEAM, "n1")
        sim.database.write_now(lambda tx, told=(agent, guest, body): proxmox.ingest_guest(tx, *told, sim.now))


def test_old_order_is_listed_with_the_name_of_its_own_guest(sim):
    said("patch shop --yes")
    replace_shop(sim)
    assert "110 shop" in said("task history")
    assert "blog" not in said("task history")


def test_schedule_names_its_lost_guest_until_the_option_is_unset(sim, fleet):
    said("schedule change week --exclude-guest 110")
    replace_shop(sim)
    said("schedule change week --description weekly")
    assert "shop (gone)" in said("schedule show week")
    said("schedule change week --exclude-guest 111")
    assert "shop (gone)" in said("schedule show week")
    said("schedule change week --unset exclude-guest --exclude-guest 110")
    stored = fleet.get("/api/schedules/week").json()["exclude"]
    assert (stored["vmids"], stored["guest_ids"]) == ([110], [])


@pytest.mark.parametrize(("select", "ids"), [({"vmids": [111]}, ["guest-110"]), ({"names": ["nginx"]}, [])])
def test_put_keeps_omitted_ids_unless_it_changes_the_selection(sim, fleet, select, ids):
    body = {"name": "two", "time": "sun 02:00", "select": {"vmids": [110, 111]}}
    assert fleet.post("/api/schedules", json=body).is_success
    replace_shop(sim)
    assert fleet.put("/api/schedules/two", json=body | {"select": select}).json()["select"]["guest_ids"] == ids
