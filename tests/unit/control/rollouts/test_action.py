"""Approvals, and what people do to a rollout."""

from dataclasses import replace
from datetime import timedelta
from typing import Any

import pytest

from nanny_ops.control.accounts import users
from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.accounts.store import user_store
from nanny_ops.control.admin import account
from nanny_ops.control.admin import team as admin_team
from nanny_ops.control.rollouts import action as rollout_action
from nanny_ops.control.rollouts import approval
from nanny_ops.control.rollouts import view as rollout_view
from nanny_ops.errors import Conflict, Forbidden, NotFound
from nanny_ops.protocol.rollout import Rollout
from nanny_ops.protocol.team import MemberRequest
from nanny_ops.protocol.user import UserChange
from tests.fakes.simulated_fleet import SimulatedFleet
from tests.unit.control.cluster_site import PERSON, TEAM
from tests.unit.control.rollouts.site import CANARY, GUESTS, ONE_BY_ONE

SECOND = replace(PERSON, id="user-2", email="second@example.com")


def approve(sim: SimulatedFleet, key: str, person: Person = PERSON, seen: str = "") -> Rollout:
    seen = seen or sim.get(key).plan_hash
    sim.database.write_now(lambda tx: rollout_action.refresh(tx, person, key, sim.now))
    return sim.database.write_now(lambda tx: rollout_action.approve(tx, person, key, seen, sim.now))


def survey(sim: SimulatedFleet) -> None:
    sim.start(policy={"mode": "dry-run"})
    sim.run(120)


@pytest.mark.safeguard
def test_two_approvals_need_two_users_and_limit_the_packages(sim: SimulatedFleet) -> None:
    sim.machines["wiki"].packages = {}
    survey(sim)
    key = sim.start(approvers=2)
    approve(sim, key)
    approve(sim, key)
    survey(sim)
    assert sim.begun() == []
    approve(sim, key, SECOND)
    sim.run()
    assert [job.order.request["only"] for job in sim.jobs if job.kind == "apply"] == [["openssl"]] * 5
    assert sim.get(key).outcome == "ok"


def test_a_changed_plan_drops_its_approvals(sim: SimulatedFleet) -> None:
    key = sim.start(approvers=2)
    approve(sim, key)
    sim.add_cluster("far", ["far1"], {"new": ""})
    with pytest.raises(Conflict, match="has changed"):
        approve(sim, key, SECOND)
    assert (sim.get(key).approvals, sim.get(key).counts) == ([], {"pending": 7})


@pytest.mark.safeguard
@pytest.mark.parametrize(("version", "state"), [("3.0.2", "running"), ("3.0.3", "awaiting_approval")])
def test_resume_needs_a_new_approval_if_the_remaining_plan_changed(
    sim: SimulatedFleet, version: str, state: str
) -> None:
    survey(sim)
    key = sim.start(approvers=1, rings=ONE_BY_ONE)
    approve(sim, key)
    sim.run(1)
    sim.act(key, "pause")
    sim.machines["wiki"].packages["openssl"] = version
    survey(sim)
    assert sim.act(key, "resume").state == state
    approve(sim, key)
    sim.run()
    assert sim.begun() == list(GUESTS)


def test_approval_request_expires(sim: SimulatedFleet) -> None:
    key = sim.start(approvers=1, approval_hours=1)
    for action in ("resume", "skip-ring", "pause"):
        with pytest.raises(Conflict, match="you can approve, abort"):
            sim.act(key, action)
    sim.now += timedelta(hours=1)
    with pytest.raises(Conflict, match="expired"):
        approve(sim, key)
    sim.run()
    assert (sim.get(key).status, sim.get(key).counts) == ("expired", {"skipped": 6})


@pytest.mark.parametrize(
    ("action", "outcome", "runs"),
    [("retry", "ok", 7), ("resume", "partial", 6), ("skip-ring", "partial", 4), ("abort", "cancelled", 1)],
)
def test_halted_rollout_can_be_retried_resumed_skipped_or_aborted(
    sim: SimulatedFleet, action: Any, outcome: str, runs: int
) -> None:
    sim.machines["test"].outcome = "script_failed"
    key = sim.start(rings=[{"percent": 50, "concurrency": 1}])
    sim.run()
    sim.machines["test"].outcome = "ok"
    sim.act(key, action)
    sim.run()
    assert (sim.get(key).outcome, len(sim.begun())) == (outcome, runs)


def test_a_retry_after_the_end_is_a_new_rollout(sim: SimulatedFleet) -> None:
    sim.machines["db"].outcome = "blocked"
    key = sim.start(rings=[*CANARY, {"max_failures": 1}])
    sim.run()
    assert list(sim.targets(sim.act(key, "retry").id)) == ["db"]


def test_only_operators_of_the_team_act(sim: SimulatedFleet) -> None:
    key = sim.start(approvers=1)
    for person, error in (
        (replace(PERSON, roles={TEAM: "viewer"}), Forbidden),
        (replace(PERSON, scopes=["read"]), Forbidden),
        (replace(PERSON, roles={"other": "admin"}), NotFound),
    ):
        with pytest.raises(error):
            sim.act(key, "abort", person)
        with pytest.raises(error):
            approve(sim, key, person)


def test_a_late_success_is_not_patched_again(sim: SimulatedFleet) -> None:
    sim.machines["db"].seconds, sim.machines["mail"].outcome = 3 * 3600, "blocked"
    key = sim.start(select={"names": ["db", "mail"]})
    sim.run(2.5 * 3600)
    assert sim.targets(key)["db"].outcome == "expired"
    sim.run()
    assert sim.get(key).state == "halted"
    sim.act(key, "retry")
    sim.run()
    assert (sim.begun(), sim.targets(key)["db"].state) == (["db", "mail", "mail"], "succeeded")


def test_the_plan_that_is_shown_can_be_approved_at_once(sim: SimulatedFleet) -> None:
    key = sim.start(approvers=2)
    before = approve(sim, key)
    sim.add_cluster("far", ["far1"], {"new": ""})
    shown = sim.database.read_now(lambda tx: rollout_view.plan(tx, SECOND, key, sim.now))
    assert (len(shown.rings[0].targets), sim.get(key)) == (7, before)
    after = approve(sim, key, SECOND, shown.hash)
    assert (after.state, [item.user_id for item in after.approvals]) == ("awaiting_approval", [SECOND.id])


def test_approvals_survive_an_upgrade_that_changes_the_digest(
    sim: SimulatedFleet, monkeypatch: pytest.MonkeyPatch
) -> None:
    survey(sim)
    with monkeypatch.context() as before_upgrade:
        before_upgrade.setattr("nanny_ops.control.rollouts.plan.digest_of", lambda _: "a" * 64)
        key = sim.start(approvers=2)
        approve(sim, key)
    shown = sim.database.read_now(lambda tx: rollout_view.plan(tx, SECOND, key, sim.now))
    assert shown.hash == "a" * 64
    assert approve(sim, key, SECOND, shown.hash).state == "running"
    sim.run()
    assert sim.get(key).outcome == "ok"


LOSSES: dict[str, Any] = {
    "disabled": lambda tx, key, now: account.change(tx, account.local(tx), key, UserChange(disabled=True), now),
    "demoted": lambda tx, key, now: account.change(tx, account.local(tx), key, UserChange(role="viewer"), now),
    "deleted": lambda tx, key, now: account.remove(tx, account.local(tx), key, now),
    "left": lambda tx, key, now: admin_team.remove_member(tx, account.local(tx), TEAM, key, now),
    "viewer": lambda tx, key, now: admin_team.set_member(
        tx, account.local(tx), TEAM, key, MemberRequest(role="viewer"), now
    ),
    "unseen": lambda tx, key, now: (user_store.change(tx, key, disabled=True), approval.drop_lapsed(tx, now)),
}


def operator(sim: SimulatedFleet, name: str) -> Person:
    made = sim.database.write_now(lambda tx: users.add(tx, f"{name}@example.com", "operator", "!", sim.now))
    return replace(PERSON, id=made.id, email=made.email)


def lose(sim: SimulatedFleet, person: Person, how: str) -> None:
    sim.database.write_now(lambda tx: LOSSES[how](tx, person.id, sim.now))


@pytest.mark.safeguard
@pytest.mark.parametrize("how", LOSSES)
def test_approval_lapses_when_the_approver_loses_access(sim: SimulatedFleet, how: str) -> None:
    first, second, third = (operator(sim, name) for name in ("first", "second", "third"))
    key = sim.start(approvers=2)
    approve(sim, key, first)
    assert approve(sim, key, second).state == "running"
    lose(sim, first, how)
    sim.run(600)
    found = sim.get(key)
    assert (found.state, [one.email for one in found.approvals], sim.begun()) == (
        "awaiting_approval",
        [second.email],
        [],
    )
    assert first.email in found.reason
    assert sim.events().count("approval_requested") == 2
    approve(sim, key, third)
    sim.run()
    assert sim.get(key).outcome == "ok"


def test_approvals_count_once_per_email_address(sim: SimulatedFleet) -> None:
    first, key = operator(sim, "first"), sim.start(approvers=2)
    approve(sim, key, first)
    assert len(approve(sim, key, replace(first, id="user-other")).approvals) == 1
    lose(sim, first, "deleted")
    again = approve(sim, key, operator(sim, "first"))
    assert (again.state, len(again.approvals)) == ("awaiting_approval", 1)


def test_resuming_does_not_replace_a_lapsed_approval(sim: SimulatedFleet) -> None:
    first, key = operator(sim, "first"), sim.start(approvers=1)
    approve(sim, key, first)
    sim.act(key, "pause")
    lose(sim, first, "disabled")
    assert sim.get(key).state == "paused"
    assert sim.act(key, "resume").state == "awaiting_approval"
    sim.run(600)
    assert sim.begun() == []
