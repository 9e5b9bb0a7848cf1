"""Approvals are bound to the stored plan."""

from datetime import datetime, timedelta

import pytest

from nanny_ops.control.chat import run_action
from nanny_ops.control.chat.store import run_store
from nanny_ops.control.chat.store.run_store import Run
from nanny_ops.control.db.database import Database
from nanny_ops.errors import Conflict
from nanny_ops.protocol.assistant import Action, ActionOutcome
from nanny_ops.protocol.run import Decision, DecisionAnswer
from tests.unit.control.chat.site import answer, place
from tests.unit.control.sqlite_store import NOW

PLAN = [Action(step_id=name, kind="reboot", target=name, preview="", arguments={"vmid": 1}) for name in ("A1", "A2")]


@pytest.fixture
def run(database: Database) -> Run:
    return answer(database, place(database), *PLAN)


def carry_out(action: Action) -> ActionOutcome:
    if action.step_id == "A2":
        raise Conflict("stale")
    return ActionOutcome(step_id=action.step_id, status="done", message="Ordered.")


def approve(database: Database, shown: Run, count: int, now: datetime = NOW) -> DecisionAnswer:
    decision = Decision(action_ids=[action.id for action in run_action.pending(shown, NOW)[:count]], decision="approve")
    return database.write_now(lambda tx: run_action.decide(tx, shown, decision, carry_out, now))


def test_a_decision_counts_wholly_or_not_at_all(database: Database, run: Run) -> None:
    with pytest.raises(Conflict, match="stale"):
        approve(database, run, 2)
    decided = approve(database, run, 1)
    assert (decided.status, [action.step_id for action in decided.pending_actions]) == ("requires_action", ["A2"])


def test_a_changed_action_is_not_the_approved_one(database: Database, run: Run) -> None:
    changed = [{**action, "arguments": {"vmid": 2}} for action in run.answer["actions"]]
    database.write_now(lambda tx: run_store.change(tx, run.id, answer={**run.answer, "actions": changed}))
    with pytest.raises(Conflict, match="does not match"):
        approve(database, run, 1)


def test_a_plan_expires(database: Database, run: Run) -> None:
    later = NOW + timedelta(hours=1)
    assert (run_action.phase(run, later), run_action.pending(run, later)) == ("expired", [])
    with pytest.raises(Conflict, match="ask again"):
        approve(database, run, 1, later)
