"""Each fact of a job that forbids a downgrade or a rollback reaches the choice of the next remedy."""

from dataclasses import replace
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest

from nanny_ops.errors import ProxmoxUnreachable
from nanny_ops.machine.interface.plan import Plan
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.kept_state import patch_job
from nanny_ops.machine.procedure.outside_state import guard
from nanny_ops.machine.procedure.remedies import decision
from nanny_ops.protocol import kept_state
from nanny_ops.protocol.patch_report import Protection
from nanny_ops.protocol.remedies import Undo
from nanny_ops.protocol.snapshot import description
from tests.unit.machine.procedure.downgrade.job_state import remedies, with_job
from tests.unit.machine.procedure.stage import Play

pytestmark = pytest.mark.safeguard
ROLLS_BACK = "roll_back no_downgrade"


@pytest.fixture
def play(tmp_path: Path) -> Play:
    return Play(tmp_path)


@pytest.fixture
def context(play: Play, monkeypatch: pytest.MonkeyPatch) -> JobContext:
    """A job whose broken guest has a snapshot, and no update to downgrade."""
    monkeypatch.setattr(patch_job, "obstacles", lambda _: patch_job.Obstacles())
    made = play.context()
    made.journal.note_in_memory(protection=Protection(kind="snapshot", name="nanny-1"), remedies=remedies())
    return made


def choice(context: JobContext) -> str:
    remedy, _ = decision.next_remedy(context)
    return f"{remedy} {context.journal.facts.remedies.report.reason}"


@pytest.mark.parametrize(
    ("terms", "facts", "expected"),
    [
        ({}, {}, ROLLS_BACK),
        ({"rollback": "never"}, {}, "alert switched_off"),
        ({"was_rolled_back": True}, {}, "alert rolled_back_before"),
        ({"served_storages": ["nas"]}, {}, "alert shared_volume"),
        ({}, {"protection": None}, "alert no_snapshot"),
        ({}, {"protection": Protection(kind="backup", name="store:1")}, "alert no_snapshot"),
        ({}, {"protection": Protection(kind="none", name="nanny-1")}, "alert no_snapshot"),
    ],
)
def test_a_rollback_needs_a_snapshot_and_terms_that_allow_it(
    context: JobContext, terms: dict[str, Any], facts: dict[str, Any], expected: str
) -> None:
    context.plan = Plan(**terms)
    context.journal.note_in_memory(**facts)
    assert (decision.may_roll_back(context), choice(context)) == (expected == ROLLS_BACK, expected)


def test_neither_a_node_nor_a_guest_without_the_api_is_rolled_back(context: JobContext) -> None:
    assert choice(with_job(context, vmid=None)) == "alert switched_off"
    assert choice(replace(context, pve=None)) == "alert no_snapshot"


@pytest.mark.parametrize(
    ("outside", "found", "expected"),
    [
        ("A database has changed.", {}, "alert outside_changes"),
        ("", {"shared_volume": "It is shared."}, "alert shared_volume"),
        ("", {"not_kept": "No way."}, "alert state_not_kept"),
    ],
)
def test_an_obstacle_prevents_the_rollback_but_no_downgrade(
    context: JobContext, monkeypatch: pytest.MonkeyPatch, outside: str, found: dict[str, str], expected: str
) -> None:
    monkeypatch.setattr(guard, "obstacle", lambda _: outside)
    monkeypatch.setattr(patch_job, "obstacles", lambda _: patch_job.Obstacles(**found))
    assert choice(context) == expected
    context.journal.note_in_memory(remedies=remedies(suspects=["app"]))
    assert choice(context) == "downgrade_suspects keeps_data"


@pytest.mark.parametrize(
    ("state", "left_in", "expected"),
    [
        ({"others": ["app"]}, "running", "downgrade_others keeps_data"),
        ({"others": ["app"]}, "unknown", "downgrade_others keeps_data"),
        ({"others": ["app"]}, "stopped", "roll_back not_running"),
        ({"suspects": ["app"]}, "stopped", "roll_back not_running"),
        ({"suspects": ["app"], "has_migrated": True}, "running", "roll_back migrated"),
        ({"suspects": ["app"], "is_protected": True}, "running", "downgrade_suspects keeps_data"),
        ({"suspects": ["app"], "is_protected": False}, "running", ROLLS_BACK),
    ],
)
def test_a_downgrade_comes_first_unless_it_is_known_to_be_impossible_or_unsafe(
    context: JobContext, state: dict[str, Any], left_in: str, expected: str
) -> None:
    context.pve = Mock(left_in=lambda: left_in)
    context.journal.note_in_memory(remedies=remedies(**state))
    assert choice(context) == expected


@pytest.mark.parametrize(
    ("tried", "has_begun", "expected"),
    [
        ([], False, ROLLS_BACK),
        (["roll_back"], False, ROLLS_BACK),
        (["downgrade_others"], False, "alert switched_off"),
        (["downgrade_others", "roll_back"], False, "alert switched_off"),
        (["downgrade_others", "roll_back"], True, ROLLS_BACK),
    ],
)
def test_a_cancellation_prevents_a_rollback_only_after_a_downgrade_and_before_its_start(
    context: JobContext, tried: list[str], has_begun: bool, expected: str
) -> None:
    (context.directory / "cancel").touch()
    context.journal.note_in_memory(remedies=remedies(*tried))
    if has_begun:
        context.journal.begin(decision.ROLLBACK)
    assert choice(context) == expected


@pytest.mark.parametrize(
    ("name", "text", "expected"),
    [
        ("nanny-2", description("op-0"), ROLLS_BACK),
        ("nanny-2", description("op-1"), "alert no_snapshot"),
        ("nanny-2", "", "alert no_snapshot"),
        ("nanny-kept-2", kept_state.description("op-0", "downgrade"), "alert no_snapshot"),
    ],
    ids=["of that patch", "of another job", "without a description", "its kept state"],
)
def test_a_later_task_asks_for_a_rollback_only_if_the_snapshot_of_its_patch_exists(
    play: Play, context: JobContext, name: str, text: str, expected: str
) -> None:
    context.plan = Plan(undo=Undo(patch_id="op-0"))
    play.node.snapshots |= {"mine": {"snaptime": 1}, name: {"snaptime": 2, "description": text}}
    assert (choice(context), context.journal.facts.remedies.report.tried) == (expected, [])


def test_a_later_task_leaves_snapshots_that_it_cannot_list_to_the_check_of_the_rollback(
    play: Play, context: JobContext
) -> None:
    context.plan, play.node.before = Plan(undo=Undo(patch_id="op-0")), Mock(side_effect=ProxmoxUnreachable("Away."))
    assert [choice(context), choice(replace(context, pve=None))] == [ROLLS_BACK] * 2
