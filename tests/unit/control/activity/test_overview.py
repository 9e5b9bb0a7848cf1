"""What needs attention."""

from datetime import datetime, timedelta

from nanny_ops.control.activity import overview
from nanny_ops.control.db.database import Database
from nanny_ops.control.settings import Settings
from nanny_ops.protocol.patch_report import Watch
from tests.unit.control.activity.test_order_history import add_ended
from tests.unit.control.batch_site import PERSON, build
from tests.unit.control.schedules.site import ScheduledFleet


def test_failure_is_listed_until_the_same_work_succeeds(database: Database, now: datetime) -> None:
    def failures(at: datetime) -> int:
        return database.read_now(lambda tx: overview.load(tx, PERSON, Settings(), at)).failure_count

    build(database, now)
    later = now + timedelta(hours=1)
    for _ in range(7):
        add_ended(database, now, "failed")
    add_ended(database, later, "completed", "dry-run")
    add_ended(database, later, "completed", vmid=102)
    assert (failures(later), failures(later + overview.FAILURES_FOR)) == (7, 0)
    add_ended(database, later, "completed")
    assert failures(later) == 0


def test_unknown_health_is_listed_until_a_later_patch_has_passed_the_check(night: ScheduledFleet) -> None:
    def doubtful_after(watch: Watch | None) -> int:
        night.machines["web1"].reported = {"watch": watch}
        night.start(all=False, select={"names": ["web1"]})
        night.run(600)
        return len(night.database.read_now(lambda tx: overview.load(tx, PERSON, Settings(), night.now)).doubtful)

    assert [*map(doubtful_after, (Watch(result="unknown"), None, Watch(result="healthy")))] == [1, 1, 0]
