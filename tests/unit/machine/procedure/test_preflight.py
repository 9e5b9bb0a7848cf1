"""What is looked at before anything is touched."""

from contextlib import nullcontext
from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock

import pytest

from nanny_ops.errors import GuestAgentFrozen, ProxmoxForbidden, ProxmoxUnreachable
from nanny_ops.machine.interface.plan import Plan
from nanny_ops.machine.procedure import disk_space, preflight
from nanny_ops.machine.procedure.job_context import Skip
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.proxmox import ha
from nanny_ops.machine.proxmox.start_history import History
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.operation import Outcome
from tests.fakes.guest_node import GuestNode
from tests.unit.machine.procedure.stage import DF, Play

pytestmark = pytest.mark.safeguard


def test_a_lock_is_waited_for_within_bounds(tmp_path: Path) -> None:
    play = Play(tmp_path, node=GuestNode(lock="snapshot"))
    play.node.before = lambda method, path: setattr(play.node, "lock", "" if len(play.time.slept) > 20 else "snapshot")
    assert "running" in preflight.check(play.context())
    assert sum(play.time.slept) < preflight.BUSY


def test_a_lock_that_stays_blocks(tmp_path: Path) -> None:
    play = Play(tmp_path, node=GuestNode(lock="backup"))
    with pytest.raises(StepFailed, match="backup") as caught:
        preflight.check(play.context())
    assert caught.value.problem.outcome is Outcome.BLOCKED
    told = "The container 101 on pve1 is still busy after 300 s: it is locked (backup). Nothing was changed."
    assert caught.value.problem.reason == told
    assert preflight.BUSY <= sum(play.time.slept) < preflight.BUSY + 30


def test_a_node_that_has_quorum_by_its_own_files_is_patched_whatever_the_api_remembers(tmp_path: Path) -> None:
    play = Play(tmp_path, node=GuestNode(quorate=False))
    context = play.context()
    with pytest.raises(StepFailed, match="no quorum"):
        preflight.check(context)
    context.pmxcfs = tmp_path
    (tmp_path / ".members").write_text('{"nodename": "pve1", "cluster": {"name": "c", "nodes": 2, "quorate": 1}}')
    assert "running" in preflight.check(context)


def test_too_little_room_is_found_before_the_package_manager_finds_it(tmp_path: Path) -> None:
    play = Play(tmp_path)
    play.target.df = DF + "/dev/y 9 9 102400 99% /var\n"
    with pytest.raises(StepFailed, match="/var has 100 MiB left"):
        disk_space.check_space(play.context())
    play.target.df = "df: nonsense\n"
    with pytest.raises(Skip):
        disk_space.check_space(play.context())


def test_without_the_api_the_guest_is_not_judged(tmp_path: Path) -> None:
    play = Play(tmp_path, Plan(protect="prefer-snapshot"), api=False)
    context = play.context()
    with pytest.raises(Skip):
        preflight.check(context)
    assert "no access" in context.notes[0]
    with pytest.raises(Skip):
        preflight.check(Play(tmp_path / "host", host=True, api=False).context())


@pytest.mark.rows("F5")
def test_a_node_without_quorum_is_not_patched_and_one_that_cannot_be_asked_is(tmp_path: Path) -> None:
    play = Play(tmp_path, host=True)
    assert "quorum" in preflight.check(play.context())
    play.node.quorate = False
    with pytest.raises(StepFailed, match="no quorum") as caught:
        preflight.check(play.context())
    assert caught.value.problem.outcome is Outcome.BLOCKED

    def away(_method: str, _path: str) -> None:
        raise ProxmoxUnreachable("Nobody answers.")

    play.node.before = away
    context = play.context()
    with pytest.raises(Skip):
        preflight.check(context)
    assert "Nobody answers" in context.notes[0]


def test_a_quorum_that_the_token_may_not_read_is_called_unknown(tmp_path: Path) -> None:
    def forbid(_method: str, _path: str) -> None:
        raise ProxmoxForbidden("Permission check failed.")

    play = Play(tmp_path, host=True)
    play.node.before = forbid
    with pytest.raises(Skip, match="quorum is unknown"):
        preflight.check(play.context())


@pytest.mark.parametrize("obstacle", [{"lock": "backup"}, {"quorate": False}])
@pytest.mark.parametrize(
    ("running", "start_stopped", "outcome"),
    [(False, True, Outcome.BLOCKED), (True, True, Outcome.OK), (False, False, Outcome.TARGET_STOPPED)],
)
def test_a_dry_run_is_blocked_only_if_it_has_to_start_its_guest(
    tmp_path: Path, obstacle: dict, running: bool, start_stopped: bool, outcome: Outcome
) -> None:
    play = Play(tmp_path, Plan(start_stopped=start_stopped), GuestNode(running=running, **obstacle), dry_run=True)
    assert play.workflow().run().outcome is outcome
    assert {method for method, _ in play.node.calls} == {"GET"}


def test_a_dry_run_of_a_host_needs_no_quorum(tmp_path: Path) -> None:
    with pytest.raises(Skip):
        preflight.check(Play(tmp_path, node=GuestNode(quorate=False), host=True, dry_run=True).context())


@pytest.mark.parametrize(("state", "seconds"), [("error", 0), ("migrate", ha.ROUNDS)])
def test_ha_is_waited_for_only_while_it_is_at_work(tmp_path: Path, state: str, seconds: float) -> None:
    play = Play(tmp_path, Plan(protect="prefer-snapshot"), GuestNode(ha=state))
    with pytest.raises(StepFailed, match="could not be rolled back"):
        preflight.check(play.context())
    assert sum(play.time.slept) == seconds


@pytest.mark.parametrize(
    "state",
    [
        {"lock": "backup"},
        {"quorate": False},
        {"ha": "error"},
        {"can_snapshot": False},
        {"takes": {"vzsnapshot": 4000}},
        {"faults": {"vzsnapshot": "storage 'fast' is not online"}},
    ],
)
def test_a_refused_patch_says_once_that_nothing_was_changed(tmp_path: Path, state: dict) -> None:
    play = Play(tmp_path, Plan(protect="require-snapshot"), GuestNode(**state))
    assert play.workflow().run().reason.lower().count("nothing was changed") == 1
    assert play.scripts_run == 0


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("before", "after"),
    [({"lock": "backup", "running": False}, {"lock": "", "running": True}), ({"ha": "migrate"}, {"ha": "started"})],
    ids=["a backup starts the guest again", "HA finishes its work"],
)
def test_the_state_of_the_guest_is_read_again_after_a_wait(tmp_path: Path, before: dict, after: dict) -> None:
    play = Play(tmp_path, Plan(protect="require-snapshot", rollback="auto"), GuestNode(**before))

    def sleep(seconds: float) -> None:
        vars(play.node).update(after)
        play.time.pace.sleep(seconds)

    context = replace(play.context(), pace=replace(play.time.pace, sleep=sleep))
    preflight.check(context)
    assert context.journal.facts.state_before == "running"


@pytest.mark.parametrize(
    ("verifies", "history", "end"),
    [
        ("op-0", History(failure="no init"), StepEnd.DID_NOT_START),
        ("op-0", History(), StepEnd.NOT_RUNNING),
        ("op-0", History(failure="no quorum", blames_node=True), StepEnd.NOT_RUNNING),
        ("op-0", History(failure="no init", was_stopped_again=True), StepEnd.NOT_RUNNING),
        ("", History(failure="no init"), StepEnd.NOT_RUNNING),
    ],
)
def test_a_stopped_guest_speaks_against_its_patch_only_if_its_own_start_has_failed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, verifies: str, history: History, end: StepEnd
) -> None:
    monkeypatch.setattr(preflight.start_history, "read", lambda *_: history)
    with pytest.raises(StepFailed) as caught:
        preflight.check(Play(tmp_path, Plan(verifies=verifies), GuestNode(running=False), dry_run=True).context())
    assert caught.value.end is end


@pytest.mark.parametrize(
    ("answer", "error"),
    [
        (None, None),
        (ProxmoxUnreachable("It is silent."), None),
        (GuestAgentFrozen("It is frozen."), GuestAgentFrozen),
        (StepFailed(Outcome.UNSUPPORTED, "It runs no programs.").problem, StepFailed),
    ],
    ids=["free", "silent", "frozen", "restricted"],
)
def test_a_frozen_or_restricted_guest_agent_stops_the_patch_of_a_vm(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, answer: object, error: type[Exception] | None
) -> None:
    context = Play(tmp_path).context()
    context.job = replace(context.job, guest="qemu")
    monkeypatch.setattr(preflight.agent_restriction, "find", Mock(side_effect=[answer]))
    with pytest.raises(error) if error else nullcontext():
        preflight.check_guest_agent(context, context.pve)
