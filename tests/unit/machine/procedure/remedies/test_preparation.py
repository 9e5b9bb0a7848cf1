"""Only the installed updates of the failed patch are offered for a downgrade, and only if a check can judge it."""

from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest

from nanny_ops.machine.interface.plan import Plan
from nanny_ops.machine.procedure.downgrade import dependencies, installed
from nanny_ops.machine.procedure.downgrade.migration import signs
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.job_facts import Failure
from nanny_ops.machine.procedure.remedies import preparation
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.targets.script_run import RunResult
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.patch_report import Suspect
from nanny_ops.protocol.remedies import Undo
from tests.unit.machine.procedure.downgrade.job_state import entry_of, remedies, store, stored, with_job
from tests.unit.machine.procedure.stage import Play

pytestmark = pytest.mark.safeguard
NOTHING: tuple[list[str], list[str]] = ([], [])


@pytest.fixture
def context(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> JobContext:
    monkeypatch.setattr(dependencies, "remember", Mock())
    monkeypatch.setattr(signs, "record", Mock())
    made = Play(tmp_path, Plan(save_packages=True)).context()
    store(made, entry_of("vim", "op-0"), entry_of("app"), entry_of("tls"), entry_of("ssh", "op-0"))
    made.journal.note_in_memory(suspects=[Suspect(name="tls")])
    return made


def rounds(context: JobContext, *, can_recheck: bool = True) -> tuple[list[str], list[str]]:
    preparation.begin(context, RunResult(Outcome.UNHEALTHY, "It is down."), b"", can_recheck=can_recheck)
    state = context.journal.facts.remedies
    return state.suspects, state.others


@pytest.mark.parametrize(
    ("job", "terms", "facts", "can_recheck", "expected"),
    [
        pytest.param({}, {}, {}, True, (["tls"], ["app"]), id="allowed"),
        pytest.param({"job_id": "op-2"}, {}, {}, True, NOTHING, id="only other patches are recorded"),
        pytest.param({}, {"rollback": "never"}, {}, True, NOTHING, id="switched off"),
        pytest.param({}, {"save_packages": False}, {}, True, NOTHING, id="forbidden by the policy"),
        pytest.param({}, {}, {}, False, NOTHING, id="no check"),
        pytest.param({}, {}, {"rollback_cause": Failure(Outcome.UNHEALTHY, "")}, True, NOTHING, id="in a rollback"),
        pytest.param({}, {}, {"remedies": remedies(others=["app"])}, True, ([], ["app"]), id="second supervisor"),
    ],
)
def test_a_job_offers_its_own_updates_if_it_may_and_can_check_the_result(
    context: JobContext,
    job: dict[str, Any],
    terms: dict[str, Any],
    facts: dict[str, Any],
    can_recheck: bool,
    expected: Any,
) -> None:
    context.plan = Plan(**{"save_packages": True} | terms)
    context.journal.note_in_memory(**facts)
    assert rounds(with_job(context, **job), can_recheck=can_recheck) == expected


def test_a_node_may_not_downgrade_by_itself(context: JobContext) -> None:
    assert [preparation.may_downgrade(with_job(context, vmid=vmid)) for vmid in (101, None)] == [True, False]


@pytest.mark.parametrize(
    ("vim", "unfinished", "others"),
    [("2", set(), ["vim"]), ("3", set(), []), ("", set(), []), ("1", set(), []), ("1", {"vim"}, ["vim"])],
)
def test_a_later_task_offers_the_updates_of_its_patch_that_are_still_installed(
    context: JobContext, monkeypatch: pytest.MonkeyPatch, vim: str, unfinished: set[str], others: list[str]
) -> None:
    context.plan = Plan(save_packages=True, undo=Undo(patch_id="op-0", suspects=["ssh"]))
    monkeypatch.setattr(installed, "read", lambda *_: installed.Installed({"vim": vim, "ssh": "2"}, unfinished))
    assert rounds(context) == (["ssh"], others)
    assert signs.record.call_args.args[1] == "op-0"


@pytest.mark.parametrize("error", [OSError("It is full."), StepFailed(Outcome.AGENT_ERROR, "No answer.")])
def test_nothing_is_offered_if_the_signs_of_a_migration_cannot_be_recorded(
    context: JobContext, error: Exception
) -> None:
    signs.record.side_effect = error
    assert rounds(context) == NOTHING


@pytest.mark.parametrize(("source", "other"), [("tls", "app"), ("app", "tls")])
def test_an_update_in_which_this_look_finds_a_migration_is_not_offered(
    context: JobContext, source: str, other: str
) -> None:
    signs.record.side_effect = lambda *_: signs.mark(
        context, [one.update for one in stored(context)], {source: "Sign."}
    )
    suspects, others = rounds(context)
    state = context.journal.facts.remedies
    assert ([*suspects, *others], state.report.reversible, state.has_migrated) == ([other], [other], source == "tls")
