"""Which rollbacks in Proxmox VE count as an admin's rollback of a patch."""

from datetime import datetime, timedelta

import pytest

from nanny_ops.control.db.database import Database
from nanny_ops.control.failures import failure_history, outside_rollbacks
from nanny_ops.control.fleet.store import inventory_store
from nanny_ops.control.fleet.store.patch_status_store import PatchStatus
from nanny_ops.control.fleet.target_id import TargetId
from tests.unit.control.cluster_site import TEAM
from tests.unit.control.fleet.snapshot_site import OTHER_TEAM, Site

pytestmark = pytest.mark.safeguard
WEB1 = TargetId("c1", "lxc:100")


def test_a_rollback_is_recorded_once_for_its_own_guest_and_only_after_the_patch_and_its_failure(
    database: Database, now: datetime
) -> None:
    site = Site(database, now.replace(microsecond=0))
    patch, began_at = site.patch(), site.now

    def is_recorded(hours: int | None, place: TargetId = WEB1, patch_id: str = patch) -> bool:
        if hours is not None:
            at = began_at + timedelta(hours=hours)
            signs = {"since": int(at.timestamp())}
            site.write(lambda tx: inventory_store.mark_guests(tx, ["guest-100"], set_back_at=at, signs=signs))
        return site.write(lambda tx: outside_rollbacks.record(tx, place, patch_id)) is not None

    def breaks(place: TargetId, hours: int) -> None:
        history = failure_history.FailureHistory(broken_at=began_at + timedelta(hours=hours))
        site.write(lambda tx: failure_history.put(tx, PatchStatus(*place, TEAM), history))

    breaks(WEB1, -9)
    assert [is_recorded(None), is_recorded(0)] == [False, False]
    breaks(WEB1, 2)
    assert [is_recorded(hours) for hours in (1, 3, 3, 4, 4)] == [False, True, False, True, False]
    assert not is_recorded(5, patch_id="deleted")
    for other in (TargetId("c2", "lxc:100"), TargetId("c1", "lxc:101")):
        breaks(other, -9)
        assert not is_recorded(5, other)
    found = [
        site.write(lambda tx, t=t: outside_rollbacks.outside_rollbacks_of_teams(tx, [t])) for t in (TEAM, OTHER_TEAM)
    ]
    assert [{place: len(some) for place, some in one.items()} for one in found] == [{WEB1: 2}, {}]
