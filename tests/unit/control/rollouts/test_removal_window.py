"""The removal of a snapshot that stalls its VM waits for the window of its schedule."""

from datetime import datetime, timedelta

import pytest

from nanny_ops.control.db.database import Database
from nanny_ops.control.fleet.store import snapshot_store
from nanny_ops.control.maintenance import kind as maintenance_kind
from nanny_ops.control.orders import order_service
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import NEVER, StoredOrder
from nanny_ops.control.rollouts import removal_window
from nanny_ops.control.schedules import schedule_service
from nanny_ops.control.snapshots import prune
from nanny_ops.protocol.patch import PatchRequest
from tests.fakes.packaged_fleet import PackagedFleet
from tests.unit.control.cluster_site import PERSON, TEAM
from tests.unit.control.schedules.site import DAY, HOUR, ScheduledFleet


@pytest.mark.safeguard
@pytest.mark.parametrize(("size", "waits"), [("500G", True), ("10G", False)])
def test_the_snapshot_of_a_large_qcow2_disk_is_removed_in_the_next_window(
    database: Database, now: datetime, size: str, waits: bool
) -> None:
    def sweep() -> list[StoredOrder]:
        return database.write_now(lambda tx: prune.sweep(tx, fleet.now, window_of=removal_window.of_patch))

    fleet = PackagedFleet(database, now, {"only": ["app"]})
    fleet.publish("app")
    fleet.schedule()
    fleet.run(4 * DAY)
    fleet.report("pve1", body={"storage_setups": [{"name": "nas", "type": "nfs"}]})
    fleet.report("only", kind="qemu", body={"scsi0": f"nas:100/vm-100-disk-0.qcow2,size={size}"})
    assert len(sweep()) == (0 if waits else 1)
    if waits:
        opens = now + timedelta(days=7, hours=1)
        (row,) = database.read_now(lambda tx: snapshot_store.of_guests(tx, "c", [100]))
        assert (row.expires_at, row.reason) == (opens, prune.WAITS)
        fleet.run(3 * DAY + 2 * HOUR)
        (order,) = sweep()
        assert order.expires_at == opens + timedelta(hours=4)


@pytest.mark.safeguard
def test_the_removal_after_a_patch_without_a_rollout_waits_for_no_window(night: ScheduledFleet) -> None:
    order, _ = night.call(order_service.place, "patch", PatchRequest(agent_id="pve1", vmid="100", mode="apply"), "")
    assert night.database.read_now(lambda tx: removal_window.of_patch(tx, order.id, night.now)) == (night.now, NEVER)


@pytest.mark.safeguard
def test_such_a_removal_waits_while_its_schedule_is_paused(night: ScheduledFleet) -> None:
    night.add()
    night.run(4 * HOUR)
    night.call(schedule_service.pause, "web", "")
    start, _ = night.database.read_now(lambda tx: removal_window.of_patch(tx, night.jobs[0].order.id, night.now))
    assert start > night.now


def window_of(night: ScheduledFleet, patch_id: str) -> tuple[datetime, datetime]:
    return night.database.read_now(lambda tx: removal_window.of_patch(tx, patch_id, night.now))


@pytest.mark.safeguard
def test_the_removal_after_a_deleted_patch_waits_for_no_window(night: ScheduledFleet) -> None:
    assert window_of(night, "patch-deleted") == (night.now, NEVER)


@pytest.mark.safeguard
def test_the_removal_after_the_patch_of_another_parent_waits_for_no_window(night: ScheduledFleet) -> None:
    parent = maintenance_kind.KIND.build(TEAM, {}, PERSON.id, night.now)
    order, _ = night.call(order_service.place, "patch", PatchRequest(agent_id="pve1", vmid="100", mode="apply"), "")
    night.database.write_now(lambda tx: order_store.add(tx, parent))
    night.database.write_now(lambda tx: order_store.change(tx, order.id, parent_id=parent.id))
    assert window_of(night, order.id) == (night.now, NEVER)


@pytest.mark.safeguard
def test_a_removal_does_not_wait_for_a_window_that_never_opens_again(night: ScheduledFleet) -> None:
    night.start(select={"names": ["db1"]}, until=(night.now + timedelta(hours=1)).isoformat())
    night.run(2 * HOUR)
    assert window_of(night, night.jobs[0].order.id) == (night.now, NEVER)
