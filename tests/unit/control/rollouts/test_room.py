"""A ring that widens: step by step, within the limits, and slowly for an update that no target has passed."""

from collections import Counter
from dataclasses import replace
from datetime import datetime

import pytest

from nanny_ops.control.admin import runtime_setting
from nanny_ops.control.db.database import Database
from nanny_ops.control.fleet.store import storage_store
from nanny_ops.control.settings import Settings
from nanny_ops.protocol.logic import careful
from tests.fakes.simulated_fleet import TEAM, SimulatedFleet
from tests.unit.control.rollouts.test_clients import learn

FROM_ONE = [{"concurrency": 1, "widen": True}]
FROM_SIX = [{"concurrency": 6, "widen": True}]
PROTECTED = {"mode": "apply", "protect": "prefer-snapshot", "backup_storage": "nas"}


@pytest.fixture
def seven(database: Database, now: datetime) -> SimulatedFleet:
    fleet = SimulatedFleet(database, now)
    fleet.add_cluster("lab", ["pve1", "pve2"], dict.fromkeys("abcdefg", ""))
    return fleet


def rounds(fleet: SimulatedFleet) -> list[int]:
    """Return how many patches have begun at each moment."""
    return list(Counter(job.start for job in fleet.jobs if job.kind == "apply").values())


def configure(fleet: SimulatedFleet, **values: int) -> None:
    fleet.database.write_now(lambda tx: runtime_setting.publish(tx, Settings(**values)))


def put_disks(fleet: SimulatedFleet, kind: str, *, is_shared: bool) -> None:
    """Put all guests on a storage of one name, beside a shared one for backups."""
    rows = []
    for node in {machine.node for machine in fleet.machines.values()}:
        state = ("available", is_shared, "rootdir,backup", 0, 1 << 40, node, fleet.now, fleet.now)
        disks = storage_store.Storage(node, TEAM, "lab", "lab", node, "disks", kind, *state)
        rows += [disks, replace(disks, id=f"nas-{node}", name="nas", kind="nfs", shared=True)]
    fleet.database.write_now(lambda tx: storage_store.put(tx, rows, []))
    for vmid, machine in fleet.by_vmid.items():
        fleet.report(machine.name, body={"rootfs": f"disks:vm-{vmid}-disk-0,size=1G", "node": machine.node})


def test_the_width_doubles_with_each_round(seven: SimulatedFleet) -> None:
    seven.start(rings=FROM_ONE)
    seven.run(120)
    assert rounds(seven) == [1, 2, 4]


def test_an_update_that_no_target_has_passed_meets_only_the_first_width(seven: SimulatedFleet) -> None:
    for name in "def":
        seven.machines[name].packages["redis"] = "8"
        seven.machines[name].outcome = "rolled_back"
    seven.start(policy={"mode": "dry-run"})
    seven.run(60)
    seven.start(rings=FROM_ONE)
    seven.run(300)
    assert seven.begun() == list("abcdg")


@pytest.mark.parametrize(("setting", "begun"), [("patch_node_limit", 4), ("patch_cluster_limit", 2)])
def test_no_order_is_placed_beyond_a_configured_limit(seven: SimulatedFleet, setting: str, begun: int) -> None:
    configure(seven, **{setting: 2})
    key = seven.start(rings=FROM_SIX)
    seven.run(1)
    assert seven.get(key).counts["running"] == begun


@pytest.mark.parametrize(
    ("kind", "is_shared", "begun"),
    [("lvmthin", False, 6), ("rbd", True, 4), ("lvm", False, 4)],
    ids=["local snapshots", "shared snapshots", "shared backups"],
)
def test_only_the_storages_that_a_patch_uses_limit_it(
    seven: SimulatedFleet, kind: str, begun: int, *, is_shared: bool
) -> None:
    put_disks(seven, kind, is_shared=is_shared)
    key = seven.start(rings=FROM_SIX, policy=PROTECTED)
    seven.run(1)
    assert (seven.get(key).counts["running"], len(seven.begun())) == (begun, begun)


def test_a_client_does_not_overtake_a_server_that_waits_for_its_node(seven: SimulatedFleet) -> None:
    learn(seven, b="c")
    configure(seven, patch_node_limit=1)
    seven.start(rings=FROM_SIX, select={"names": list("abc")})
    seven.run(300)
    assert seven.begun() == list("acb")


def test_a_careful_schedule_widens_the_rings_without_a_concurrency() -> None:
    rings = careful.schedule({"rings": [{"percent": 10, "concurrency": 4}, {"percent": 50, "widen": False}, {}]})
    assert [ring.get("widen") for ring in rings["rings"]] == [None, False, True]
