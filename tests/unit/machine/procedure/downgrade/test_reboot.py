"""A guest is rebooted after a downgrade only if its order asks for that, and not again after a lasting failure."""

from contextlib import nullcontext
from pathlib import Path
from unittest.mock import Mock

import pytest

from nanny_ops.errors import GuestLeftStopped, GuestLocked, ProxmoxError, ProxmoxForbidden, ProxmoxGone
from nanny_ops.machine.interface.plan import Plan
from nanny_ops.machine.procedure import start_check
from nanny_ops.machine.procedure.downgrade import reboot, search_step
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.proxmox import power
from nanny_ops.machine.targets.script_run import RunResult
from nanny_ops.protocol.downgrade import Downgrade
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.patch_report import Step
from nanny_ops.protocol.remedies import Undo
from tests.fakes.guest_node import GuestNode
from tests.unit.machine.procedure.stage import Play

pytestmark = pytest.mark.safeguard
REBOOTS = Plan(undo=Undo(patch_id="op-0", reboots=True))


@pytest.mark.parametrize("is_host", [False, True])
@pytest.mark.parametrize(
    ("plan", "asks"),
    [
        (Plan(reboot="always"), False),
        (Plan(undo=Undo(patch_id="op-0")), False),
        (Plan(downgrade=Downgrade(packages=["app"])), False),
        (REBOOTS, True),
        (Plan(downgrade=Downgrade(packages=["app"], reboots=True)), True),
    ],
)
def test_only_a_guest_whose_order_asks_for_it_is_rebooted(
    tmp_path: Path, plan: Plan, asks: bool, is_host: bool
) -> None:
    assert reboot.is_wanted(Play(tmp_path, plan, host=is_host).context()) is (asks and not is_host)


@pytest.mark.parametrize("outcome", ["ok", "failed", "unknown", None])
def test_only_a_reboot_that_has_succeeded_counts(tmp_path: Path, outcome: str | None) -> None:
    context = Play(tmp_path, REBOOTS).context()
    if outcome:
        context.journal.end(Step(name=reboot.STEP, outcome=outcome))
    assert reboot.has_run(context) is (outcome == "ok")


@pytest.mark.parametrize(
    ("kind", "attempts"), [(GuestLocked, 2), (ProxmoxGone, 2), (GuestLeftStopped, 1), (ProxmoxForbidden, 1)]
)
def test_a_reboot_is_checked_and_tried_again_only_after_an_obstacle_that_may_pass(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, kind: type[ProxmoxError], attempts: int
) -> None:
    monkeypatch.setattr(power, "reboot", request := Mock(side_effect=[kind("It has failed."), None]))
    monkeypatch.setattr(start_check, "check_node", check := Mock())
    with pytest.raises(kind) if attempts == 1 else nullcontext():
        reboot.run(Play(tmp_path, REBOOTS).context())
    assert (check.call_count, request.call_count) == (attempts, attempts)


@pytest.mark.parametrize(
    ("node", "error"),
    [({"lock": "backup"}, GuestLocked), ({"quorate": False}, ProxmoxError), ({"where": "pve2"}, StepFailed)],
)
def test_a_guest_that_is_locked_or_moved_or_has_no_quorum_is_not_rebooted(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, node: dict, error: type[Exception]
) -> None:
    monkeypatch.setattr(power, "reboot", request := Mock())
    with pytest.raises(error):
        reboot.run(Play(tmp_path, REBOOTS, GuestNode(**node)).context())
    assert not request.called


def test_a_guest_that_an_earlier_supervisor_has_stopped_is_only_started(tmp_path: Path) -> None:
    play = Play(tmp_path, REBOOTS, GuestNode(running=False))
    reboot.run(play.context())
    assert [path.rpartition("/")[2] for method, path in play.node.calls if method == "POST"] == ["start"]


@pytest.mark.parametrize(
    ("has_begun", "outcome", "error", "reboots", "result"),
    [
        (True, Outcome.OK, None, 1, Outcome.OK),
        (True, Outcome.PARTIAL, None, 1, Outcome.PARTIAL),
        (True, Outcome.OK, ProxmoxForbidden("Forbidden."), 2, Outcome.NOT_REBOOTED),
        (True, Outcome.SCRIPT_FAILED, None, 0, Outcome.SCRIPT_FAILED),
        (False, Outcome.OK, None, 0, Outcome.OK),
    ],
)
def test_two_supervisors_reboot_a_step_successfully_at_most_once_and_only_after_its_installation(
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    has_begun: bool,
    outcome: Outcome,
    error: Exception | None,
    reboots: int,
    result: Outcome,
) -> None:
    context = Play(tmp_path, REBOOTS).context()
    context.journal.note_in_memory(script_begun=has_begun)
    monkeypatch.setattr(reboot, "run", run := Mock(return_value="", side_effect=error))
    outcomes = [search_step.rebooted(context, RunResult(outcome, "")).outcome for _ in range(2)]
    assert (run.call_count, outcomes) == (reboots, [result] * 2)
