"""Which remedy a broken guest gets next, and when that may not wait."""

from datetime import timedelta
from typing import Any

import pytest

from nanny_ops.control.rollouts.repair import choice
from nanny_ops.control.rollouts.store.rollout_store import Target
from nanny_ops.protocol.remedies import Remedy
from tests.unit.control.rollouts.stored_run import REPAIRING, SNAPSHOT, Orders, having, target

pytestmark = [pytest.mark.safeguard, pytest.mark.usefixtures("evidence")]
BROKEN = having(target(step="probe"), failed_check="check")
HOUR = timedelta(hours=1)
BOTH_STAGES = ["downgrade_suspects", "downgrade_others"]


def downgraded(*names: str, **remedies: Any) -> dict[str, Any]:
    """Return the report of a task that has downgraded some packages."""
    updates = [{"source": name, "packages": [{"name": name, "old_version": "1", "version": "2"}]} for name in names]
    return {"end": "downgraded", "downgraded": updates, "remedies": {"tried": ["downgrade_suspects"]} | remedies}


@pytest.mark.parametrize(
    ("guest", "report", "with_downgrades", "without"),
    [
        (BROKEN, SNAPSHOT, Remedy.DOWNGRADE_OTHERS, Remedy.ROLL_BACK),
        (BROKEN, {}, Remedy.DOWNGRADE_OTHERS, Remedy.ALERT),
        (BROKEN, {"protection": {"kind": "backup", "name": "dump"}}, Remedy.DOWNGRADE_OTHERS, Remedy.ALERT),
        (BROKEN, SNAPSHOT | {"outside_data": ["/mnt/data"]}, Remedy.DOWNGRADE_OTHERS, Remedy.ALERT),
        (target("failed passed"), SNAPSHOT, Remedy.DOWNGRADE_OTHERS, Remedy.ALERT),
        (target("clone passed"), SNAPSHOT, Remedy.DOWNGRADE_OTHERS, Remedy.ROLL_BACK),
        (having(BROKEN, reboot="check"), SNAPSHOT, Remedy.ROLL_BACK, Remedy.ROLL_BACK),
        (having(BROKEN, rollback="rollback"), SNAPSHOT, Remedy.ALERT, Remedy.ALERT),
        (target(target="host:pve1"), SNAPSHOT, Remedy.ALERT, Remedy.ALERT),
        (having(BROKEN, patch="purged"), SNAPSHOT, Remedy.ALERT, Remedy.ALERT),
    ],
)
def test_a_guest_is_rolled_back_only_once_and_only_to_a_snapshot_that_covers_its_patch(
    orders: Orders, guest: Target, report: dict[str, Any], with_downgrades: Remedy, without: Remedy
) -> None:
    for key in ("p0", "p1"):
        orders.add(key, report)
    run = orders.run(policy=REPAIRING)
    assert (choice.of(run, guest), choice.of(run, guest, can_downgrade=False)) == (with_downgrades, without)
    assert choice.is_possible(run, guest) is (with_downgrades is not Remedy.ALERT)


@pytest.mark.parametrize(
    ("policy", "hours", "chosen"),
    [
        ({}, 11, Remedy.DOWNGRADE_OTHERS),
        ({}, 12, Remedy.ALERT),
        ({"rollback": "never"}, 0, Remedy.ALERT),
        ({"save_packages": False}, 0, Remedy.ROLL_BACK),
    ],
)
def test_only_a_patch_of_the_same_night_is_undone_and_only_as_its_policy_allows(
    orders: Orders, policy: dict[str, Any], hours: int, chosen: Remedy
) -> None:
    orders.add("p0", SNAPSHOT, finished_at=orders.now - hours * HOUR)
    orders.add("check")
    assert choice.of(orders.run(policy=REPAIRING | policy), BROKEN) == chosen


@pytest.mark.parametrize(
    ("undo", "report", "chosen"),
    [
        ({}, downgraded("app"), Remedy.DOWNGRADE_OTHERS),
        ({}, downgraded("app", "vim"), Remedy.ROLL_BACK),
        ({}, downgraded("app", tried=BOTH_STAGES), Remedy.ROLL_BACK),
        ({}, downgraded("app", migration="The schema has changed."), Remedy.ROLL_BACK),
        ({}, downgraded("app", last="alert"), Remedy.ALERT),
        ({}, downgraded("app") | {"end": ""}, Remedy.ROLL_BACK),
        ({}, {"end": "downgraded"}, Remedy.ROLL_BACK),
        ({"for_clients": True}, downgraded("app"), Remedy.ROLL_BACK),
        ({"for_clients": True, "suspects": ["app"]}, downgraded("app", tried=[]), Remedy.DOWNGRADE_OTHERS),
    ],
)
def test_the_rollback_follows_only_when_no_downgrade_is_left_and_the_node_sees_no_obstacle(
    orders: Orders, undo: dict[str, Any], report: dict[str, Any], chosen: Remedy
) -> None:
    orders.add("p0", SNAPSHOT)
    orders.add("undo", report, request={"undo": {"patch_id": "p0"} | undo})
    assert choice.of(orders.run(policy=REPAIRING), having(BROKEN, undo="undo")) == chosen


def test_the_downgrades_of_a_failure_that_has_ended_do_not_count_for_the_next_one(orders: Orders) -> None:
    orders.add("p0", SNAPSHOT)
    orders.add("undo", downgraded("app", tried=BOTH_STAGES), request={"undo": {"patch_id": "p0"}})
    assert choice.of(orders.run(policy=REPAIRING), having(target(), undo="undo")) in choice.DOWNGRADES


def test_a_remedy_is_due_only_between_a_failed_check_and_the_rollback() -> None:
    others = [target(step="probe"), having(target(), failed_check="check"), having(BROKEN, rollback="rollback")]
    assert [choice.is_due(guest) for guest in (BROKEN, *others)] == [True, False, False, False]


@pytest.mark.parametrize(
    ("guest", "circumstance", "is_urgent"),
    [
        (BROKEN, "", True),
        (BROKEN, "baked", True),
        (having(target(step="probe"), reboot="check"), "", True),
        (having(target(step="probe"), reboot="check"), "baked", False),
        (having(target(step="probe"), reboot="check"), "no remedy", False),
        (having(target(step="reboot"), reboot="check"), "", False),
        (target(step="probe"), "", False),
        (target(step="probe"), "out_of_sight", True),
        (having(BROKEN, failed_check="old"), "old patch", False),
        (having(BROKEN, failed_check="old", undo="check"), "old patch", True),
        (having(BROKEN, failed_check="old", rollback="check"), "old patch", True),
        (BROKEN, "old patch", True),
    ],
)
def test_only_a_guest_that_may_be_broken_now_passes_a_halt_and_the_end_of_the_window(
    orders: Orders, guest: Target, circumstance: str, is_urgent: bool
) -> None:
    old = orders.add("old", finished_at=orders.now - 2 * HOUR).finished_at
    report = SNAPSHOT | ({"end": circumstance} if circumstance == "out_of_sight" else {})
    orders.add("p0", report, finished_at=old if circumstance == "old patch" else orders.now)
    orders.add("check")
    run = orders.run(policy=REPAIRING | ({"rollback": "never"} if circumstance == "no remedy" else {}))
    run.ring.baked = circumstance == "baked"
    assert choice.is_urgent(run, guest) is is_urgent
