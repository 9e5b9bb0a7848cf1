"""What follows each order of a downgrade: no search goes on over harm, and no innocent update stays out."""

from dataclasses import replace
from datetime import timedelta
from typing import Any

import pytest

from nanny_ops.control.downgrades import course, symptoms
from nanny_ops.control.downgrades.kind import KIND
from nanny_ops.control.downgrades.progress import Progress
from nanny_ops.control.orders import lifecycle, order_service, parent
from nanny_ops.control.orders.store import wakeup_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patching.failure import failure_history, recent_updates, repair_check
from nanny_ops.protocol.text.clock import stamp
from tests.unit.control.downgrades.stored_guest import APP, Guest
from tests.unit.protocol.test_downgrade import NOW, update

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
    monkeypatch.setattr(recent_updates, "remember_try", lambda *_: None)
    monkeypatch.setattr(lifecycle, "log_audit", lambda *_: None)
    monkeypatch.setattr(wakeup_store, "add", lambda *_: None)
    monkeypatch.setattr(parent, "emit", lambda *_, **__: None)


def ended(outcome: str, report: Fields | None = None, level: str = "success", changed: bool | None = True) -> Fields:
    return {"outcome": outcome, "report": report, "verdict": {"level": level, "changed": changed}}


def seen(signal: str = "page", seconds: int = 0, **states: str) -> Fields:
    last_at = stamp(NOW + timedelta(seconds=seconds))
    rows = [{"key": key, "signal": signal, "subject": key, "state": states[key], "last_at": last_at} for key in states]
    return {"regression_check": {"regressions": rows}}


def follow(guest: Guest, step: str, last: Fields, *, search: bool = True, **fields: Any) -> tuple[str, Progress]:
    """Return the next step with the sources that it downgrades, or ``wait``, or the outcome; and the progress."""
    guest.orders.add("last", **last)
    usual = {"orders": ["last"], "step": step, "symptoms": ["cart"], "waiting": ["app", "tls"], "changed_at": NOW}
    course.advance(None, guest.add_downgrade(Progress(**usual | fields), search=search), NOW)
    order = guest.orders.by_id["downgrade"]
    progress = order.result_as(Progress)
    if order.status != "running":
        return order.outcome, progress
    sources = guest.orders.by_id["draft"].request["downgrade"]["packages"] if progress.step == "downgrade" else []
    return " ".join([progress.step or "wait", *sources]), progress


@pytest.mark.parametrize(
    ("fields", "following"),
    [
        ({"search": True}, "check"),
        ({}, "downgrade app tls"),
        ({"waiting": []}, "check"),
        ({"waiting": ["vim"]}, "refused"),
        ({"is_cancelled": True}, "cancelled"),
    ],
)
def test_named_updates_go_back_together_but_a_search_checks_first(guest: Guest, fields: Fields, following: str) -> None:
    assert follow(guest, "", {}, **{"search": False} | fields)[0] == following


@pytest.mark.parametrize(
    ("patch", "by_name", "in_search", "has_changed"),
    [
        (ended("ok", BACK, changed=False), "check", "check", True),
        (ended("ok", BACK, "degraded"), "partial", "reinstall", True),
        (ended("partial", BACK), "partial", "check", True),
        (ended("script_failed", BACK), "script_failed", "reinstall", True),
        (ended("rolled_back", BACK | {"rolled_back": True}, changed=False), "rolled_back", "rolled_back", False),
        (ended("refused", changed=False), "refused", "downgrade tls", False),
        (ended("nothing_to_do", changed=False), "partial", "downgrade tls", False),
        (ended("script_failed", changed=None), "script_failed", "script_failed", True),
    ],
)
def test_a_search_undoes_a_harmful_downgrade_and_skips_only_one_that_has_changed_nothing(
    guest: Guest, patch: Fields, by_name: str, in_search: str, has_changed: bool
) -> None:
    assert follow(guest, "downgrade", patch, search=False)[0] == by_name
    following, progress = follow(guest, "downgrade", patch, symptom="stays")
    assert (following, progress.has_changed, progress.is_worse) == (in_search, has_changed, in_search == "reinstall")
    assert progress.symptom == ("unknown" if in_search in ("check", "reinstall") else "stays")


@pytest.mark.parametrize(("by_node", "counted"), [(-60, -60), (60, 0)])
def test_a_downgrade_is_dated_by_its_node_but_never_in_the_future(guest: Guest, by_node: int, counted: int) -> None:
    patch = ended("ok", BACK) | {"result": {"timestamp": stamp(NOW + timedelta(seconds=by_node))}}
    assert follow(guest, "downgrade", patch)[1].changed_at == NOW + timedelta(seconds=counted)


@pytest.mark.parametrize(
    ("check", "fields", "by_name", "in_search", "guilty"),
    [
        (ended("ok", seen(cart="ended", login="ended")), {}, "ok", "ok", [APP]),
        (ended("ok", seen(cart="ended", login="fails")), {}, "unhealthy", "downgrade tls", [APP]),
        (ended("ok", seen(login="fails")), {}, "unhealthy", "reinstall", []),
        (ended("ok", seen(seconds=-1, cart="fails")), {}, "ok", "wait", []),
        (ended("partial", seen("process", cart="ended")), {}, "ok", "wait", []),
        (ended("ok"), {"changed_at": NOW - course.PATIENCE}, "ok", "unknown", []),
        (ended("target_lost"), {}, "ok", "unknown", []),
    ],
)
def test_an_update_is_guilty_if_a_symptom_has_ended_and_comes_back_if_one_has_only_stayed(
    guest: Guest, check: Fields, fields: Fields, by_name: str, in_search: str, guilty: list[Any]
) -> None:
    state = {"symptoms": ["cart", "login"], "on_trial": [APP], "waiting": ["tls", "app"]} | fields
    assert follow(guest, "check", check, search=False, **state)[0] == by_name
    following, progress = follow(guest, "check", check, **state)
    assert (following, progress.guilty) == (in_search, guilty)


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
    check = guest.orders.add("check", {"probes": [{"name": "tcp", "healthy": one} for one in probes]} | more)
    assert list(symptoms.read(None, guest.machine, check, [symptoms.DAMAGE, symptoms.PROBES], NOW).values()) == states


@pytest.mark.parametrize(
    ("patch", "still_back", "fields", "following", "cleared"),
    [
        (ended("ok"), [update("app=0=1")], {}, "downgrade tls", ["app"]),
        (ended("ok"), [], {"is_worse": True}, "downgrade tls", []),
        (ended("ok"), [], {"waiting": []}, "unhealthy", ["app"]),
        (ended("ok", changed=False), [APP], {}, "partial", []),
        (ended("ok", level="degraded"), [], {}, "partial", []),
    ],
)
def test_a_search_goes_on_only_if_the_update_has_come_back_without_harm(
    guest: Guest, patch: Fields, still_back: list[Any], fields: Fields, following: str, cleared: list[str]
) -> None:
    guest.change(downgraded=still_back)
    found, progress = follow(guest, "reinstall", patch, **{"on_trial": [APP], "waiting": ["tls"]} | fields)
    assert (found, progress.cleared, progress.has_changed) == (following, cleared, patch["verdict"]["changed"])


@pytest.mark.parametrize(("symptom", "following"), [("cart", "unhealthy"), (symptoms.DAMAGE, "downgrade tls")])
def test_damage_ends_a_search_unless_it_is_the_symptom(guest: Guest, symptom: str, following: str) -> None:
    guest.damage()
    assert follow(guest, "reinstall", ended("ok"), on_trial=[APP], waiting=["tls"], symptoms=[symptom])[0] == following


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
    check = guest.orders.add("check", {"regression_check": {"regressions": [row], "unread": unread}})
    check = replace(check, created_at=NOW + timedelta(seconds=silence))
    assert symptoms.read(None, guest.machine, check, ["cart"], NOW) == {"cart": state}
