"""Going back to the snapshot, tried again where a lock is in the way."""

from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest

from nanny_ops.errors import GuestLocked, ProxmoxGone, ProxmoxUnreachable
from nanny_ops.machine.interface.plan import Plan
from nanny_ops.machine.launch import pending_start
from nanny_ops.machine.procedure import probe, protection, rollback
from nanny_ops.machine.procedure.applications.update import RECREATE
from nanny_ops.machine.procedure.job_facts import ProjectWork
from nanny_ops.machine.procedure.outside_state import guard
from nanny_ops.machine.procedure.remedies import decision
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.proxmox import thin_pool
from nanny_ops.machine.targets.script_run import RunResult
from nanny_ops.protocol.logic.health import Health
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.patch_report import INSTALLATION, Watch
from nanny_ops.protocol.probe import Probe
from tests.fakes.guest_node import GuestNode
from tests.unit.lab.pve.test_snapshot_failures import SHORT
from tests.unit.machine.jobs.test_way_back import ON_THIN, Node, failure_of
from tests.unit.machine.procedure.stage import UNIT, Play, ended
from tests.unit.protocol.logic.test_health import losses

pytestmark = pytest.mark.safeguard

PLAN = Plan(protect="require-snapshot", probes=[UNIT])


def prepared(play: Play):
    context = play.context()
    context.journal.note(state_before="running")
    protection.protect(context)
    probe.baseline(context)
    play.node.disk["app"] = "2"
    return context


def test_a_lock_is_waited_out(tmp_path: Path) -> None:
    play = Play(tmp_path, PLAN)
    context = prepared(play)

    def busy(method: str, path: str) -> None:
        if path.endswith("/rollback") and sum(play.time.slept) < 40:
            raise GuestLocked("locked")

    play.node.before = busy
    assert "as healthy as before" in rollback.roll_back(context)
    assert (play.node.disk, play.node.running) == ({"app": "1"}, True)


def test_a_short_thin_pool_is_waited_out(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    play = Play(tmp_path, PLAN)
    context = prepared(play)
    monkeypatch.setattr(thin_pool, "rollback_obstacle", lambda *_: "It is short." if sum(play.time.slept) < 300 else "")
    assert "as healthy as before" in rollback.roll_back(context)
    assert sum(play.time.slept) >= 300


def test_an_api_that_is_away_for_a_moment_is_waited_for(tmp_path: Path) -> None:
    play = Play(tmp_path, PLAN)
    context = prepared(play)

    def away(_method: str, _path: str) -> None:
        if sum(play.time.slept) < 10:
            raise ProxmoxUnreachable("pveproxy restarts")

    play.node.before = away
    assert "as healthy as before" in rollback.roll_back(context)
    assert (play.node.disk, play.node.running) == ({"app": "1"}, True)


@pytest.mark.rows("F16")
def test_rollback_fails_if_the_guest_is_still_unhealthy(tmp_path: Path) -> None:
    play = Play(tmp_path, PLAN)
    context = prepared(play)
    play.target.works_with = ()
    with pytest.raises(StepFailed, match="still not healthy") as caught:
        rollback.roll_back(context)
    assert caught.value.problem.outcome is Outcome.ROLLBACK_FAILED


@pytest.mark.parametrize("probes", [[], [UNIT]], ids=["no probe", "one that failed before"])
def test_a_guest_that_passes_no_probe_after_its_rollback_is_not_called_healthy(
    tmp_path: Path, probes: list[Probe]
) -> None:
    play = Play(tmp_path, replace(PLAN, probes=probes))
    play.target.works_with = ()
    assert rollback.roll_back(prepared(play)).endswith("no probe has shown that it is healthy.")


def test_rollback_needs_a_snapshot_and_a_plan_that_allows_it(tmp_path: Path) -> None:
    play = Play(tmp_path, PLAN)
    context = prepared(play)
    assert decision.may_roll_back(context)
    context.plan = replace(PLAN, rollback="never")
    assert not decision.may_roll_back(context)
    assert not decision.may_roll_back(Play(tmp_path / "2", PLAN).context())


def pending(play: Play) -> list[int]:
    return [one.vmid for one in pending_start.list_pending(play.directory / "starts")]


def test_rollback_is_not_repeated_while_the_start_is_retried(tmp_path: Path) -> None:
    play = Play(tmp_path, PLAN)
    context = prepared(play)

    def locked(method: str, path: str) -> None:
        if path.endswith("/start") and sum(play.time.slept) < 40:
            raise GuestLocked("locked")

    play.node.before = locked
    assert "as healthy as before" in rollback.roll_back(context)
    assert len([path for _, path in play.node.calls if path.endswith("/rollback")]) == 1
    assert (play.node.running, pending(play)) == (True, [])


def test_guest_left_stopped_after_rollback_is_reported_and_queued_to_start(tmp_path: Path) -> None:
    play = Play(tmp_path, PLAN)
    context = prepared(play)
    play.node.faults["vzstart"] = "startup for container '101' failed"
    with pytest.raises(StepFailed, match=r"could not be started.*started as soon as possible"):
        rollback.roll_back(context)
    assert (play.node.running, pending(play)) == (False, [101])


def test_guest_still_running_after_a_failed_rollback_is_not_queued_to_start(tmp_path: Path) -> None:
    play = Play(tmp_path, PLAN)
    context = prepared(play)
    play.node.faults["vzrollback"] = "rollback failed"
    with pytest.raises(StepFailed, match=r"The rollback to .* failed"):
        rollback.roll_back(context)
    assert (play.node.running, pending(play)) == (True, [])


def changes(play: Play) -> list[str]:
    return [path.rpartition("/")[2] for method, path in play.node.calls if method == "POST"][1:]


def test_an_ha_guest_is_stopped_through_ha_before_the_rollback(tmp_path: Path) -> None:
    play = Play(tmp_path, PLAN, GuestNode(ha="started"))
    assert "as healthy as before" in rollback.roll_back(prepared(play))
    assert (changes(play), play.node.ha) == (["shutdown", "snapshot", "rollback", "start"], "started")


def test_an_ha_guest_runs_again_if_the_rollback_fails(tmp_path: Path) -> None:
    play = Play(tmp_path, PLAN, GuestNode(ha="started", faults={"vzrollback": "no space"}))
    with pytest.raises(StepFailed, match="no space"):
        rollback.roll_back(prepared(play))
    assert (play.node.running, play.node.ha, pending(play)) == (True, "started", [])


@pytest.mark.parametrize("seconds", [400, 900, 5000])
def test_a_slow_rollback_is_sent_once_and_followed_to_its_end(tmp_path: Path, seconds: int) -> None:
    play = Play(tmp_path, PLAN, GuestNode(takes={"vzrollback": seconds}))
    assert "as healthy as before" in rollback.roll_back(prepared(play))
    assert changes(play) == ["shutdown", "snapshot", "rollback", "start"]


def test_a_rollback_that_never_ends_is_not_repeated_and_the_start_is_left_for_later(tmp_path: Path) -> None:
    play = Play(tmp_path, PLAN, GuestNode(takes={"vzrollback": 10**6}))
    with pytest.raises(StepFailed, match="its result is unknown"):
        rollback.roll_back(prepared(play))
    assert (changes(play), pending(play)) == (["shutdown", "snapshot", "rollback"], [101])


@pytest.mark.parametrize(
    ("outside", "projects_done", "is_rolled_back"),
    [("", 2, True), ("shop", 2, False), ("shop", 0, False), ("wiki", 0, True), ("wiki", None, False)],
    ids=["none", "recreated", "half recreated", "not reached", "perhaps reached"],
)
def test_a_job_does_not_roll_back_once_new_images_may_have_changed_outside_data(
    tmp_path: Path, outside: str, projects_done: int | None, is_rolled_back: bool
) -> None:
    play = Play(tmp_path, PLAN)
    play.target.works_with = ("1",)
    workflow = play.workflow()
    works = [ProjectWork(project=name, updates=[], has_outside_data=name == outside) for name in ("shop", "wiki")]
    workflow.context.journal.note(image_work=works, projects_done=projects_done)
    workflow.context.step(RECREATE, lambda: "Recreated.")
    assert workflow.run().outcome is (Outcome.ROLLED_BACK if is_rolled_back else Outcome.UNHEALTHY)
    assert play.node.disk == {"app": "1" if is_rolled_back else "2"}


@pytest.mark.parametrize("is_running", [True, False])
def test_a_broken_guest_on_a_short_thin_pool_is_not_rolled_back(tmp_path: Path, is_running: bool) -> None:
    node = Node(tmp_path)
    node.pool.metadata["pve1"] = SHORT
    if not is_running:
        node.pve.stop(ON_THIN)
    assert "metadata" in failure_of(node.patch(ON_THIN))
    assert node.rollbacks == 0


def test_a_backup_is_no_snapshot_to_roll_back_to(tmp_path: Path) -> None:
    play = Play(tmp_path, replace(PLAN, protect="require-backup", backup_storage="store"))
    play.target.works_with = ("1",)
    assert play.workflow().run().outcome is Outcome.UNHEALTHY


@pytest.mark.parametrize("outcome", [Outcome.CANCELLED, Outcome.TARGET_LOST])
def test_a_script_that_was_cut_off_is_not_rolled_back(tmp_path: Path, outcome: Outcome) -> None:
    play = Play(tmp_path, PLAN)
    play.script = lambda: play.node.disk.update(app="half") or RunResult(outcome, "It was cut off.", ended(None))
    assert play.workflow().run().outcome is outcome
    assert changes(play) == []


@pytest.mark.parametrize(
    ("state", "snapshot"),
    [
        ({"quorate": False}, {}),
        ({"lock": "backup"}, {}),
        ({"lock": "rollback"}, {}),
        ({"ha": "freeze"}, {}),
        ({"ha": "started", "ha_mode": "old timestamp - dead?"}, {}),
        ({"conf": {"hookscript": "store:snippets/gone.sh"}}, {}),
        ({}, {"snapstate": "prepare"}),
    ],
    ids=str,
)
def test_a_guest_is_not_stopped_for_a_rollback_that_would_fail(tmp_path: Path, state: dict, snapshot: dict) -> None:
    play = Play(tmp_path, PLAN)
    context = replace(prepared(play), root=play.node)
    vars(play.node).update(state)
    play.node.snapshots[context.journal.facts.snapshot] |= snapshot
    failure_of(context)
    assert changes(play) == []


@pytest.mark.parametrize("volume", ["store:snippets/hook.sh", "store:snippets/unlisted/hook.sh"])
def test_a_file_that_is_there_or_cannot_be_listed_prevents_no_rollback(tmp_path: Path, volume: str) -> None:
    play = Play(tmp_path, PLAN, GuestNode(conf={"hookscript": volume}, backups=[{"volid": "store:snippets/hook.sh"}]))
    rollback.roll_back(replace(prepared(play), root=play.node))
    assert play.node.disk == {"app": "1"}


@dataclass
class WithList(GuestNode):
    """A node that gives one answer for its bridges and its mappings."""

    rows: list[dict[str, str]] = field(default_factory=list)

    def get(self, path: str, /, **parameters: Any) -> Any:
        return self.rows if path.endswith(("/network", "/mapping/pci")) else super().get(path, **parameters)


@pytest.mark.parametrize("is_there", [True, False])
@pytest.mark.parametrize("conf", [{"net0": "bridge=hidden9"}, {"hostpci0": "mapping=hidden9"}], ids=str)
def test_what_the_token_may_not_see_prevents_a_rollback_only_if_it_is_gone(
    tmp_path: Path, conf: dict[str, str], *, is_there: bool
) -> None:
    play = Play(tmp_path, PLAN, WithList(conf=conf))
    context = replace(prepared(play), root=WithList(rows=[{"iface": "hidden9", "id": "hidden9"}] if is_there else []))
    if is_there:
        rollback.roll_back(context)
        assert play.node.disk == {"app": "1"}
    else:
        assert "hidden9" in str(failure_of(context))
        assert changes(play) == []


def test_no_rollback_is_left_to_the_rollout_for_a_guest_that_was_destroyed(tmp_path: Path) -> None:
    play = Play(tmp_path, PLAN)
    context = prepared(play)
    play.node.where = ""
    failure_of(context, StepEnd.ROLLBACK_FAILED)


@pytest.mark.parametrize(
    ("moment", "end"), [("/rollback", StepEnd.BROKEN_AND_MOVED), (":vzrollback:", StepEnd.ROLLBACK_FAILED)]
)
def test_a_rollback_is_left_to_the_rollout_only_if_no_task_was_sent(tmp_path: Path, moment: str, end: StepEnd) -> None:
    def move(_method: str, path: str) -> None:
        if moment in path:
            play.node.where = "pve2"
            raise ProxmoxGone("It has left.")

    play = Play(tmp_path, PLAN, GuestNode(before=move))
    context = prepared(play)
    failure_of(context, end)


@pytest.mark.parametrize(
    "row",
    [
        {"type": "master", "node": "pve1", "status": "pve1 (old timestamp - dead?, Mon Jan  5 02:00:00 2026)"},
        {"type": "fencing", "armed-state": "disarmed"},
    ],
    ids=["dead master", "disarmed"],
)
def test_no_guest_is_stopped_that_ha_would_not_start_again(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, row: dict[str, str]
) -> None:
    play = Play(tmp_path, PLAN, GuestNode(ha="started"))
    others = [other for other in play.node.get("cluster/ha/status/current") if other["type"] != row["type"]]
    monkeypatch.setattr(play.node, "_managers", lambda: [*others, row])
    assert "HA is" in failure_of(prepared(play))
    assert changes(play) == []


def test_a_guest_whose_outside_data_changes_while_the_rollback_waits_is_not_rolled_back(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    play = Play(tmp_path, PLAN)
    context = prepared(play)
    monkeypatch.setattr(thin_pool, "rollback_obstacle", lambda *_: "" if play.time.slept else "It is short.")
    monkeypatch.setattr(guard, "obstacle", lambda _: "A database has changed." if play.time.slept else "")
    failure_of(context)
    assert changes(play) == []


BOTH = "service:a:failed service:b:failed"


@pytest.mark.parametrize(
    ("case", "end", "are_suspected"),
    [
        ({}, StepEnd.LOSS_STAYS, False),
        ({"left": "service:b:failed"}, StepEnd.LOSS_STAYS, True),
        ({"whys": ["service", INSTALLATION], "script": Outcome.SCRIPT_FAILED}, StepEnd.LOSS_STAYS, True),
        ({"script": Outcome.SCRIPT_FAILED}, StepEnd.ROLLBACK_FAILED, True),
        ({"undo_losses": False}, StepEnd.ROLLBACK_FAILED, True),
        ({"watch": None}, StepEnd.ROLLBACK_FAILED, True),
        ({"watch": Watch(result="degraded")}, StepEnd.ROLLBACK_FAILED, True),
        ({"left": "service:c:failed"}, StepEnd.ROLLBACK_FAILED, True),
        ({"left": "", "health": "unknown"}, StepEnd.ROLLBACK_FAILED, True),
        ({"left": "", "health": "as_before", "node": "pve2"}, StepEnd.ROLLED_BACK, True),
        ({"node": "pve2"}, StepEnd.ROLLED_BACK_UNCHECKED, True),
        ({"node": None}, StepEnd.LOSS_STAYS, False),
        ({"node": None, "health": "unknown"}, StepEnd.ROLLED_BACK_UNCHECKED, True),
        ({"started_on": "pve2"}, StepEnd.ROLLED_BACK_UNCHECKED, True),
    ],
)
def test_the_check_after_a_rollback_clears_the_updates_only_if_every_loss_stays(
    monkeypatch: pytest.MonkeyPatch, case: dict[str, Any], end: StepEnd, are_suspected: bool
) -> None:
    stages = {
        "after": Mock(changes=losses(BOTH), watch=case.get("watch", Watch(result="broken"))),
        "after_rollback": Mock(changes=losses(case.get("left", BOTH))),
    }
    suspects = [Mock(why=why) for why in case.get("whys", ["service"])]
    facts = Mock(at=stages.get, rolled_back=True, suspects=suspects, script_outcome=case.get("script", Outcome.OK))
    node, noted = case.get("node", "pve1"), dict[str, Any]()
    pve = Mock(node="pve1", anywhere=Mock(side_effect=[Mock(node=node) if node else ProxmoxUnreachable("away")]))
    plan = Plan(undo_losses=case.get("undo_losses", True))
    context = Mock(journal=Mock(facts=facts), pve=pve, plan=plan, probes=[], remember=noted.update)
    steps = Mock(pve=pve, start=lambda **_: Mock(node=case.get("started_on", "pve1")))
    monkeypatch.setattr(rollback, "GuestRollback", lambda **_: steps)
    monkeypatch.setattr(rollback, "_check", lambda _: Health(case.get("health", "worse")))
    with suppress(StepFailed):
        rollback.roll_back(context)
    assert (noted["end"], "suspects" not in noted) == (end, are_suspected)
    steps.run.assert_not_called()
