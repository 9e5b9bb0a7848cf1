"""No disk is rolled back before the present state is kept, or if the storage lacks the room for it."""

import os
from contextlib import nullcontext
from dataclasses import replace
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest

from nanny_ops.errors import GuestLocked, ProxmoxUnreachable, RollbackInterrupted, RollbackUnsafe, TaskFailed
from nanny_ops.machine.procedure import failed_rollback, start_check
from nanny_ops.machine.procedure.guest_rollback import GuestRollback, PoolShort
from nanny_ops.machine.procedure.kept_state import keeping
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.proxmox import power, snapshot, thin_pool
from nanny_ops.machine.proxmox.guest_location import Guest
from nanny_ops.protocol.kept_state import Change
from tests.unit.machine.procedure.downgrade.job_state import kept
from tests.unit.machine.procedure.stage import Play

pytestmark = pytest.mark.safeguard


@pytest.fixture
def play(tmp_path: Path) -> Play:
    made = Play(tmp_path)
    made.node.snapshots["nanny-1"] = {"snaptime": 1, "disk": {"app": "0"}}
    return made


def steps_of(play: Play, **facts: Any) -> GuestRollback:
    context = play.context()
    context.journal.note_in_memory(**facts)
    place = {"journal": context.journal, "directory": context.directory, "job_id": "op-1", "root": play.node}
    return GuestRollback(pve=context.pve, name="nanny-1", seconds=60, now=lambda: 0, **place)


@pytest.mark.parametrize(
    ("earlier", "is_running", "is_kept_anew"),
    [
        ([], False, True),
        (["downgrade"], False, True),
        (["downgrade", "rollback"], False, False),
        (["rollback"], True, True),
    ],
)
def test_an_earlier_kept_state_serves_only_if_it_is_of_this_rollback_and_the_guest_has_not_run_since(
    play: Play, monkeypatch: pytest.MonkeyPatch, earlier: list[Change], is_running: bool, is_kept_anew: bool
) -> None:
    play.node.running = is_running
    monkeypatch.setattr(keeping, "keep", keep := Mock())
    steps_of(play, kept_states=list(map(kept, earlier))).run(must_run=False)
    assert (keep.called, play.node.disk) == (is_kept_anew, {"app": "0"})


def test_a_guest_that_was_started_while_its_state_was_kept_is_not_rolled_back(
    play: Play, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(keeping, "keep", lambda *_: setattr(play.node, "running", True))
    with pytest.raises(GuestLocked):
        steps_of(play).run(must_run=False)
    assert play.node.disk == {"app": "1"}


@pytest.mark.parametrize(("is_read", "lost"), [(True, ["gone", "incomplete"]), (False, [])])
def test_only_a_kept_snapshot_that_is_seen_gone_or_incomplete_counts_as_lost(
    play: Play, monkeypatch: pytest.MonkeyPatch, is_read: bool, lost: list[str]
) -> None:
    play.node.running = False
    play.node.snapshots |= {"whole": {"snaptime": 2}, "incomplete": {"snaptime": 3, "snapstate": "delete"}}
    states = [kept("rollback", name) for name in ("whole", "gone", "incomplete")]
    states += [kept("downgrade", "nanny-kept-1-zfs", "stream"), kept("downgrade", "store:1", "backup")]
    if not is_read:
        monkeypatch.setattr(snapshot, "list_snapshots", Mock(side_effect=ProxmoxUnreachable("Away.")))
    (steps := steps_of(play, kept_states=states)).run(must_run=False)
    after = steps.journal.facts.kept_states
    assert (len(after), [one.name for one in after if one.is_lost]) == (len(states), lost)


@pytest.mark.parametrize(("free", "fits"), [(2 << 30, True), ((2 << 30) - 1, False), (None, False)])
def test_every_storage_that_wipes_must_be_known_to_have_room_for_its_own_volumes(
    play: Play, monkeypatch: pytest.MonkeyPatch, free: int | None, fits: bool
) -> None:
    wiping = {"type": "lvm", "saferemove": 1, "snapshot-as-volume-chain": 1}
    room = {"unused": 0, "first": 9 << 30, "second": free}
    monkeypatch.setattr(snapshot, "read_storage_options", lambda _: {one: {"storage": one} | wiping for one in room})
    monkeypatch.setattr(start_check, "read_storage", lambda *asked: start_check.StorageState(True, room[asked[-1]]))
    disks = ["first:vm-101-disk-0.qcow2,size=8G", *(f"second:vm-101-disk-{one}.qcow2,size=1G" for one in (1, 2))]
    with nullcontext() if fits else pytest.raises(PoolShort):
        steps_of(play)._check_room_beside_wiped(Guest("pve1", "qemu", 101), disks)


@pytest.mark.parametrize(
    ("lock", "revives", "is_mounted", "is_removed"),
    [
        ("mounted", True, False, True),
        ("mounted", True, True, False),
        ("mounted", False, False, False),
        ("backup", True, False, False),
    ],
)
def test_only_the_lock_that_a_failed_start_has_left_is_removed(
    play: Play, monkeypatch: pytest.MonkeyPatch, lock: str, revives: bool, is_mounted: bool, is_removed: bool
) -> None:
    play.node.lock, play.node.unlock = lock, Mock()
    monkeypatch.setattr(os.path, "ismount", lambda _: is_mounted)
    with nullcontext() if is_removed else pytest.raises(GuestLocked):
        replace(steps_of(play), revives=revives).check(0)
    assert play.node.unlock.called is is_removed


def test_a_guest_whose_snapshot_is_gone_fails_the_check_although_it_has_another(play: Play) -> None:
    with pytest.raises(RollbackUnsafe):
        replace(steps_of(play), name="nanny-2").check(0)


def test_a_stopped_guest_that_has_lost_a_volume_fails_the_check(play: Play, monkeypatch: pytest.MonkeyPatch) -> None:
    play.node.running = False
    monkeypatch.setattr(thin_pool, "lost_volume_advice", lambda *_: "Create it again.")
    with pytest.raises(RollbackUnsafe):
        steps_of(play).check(0)


def test_a_guest_that_ha_has_moved_during_its_shutdown_is_started_there_and_not_rolled_back(
    play: Play, monkeypatch: pytest.MonkeyPatch
) -> None:
    play.node.ha = "started"
    monkeypatch.setattr(power, "shutdown", lambda *_, **__: setattr(play.node, "where", "pve2"))
    monkeypatch.setattr(GuestRollback, "_request_of_ha", request := Mock())
    with pytest.raises(StepFailed):
        steps_of(play).run(must_run=True)
    assert ([call.args[1] for call in request.call_args_list], play.node.disk) == (["started"], {"app": "1"})


@pytest.mark.parametrize(
    ("looks", "is_interrupted"),
    [
        ([ProxmoxUnreachable("Away.")] * 99, True),
        ([ProxmoxUnreachable("Away."), lambda: TaskFailed("No disk has changed.")], False),
        ([lambda: RollbackInterrupted("One disk has changed.", way_out="")], True),
    ],
    ids=["unseen", "unchanged at the second look", "changed"],
)
def test_another_task_may_follow_a_failed_one_only_if_the_guest_is_seen_unchanged(
    play: Play, monkeypatch: pytest.MonkeyPatch, looks: list[Any], is_interrupted: bool
) -> None:
    play.node.faults["vzrollback"], look = "I/O error", Mock(side_effect=looks)
    monkeypatch.setattr(failed_rollback, "settle", lambda *_: look()())
    with pytest.raises(RollbackInterrupted if is_interrupted else TaskFailed):
        (steps := steps_of(play)).run(must_run=False)
    assert steps.has_task is is_interrupted
