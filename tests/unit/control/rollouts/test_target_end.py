"""Which ends of a patch a rollout takes as incomplete, and for which it waits."""

from typing import Any

import pytest

from nanny_ops.control.patch_records import verdict as patch_verdict
from nanny_ops.control.rollouts import target_end
from nanny_ops.protocol.logic.step_end import StepEnd
from tests.unit.control.rollouts.stored_run import Orders, target

pytestmark = pytest.mark.safeguard


PARTIAL = {"outcome": "partial", "report": {"end": "failed"}}
OFFLINE = {"outcome": "script_failed", "report": {"end": "no_network"}}
HOOK = {"outcome": "hook_failed", "report": {"end": "failed_unchanged"}}
DAMAGED = PARTIAL | {"outcome": "quarantined"}
REPAIRS = {"request": {"repair": True}}
NO_ROOM = {"outcome": "disk_full", "report": {"end": "no_way_back"}}
POOL_FULL = NO_ROOM | {"report": {"end": "no_way_back", "steps": [{"name": "preflight", "outcome": "failed"}]}}


@pytest.mark.parametrize(
    ("tries", "patch", "terms", "end"),
    [
        ("", PARTIAL, {}, StepEnd.INCOMPLETE),
        ("", PARTIAL, {"after_failure": "wait"}, StepEnd.FAILED),
        ("", PARTIAL | {"key": "check"}, {}, StepEnd.FAILED),
        ("failed", PARTIAL | REPAIRS, {}, StepEnd.INCOMPLETE),
        ("", OFFLINE, {}, StepEnd.NO_NETWORK),
        ("partly", OFFLINE, {}, StepEnd.INCOMPLETE),
        ("partly", OFFLINE | {"request": {"mode": "dry-run"}}, {}, StepEnd.NO_NETWORK),
        ("partly", HOOK, {}, StepEnd.INCOMPLETE),
        ("partly", HOOK | {"outcome": "signature_invalid"}, {}, StepEnd.FAILED_UNCHANGED),
        ("failed", HOOK, {}, StepEnd.FAILED_UNCHANGED),
        ("", DAMAGED, {}, StepEnd.INCOMPLETE),
        ("", DAMAGED | REPAIRS, {}, StepEnd.FAILED),
        ("", DAMAGED | REPAIRS, {"policy": {"mode": "apply", "repair": True}}, StepEnd.INCOMPLETE),
    ],
)
def test_a_patch_is_incomplete_only_if_the_run_goes_on_and_that_hides_no_failure(
    orders: Orders, tries: str, patch: dict[str, Any], terms: dict[str, Any], end: StepEnd
) -> None:
    order = orders.add(**{"key": "last", "status": "failed"} | patch)
    assert target_end.of(orders.run(**terms), target(tries), order).end is end


@pytest.mark.parametrize(
    ("patch", "window", "after_failure", "end"),
    [
        (POOL_FULL, "night", "continue", StepEnd.STORAGE_FULL),
        (POOL_FULL, "night", "wait", StepEnd.NO_WAY_BACK),
        (POOL_FULL, "", "continue", StepEnd.NO_WAY_BACK),
        (NO_ROOM, "night", "continue", StepEnd.NO_WAY_BACK),
    ],
)
def test_only_an_unattended_run_that_goes_on_waits_for_room_on_a_storage(
    orders: Orders, patch: dict[str, Any], window: str, after_failure: str, end: StepEnd
) -> None:
    run = orders.run(after_failure=after_failure)
    run.progress.window_id = window
    assert target_end.of(run, target(), orders.add("p0", status="failed", **patch)).end is end


@pytest.mark.parametrize(
    ("step", "outcome", "own", "end"),
    [
        ("patch", "rolled_back", StepEnd.ROLLED_BACK, StepEnd.DONE),
        ("patch", "rolled_back", StepEnd.ROLLED_BACK_UNCHECKED, StepEnd.ROLLED_BACK_UNCHECKED),
        ("reboot", "rolled_back", StepEnd.ROLLED_BACK, StepEnd.ROLLED_BACK),
        ("patch", "refused", StepEnd.AGENT_RESTRICTED, StepEnd.AGENT_RESTRICTED),
        ("reboot", "refused", StepEnd.AGENT_RESTRICTED, StepEnd.FAILED),
        ("patch", "expired", StepEnd.NOT_FETCHED, StepEnd.OUT_OF_TIME),
    ],
)
def test_a_ring_that_accepts_rollbacks_passes_only_a_checked_one_of_the_patch(
    orders: Orders, monkeypatch: pytest.MonkeyPatch, step: str, outcome: str, own: StepEnd, end: StepEnd
) -> None:
    monkeypatch.setattr(patch_verdict, "end_of", lambda *_: own)
    run = orders.run()
    run.ring.accept = ["rolled_back"]
    assert target_end.of(run, target(step=step), orders.add("p0", outcome=outcome, asked_at=orders.now)).end is end


@pytest.mark.parametrize(
    ("kind", "own", "outcome", "ending"),
    [
        ("patch", StepEnd.NOT_FETCHED, "expired", (StepEnd.NOT_FETCHED, "expired")),
        ("patch", StepEnd.DONE, "ok", (StepEnd.UNHEALTHY, "unhealthy")),
        ("patch", StepEnd.CANCELLED, "cancelled", (StepEnd.CANCELLED, "cancelled")),
        ("reboot", StepEnd.AGENT_SILENT, "ok", (StepEnd.AGENT_SILENT, "no_guest_agent")),
        ("rollback", StepEnd.FAILED, "refused", (StepEnd.FAILED, "unhealthy")),
    ],
)
def test_a_broken_guest_is_called_unhealthy_only_by_a_finished_check_or_a_refused_rollback(
    orders: Orders, monkeypatch: pytest.MonkeyPatch, kind: str, own: StepEnd, outcome: str, ending: tuple[StepEnd, str]
) -> None:
    monkeypatch.setattr(patch_verdict, "end_of", lambda *_: own)
    order = orders.add("last", {"watch": {"result": "broken"}}, kind=kind, outcome=outcome)
    found = target_end.of(orders.run(), target(step="probe"), order)
    assert (found.end, found.outcome) == ending
