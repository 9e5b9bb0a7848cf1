"""The table of the ends of a step, and the names that results of all releases get in it."""

import pytest

from nanny_ops.protocol.logic import order_end, step_end
from nanny_ops.protocol.logic.step_end import TABLE, Change, Next, StepEnd
from nanny_ops.protocol.patch_report import PatchReport, Step

pytestmark = pytest.mark.safeguard

AT_PREFLIGHT = PatchReport(steps=[Step(name="preflight", outcome="failed")])
IN_SCRIPT = PatchReport(steps=[Step(name="preflight"), Step(name="script", outcome="failed")])


def test_each_end_has_a_row() -> None:
    assert set(TABLE) == set(StepEnd)


def test_doubt_never_rolls_back() -> None:
    changes = {row.change for row in TABLE.values() if row.next is Next.UNDO}
    assert changes == {Change.BROKEN, Change.HALF_INSTALLED}


def test_only_a_step_that_has_changed_nothing_is_repeated() -> None:
    repeats = {Next.REPEAT, Next.FOLLOW, Next.AWAIT_LOCK, Next.RETRY}
    assert {row.change for row in TABLE.values() if row.next in repeats} == {Change.NOTHING}


@pytest.mark.parametrize(
    ("outcome", "report", "end"),
    [
        ("ok", PatchReport(), StepEnd.DONE),
        ("target_lost", AT_PREFLIGHT, StepEnd.MOVED),
        ("target_stopped", AT_PREFLIGHT, StepEnd.NOT_RUNNING),
        ("target_lost", IN_SCRIPT, StepEnd.FAILED),
        ("rolled_back", IN_SCRIPT, StepEnd.ROLLED_BACK),
        ("script_failed", PatchReport(end="no_network"), StepEnd.NO_NETWORK),
        ("script_failed", PatchReport(end="of a later release"), StepEnd.FAILED),
        ("partial", PatchReport(end="done"), StepEnd.FAILED),
    ],
)
def test_the_end_of_a_patch(outcome: str, report: PatchReport, end: StepEnd) -> None:
    assert order_end.of_patch(outcome, report) is end


@pytest.mark.parametrize(
    ("named", "follows"),
    [
        ("did_not_start", Next.UNDO),
        ("out_of_sight", Next.CHECK),
        ("", Next.FAIL),
        ("of a later release", Next.FAIL),
    ],
)
def test_a_guest_that_its_reboot_leaves_stopped(named: str, follows: Next) -> None:
    assert step_end.follows(order_end.of_reboot("target_stopped", named)) is follows


def test_exactly_these_ends_roll_back() -> None:
    ends = {end for end in StepEnd if step_end.follows(end) is Next.UNDO}
    assert ends == {
        "unhealthy",
        "broken_and_moved",
        "did_not_start",
        "did_not_boot",
        "installation_stopped",
        "broke_clients",
    }
