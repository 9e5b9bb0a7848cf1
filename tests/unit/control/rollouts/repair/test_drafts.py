"""The order for a remedy undoes the right patch, and changes nothing else."""

from dataclasses import asdict
from types import SimpleNamespace
from typing import Any

import pytest

from nanny_ops.control.agents import capability, policies
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records.spec import PatchSpec, SnapshotLimits
from nanny_ops.control.rollouts import order as rollout_order
from nanny_ops.control.rollouts import verification
from nanny_ops.control.rollouts.repair import drafts as repair_drafts
from nanny_ops.control.rollouts.store.rollout_store import Target
from nanny_ops.errors import Conflict
from nanny_ops.protocol.dependency import CLIENT
from nanny_ops.protocol.patch_order import ANY_AGE, ANY_COUNT
from nanny_ops.protocol.remedies import Undo
from tests.unit.control.rollouts.stored_run import REPAIRING, SNAPSHOT, Orders, having, target

pytestmark = [pytest.mark.safeguard, pytest.mark.usefixtures("evidence", "node")]
BROKEN = having(target("partly passed"), failed_check="check")
OBSTACLES = {"outdated": (capability, "require_current"), "policy": (policies, "require_downgrades")}


@pytest.fixture
def node(orders: Orders, monkeypatch: pytest.MonkeyPatch) -> None:
    """Let the guest's node accept every order."""

    def rollback(_tx: None, _machine: object, snapshot: str, *_: object, **more: object) -> StoredOrder:
        return orders.add("draft", kind="rollback", request={"snapshot": snapshot, **more})

    def check(_tx: None, request: Any, *_: object) -> StoredOrder:
        terms = {name: value for name, value in asdict(request.policy).items() if value}
        return orders.add("draft", request=terms | {"mode": "dry-run", "protect": "none"})

    monkeypatch.setattr(rollout_order, "draft", check)
    monkeypatch.setattr(rollout_order, "draft_rollback", rollback)
    monkeypatch.setattr(verification, "can_compare", lambda *_: True)
    for module, name in OBSTACLES.values():
        monkeypatch.setattr(module, name, lambda *_: None)
    orders.add("p0", {"protection": {"kind": "snapshot", "name": "nanny-0"}})
    orders.add("p1", SNAPSHOT)


def remedy(orders: Orders, guest: Target, **policy: Any) -> StoredOrder:
    machine = SimpleNamespace(agent=object(), node="pve1")
    return repair_drafts.next_remedy(orders.run(policy=REPAIRING | policy), guest, machine)


def refuse(*_: object) -> None:
    raise Conflict("No.")


@pytest.mark.parametrize(("tries", "was_rolled_back"), [("partly passed", False), ("failed passed", True)])
def test_a_downgrade_is_protected_installs_nothing_and_removes_no_snapshot(
    orders: Orders, tries: str, was_rolled_back: bool
) -> None:
    order = remedy(orders, having(target(tries), failed_check="check"), update_images=True, run_updaters=True)
    spec = order.request_as(PatchSpec)
    assert (spec.mode, spec.protect, spec.undo) == ("apply", "prefer-snapshot", Undo(patch_id="p1"))
    assert (spec.update_images, spec.run_updaters, spec.was_rolled_back) == (False, False, was_rolled_back)
    assert spec.snapshot_limits == SnapshotLimits(ANY_COUNT, ANY_AGE)


@pytest.mark.parametrize("obstacle", [*OBSTACLES, "no comparison"])
def test_a_refused_downgrade_leads_to_the_rollback_only_if_that_is_allowed(
    orders: Orders, monkeypatch: pytest.MonkeyPatch, obstacle: str
) -> None:
    if obstacle in OBSTACLES:
        monkeypatch.setattr(*OBSTACLES[obstacle], refuse)
    else:
        monkeypatch.setattr(verification, "can_compare", lambda *_: False)
    assert remedy(orders, BROKEN).request == {"mode": "apply", "snapshot": "nanny-1", "patch_id": "p1", "start": False}
    with pytest.raises(Conflict):
        remedy(orders, having(target("failed passed"), failed_check="check"))


def test_a_guest_that_did_not_boot_is_rolled_back_and_started_unless_its_snapshot_is_gone(orders: Orders) -> None:
    down = having(BROKEN, reboot="check")
    assert (remedy(orders, down).kind, remedy(orders, down).request["start"]) == ("rollback", True)
    orders.add("p1", {"protection": SNAPSHOT["protection"] | {"removed_since": True}})
    with pytest.raises(Conflict):
        remedy(orders, down)


@pytest.mark.parametrize(
    ("lost", "further", "is_recheck", "undo"),
    [
        ([], {}, False, {}),
        (["service"], {"reboot": "reboot"}, False, {"reboots": True}),
        (["service"], {"reboot": "reboot"}, True, {}),
        ([CLIENT], {"reboot": "reboot"}, False, {"for_clients": True, "suspects": ["app"]}),
        ([CLIENT, "service"], {}, False, {}),
    ],
)
def test_a_downgrade_reboots_or_distrusts_its_own_check_only_if_the_failure_needs_that(
    orders: Orders, lost: list[str], further: dict[str, str], is_recheck: bool, undo: dict[str, Any]
) -> None:
    changes = [{"kind": kind, "name": "shop", "lost": True} for kind in lost]
    report = {"service_changes": changes, "suspects": [{"name": "app"}, {"name": "vim"}]}
    orders.add("check", report, request={"is_recheck": is_recheck})
    assert remedy(orders, having(BROKEN, **further)).request_as(PatchSpec).undo == Undo(patch_id="p1", **undo)
