"""A failure stops the other guests unless it is undone and its cause is held."""

from collections import Counter
from dataclasses import replace
from typing import Any

import pytest

from nanny_ops.control.rollouts.repeat import others, progress
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.rollouts.store.rollout_store import Target
from nanny_ops.protocol.search import HeldVersion
from tests.unit.control.rollouts.stored_run import Orders, target

pytestmark = pytest.mark.safeguard
PENDING = {"reasons": [{"code": "pending_discarded"}]}


def failed(tries: str, *proofs: Any, verdict: dict[str, Any] | None = None, **fields: Any) -> Target:
    """Return a guest that has ended with a held version for each proof."""
    guest = target(tries, **{"state": "failed", "outcome": "rolled_back"} | fields)
    held = [HeldVersion(name="app", version="2", proof=proof) for proof in proofs]
    guest.verdict |= verdict or {}
    return progress.with_record(guest, replace(progress.record_of(guest), held=held))


@pytest.mark.parametrize(
    ("guest", "is_excused"),
    [
        (failed("failed", "guest", "suspected"), True),
        (failed("clone", "rehearsal", outcome="rehearsal_failed"), True),
        (failed("failed"), False),
        (failed("failed", "guest", "undecided"), False),
        (failed("failed failed", "guest"), False),
        (failed("failed", "guest", outcome="rollback_failed"), False),
        (failed("failed", "guest", state="succeeded"), False),
        (failed("failed", verdict=PENDING), True),
        (failed("failed", "undecided", verdict=PENDING), False),
        (failed("failed", verdict={"breakage": {"package": "app:shop"}}), True),
        (failed("failed", verdict={"breakage": {"package": "shop"}}), False),
        (failed("failed", verdict={"breakage": {"package": "app:shop"}}, outcome="rollback_failed"), False),
    ],
)
def test_a_failure_costs_no_budget_only_if_it_is_undone_and_cannot_hit_the_others(
    orders: Orders, guest: Target, is_excused: bool
) -> None:
    runs = [orders.run(), orders.run(after_failure="wait")]
    for run in runs:
        others.account(run, guest)
    assert [(run.ring.excused, run.ring.has_spare) for run in runs] == [(is_excused, False), (0, False)]


def test_only_a_few_failures_of_a_ring_are_excused(orders: Orders) -> None:
    run = orders.run()
    for _ in range(others.MAX_EXCUSED + 1):
        others.account(run, failed("failed", "guest"))
    assert run.ring.excused == others.MAX_EXCUSED


@pytest.mark.parametrize(("ring", "succeeded", "has_spare"), [(0, 0, True), (0, 1, False), (1, 0, False)])
def test_another_canary_follows_an_excused_one_only_if_none_has_tested_the_updates(
    orders: Orders, monkeypatch: pytest.MonkeyPatch, ring: int, succeeded: int, has_spare: bool
) -> None:
    monkeypatch.setattr(rollout_store, "counts", lambda *_: {ring: Counter(succeeded=succeeded)})
    run = orders.run()
    run.progress.rings, run.progress.ring = [orders.run().ring for _ in range(3)], ring
    others.account(run, failed("failed", "guest"))
    assert (run.ring.has_spare, run.ring.accepted_failed) == (has_spare, has_spare)


@pytest.mark.parametrize(
    ("guest", "trying", "failures", "budget", "waits"),
    [
        (target(), [target("failed")], 0, 0, True),
        (target(), [target("failed")], 0, 1, False),
        (target(), [target("failed")], 1, 1, True),
        (target(), [target("failed"), target("partly"), target("clone")], 0, 1, True),
        (target(), [], 2, 1, False),
        (target(), [target("nothing")], 0, 0, False),
        (target(), [target("failed passed")], 0, 0, False),
        (target(), [target("failed", state="failed")], 0, 0, False),
        (target(), [target("failed", awaited_lock="backup")], 0, 0, False),
        (target("failed"), [target("failed")], 0, 0, False),
        (target("partly"), [target("failed")], 0, 0, True),
        (target(step="reboot"), [target("failed")], 0, 0, False),
    ],
)
def test_a_patch_waits_while_undecided_failures_may_exceed_the_budget(
    orders: Orders,
    monkeypatch: pytest.MonkeyPatch,
    guest: Target,
    trying: list[Target],
    failures: int,
    budget: int,
    waits: bool,
) -> None:
    monkeypatch.setattr(rollout_store, "with_rounds", lambda *_: trying)
    monkeypatch.setattr(rollout_store, "failures", lambda *_: [failed("failed")] * failures)
    run = orders.run()
    run.ring.error_budget = budget
    assert bool(others.wait_reason(run, guest)) is waits
