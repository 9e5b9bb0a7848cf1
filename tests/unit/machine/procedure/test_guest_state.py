"""A guest is started and stopped again, with bounded patience in both directions."""

from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from nanny_ops.errors import GuestLocked, ProxmoxError, TaskFailed
from nanny_ops.machine.interface.plan import Plan
from nanny_ops.machine.launch import pending_start
from nanny_ops.machine.launch.pending_start import PendingStart
from nanny_ops.machine.procedure import guest_state
from nanny_ops.machine.procedure.job_context import Skip
from nanny_ops.machine.procedure.pve_guest import PveGuest
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.proxmox.task import Pace
from nanny_ops.protocol.logic.step_end import StepEnd
from tests.fakes.guest_node import GuestNode
from tests.fakes.simulated_pve import Direct, SimulatedPve
from tests.unit.lab.pve.pretended import ADMIN
from tests.unit.machine.procedure.stage import Play, ended

START = Plan(start_stopped=True)


@pytest.mark.rows("F15")
def test_a_guest_that_never_answers_is_given_up_within_bounds(tmp_path: Path) -> None:
    play = Play(tmp_path, START, GuestNode(running=False))
    context = play.context()
    context.journal.note(state_before="stopped")
    play.target.command = lambda argv, seconds: ended(1)  # type: ignore[method-assign]
    with pytest.raises(StepFailed, match="no program could be run"):
        guest_state.start(context)
    assert guest_state.READY <= sum(play.time.slept) < guest_state.READY + 10
    assert "stopped again" in guest_state.restore(context)
    assert not play.node.running


def test_start_and_restore_are_skipped_for_a_running_guest(tmp_path: Path) -> None:
    context = Play(tmp_path, START).context()
    context.journal.note(state_before="running")
    with pytest.raises(Skip):
        guest_state.start(context)
    with pytest.raises(Skip):
        guest_state.restore(context)


def test_a_guest_that_another_order_left_stopped_runs_on(tmp_path: Path) -> None:
    play = Play(tmp_path, START, GuestNode(running=False))
    context = play.context()
    context.journal.note(state_before="stopped")
    left = PendingStart(vmid=101, kind="lxc", order_id="r-1", since=1000.0)
    pending_start.add(pending_start.folder_of(context.directory.parent), left)
    guest_state.start(context)
    with pytest.raises(Skip, match="left running"):
        guest_state.restore(context)
    assert play.node.running


@pytest.mark.rows("F15")
def test_a_lock_is_outlived_when_a_guest_is_to_be_stopped_again(tmp_path: Path) -> None:
    play = Play(tmp_path, START)
    context = play.context()
    context.journal.note(state_before="stopped", started_guest=True)

    def busy(method: str, path: str) -> None:
        if method == "POST" and not play.time.slept:
            raise GuestLocked("locked")

    play.node.before = busy
    guest_state.restore(context)
    assert not play.node.running
    assert guest_state.left_in(context) == "stopped"


@pytest.mark.rows("F15")
def test_restore_fails_when_the_guest_cannot_be_stopped_again(tmp_path: Path) -> None:
    play = Play(tmp_path, START, GuestNode(lock="backup"))
    context = play.context()
    context.journal.note(state_before="stopped", started_guest=True)
    with pytest.raises(StepFailed, match="could not be stopped again"):
        guest_state.restore(context)
    assert guest_state.left_in(context) == "running"


def test_a_guest_that_does_not_shut_down_gets_the_orders_time_and_is_not_killed(tmp_path: Path) -> None:
    play = Play(tmp_path, START, GuestNode(faults={"vzshutdown": "container did not stop"}))
    context = play.context()
    context.job = replace(context.job, timeout_seconds=1200)
    context.journal.note(state_before="stopped", started_guest=True)
    asked: list[dict[str, Any]] = []
    post = play.node.post

    def noted(path: str, /, **told: Any) -> Any:
        asked.append(told)
        return post(path, **told)

    play.node.post = noted  # type: ignore[method-assign]
    with pytest.raises(StepFailed, match="was stopped before and could not be stopped again"):
        guest_state.restore(context)
    assert asked == [{"timeout": 1200, "forceStop": 0}] * guest_state.STOP_TRIES


def test_a_guest_that_has_used_its_time_is_not_asked_again(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    play = Play(tmp_path, START, GuestNode())
    context = play.context()
    context.journal.note(state_before="stopped", started_guest=True)
    asked: list[int] = []

    def late(_api: object, guest: object, *, timeout: int, pace: Pace) -> None:
        asked.append(timeout)
        pace.sleep(timeout)
        raise TaskFailed(f"The {guest} has not shut down within {timeout} s.")

    monkeypatch.setattr(guest_state.power, "shutdown", late)
    with pytest.raises(StepFailed, match="still running: it did not shut down"):
        guest_state.restore(context)
    assert len(asked) == 1


@pytest.mark.parametrize("wanted", ["stopped", "disabled"])
def test_restore_resets_the_original_ha_state(tmp_path: Path, wanted: str) -> None:
    play = Play(tmp_path, START, GuestNode(running=False, ha=wanted))
    context = play.context()
    context.journal.note(state_before="stopped")
    guest_state.start(context)
    assert (play.node.running, play.node.ha) == (True, "started")
    context = play.context()  # another supervisor, after the first was killed
    assert "stopped again, as before" in guest_state.restore(context)
    assert (play.node.running, play.node.ha, context.notes) == (False, wanted, [])


def test_failed_ha_restore_adds_a_note_with_the_command(tmp_path: Path) -> None:
    play = Play(tmp_path, START, GuestNode(running=False, ha="disabled"))
    context = play.context()
    context.journal.note(state_before="stopped")
    guest_state.start(context)

    def forbid(method: str, _path: str) -> None:
        if method == "PUT":
            raise ProxmoxError("No.")

    play.node.before = forbid
    guest_state.restore(context)
    assert "ha-manager set ct:101 --state disabled" in context.notes[0]


def test_unreadable_ha_state_does_not_block_start_or_restore(tmp_path: Path) -> None:
    play = Play(tmp_path, START, GuestNode(running=False, ha="stopped"))
    context = play.context()
    context.journal.note(state_before="stopped")

    def forbid(_method: str, path: str) -> None:
        if "ha/resources" in path:
            raise ProxmoxError("No.")

    play.node.before = forbid
    guest_state.start(context)
    assert "could not be read" in context.notes[0]
    guest_state.restore(context)
    assert (play.node.running, play.node.ha) == (False, "stopped")


def test_a_guest_that_ha_starts_elsewhere_has_moved_and_is_stopped_there(tmp_path: Path) -> None:
    pve = SimulatedPve(tmp_path)
    pve.add(101, ha=True)
    pve.add(102, ha=True)
    pve.state.update_ha("ct:101", wanted="stopped")
    pve.rounds(3)
    pve.state.crs = {"ha-rebalance-on-start": "1"}
    context = Play(tmp_path, START).context()
    context.pace = pve.access().pace
    context.pve = PveGuest(Direct(pve, "pve1", ADMIN), "pve1", 101, context.pace)
    context.journal.note(state_before="stopped")
    with pytest.raises(StepFailed) as raised:
        guest_state.start(context)
    assert raised.value.end is StepEnd.MOVED
    assert pve.running()[101] == "pve2"
    guest_state.restore(context)
    pve.rounds(5)
    assert pve.running() == {102: "pve1"}
