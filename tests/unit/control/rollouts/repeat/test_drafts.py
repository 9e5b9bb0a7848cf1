"""A further try installs nothing that would need a second rollback, and keeps the way back."""

from types import SimpleNamespace
from typing import Any

import pytest

from nanny_ops.control.failures.failure_history import FailureHistory
from nanny_ops.control.failures.version_table import VersionTable
from nanny_ops.control.patch_records.spec import PatchSpec, SnapshotLimits
from nanny_ops.control.rollouts import after_failure, version_limit
from nanny_ops.control.rollouts.repeat import drafts
from nanny_ops.control.update_status.store import package_store
from nanny_ops.errors import Conflict
from nanny_ops.protocol.patch import PackageChange
from nanny_ops.protocol.patch_order import ANY_AGE, ANY_COUNT
from tests.unit.control.rollouts.stored_run import Evidence, Orders, target

pytestmark = [pytest.mark.safeguard, pytest.mark.usefixtures("evidence", "pending")]
EVERYTHING = {"protect": "prefer-snapshot", "backup_storage": "pbs", "update_images": True, "run_updaters": True}


@pytest.fixture
def pending(orders: Orders, monkeypatch: pytest.MonkeyPatch) -> None:
    """The update of zsh has appeared since the first patch, whose update of vim a downgrade can undo."""
    rows = [SimpleNamespace(name=name) for name in ("app", "vim", "zsh")]
    monkeypatch.setattr(package_store, "pending_of", lambda *_: rows)
    monkeypatch.setattr(version_limit, "with_limits", lambda _run, _target, _machine, child: (child, False))
    for key in ("p0", "p1"):
        orders.add(key, {"remedies": {"reversible": ["vim"]}})


def next_try(orders: Orders, tries: str, **request: Any) -> PatchSpec:
    order, _ = drafts.next_try(orders.run(), target(tries), None, orders.add("draft", request=request))
    return order.request_as(PatchSpec)


@pytest.mark.parametrize("tries", ["failed", "loss", "partly failed", "failed partly"])
def test_any_try_after_a_rollback_needs_a_snapshot_and_installs_only_reversible_packages(
    orders: Orders, evidence: Evidence, tries: str
) -> None:
    evidence.changes.append(PackageChange(name="tls", version="2"))
    spec = next_try(orders, tries, **EVERYTHING)
    assert (spec.was_rolled_back, spec.protect, spec.backup_storage) == (True, "require-snapshot", "")
    assert (spec.update_images, spec.run_updaters, spec.follows) == (False, False, "p0")
    assert (spec.postponed, spec.excluded) == (["app", "tls", "zsh"],) * 2
    assert (bool(spec.images_obstacle), bool(spec.updaters_obstacle)) == (True, True)


@pytest.mark.parametrize("tries", ["partly", "clone"])
def test_a_try_without_an_earlier_rollback_keeps_its_terms(orders: Orders, tries: str) -> None:
    spec = next_try(orders, tries, **EVERYTHING)
    assert {name: getattr(spec, name) for name in EVERYTHING} == EVERYTHING
    assert (spec.was_rolled_back, spec.excluded, spec.repair) == (False, [], False)


def test_a_held_update_that_the_last_check_did_not_list_stays_out(orders: Orders, evidence: Evidence) -> None:
    evidence.history = FailureHistory(versions=VersionTable().undoing([("app", "2"), ("tls", "2")], "rollback"))
    assert next_try(orders, "clone").excluded == ["tls"]


@pytest.mark.parametrize(
    ("tries", "limits"),
    [("failed", (1, 72)), ("partly", (ANY_COUNT, ANY_AGE)), ("partly failed", (ANY_COUNT, ANY_AGE))],
)
def test_a_try_removes_no_snapshot_once_the_run_has_installed_something(
    orders: Orders, tries: str, limits: tuple[int, int]
) -> None:
    assert next_try(orders, tries, snapshot_limits=SnapshotLimits(1, 72)).snapshot_limits == SnapshotLimits(*limits)


def test_a_try_repeats_the_repair_that_a_rollback_has_undone(orders: Orders) -> None:
    orders.add("p0", request={"repair": True})
    assert [next_try(orders, tries).repair for tries in ("failed", "partly failed")] == [True, False]


def test_an_updater_that_any_kept_try_has_finished_does_not_run_again(orders: Orders) -> None:
    results = [{"a": "", "b": "failed"}, {"c": ""}, {"d": "unproven"}]
    for number, whys in enumerate(results):
        orders.add(f"p{number}", {"updater_results": [{"name": name, "why": why} for name, why in whys.items()]})
    plan = next_try(orders, "partly clone partly", run_updaters=True, updaters={}).updaters
    assert [one.name for one in plan.left] == ["a", "d"]


def test_the_gate_can_refuse_a_try(orders: Orders, monkeypatch: pytest.MonkeyPatch) -> None:
    def refuse(*_: object) -> None:
        raise Conflict("A partner needs attention.")

    monkeypatch.setattr(after_failure, "ask_gate", refuse)
    with pytest.raises(Conflict):
        next_try(orders, "failed")


@pytest.mark.parametrize(
    ("terms", "failed_at_reboot", "in_a_row", "rule"),
    [
        ({}, True, 1, "always"),
        ({}, True, 0, "if-required"),
        ({}, False, 1, "if-required"),
        ({"after_failure": "wait"}, True, 1, "if-required"),
        ({"reboot": "never"}, True, 1, "never"),
    ],
)
def test_a_failure_at_the_last_reboot_forces_one_only_where_reboots_are_allowed(
    orders: Orders, evidence: Evidence, terms: dict[str, str], failed_at_reboot: bool, in_a_row: int, rule: str
) -> None:
    evidence.history = FailureHistory(failed_at_reboot=failed_at_reboot, in_a_row=in_a_row)
    assert drafts.reboot_rule(orders.run(**{"reboot": "if-required"} | terms), target()) == rule
