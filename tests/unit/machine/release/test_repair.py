"""An upgrade that has failed waits for a repair, and is continued or rolled back."""

from collections.abc import Callable
from dataclasses import dataclass, field, replace
from pathlib import Path

import pytest

from nanny_ops.errors import ProxmoxUnreachable
from nanny_ops.machine.launch import repair_decision
from nanny_ops.machine.procedure.health import evidence
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.journal import Journal
from nanny_ops.machine.release import apt_files, leftovers, readiness, repair, trixie
from nanny_ops.machine.release.facts import Facts
from nanny_ops.machine.release.upgrade import HALF_DONE
from nanny_ops.machine.targets.script_run import RunResult
from nanny_ops.machine.targets.target import Call
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.release_upgrade import REPAIRS, ReleaseUpgrade
from nanny_ops.protocol.repair_wait import MAX_WAITS, Action, RepairDecision, RepairWait
from tests.support.tree import PACKAGE
from tests.unit.machine.procedure.stage import LIST, ended, hook
from tests.unit.machine.procedure.test_workflow import go, outcomes
from tests.unit.machine.release.test_upgrade import NOTES, PLAN, READY, Killed, Scripts, UpgradePlay

WAIT = 600
STOPPED = RunResult(Outcome.SCRIPT_FAILED, "dovecot-core failed.", ended(100, NOTES + LIST))
FINISHED = RunResult(Outcome.OK, "1 package.", ended(0, NOTES + LIST))
LOCKED = RunResult(Outcome.BLOCKED, "Locked.", ended(5, b'nanny-note {"kind":"ended","how":"blocked"}'))


@dataclass
class ResumingScripts(Scripts):
    resumed: list[RunResult] = field(default_factory=lambda: [FINISHED] * MAX_WAITS)

    def run(self, call: Call, *, on_start: Callable[[], None], prefix: str = "") -> RunResult:
        result = super().run(call, on_start=on_start, prefix=prefix)
        return self.resumed.pop(0) if "--resume" in call.arguments else result


class WaitingPlay(UpgradePlay):
    """An admin is called once for each wait, and again by a new supervisor."""

    def __post_init__(self) -> None:
        super().__post_init__()
        self.scripts: ResumingScripts = ResumingScripts()
        self.waits: list[RepairWait] = []
        self.admin: Callable[[RepairWait], Action | None] = lambda _wait: None

    def context(self) -> JobContext:
        context, seen = super().context(), set()

        def sleep(seconds: float) -> None:
            wait = context.journal.facts.repair_wait
            if wait and wait.number not in seen:
                seen.add(wait.number)
                self.waits.append(wait)
                if action := self.admin(wait):
                    repair_decision.write(self.job_dir, RepairDecision(number=wait.number, action=action))
            self.time.pace.sleep(seconds)

        return replace(context, pace=replace(context.pace, sleep=sleep))


@pytest.fixture
def play(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> WaitingPlay:
    made = WaitingPlay(tmp_path, replace(PLAN, release_upgrade=ReleaseUpgrade(wait_for_repair_seconds=WAIT)))
    made.script = made.installs(STOPPED)
    monkeypatch.setattr(readiness, "check", lambda _target, _pve: readiness.Checked(made.found))
    monkeypatch.setattr(apt_files, "write", lambda *_files, root: None)
    monkeypatch.setattr(repair, "PAUSE", 60.0)
    return made


def test_after_dpkg_has_stopped_it_is_finished_and_the_guest_is_rebooted_and_judged(play: WaitingPlay) -> None:
    play.admin, play.plan = lambda _wait: "continue", replace(play.plan, hooks=[hook("post")])
    verdict, report = go(play)
    assert (verdict.outcome, verdict.reason) == (Outcome.OK, "Upgraded to Debian 13: 1 package.")
    assert play.waits[0].failure[0].startswith(HALF_DONE)
    assert STOPPED.reason in play.waits[0].failure
    steps = list(outcomes(report))
    assert steps[steps.index("wait-1") :][:6] == ["wait-1", "continue-1", "hook-1", "reboot", "network", "probe"]
    assert report.release_upgrade is not None
    assert play.node.disk["app"] == "2"
    assert report.release_upgrade.to_do
    assert len(play.node.snapshots) == 1


def test_a_broken_guest_waits_again_and_is_rebooted_and_judged_after_each_repair(play: WaitingPlay) -> None:
    def admin(wait: RepairWait) -> Action:
        play.target.works_with = ("1", "2") if wait.number == 2 else ("1",)
        return "continue"

    play.script, play.target.works_with, play.admin = play.installs(FINISHED), ("1",), admin
    verdict, report = go(play)
    assert (verdict.outcome, play.power_calls()) == (Outcome.OK, ["shutdown", "start"] * 3)
    probes = {name: outcome for name, outcome in outcomes(report).items() if name.startswith("probe")}
    assert probes == {"probe-try-1": "failed", "probe-try-2": "failed", "probe": "ok"}
    assert all(probe.healthy for probe in report.probes)
    assert Journal(play.job_dir).steps == report.steps


@pytest.mark.parametrize(("action", "words"), [(None, "Nobody continued it within 10m."), ("rollback", "A user chose")])
def test_it_is_rolled_back_on_request_or_when_its_time_is_over(
    play: WaitingPlay, action: Action | None, words: str
) -> None:
    play.admin, began = lambda _wait: action, play.time.now
    verdict, _ = go(play)
    assert verdict.outcome == Outcome.ROLLED_BACK
    assert play.node.disk["app"] == "1"
    assert words in verdict.reason
    assert (play.time.now - began >= WAIT) == (action is None)
    assert Journal(play.job_dir).facts.repair_wait is None


def test_the_rollback_after_a_wait_outlasts_a_backup(play: WaitingPlay) -> None:
    backup_ends = play.time.now + WAIT + 1200

    def lock_for_backup(_method: str, _path: str) -> None:
        play.node.lock = "backup" if play.waits and play.time.now < backup_ends else ""

    play.node.before = lock_for_backup
    assert go(play)[0].outcome == Outcome.ROLLED_BACK
    assert play.time.now >= backup_ends


def test_a_new_supervisor_keeps_the_time_of_the_first(play: WaitingPlay, monkeypatch: pytest.MonkeyPatch) -> None:
    def kill(_wait: RepairWait) -> None:
        patch.setattr(Journal, "_write", lambda *_line: None)
        raise Killed

    play.admin = kill
    with monkeypatch.context() as patch, pytest.raises(Killed):
        go(play)
    play.admin, play.time.now = lambda _wait: None, play.time.now + WAIT / 2
    assert go(play, resume=True)[0].outcome is Outcome.ROLLED_BACK
    assert play.waits == [play.waits[0]] * 2


def test_a_supervisor_that_is_killed_while_it_continues_is_followed_by_one_that_finishes(
    play: WaitingPlay, monkeypatch: pytest.MonkeyPatch
) -> None:
    def kill() -> None:
        if play.waits:
            patch.setattr(Journal, "_write", lambda *_line: None)
            raise Killed

    play.admin, play.scripts.before = lambda _wait: "continue", kill
    with monkeypatch.context() as patch, pytest.raises(Killed):
        go(play)
    play.scripts.before = lambda: None
    assert (go(play, resume=True)[0].outcome, len(play.waits)) == (Outcome.OK, 1)


def test_a_lock_of_the_admins_own_apt_leads_to_another_wait(play: WaitingPlay) -> None:
    play.admin, play.scripts.resumed = lambda _wait: "continue", [LOCKED, FINISHED]
    assert go(play)[0].outcome is Outcome.OK
    assert play.waits[1].failure[0] == "The installation could not be continued. Locked."


def test_the_last_wait_says_so_and_is_followed_by_the_rollback(play: WaitingPlay) -> None:
    play.admin, play.scripts.resumed = lambda _wait: "continue", [STOPPED] * MAX_WAITS
    assert (go(play)[0].outcome, len(play.waits)) == (Outcome.ROLLED_BACK, MAX_WAITS)
    assert "its last wait" in play.waits[-1].failure[0]


def test_a_cancelled_wait_leaves_the_guest_and_its_snapshot(play: WaitingPlay) -> None:
    play.admin = lambda _wait: (play.job_dir / "cancel").touch()
    verdict, _ = go(play)
    assert (verdict.outcome, play.node.disk["app"], len(play.node.snapshots)) == (Outcome.CANCELLED, "2", 1)


@pytest.mark.parametrize("verb", ["shutdown", "start"])
def test_a_request_of_the_reboot_that_gets_no_answer_is_repeated(play: WaitingPlay, verb: str) -> None:
    lost: list[str] = []

    def lose_first(_method: str, path: str) -> None:
        if path.endswith(f"/status/{verb}") and not lost:
            lost.append(path)
            raise ProxmoxUnreachable("The request timed out.")

    play.script, play.node.before = play.installs(FINISHED), lose_first
    assert (go(play)[0].outcome, len(lost), play.waits, play.node.running) == (Outcome.OK, 1, [], True)


@pytest.mark.parametrize(("repaired", "marks"), [("by hand", [[]]), ("prepared", [[]]), ("not", [])])
def test_the_logs_are_marked_between_a_repair_and_the_reboot(
    play: WaitingPlay, monkeypatch: pytest.MonkeyPatch, repaired: str, marks: list[list[str]]
) -> None:
    assert "note repairs\n" in (PACKAGE / "patch_scripts/apt_release_repairs.sh").read_text()
    ran = b'nanny-note {"kind":"repairs"}\n'
    prepared = replace(FINISHED, done=ended(0, ran + NOTES + LIST))
    play.script = play.installs({"by hand": STOPPED, "prepared": prepared, "not": FINISHED}[repaired])
    play.admin, found = lambda _wait: "continue", []
    monkeypatch.setattr(evidence, "mark_repair", lambda _context: found.append(play.power_calls()))
    assert (go(play)[0].outcome, found) == (Outcome.OK, marks)


def test_what_is_left_to_do_does_not_advise_to_prepare_the_upgrade(play: WaitingPlay) -> None:
    rows = {
        "package": ["ii \tphp8.2-common"],
        "venv": ["/opt/app", "/root/.local/pipx/venvs/borg"],
        "venv_unfinished": [""],
        "module": ["gem\t/var/lib\tc"],
    }
    checks = list(trixie.checks(Facts(rows), (), ("php8.4-common",), boots=False))
    assert [REPAIRS in check.remedy for check in checks] == [True] * 5
    tasks = leftovers.to_do(play.context(), replace(READY, checks=checks), [])
    assert [task.name for task in tasks] == [check.name for check in checks]
    assert not [task for task in tasks if REPAIRS in task.remedy or "rolled back" in task.text]
