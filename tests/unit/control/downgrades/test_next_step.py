"""What follows each order of a named downgrade."""

from dataclasses import replace
from datetime import timedelta
from typing import Any

import pytest

from nanny_ops.control.downgrades import advance, facts, symptoms
from nanny_ops.control.downgrades.kind import KIND
from nanny_ops.control.downgrades.progress import Progress
from nanny_ops.control.failures import failure_history, repair_check
from nanny_ops.control.orders import lifecycle, order_service, parent
from nanny_ops.control.orders.store import wakeup_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.protocol.probe import Probe
from nanny_ops.protocol.result_record import ResultRecord
from nanny_ops.protocol.text.clock import stamp
from tests.unit.control.downgrades.stored_guest import APP, TLS, Guest
from tests.unit.protocol.test_downgrade import NOW

pytestmark = pytest.mark.safeguard


Fields = dict[str, Any]
BACK = {"downgraded": [APP]}
LOSS = {"service_changes": [{"kind": "service", "name": "web.service", "lost": True}]}


@pytest.fixture(autouse=True)
def _writes(guest: Guest, monkeypatch: pytest.MonkeyPatch) -> None:
    def change(_tx: None, order: StoredOrder, **values: Any) -> StoredOrder:
        guest.orders.by_id[order.id] = replace(order, **values)
        return guest.orders.by_id[order.id]

    monkeypatch.setattr(lifecycle, "change", change)
    monkeypatch.setattr(lifecycle, "move", lambda tx, order, to, _now, **values: change(tx, order, status=to, **values))
    monkeypatch.setattr(order_service, "place_step", lambda tx, order, *_: change(tx, order))
    monkeypatch.setattr(repair_check, "with_probes", lambda _tx, _own, spec, _agent: spec)
    monkeypatch.setattr(repair_check, "record", lambda *_: False)
    monkeypatch.setattr(advance, "confirm_faulty_updates", lambda *_: None)
    monkeypatch.setattr(facts, "of_failed_patch", lambda *_: ResultRecord())
    monkeypatch.setattr(lifecycle, "log_audit", lambda *_: None)
    monkeypatch.setattr(wakeup_store, "add", lambda *_: None)
    monkeypatch.setattr(parent, "emit", lambda *_, **__: None)


def ended(outcome: str, report: Fields | None = None, level: str = "success", changed: bool | None = True) -> Fields:
    return {"outcome": outcome, "report": report, "verdict": {"level": level, "changed": changed}}


def seen(signal: str = "page", seconds: int = 0, **states: str) -> Fields:
    last_at = stamp(NOW + timedelta(seconds=seconds))
    rows = [{"key": key, "signal": signal, "subject": key, "state": states[key], "last_at": last_at} for key in states]
    return {"regression_check": {"regressions": rows, "tested": list(states)}}


def follow(guest: Guest, step: str, last: Fields, **fields: Any) -> tuple[str, Progress]:
    """Return the next step with the sources that it downgrades, or the outcome; and the progress."""
    guest.orders.add("last", **last)
    usual = {"orders": ["last"], "step": step, "symptoms": ["cart"], "waiting": ["app", "tls"], "changed_at": NOW}
    KIND.advance(None, guest.add_downgrade(Progress(**usual | fields)), NOW)
    order = guest.orders.by_id["downgrade"]
    progress = order.result_as(Progress)
    if order.status != "running":
        return order.outcome, progress
    sources = guest.orders.by_id["draft"].request["downgrade"]["packages"] if progress.step == "downgrade" else []
    return " ".join([progress.step, *sources]), progress


@pytest.mark.parametrize(
    ("fields", "following"),
    [
        ({}, "downgrade app tls"),
        ({"waiting": []}, "check"),
        ({"waiting": ["vim"]}, "refused"),
        ({"is_cancelled": True}, "cancelled"),
    ],
)
def test_named_updates_go_back_together(guest: Guest, fields: Fields, following: str) -> None:
    assert follow(guest, "", {}, **fields)[0] == following


@pytest.mark.parametrize(
    ("patch", "following", "has_changed"),
    [
        (ended("ok", BACK, changed=False), "check", True),
        (ended("ok", BACK, "degraded"), "partial", True),
        (ended("partial", BACK), "partial", True),
        (ended("script_failed", BACK), "script_failed", True),
        (ended("rolled_back", BACK | {"rolled_back": True}, changed=False), "rolled_back", False),
        (ended("refused", changed=False), "refused", False),
        (ended("nothing_to_do", changed=False), "partial", False),
        (ended("script_failed", changed=None), "script_failed", True),
    ],
)
def test_only_a_downgrade_without_harm_is_followed_by_a_check(
    guest: Guest, patch: Fields, following: str, has_changed: bool
) -> None:
    found, progress = follow(guest, "downgrade", patch)
    assert (found, progress.has_changed) == (following, has_changed)


@pytest.mark.parametrize(("by_node", "counted"), [(-60, -60), (60, 0)])
def test_a_downgrade_is_dated_by_its_node_but_never_in_the_future(guest: Guest, by_node: int, counted: int) -> None:
    patch = ended("ok", BACK) | {"result": {"timestamp": stamp(NOW + timedelta(seconds=by_node))}}
    assert follow(guest, "downgrade", patch)[1].changed_at == NOW + timedelta(seconds=counted)


@pytest.mark.parametrize(
    ("check", "on_trial", "outcome", "confirmed"),
    [
        (ended("ok", seen(cart="ended", login="ended")), [APP], "ok", [["cart", "login"]]),
        (ended("ok", seen(cart="ended", login="ended")), [APP, TLS], "ok", []),
        (ended("ok", seen(cart="ended", login="fails")), [APP], "unhealthy", [["cart"]]),
        (ended("ok", seen(login="fails")), [APP], "unhealthy", []),
        (ended("ok", seen(seconds=-1, cart="fails")), [APP], "ok", []),
        (ended("partial", seen("process", cart="ended")), [APP], "ok", []),
        (ended("target_lost"), [APP], "ok", []),
    ],
)
def test_a_downgrade_confirms_an_update_only_if_it_is_the_only_one_and_a_symptom_has_ended(
    guest: Guest,
    monkeypatch: pytest.MonkeyPatch,
    check: Fields,
    on_trial: list[Any],
    outcome: str,
    confirmed: list[Any],
) -> None:
    found = []
    monkeypatch.setattr(advance, "confirm_faulty_updates", lambda _tx, _place, _updates, keys, _now: found.append(keys))
    assert (follow(guest, "check", check, symptoms=["cart", "login"], on_trial=on_trial)[0], found) == (
        outcome,
        confirmed,
    )


@pytest.mark.parametrize(("on_trial", "blamed"), [([APP], [[("app", "2")]]), ([], [])])
def test_the_end_of_the_damage_blames_only_the_update_on_trial(
    guest: Guest, monkeypatch: pytest.MonkeyPatch, on_trial: list[Any], blamed: list[Any]
) -> None:
    found = []
    monkeypatch.setattr(failure_history, "blame_downgraded", lambda _tx, _place, guilty, _others: found.append(guilty))
    follow(guest, "check", ended("ok"), symptoms=[symptoms.DAMAGE], on_trial=on_trial)
    assert found == blamed


@pytest.mark.parametrize(
    ("probes", "more", "states"),
    [
        ([True, True], {}, ["unknown", "ended"]),
        ([True, None], {}, ["unknown", "unknown"]),
        ([True, False], {}, ["stays", "stays"]),
        ([], LOSS, ["stays", "unknown"]),
    ],
)
def test_one_failing_probe_keeps_a_symptom_and_only_all_can_end_it(
    guest: Guest, probes: list[bool | None], more: Fields, states: list[str]
) -> None:
    guest.damage()
    report = {"probes": [{"name": "tcp", "healthy": one} for one in probes]} | more
    parent = guest.add_downgrade(Progress(), probes=[Probe(kind="tcp", port=80)])
    check = guest.orders.add("check", report, parent_id=parent.id)
    assert list(symptoms.read(None, guest.machine, check, [symptoms.DAMAGE, symptoms.PROBES], NOW).values()) == states


def test_a_downgrade_can_be_cancelled_before_its_first_step_but_not_after_its_end(guest: Guest) -> None:
    assert KIND.stop(None, guest.add_downgrade(Progress()), NOW).result_as(Progress).is_cancelled
    assert KIND.stop(None, guest.add_downgrade(Progress(), "completed"), NOW) is None


@pytest.mark.parametrize(("status", "steps"), [("pending", ["last"]), ("delivered", ["last"]), ("running", [])])
def test_a_cancelled_downgrade_withdraws_its_last_step_unless_dpkg_may_be_at_work(
    guest: Guest, monkeypatch: pytest.MonkeyPatch, status: str, steps: list[str]
) -> None:
    cancelled = []
    monkeypatch.setattr(lifecycle, "cancel", lambda _tx, step, *_: cancelled.append(step.id))
    guest.orders.add("last", status=status)
    KIND.stop(None, guest.add_downgrade(Progress(orders=["first", "last"], step="downgrade")), NOW)
    assert cancelled == steps


@pytest.mark.parametrize(
    ("lines", "last", "silence", "unread", "state"),
    [
        (600, -5, 130, [], "ended"),
        (600, -5, 10, [], "unknown"),
        (600, -5, 130, ["The journal could not be read."], "unknown"),
        (600, -3000, 1200, [], "unknown"),
        (6, -5, 1200, [], "unknown"),
        (600, 5, 10, [], "stays"),
    ],
)
def test_an_error_line_has_ended_once_it_is_long_overdue(
    guest: Guest, lines: int, last: int, silence: int, unread: list[str], state: str
) -> None:
    (row,) = seen("error_line", last, cart="fails" if last > 0 else "ended")["regression_check"]["regressions"]
    row |= {"since": stamp(NOW - timedelta(hours=1)), "count_since": {"bad": lines}}
    found = {"regressions": [row], "unread": unread, "tested": [] if unread else ["cart"]}
    check = guest.orders.add("check", {"regression_check": found})
    check = replace(check, created_at=NOW + timedelta(seconds=silence))
    assert symptoms.read(None, guest.machine, check, ["cart"], NOW) == {"cart": state}
