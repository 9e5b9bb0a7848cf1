"""A storage whose server has not been read yet takes no backup, since the guest itself may serve it."""

from dataclasses import asdict

import pytest

from nanny_ops.control.fleet.store import storage_store
from nanny_ops.control.patching.kind import KIND
from nanny_ops.protocol.patch_order import ANY_STORAGE
from nanny_ops.protocol.pve.node import RemoteStorage
from tests.fakes.simulated_fleet import SimulatedFleet
from tests.unit.control.rollouts.test_name_server import plan
from tests.unit.control.snapshots.test_backup_storage import storage

pytestmark = pytest.mark.safeguard
NAS = asdict(RemoteStorage(name="nasbak", server="192.0.2.90", addresses=["192.0.2.90"], takes_backups=True))
BEFORE = {"remote_storages": [], "storage_setups": [{"name": "local", "type": "dir"}]}


def add_storages(sim: SimulatedFleet, kind: str = "cifs") -> None:
    place = {"scope": sim.machines["db"].cluster, "cluster_pk": sim.machines["db"].cluster}
    place["node"] = sim.machines["db"].node
    rows = [storage("local", 50, sim.now, **place), storage("nasbak", 0, sim.now, kind=kind, **place)]
    sim.database.write_now(lambda tx: storage_store.put(tx, rows, []))


def backup_target(sim: SimulatedFleet, wanted: str = ANY_STORAGE) -> tuple[str, bool]:
    """Return the storage in the order for db, and whether the plan says that a definition is unread."""
    terms = {"select": {"names": ["db"]}, "policy": {"mode": "apply", "protect": "require-backup"}}
    terms["policy"]["backup_storage"] = wanted
    warning = plan(sim, **terms).rings[0].targets[0].warning
    sim.start(**terms)
    sim.run()
    return KIND.to_record(sim.jobs[0].order).backup_storage, "No backup goes to the storage nasbak" in warning


@pytest.mark.parametrize(
    ("kind", "wanted", "body"),
    [
        ("cifs", ANY_STORAGE, BEFORE),
        ("nfs", "nasbak", BEFORE),
        ("pbs", ANY_STORAGE, {}),
        ("cifs", ANY_STORAGE, {"storage_setups": [{"name": "nasbak", "type": "cifs"}]}),  # from an agent of 0.7.0
    ],
)
def test_an_unread_storage_is_no_backup_target(sim: SimulatedFleet, kind: str, wanted: str, body: dict) -> None:
    add_storages(sim, kind)
    sim.report("pve2", body=body)
    assert backup_target(sim, wanted) == ("local", True)


def test_a_storage_is_a_backup_target_once_any_node_has_read_it(sim: SimulatedFleet) -> None:
    add_storages(sim)
    sim.report("pve1", body=BEFORE)
    sim.report("pve2", body={"remote_storages": [NAS]})
    assert backup_target(sim) == ("nasbak", False)


def test_a_storage_without_a_server_is_a_backup_target_at_once(sim: SimulatedFleet) -> None:
    add_storages(sim, "dir")
    assert backup_target(sim) == ("nasbak", False)
