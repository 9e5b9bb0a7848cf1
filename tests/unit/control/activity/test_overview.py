"""What needs attention."""

from datetime import datetime, timedelta

from nanny_ops.control.activity import overview
from nanny_ops.control.db.database import Database
from nanny_ops.control.settings import Settings
from nanny_ops.protocol.patch_report import Watch
from tests.unit.control.activity.test_order_history import add_ended
from tests.unit.control.batch_site import PERSON, build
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
