"""An incomplete patch is repeated only while that can help, and hides no harm."""

from datetime import timedelta
from typing import Any

import pytest

from nanny_ops.control.failures.failure_history import FailureHistory
from nanny_ops.control.failures.target_damage import Damage
from nanny_ops.control.failures.version_table import VersionTable
from nanny_ops.control.rollouts import verification, window
from nanny_ops.control.rollouts.repeat import catch_up
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.rollouts.store.rollout_store import Target
from tests.unit.control.rollouts.stored_run import Orders, target

pytestmark = pytest.mark.safeguard


DOWNLOAD = {"left": [{"name": "vim", "why": "excluded"}, {"name": "app", "why": "not_fetched"}]}
HOLDS = FailureHistory(versions=VersionTable().undoing([("app", "2")], "rollback"))


@pytest.mark.parametrize(
    ("report", "circumstance", "repetitions"),
    [
        ({"left": DOWNLOAD["left"][:1]}, "", 1),
        (DOWNLOAD, "", 5),
        (DOWNLOAD, "by hand", 2),
        ({"end": "no_network"}, "", 5),
        ({"not_refreshed": ["mirror"]}, "", 5),
        ({"not_refreshed": ["mirror"]}, "doubt", 1),
        ({"images": [{"project": "shop", "service": "web", "image": "nginx:1", "why": "not_pulled"}]}, "", 2),
        (DOWNLOAD | {"protection": {"kind": "backup", "ours": True}}, "", 1),
        (DOWNLOAD | {"protection": {"kind": "backup"}}, "", 5),
        (DOWNLOAD | {"protection": {"kind": "snapshot", "ours": True}}, "", 5),
        (DOWNLOAD | {"suspects": [{"name": "tls", "why": "installation"}]}, "", 0),
        ({"interrupted": {"what": "app"}}, "", 0),
    ],
)
def test_the_last_report_limits_the_repetitions(
    orders: Orders, monkeypatch: pytest.MonkeyPatch, report: dict[str, Any], circumstance: str, repetitions: int
) -> None:
    monkeypatch.setattr(window, "is_run_by_hand", lambda *_: circumstance == "by hand")
    monkeypatch.setattr(rollout_store, "plan_of", lambda *_: {"doubt": circumstance == "doubt"})
    for done in range(repetitions + 1):
        orders.add(f"p{done}", report)
        assert catch_up.is_wanted(orders.run(), target("nothing " * (done + 1)), FailureHistory()) is (
            done < repetitions
        )
        orders.add(f"p{done}")


@pytest.mark.parametrize(
    ("tries", "report", "own", "is_wanted"),
    [
        ("", DOWNLOAD, HOLDS, False),
        ("partly", DOWNLOAD, HOLDS, True),
        ("failed partly", DOWNLOAD, HOLDS, True),
        ("partly", {}, HOLDS, False),
        ("partly", DOWNLOAD, FailureHistory(damage=Damage(order_id="p0", text="It is down.")), False),
        ("partly passed", DOWNLOAD, HOLDS, False),
        ("failed", DOWNLOAD, HOLDS, False),
        ("partly failed", DOWNLOAD, HOLDS, False),
    ],
)
def test_a_guest_catches_up_only_if_it_is_sound_and_its_last_patch_was_incomplete(
    orders: Orders, tries: str, report: dict[str, Any], own: FailureHistory, is_wanted: bool
) -> None:
    for key in ("p0", "p1", "p2"):
        orders.add(key, report)
    assert catch_up.is_wanted(orders.run(), target(tries), own) is is_wanted


@pytest.mark.parametrize(
    ("guest", "seconds", "waits"),
    [
        *((target("partly nothing"), seconds, True) for seconds in (0, 119)),
        *((target("partly nothing"), seconds, False) for seconds in (-1, 120)),
        (target("partly nothing", step="reboot"), 0, False),
        (target("partly nothing", state="failed"), 0, False),
        (target("partly failed"), 0, False),
    ],
)
def test_only_a_repetition_waits_for_the_pause_after_the_last_try(
    orders: Orders, guest: Target, seconds: int, waits: bool
) -> None:
    orders.add("p1", finished_at=orders.now - timedelta(seconds=seconds))
    assert bool(catch_up.wait_reason(orders.run(), guest)) is waits


@pytest.mark.parametrize(
    ("tries", "check", "state", "is_due"),
    [
        ("partly nothing", None, "running", True),
        ("partly", {}, "running", True),
        ("partly", {"request": {"is_recheck": True}, "started_at": None}, "running", True),
        ("partly", {"request": {"is_recheck": True}}, "running", False),
        ("partly", None, "stopped", False),
        ("partly", None, "unknown", False),
        ("nothing", None, "running", False),
        ("partly failed", None, "running", False),
    ],
)
def test_a_changed_guest_is_checked_once_before_its_repetition(
    orders: Orders, monkeypatch: pytest.MonkeyPatch, tries: str, check: dict[str, Any] | None, state: str, is_due: bool
) -> None:
    monkeypatch.setattr(verification, "can_compare", lambda *_: state != "unknown")
    monkeypatch.setattr(verification, "draft_recheck", lambda _run, patched, _machine: patched.orders.patch)
    orders.add("p0", {"found": state})
    if check is not None:
        orders.add("check", **check)
    assert catch_up.recheck_before(orders.run(), target(tries), None) == ("p0" if is_due else None)


def test_only_a_sound_guest_whose_present_patch_is_incomplete_costs_no_error_budget(
    orders: Orders, monkeypatch: pytest.MonkeyPatch
) -> None:
    harmed = [target(tries, state="failed") for tries in ("", "partly failed")]
    harmed.append(target("partly", state="failed", level="degraded"))
    monkeypatch.setattr(rollout_store, "in_state", lambda *_: [target("failed partly", state="failed"), *harmed])
    assert orders.run().failures() == harmed
    assert not target("partly", state="running").is_incomplete
