"""A later task downgrades a patch only if it sees the failure and can check the result; it never rolls back."""

from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest

from nanny_ops.machine.interface.plan import Plan
from nanny_ops.machine.procedure import checks
from nanny_ops.machine.procedure.downgrade import automatic
from nanny_ops.machine.procedure.health import baseline_transfer
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.remedies import decision, preparation
from nanny_ops.machine.procedure.undo_workflow import UndoWorkflow
from nanny_ops.machine.targets.script_run import RunResult
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.patch_report import Protection, Watch
from nanny_ops.protocol.remedies import Remedy, Undo
from tests.fakes.guest_node import GuestNode
from tests.unit.machine.procedure.stage import Play

pytestmark = pytest.mark.safeguard
BROKEN, UNDO = RunResult(Outcome.UNHEALTHY, "It is down."), Undo(patch_id="op-0")
BASELINE = {"order_id": "op-0", "before": {"profile_rows": []}}


@pytest.fixture(autouse=True)
def begin(monkeypatch: pytest.MonkeyPatch) -> Mock:
    """Stands for the start of the remedies, of which only a rollback is left."""
    monkeypatch.setattr(preparation, "begin", found := Mock())
    monkeypatch.setattr(decision, "next_remedy", lambda _: (Remedy.ROLL_BACK, ""))
    return found


def run(context: JobContext, **facts: Any) -> RunResult:
    context.journal.note_in_memory(**facts)
    return UndoWorkflow(context, Mock(), Mock()).run()


@pytest.mark.parametrize(
    ("failure", "for_clients", "baseline", "where", "may_downgrade"),
    [
        pytest.param(BROKEN, False, BASELINE, "pve1", [True], id="broken"),
        pytest.param(None, False, BASELINE, "pve1", [], id="healthy"),
        pytest.param(None, True, BASELINE, "pve1", [True], id="broken for its clients"),
        pytest.param(BROKEN, False, None, "pve1", [False], id="no baseline"),
        pytest.param(None, True, None, "pve1", [False], id="no baseline, for its clients"),
        pytest.param(BROKEN, False, BASELINE, "pve2", [], id="moved during the check"),
    ],
)
def test_the_remedies_begin_only_for_a_failure_in_sight_and_change_nothing_in_proxmox(
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    begin: Mock,
    failure: RunResult | None,
    for_clients: bool,
    baseline: dict[str, Any] | None,
    where: str,
    may_downgrade: list[bool],
) -> None:
    play = Play(tmp_path, Plan(undo=Undo(patch_id="op-0", for_clients=for_clients)), GuestNode(where=where))
    play.node.snapshots["nanny-1"] = {"snaptime": 1, "disk": {}}
    monkeypatch.setattr(checks, "health", lambda _: failure)
    own = Protection(kind="snapshot", name="nanny-1")
    result = run(play.context(), ready=True, state_before="running", baseline=baseline, protection=own)
    assert [call.kwargs["can_recheck"] for call in begin.call_args_list] == may_downgrade
    assert result.outcome == ("unhealthy" if may_downgrade else "nothing_to_do")
    assert {method for method, _ in play.node.calls} <= {"GET"}


@pytest.mark.parametrize(
    ("watch", "is_downgraded", "end"),
    [("healthy", True, "downgraded"), ("healthy", False, "done"), ("unknown", True, "failed")],
)
def test_an_earlier_downgrade_counts_as_the_repair_only_if_the_guest_is_seen_healthy(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, watch: str, is_downgraded: bool, end: str
) -> None:
    monkeypatch.setattr(checks, "health", lambda _: None)
    monkeypatch.setattr(automatic, "adopt", lambda _: is_downgraded)
    context = Play(tmp_path, Plan(undo=UNDO)).context()
    assert run(context, ready=True, baseline=BASELINE, watch_after=Watch(result=watch)).end == end


@pytest.mark.parametrize(("node", "patch_ids"), [({}, ["op-0"]), ({"quorate": False}, []), ({"running": False}, [])])
def test_only_a_guest_that_passes_the_preflight_is_compared_with_its_state_before_that_patch(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, begin: Mock, node: dict[str, Any], patch_ids: list[str]
) -> None:
    monkeypatch.setattr(baseline_transfer, "for_check", read := Mock(return_value=None))
    run(Play(tmp_path, Plan(undo=UNDO), GuestNode(**node)).context())
    assert ([call.args[1] for call in read.call_args_list], begin.called) == (patch_ids, bool(patch_ids))
