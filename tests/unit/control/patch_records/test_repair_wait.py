"""The wait of an upgrade for a repair: which reports begin one, and until when a person can end it."""

from dataclasses import replace
from datetime import datetime, timedelta
from types import SimpleNamespace
from typing import Any

import msgspec
import pytest

from nanny_ops.control.accounts import audit
from nanny_ops.control.orders import leases, lifecycle, order_service
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records import repair_wait
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.errors import Conflict
from nanny_ops.protocol.repair_wait import RepairDecision, RepairWait
from nanny_ops.protocol.text.clock import stamp
from tests.unit.control.gate.stored_order import order
from tests.unit.protocol.test_downgrade import NOW

pytestmark = pytest.mark.safeguard
SECOND = timedelta(seconds=1)
FIRST, SECOND_WAIT = (RepairWait(number=number, until=stamp(NOW + 60 * SECOND)) for number in (1, 2))
DECIDED = {"repair_waits": 1, "repair_decision": RepairDecision(number=1, action="continue")}


def upgrade(**spec: Any) -> StoredOrder:
    request = {"mode": "apply", "release_upgrade": {"wait_for_repair_seconds": 600}} | spec
    return order("patch", NOW, request=msgspec.to_builtins(request))


@pytest.fixture(autouse=True)
def events(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    found: list[str] = []
    monkeypatch.setattr(lifecycle, "change", lambda _tx, own, **fields: replace(own, **fields))
    monkeypatch.setattr(lifecycle, "emit_to_fleet", lambda _tx, _order, name, *_: found.append(name))
    monkeypatch.setattr(leases, "make_room", lambda *_: None)
    monkeypatch.setattr(audit, "note", lambda _tx, name, *_, **_fields: found.append(name))
    return found


@pytest.mark.parametrize(
    ("spec", "reported", "stored", "is_announced"),
    [
        ({}, FIRST, FIRST, True),
        ({"release_upgrade": None}, FIRST, None, False),
        ({"release_upgrade": {}}, FIRST, None, False),
        ({"repair_wait": FIRST}, replace(FIRST, until=stamp(NOW + 99 * SECOND)), FIRST, False),
        ({"repair_wait": FIRST, "repair_waits": 1}, SECOND_WAIT, SECOND_WAIT, True),
        ({"repair_wait": FIRST}, None, None, False),
        ({"repair_waits": 1}, FIRST, FIRST, False),
        (DECIDED, FIRST, None, False),
        (DECIDED, SECOND_WAIT, SECOND_WAIT, True),
    ],
)
def test_a_wait_begins_only_if_it_was_ordered_and_is_neither_known_nor_decided(
    events: list[str], spec: dict[str, Any], reported: RepairWait | None, stored: RepairWait | None, is_announced: bool
) -> None:
    found = repair_wait.record_repair_wait(None, upgrade(**spec), reported, NOW)
    assert (repair_wait.repair_wait_of(found), events) == (stored, ["waiting"] * is_announced)


def test_a_wait_lasts_no_longer_than_ordered_and_its_guest_stays_held_until_the_rollback_can_have_ended() -> None:
    reported = replace(FIRST, until=stamp(NOW + 601 * SECOND))
    found = repair_wait.record_repair_wait(None, upgrade(timeout_seconds=100), reported, NOW)
    assert (repair_wait.repair_wait_of(found).until, found.request["repair_waits"]) == (stamp(NOW + 600 * SECOND), 1)
    assert found.expires_at == found.held_until == NOW + 700 * SECOND + leases.REPORT_GRACE


def test_each_waiting_upgrade_keeps_other_work_from_its_own_guest_only(monkeypatch: pytest.MonkeyPatch) -> None:
    waiting = upgrade(repair_wait=FIRST)
    stored = [waiting, replace(waiting, id="second", target="lxc:101"), replace(upgrade(), target="lxc:102")]
    monkeypatch.setattr(order_store, "waiting_for_repair", lambda *_: stored)
    for agent_id, target in (("a2", "lxc:100"), ("a1", "lxc:102")):
        repair_wait.refuse_if_upgrade_waits(None, waiting.team_id, agent_id, target)
    for target in ("lxc:100", "lxc:101"):
        with pytest.raises(Conflict):
            repair_wait.refuse_if_upgrade_waits(None, waiting.team_id, "a1", target)


@pytest.mark.parametrize(
    ("fields", "at"),
    [({}, NOW + 60 * SECOND), ({"silent_at": NOW}, NOW), ({"status": "failed"}, NOW), ({"request": {}}, NOW)],
)
def test_no_decision_is_taken_that_the_node_would_not_follow(
    monkeypatch: pytest.MonkeyPatch, events: list[str], fields: dict[str, Any], at: datetime
) -> None:
    monkeypatch.setattr(order_service, "get", lambda *_: replace(upgrade(repair_wait=FIRST), **fields))
    with pytest.raises(Conflict):
        repair_wait.decide_repair_wait(None, SimpleNamespace(require=lambda *_: None), "patch", "continue", at)
    assert events == []


@pytest.mark.parametrize("action", ["continue", "rollback"])
def test_an_operator_decides_the_present_wait_until_its_last_second(
    monkeypatch: pytest.MonkeyPatch, events: list[str], action: str
) -> None:
    waiting, required = upgrade(repair_wait=SECOND_WAIT, **DECIDED), []
    monkeypatch.setattr(order_service, "get", lambda *_: waiting)
    person = SimpleNamespace(require=lambda *right: required.append(right))
    spec = repair_wait.decide_repair_wait(None, person, "patch", action, NOW + 59 * SECOND).request_as(PatchSpec)
    assert (spec.repair_wait, spec.repair_decision) == (None, RepairDecision(number=2, action=action))
    assert (required, events) == ([(waiting.team_id, "operator", "patch")], [f"patch.{action}"])
