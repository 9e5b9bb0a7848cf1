"""Which updates of a patch count as installed after its downgrades and its bisection."""

from typing import Any

import msgspec
import pytest

from nanny_ops.control.downgrades.progress import Progress, SearchProgress
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.control.rollouts import repair_result
from nanny_ops.control.rollouts.store.target_orders import TargetOrders
from nanny_ops.protocol.logic.judge import Facts
from nanny_ops.protocol.patch import PackageChange
from tests.unit.control.rollouts.stored_run import Orders
from tests.unit.protocol.test_downgrade import update

pytestmark = pytest.mark.safeguard
APP, TLS, DB, WEB = update("app=1=2"), update("tls=1=2", "lib=1=2"), update("db=1=2"), update("web=1=2")
#: The patch has downgraded ``APP`` and ``TLS`` by itself, so its list lacks them.
LISTED, BY_PATCH, BY_UNDO = ["vim", "db", "web"], ["app", "tls", "lib"], ["db", "web"]
WORKED = {"end": "downgraded", "watch": {"result": "healthy"}, "downgraded": [DB, WEB]}
REPAIRED = TargetOrders(patch="patch", undo="undo", undone_check="check")
SEARCHED = TargetOrders(patch="patch", undo="undo", bisection="search")


@pytest.fixture(autouse=True)
def patch(orders: Orders, monkeypatch: pytest.MonkeyPatch) -> None:
    left = [{"name": "held", "why": "pinned"}, *({"name": name, "why": "downgraded"} for name in BY_PATCH)]
    orders.add("patch", {"downgraded": [APP, TLS], "left": left})
    orders.add("undo", WORKED)
    listed = {"patch": [PackageChange(name=name, version="2") for name in LISTED]}
    monkeypatch.setattr(patch_store, "changes_of", lambda _tx, key: listed[key])


def add_search(orders: Orders, status: str = "completed", **progress: Any) -> None:
    orders.add("search", kind="downgrade", status=status, result=msgspec.to_builtins(Progress(**progress)))


def assert_downgraded(own: TargetOrders, names: list[str]) -> None:
    assert [one.name for one in repair_result.report_of(None, own).left] == ["held", *names]
    installed = [one.name for one in repair_result.changes(None, own)]
    assert installed == [name for name in (*LISTED, *BY_PATCH) if name not in names]


@pytest.mark.parametrize(
    ("own", "report", "has_worked"),
    [
        (REPAIRED, WORKED, True),
        (REPAIRED, WORKED | {"end": ""}, False),
        (REPAIRED, WORKED | {"watch": None}, False),
        (REPAIRED, WORKED | {"watch": {"result": "unknown"}}, False),
        (REPAIRED, WORKED | {"watch": {"result": "unhealthy"}}, False),
        (TargetOrders(patch="patch", undo="undo", failed_check="check"), WORKED, False),
        (TargetOrders(patch="patch", undo="purged"), WORKED, False),
        (TargetOrders(patch="patch"), WORKED, False),
    ],
)
def test_the_downgrades_of_an_undo_task_count_only_if_the_guest_has_worked_after_them(
    orders: Orders, own: TargetOrders, report: dict[str, Any], has_worked: bool
) -> None:
    orders.add("undo", report)
    assert_downgraded(own, BY_PATCH + BY_UNDO * has_worked)
    assert (repair_result.added_to(None, own, Facts()).undo is not None) is has_worked


@pytest.mark.parametrize(
    ("status", "candidates", "progress", "names"),
    [
        ("completed", [APP, TLS, DB, WEB], {"guilty": [TLS, WEB]}, ["tls", "lib", "web"]),
        ("failed", [APP, TLS, DB, WEB], {"on_trial": [DB]}, ["db"]),
        ("completed", [APP, TLS, DB, WEB], {}, []),
        ("completed", [APP, DB], {}, ["tls", "lib", "web"]),
        ("completed", None, {}, BY_PATCH + BY_UNDO),
        ("running", [APP, TLS, DB, WEB], {}, BY_PATCH + BY_UNDO),
        ("pending", [APP, TLS, DB, WEB], {}, BY_PATCH + BY_UNDO),
    ],
)
def test_only_a_candidate_that_an_ended_bisection_has_not_left_downgraded_is_installed_again(
    orders: Orders, status: str, candidates: list[Any] | None, progress: dict[str, Any], names: list[str]
) -> None:
    add_search(orders, status, search=candidates and SearchProgress(candidates=candidates), **progress)
    assert_downgraded(SEARCHED, names)


def test_a_bisection_also_counts_after_a_patch_that_has_repaired_the_guest_by_itself(orders: Orders) -> None:
    own = TargetOrders(patch="patch", bisection="search")
    assert_downgraded(own, BY_PATCH)
    add_search(orders, search=SearchProgress(candidates=[APP, TLS]), guilty=[APP])
    assert_downgraded(own, ["app"])
    assert [one.name for one in repair_result.added_to(None, own, Facts()).patch.report.left] == ["held", "app"]


def test_a_listed_package_that_is_installed_again_counts_once(orders: Orders) -> None:
    orders.add("patch", {"downgraded": [DB]})
    add_search(orders, search=SearchProgress(candidates=[DB, WEB]))
    assert [one.name for one in repair_result.changes(None, SEARCHED)] == LISTED


@pytest.mark.parametrize(("by_patch", "by_search"), [(False, False), (True, False), (False, True)])
def test_a_reboot_is_required_for_the_patch_or_for_what_the_bisection_has_installed(
    orders: Orders, by_patch: bool, by_search: bool
) -> None:
    orders.add("patch", {"reboot_required": by_patch})
    add_search(orders, needs_reboot=by_search)
    assert repair_result.report_of(None, SEARCHED).reboot_required is (by_patch or by_search)


@pytest.mark.parametrize(("symptom", "has_failed"), [("ended", False), ("stays", True), ("unknown", True)])
def test_a_guest_works_after_its_bisection_only_if_a_check_has_shown_that(
    orders: Orders, symptom: str, has_failed: bool
) -> None:
    assert repair_result.failure(None, SEARCHED) == ""
    add_search(orders, symptom=symptom)
    assert (bool(repair_result.failure(None, SEARCHED)), repair_result.failure(None, REPAIRED)) == (has_failed, "")


@pytest.mark.parametrize(
    ("outcome", "undo", "judged"),
    [("unhealthy", WORKED, "ok"), ("unhealthy", {}, "unhealthy"), ("partial", WORKED, "partial")],
)
def test_a_repair_ends_the_bad_health_of_a_patch_but_no_other_failure(
    orders: Orders, outcome: str, undo: dict[str, Any], judged: str
) -> None:
    orders.add("patch", status="failed", outcome=outcome)
    orders.add("undo", undo)
    found = repair_result.added_to(None, REPAIRED, Facts()).patch
    assert (found.outcome, found.status) == (judged, "completed" if judged == "ok" else "failed")


@pytest.mark.parametrize("own", [TargetOrders(patch="patch"), TargetOrders(patch="purged", undo="undo")])
def test_the_facts_stay_without_a_repair_or_without_the_patch(own: TargetOrders) -> None:
    assert repair_result.added_to(None, own, Facts()) == Facts()


@pytest.mark.parametrize(("own", "told"), [([], "client"), (["nginx"], "nginx")])
def test_a_repair_tells_the_losses_of_the_failed_check_unless_it_has_seen_some_itself(
    orders: Orders, own: list[str], told: str
) -> None:
    def watch(result: str, names: list[str]) -> dict[str, Any]:
        return {"watch": {"result": result, "lost": [{"kind": "unit", "name": name, "lost": True} for name in names]}}

    orders.add("check", watch("unhealthy", ["client"]))
    orders.add("undo", WORKED | watch("healthy", own))
    assert [one.name for one in repair_result.added_to(None, REPAIRED, Facts()).undo.report.watch.lost] == [told]
