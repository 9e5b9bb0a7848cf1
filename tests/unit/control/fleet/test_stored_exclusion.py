"""An exclusion follows its guest, and does not pass to a new guest with the same VMID."""

from datetime import datetime
from typing import Any

import pytest

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.events.fleet_events import Place
from nanny_ops.control.fleet import inventory_merge, left_alone, proxmox
from nanny_ops.control.fleet.store import inventory_store, proxmox_store
from nanny_ops.control.gate import exclusion as guest_exclusion
from nanny_ops.protocol.exclusion import ExclusionRequest
from nanny_ops.protocol.pve.proxmox import LxcReport
from tests.fakes.simulated_fleet import PERSON, SimulatedFleet
from tests.unit.control.batch_site import TEAM

OLD, NEW = "BC:24:11:00:00:01", "BC:24:11:00:00:02"


@pytest.mark.parametrize(
    ("was_gone", "changed", "stays"),
    [
        (False, {"node": "n2"}, True),
        (False, {"name": "store"}, True),
        (False, {"mac": NEW}, True),
        (True, {}, True),
        (True, {"name": "store"}, False),
        (True, {"mac": NEW}, False),
        (False, {"name": "store", "mac": NEW}, False),
    ],
)
def test_it_stays_unless_two_signs_show_a_new_guest(
    database: Database, now: datetime, was_gone: bool, changed: dict[str, Any], stays: bool
) -> None:
    SimulatedFleet(database, now).add_cluster("home", ["n1", "n2"], {"shop": ""})

    def report(tx: Tx, name: str = "shop", node: str = "n1", mac: str = OLD) -> None:
        guest = LxcReport(name=name, lxc_id="lxc/100", status="running", vmid=100, node=node)
        proxmox.ingest_guest(tx, HostAgent(node, TEAM, node), guest, {"net0": f"name=eth0,hwaddr={mac}"}, now)

    def play(tx: Tx) -> None:
        report(tx)
        guest_exclusion.exclude(tx, PERSON, "guest-100", ExclusionRequest(), now)
        if was_gone:  # and listed again before its body is reported
            scope = inventory_store.Scope("home", TEAM, created_at=now)
            for vmids in ([], [100]):
                inventory_merge.merge_guest_list(tx, Place(TEAM, "home", "home", "home"), scope, vmids, now, now)

    database.write_now(play)
    database.write_now(lambda tx: report(tx, **changed))
    guest = database.read_now(lambda tx: proxmox_store.known_guest(tx, "home", 100))
    assert guest is not None
    assert guest.node == changed.get("node", "n1")
    assert (left_alone.exclusion_of(guest, now) is not None) == stays
