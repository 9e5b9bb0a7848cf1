"""A recheck may lead to a rollback, so a guest gets none if its failure could have another cause."""

from datetime import timedelta
from types import SimpleNamespace
from typing import Any

import pytest

from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.control.rollouts import recheck, verification
from nanny_ops.control.rollouts.clients import blame
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.rollouts.store.wait_store import LockedGuest
from nanny_ops.control.update_status import status_update
from tests.unit.control.rollouts.site import HEALTHY
from tests.unit.control.rollouts.stored_run import Orders, target

pytestmark = pytest.mark.safeguard
HOUR = timedelta(hours=1)


@pytest.mark.parametrize(
    ("report", "others", "is_due"),
    [
        (HEALTHY, [], True),
        ({}, [], False),
        (HEALTHY, [{"hours": 1}], False),
        (HEALTHY, [{"hours": 3}], True),
        (HEALTHY, [{"hours": 1}, {"hours": 3}], False),
        (HEALTHY, [{"hours": 1, "outcome": "nothing_to_do"}], True),
        (HEALTHY, [{"hours": 1, "agent_id": "far"}], True),
        (HEALTHY, [{"hours": 1, "agent_id": "far"}, {"hours": 1}], False),
        (HEALTHY, [{"hours": 0, "status": "running", "outcome": None, "finished_at": None}], False),
    ],
)
def test_a_guest_is_rechecked_only_if_it_has_a_baseline_and_no_other_patch_has_changed_it_since(
    orders: Orders, monkeypatch: pytest.MonkeyPatch, report: dict[str, Any], others: list[dict[str, Any]], is_due: bool
) -> None:
    def beside(hours: int, **fields: Any) -> object:
        return orders.add("beside", **{"agent_id": "lab", "finished_at": orders.now - hours * HOUR} | fields)

    orders.add("p0", report, finished_at=orders.now - 2 * HOUR)
    monkeypatch.setattr(blame, "left_failing", lambda _run: set())
    monkeypatch.setattr(rollout_store, "changed_and_passed", lambda *_: [target(state="succeeded")])
    monkeypatch.setattr(patch_store, "begun_beside", lambda *_: [beside(**fields) for fields in others])
    monkeypatch.setattr(status_update, "place", lambda _tx, order: TargetId(order.agent_id, order.target))
    assert (recheck.time_of(orders.run(recheck_minutes=15)) > orders.now) is is_due


@pytest.mark.parametrize(
    ("hours", "locks", "lacking", "is_prevented"),
    [
        (12, {}, "", False),
        (13, {}, "", True),
        (0, {}, "agent", True),
        (0, {}, "baseline", True),
        (0, {101: "backup", 100: "backup"}, "", True),
        (0, {101: "backup", 100: "snapshot-delete"}, "", False),
        (0, {100: "backup"}, "guest", False),
    ],
)
def test_an_old_patch_a_lock_or_a_missing_baseline_prevents_the_recheck(
    orders: Orders, monkeypatch: pytest.MonkeyPatch, hours: int, locks: dict[int, str], lacking: str, is_prevented: bool
) -> None:
    orders.add("p0", finished_at=orders.now - hours * HOUR)
    run, machine = orders.run(), SimpleNamespace(agent=object(), guest=SimpleNamespace(vmid=100))
    setattr(machine, lacking, None)
    locked = {"lab": [LockedGuest(vmid, "", "pve1", lock) for vmid, lock in locks.items()]}
    monkeypatch.setattr(run, "locked_guests", locked.get)
    monkeypatch.setattr(verification, "can_compare", lambda *_: lacking != "baseline")
    assert bool(recheck._obstacle(run, target(), machine)) is is_prevented
