"""The warnings for a guest that its node would not roll back."""

from datetime import datetime
from typing import Any

import pytest

from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.db.tables.proxmox import storages
from nanny_ops.control.fleet.store import inventory_store, proxmox_store, storage_store
from nanny_ops.control.snapshots import forecast_rollback
from nanny_ops.protocol.patch_order import PatchOptions
from tests.unit.control.fleet.snapshot_site import Site
from tests.unit.control.snapshots.test_backup_storage import storage

pytestmark = [pytest.mark.safeguard, pytest.mark.parametrize("database", ["sqlite"], indirect=True)]
DISKS = {"rootfs": "one:vm-100-disk-0,size=1G", "mp0": "two:vm-100-disk-1,mp=/srv,backup=1,size=1G"}


def obstacles(site: Site, kinds: str, bodies: dict[str, dict[str, Any]], backups: str = "") -> int:
    """Return the number of refusals for guest 100; ``kinds`` are the types of its two storages."""

    def arrange(tx: Tx) -> None:
        rows = [storage(name, 0, site.now, kind=kind) for name, kind in zip(("one", "two"), kinds.split(), strict=True)]
        configs = {"guest-100": DISKS, "guest-101": {}, "guest-102": {}, "twin": {}} | bodies
        tx.connection.execute(storages.delete())
        storage_store.put(tx, rows, [])
        for key, body in configs.items():
            inventory_store.mark_guests(tx, [key], body=body)

    def count(tx: Tx) -> int:
        agent, guest = agent_store.find(tx, "a1"), proxmox_store.known_guest(tx, "c1", 100)
        found = list(forecast_rollback.refusals(tx, agent, guest, backups))
        for rule, is_warned in (("auto", bool(found)), ("never", False)):
            options = PatchOptions(rollback=rule, backup_storage=backups)
            assert any(forecast_rollback.rollback_warnings(tx, options, agent, guest)) is is_warned
        return len(found)

    site.write(arrange)
    return site.database.read_now(count)


def test_a_volume_is_shared_only_with_guests_that_can_reach_it(database: Database, now: datetime) -> None:
    site, second = Site(database, now), {"mp0": DISKS["mp0"]}
    site.add_twin()
    assert obstacles(site, "lvmthin lvmthin", {"guest-102": second}) == 1
    assert obstacles(site, "lvmthin lvmthin", {"guest-101": second}) == 0  # on another node
    assert obstacles(site, "lvmthin rbd", {"guest-101": second}) == 1
    assert obstacles(site, "rbd rbd", {"twin": second}) == 0


def test_a_state_that_only_a_backup_can_keep_needs_a_backup_of_each_volume(database: Database, now: datetime) -> None:
    site, left_out = Site(database, now), {"guest-100": DISKS | {"mp0": "two:vm-100-disk-1,mp=/srv,size=1G"}}
    assert obstacles(site, "zfspool zfspool", {}) == 0
    assert obstacles(site, "lvmthin zfspool", {}) == 1
    assert obstacles(site, "lvmthin zfspool", {}, "nas") == 0
    assert obstacles(site, "lvmthin zfspool", left_out, "nas") == 1
