"""What needs attention."""

from datetime import datetime, timedelta

from nanny_ops.control.activity import overview
from nanny_ops.control.db.database import Database
from nanny_ops.control.fleet.store import proxmox_store
from nanny_ops.control.settings import Settings
from nanny_ops.protocol.patch_report import Watch
from tests.unit.control.activity.test_order_history import add_ended
from tests.unit.control.cluster_site import PERSON, TEAM, build
from tests.unit.control.schedules.site import ScheduledFleet

FAILED, PASSED = {"level": "failed", "reasons": [{"code": "disk_full"}]}, {"level": "success"}


def test_failure_is_listed_until_the_same_work_succeeds(database: Database, now: datetime) -> None:
    def failures(at: datetime) -> int:
        return database.read_now(lambda tx: len(overview.load(tx, PERSON, Settings(), at).states))

    build(database, now)
    later = now + timedelta(hours=1)
    for _ in range(7):
        add_ended(database, now, "failed", verdict=FAILED)
    add_ended(database, later, "completed", "dry-run")
    add_ended(database, later, "completed", vmid=102, verdict=PASSED)
    assert (failures(later), failures(later + overview.FAILURES_FOR)) == (1, 1)
    add_ended(database, later, "completed", verdict=PASSED)
    assert failures(later) == 0


def test_unknown_health_is_listed_until_a_later_patch_has_passed_the_check(night: ScheduledFleet) -> None:
    def doubtful_after(watch: Watch | None) -> int:
        night.machines["web1"].reported = {"watch": watch}
        night.start(all=False, select={"names": ["web1"]})
        night.run(600)
        return len(night.database.read_now(lambda tx: overview.load(tx, PERSON, Settings(), night.now)).broken)

    assert [*map(doubtful_after, (Watch(result="unknown"), None, Watch(result="healthy")))] == [1, 1, 0]


def test_only_offline_and_unknown_nodes_are_read(database: Database, now: datetime) -> None:
    build(database, now)
    for name, online, reporter in (("pve1", 1, "a1"), ("pve2", 0, "a1"), ("pve3", 1, "nobody")):
        node = proxmox_store.Node(name, TEAM, "c1", "c1", name, "", online, "", {}, reporter, now, now)
        database.write_now(lambda tx, node=node: proxmox_store.put(tx, node, known=False))
    nodes = database.read_now(lambda tx: overview.load(tx, PERSON, Settings(), now)).nodes
    assert {node["name"]: node["status"] for node in nodes} == {"pve2": "offline", "pve3": "unknown"}
