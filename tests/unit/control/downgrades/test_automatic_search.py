"""Which repairs are followed by a search, and what that search may do."""

from dataclasses import replace
from typing import Any

import pytest

from nanny_ops.control.downgrades import automatic
from nanny_ops.control.downgrades.progress import DowngradeSpec, Progress, SearchProgress
from nanny_ops.control.failures import failure_history, recent_updates
from nanny_ops.control.orders import lifecycle
from nanny_ops.control.orders.store import wakeup_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.update_status import status_update
from nanny_ops.protocol.downgrade_run import SearchStep
from tests.unit.control.downgrades.stored_guest import APP, PLACE, TLS, Guest
from tests.unit.protocol.test_downgrade import NOW

pytestmark = pytest.mark.safeguard
REPAIRED = {"end": "downgraded", "downgraded": [APP, TLS], "remedies": {"tried": ["downgrade_suspects"]}}
UNDO = {"patch_id": "older"}


@pytest.fixture(autouse=True)
def _writes(guest: Guest, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(lifecycle, "create", lambda _tx, order: guest.orders.by_id.setdefault(order.id, order))
    monkeypatch.setattr(status_update, "place", lambda *_: PLACE)
    monkeypatch.setattr(failure_history, "name_of", lambda *_: "shop")
    monkeypatch.setattr(wakeup_store, "add", lambda *_: None)
    monkeypatch.setattr(recent_updates, "remember_search", lambda *_: None)


def search_after(guest: Guest, report: dict[str, Any] = REPAIRED, **fields: Any) -> StoredOrder | None:
    return automatic.after_repair(None, guest.orders.add("repair", report, **fields), NOW)


@pytest.mark.parametrize(
    ("report", "fields", "follows"),
    [
        ({}, {}, True),
        ({"remedies": {"tried": ["downgrade_others"]}}, {}, True),
        ({}, {"request": {"undo": UNDO}}, True),
        ({"remedies": None}, {}, False),
        ({"remedies": {"tried": ["downgrade_suspects", "roll_back"]}}, {}, False),
        ({"downgraded": [APP]}, {}, False),
        ({"downgraded": []}, {}, False),
        ({"end": "unhealthy"}, {}, False),
        ({}, {"vmid": None}, False),
        ({}, {"guest_id": "an earlier guest"}, False),
        ({}, {"request": {"mode": "dry-run"}}, False),
        ({}, {"request": {"undo": UNDO | {"for_clients": True}}}, False),
    ],
)
def test_a_search_follows_only_if_several_downgrades_have_visibly_repaired_the_present_guest(
    guest: Guest, report: dict[str, Any], fields: dict[str, Any], follows: bool
) -> None:
    assert (search_after(guest, REPAIRED | report, **fields) is not None) is follows


def test_each_repair_gets_one_search(guest: Guest) -> None:
    assert search_after(guest, team_id="other").team_id == "other"
    assert search_after(guest) is None
    assert automatic.after_repair(None, guest.orders.add("second repair", REPAIRED), NOW) is not None


@pytest.mark.parametrize("is_allowed", [True, False])
def test_a_search_may_do_only_what_the_patch_of_its_updates_was_allowed_to(guest: Guest, is_allowed: bool) -> None:
    def terms(*, allows: bool) -> dict[str, Any]:
        rest = {"emergency": "ticket 7", "rollback": "auto"} if allows else {"rollback": "never"}
        return {"ignore_exclusion": allows, "start_stopped": allows, **rest}

    guest.orders.add("older", request=terms(allows=is_allowed))
    spec = search_after(guest, request=terms(allows=not is_allowed)).request_as(DowngradeSpec)
    allowed = [spec.ignore_exclusion, spec.options.start_stopped, bool(spec.emergency), spec.options.rollback == "auto"]
    assert allowed == [is_allowed] * 4


@pytest.mark.parametrize(
    ("patch", "undo", "is_delayed", "reboots"),
    [
        ({}, None, False, False),
        ({"request": {"bake_seconds": 60}}, None, True, False),
        ({}, UNDO, True, False),
        ({"outcome": "unhealthy"}, UNDO, False, False),
        ({"request": {"bake_seconds": 60}}, UNDO | {"reboots": True}, False, True),
    ],
)
def test_a_search_waits_or_reboots_only_if_the_failure_has_needed_that_to_show(
    guest: Guest, patch: dict[str, Any], undo: dict[str, Any] | None, is_delayed: bool, reboots: bool
) -> None:
    guest.orders.add("older", **patch)
    search = search_after(guest, request={"undo": undo}).result_as(Progress).search
    assert (bool(search.delayed), search.reboots) == (is_delayed, reboots)
    assert [(one.downgraded, one.result) for one in search.steps] == [([], "fails"), (["app", "tls"], "works")]


def test_only_a_lasting_pass_clears_packages_while_the_search_runs() -> None:
    search = SearchProgress(candidates=[APP, TLS], steps=[SearchStep(downgraded=["tls"], result="works")])
    assert automatic.suspected_packages(search) == {"tls", "lib"}
    refuted = [*search.steps, SearchStep(downgraded=["tls"], result="fails")]
    for doubt in ({"delayed": ["cart"]}, {"steps": []}, {"steps": refuted}):
        assert automatic.suspected_packages(replace(search, **doubt)) == {"app", "tls", "lib"}
