"""Whether a guest was ever patched."""

from datetime import datetime

from nanny_ops.control.db.database import Database
from nanny_ops.control.patch_records.store.patch_store import has_patched_guest
from tests.fakes.simulated_fleet import SimulatedFleet
from tests.unit.control.cluster_site import TEAM


def test_has_patched_guest_ignores_dry_runs_and_hosts(database: Database, now: datetime) -> None:
    fleet, found = SimulatedFleet(database, now), []
    fleet.add_cluster("lab", ["pve1"], {"web1": ""})
    for fields in ({"policy": {"mode": "dry-run"}}, {"select": {"kinds": ["host"]}}, {}):
        fleet.start(**fields)
        fleet.run()
        found.append(database.read_now(lambda tx: has_patched_guest(tx, [TEAM])))
    assert found == [False, False, True]
    assert not database.read_now(lambda tx: has_patched_guest(tx, ["other"]))
