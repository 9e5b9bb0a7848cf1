"""Whole jobs with updaters: the real scripts run on a folder that stands for the guest; its health is simulated."""

import os
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest

from nanny_ops.lab.guests.application.application import Application, Release
from nanny_ops.machine.interface.plan import Plan
from nanny_ops.machine.procedure.updaters import step
from nanny_ops.machine.procedure.updaters.survey import Found
from nanny_ops.machine.procedure.workflow import Workflow
from nanny_ops.machine.run import ProcessResult, run_to_files
from nanny_ops.machine.targets.script_run import RunResult, ScriptRun
from nanny_ops.machine.targets.target import Host
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.patch_report import PatchReport, Protection, Suspect
from nanny_ops.protocol.probe import Probe
from nanny_ops.protocol.updater import Updater, UpdaterPlan, UpdaterResult
from tests.unit.machine.procedure.stage import UNIT, Play, ended

pytestmark = pytest.mark.process

PLAN = Plan(protect="require-snapshot", probes=[Probe(kind="services"), UNIT])
SYSTEM = b'nanny-note {"kind":"system","id":"debian","version":"13"}\n'
HAS_UPDATERS = b'nanny-note {"kind":"updaters"}\n'
OWN_FOLDER = "var/lib/nanny-ops-updater"


class Killed(BaseException):
    """The end of a supervisor."""


@dataclass(frozen=True)
class Folder(Host):
    """Runs programs with a folder as their root; a table in it stands for dpkg's."""

    root: Path = Path()

    def environment(self) -> dict[str, str]:
        return {**super().environment(), "NANNY_ROOT": str(self.root)}


@dataclass
class Night:
    """One job in a guest whose packages are up to date."""

    directory: Path
    plan: Plan = PLAN
    job: dict[str, Any] = field(default_factory=lambda: {"updaters": UpdaterPlan(run=True)})
    notes: bytes = SYSTEM + HAS_UPDATERS
    start: Callable[..., ProcessResult] = run_to_files
    surveys: int = 0

    def __post_init__(self) -> None:
        self.root = self.directory / "guest"
        self.write("proc/1/stat", "1 (init)\n")
        self.write("proc/1/comm", "init\n")
        self.write("run/empty", "")
        self.write("packages", "package\tvim\t1\tinstalled\n")
        self.write("bin/dpkg-query", '#!/bin/sh\ncat "$NANNY_ROOT/packages"\n')
        self.folder = Folder(f"{self.root}/bin:{os.environ['PATH']}", self.root)
        self.play = Play(self.directory, self.plan)
        self._simulated = self.play.target.one
        self.play.target.one = self._command  # type: ignore[method-assign]

    def write(self, name: str, text: str) -> Path:
        path = self.root / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        path.chmod(0o755)
        return path

    def application(self, release: Release, version: str = "1.1.0") -> Application:
        application = Application(self.root, "notes")
        application.install("1.0.0")
        application.offer(version, release)
        return application

    def own(self, name: str, text: str) -> Path:
        return self.write(f"etc/nanny-ops/update.d/{name}", f'#!/bin/sh\ncd "$NANNY_ROOT"\n{text}\n')

    def run(self, *, resume: bool = False) -> tuple[RunResult, PatchReport]:
        context = self.play.context()
        context.job = replace(context.job, output_cap=100_000, **self.job)
        context.scripts = ScriptRun(context.directory, self.folder, 100_000, needs_halt=False, start=self.start)
        self.context = context
        workflow = Workflow(context, self._script, lambda: None)
        result = workflow.resume() if resume else workflow.run()
        return result, workflow.report(result)

    def _script(self, on_start: Callable[[], None]) -> RunResult:
        on_start()
        stdout = self.notes + b"[]\n"
        (self.play.job_dir / "stdout").write_bytes(stdout)
        return RunResult(Outcome.NOTHING_TO_DO, "There is nothing to update.", ended(0, stdout))

    def _command(self, argv: Sequence[str]) -> ProcessResult:
        is_survey = list(argv[3:4]) == ["survey"]
        self.surveys += is_survey
        if is_survey or (argv[0] == "sh" and len(argv[2]) < 300 and "NANNY_ROOT" in argv[2]):
            return self.folder.command(argv, 60)
        if argv[0] == "systemctl" and self._is_broken():
            return ended(3, b"failed\n")
        return self._simulated(argv)

    def _is_broken(self) -> bool:
        return (self.root / "opt/notes/fault").exists() and not self.context.journal.facts.rolled_back


@pytest.fixture
def night(tmp_path: Path) -> Night:
    return Night(tmp_path)


def whys(report: PatchReport) -> dict[str, str]:
    return {result.name: result.why for result in report.updater_results}


def test_a_good_release_is_a_change_with_a_snapshot_and_a_health_check(night: Night) -> None:
    night.application("good")
    result, report = night.run()
    assert result.outcome is Outcome.OK
    assert [one.describe(rolled_back=None) for one in report.updater_results] == ["notes 1.0.0 to 1.1.0: updated."]
    assert [one.version for one in report.updaters or ()] == ["1.1.0"]
    assert "probe" in [step.name for step in report.steps]
    assert len(night.play.node.snapshots) == 1
    assert "Updated successfully" in (night.play.job_dir / "stderr").read_text()
    assert not (night.root / OWN_FOLDER).exists()


@pytest.mark.parametrize(
    ("release", "why"),
    [
        ("no_script", "download_failed"),
        ("rate_limit", "rate_limit"),
        ("too_small", "refused"),
        ("disk_full", "refused"),
        ("wrong_system", "refused"),
        ("disabled", "refused"),
    ],
)
def test_an_updater_that_declines_is_checked_and_leaves_no_snapshot(night: Night, release: Release, why: str) -> None:
    night.application(release)
    result, report = night.run()
    assert whys(report) == {"notes": why}
    assert result.outcome is Outcome.NOTHING_TO_DO
    assert "probe" in [step.name for step in report.steps]
    assert not night.play.node.snapshots


def test_a_question_waits_for_nobody_and_keeps_the_snapshot(night: Night) -> None:
    night.application("question")
    _, report = night.run()
    assert whys(report) == {"notes": "question"}
    assert night.play.node.snapshots


@pytest.mark.parametrize(("wanted", "why"), [([], "current"), (["notes"], "unchanged")])
def test_up_to_date_is_not_believed_against_a_known_newer_version(night: Night, wanted: list[str], why: str) -> None:
    night.application("good", "1.0.0")
    night.job = {"updaters": UpdaterPlan(run=True, wanted=wanted)}
    assert whys(night.run()[1]) == {"notes": why}


@pytest.mark.parametrize(
    ("release", "why", "version"),
    [("breaks", "", "1.1.0"), ("build_fails", "failed", "1.1.0"), ("no_download", "download_failed", "")],
)
def test_a_broken_or_half_done_update_is_rolled_back(night: Night, release: Release, why: str, version: str) -> None:
    night.application(release)
    result, report = night.run()
    assert result.outcome is Outcome.ROLLED_BACK
    assert whys(report) == {"notes": why}
    assert report.suspects == [Suspect(name="app:notes", version=version, why="updater")]


def test_an_updater_that_hangs_is_ended_and_rolled_back(night: Night) -> None:
    application = night.application("hangs")
    night.start = lambda argv, **more: stopped_when(lambda: application.version() == "1.1.0", argv, more)
    result, report = night.run()
    assert result.outcome is Outcome.ROLLED_BACK
    assert whys(report) == {"notes": "timeout"}
    assert not (night.root / OWN_FOLDER).exists()


def stopped_when(is_time: Callable[[], bool], argv: list[str], more: dict[str, Any]) -> ProcessResult:
    return replace(run_to_files(argv, **more | {"stopping": is_time}), timed_out=True)


def test_a_cancelled_updater_is_ended_and_the_snapshot_stays(night: Night) -> None:
    night.own("a", f"touch {night.play.job_dir}/cancel; sleep 600")
    night.own("b", "touch ran")
    result, report = night.run()
    assert result.outcome is Outcome.CANCELLED
    assert whys(report) == {"a": "interrupted", "b": "not_reached"}
    assert night.play.node.snapshots


def test_without_a_rollback_a_failed_build_gets_its_old_version_file_back(tmp_path: Path) -> None:
    night = Night(tmp_path, replace(PLAN, rollback="never"))
    application = night.application("build_fails")
    result, report = night.run()
    assert result.outcome is Outcome.UNHEALTHY
    assert report.updater_results[0].version == "1.1.0"
    assert application.version() == "1.0.0"


def test_the_next_supervisor_judges_an_updater_and_does_not_start_it_again(night: Night) -> None:
    night.own("wiki", "echo x >>runs")
    night.own("wiki.version", "cat runs 2>/dev/null | wc -l")

    def start_and_die(argv: list[str], **more: Any) -> ProcessResult:
        run_to_files(argv, **more)
        raise Killed

    night.start = start_and_die
    with pytest.raises(Killed):
        night.run()
    # A killed process writes no end of its step.
    journal = night.play.job_dir / "journal.ndjson"
    journal.write_text("".join(journal.read_text().splitlines(keepends=True)[:-1]))
    result, report = night.run(resume=True)
    assert result.outcome is Outcome.OK
    assert [one.headline() for one in report.updater_results] == ["wiki 0 to 1"]


def test_an_updater_gets_nothing_of_the_order_and_no_dialog(night: Night) -> None:
    night.own("wiki", 'echo "$# $(env)" >seen; whiptail --yesno Sure 9 9 2>/dev/null || exit 0')
    night.job["argv"] = ["--exclude=vim"]
    assert whys(night.run()[1]) == {"wiki": "question"}
    seen = (night.root / "seen").read_text()
    assert seen.startswith("0 ")
    assert "vim" not in seen
    assert "op-1" not in seen


@pytest.mark.parametrize(("notes", "listed"), [(SYSTEM, []), (b"", None)])
def test_a_guest_without_updaters_costs_no_call(night: Night, notes: bytes, listed: list[str] | None) -> None:
    night.notes = notes
    night.job = {"updaters": UpdaterPlan()}
    assert night.run()[1].updaters == listed
    assert night.surveys == 0


def test_the_owners_files_are_found_and_those_that_cannot_run_say_why(night: Night) -> None:
    night.application("good")
    for name in ("Notes.sh", "wiki.bak", "wiki~", "wiki.dpkg-old", "lonely.version"):
        night.own(name, "")
    night.own("Notes.version", r"printf '2.0\r\n2.1\r\n'")
    night.write("etc/nanny-ops/update.d/README", "Put updaters here.").chmod(0o644)
    night.own("plain", "").chmod(0o644)
    night.own("open", "").chmod(0o777)
    night.write("etc/nanny-ops/update.d/crlf", "#!/bin/sh\r\n")
    night.write("etc/nanny-ops/update.d/mark", "\N{BYTE ORDER MARK}#!/bin/sh\n")
    _, report = night.run()
    assert whys(report) == {"notes": "unchanged", "crlf": "unfit", "mark": "unfit", "open": "unfit", "plain": "unfit"}
    notes = next(one for one in report.updaters or () if one.name == "notes")
    assert (notes.kind, notes.version, notes.newest) == ("own", "2.0", "2.1")


def earlier_run(why: str = "", *, is_half_done: bool = False) -> Mock:
    return Mock(result=UpdaterResult(name="other", why=why, has_run=True), is_half_done=is_half_done)


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("facts", "seconds_left", "why"),
    [
        ({}, 0, ""),
        ({"protection": None}, 60, "no_snapshot"),
        ({"protection": Protection(kind="backup")}, 60, "no_snapshot"),
        ({"baseline": None}, 60, "unchecked"),
        ({"updater_runs": [earlier_run()]}, 60, ""),
        ({"updater_runs": [earlier_run()]}, 0, "not_reached"),
        ({"updater_runs": [earlier_run(), earlier_run("interrupted"), earlier_run("current")]}, 60, "not_reached"),
        ({"updater_runs": [earlier_run(), earlier_run(is_half_done=True)]}, 60, "not_reached"),
    ],
)
def test_an_updater_needs_a_snapshot_a_health_check_and_no_earlier_one_that_was_cut_off(
    facts: dict[str, Any], seconds_left: int, why: str
) -> None:
    context = Mock(cancelled=False, job=Mock(timeout_seconds=60), pace=Mock(tick=lambda: 0))
    context.journal.facts = Mock(**{"protection": Protection(kind="snapshot"), "updater_runs": []} | facts)
    turn = step._Step(context, UpdaterPlan(run=True, accepted=["other"]), Mock(), seconds_left)
    assert turn._why_left(Found(Updater(name="notes"), "/update", is_fit=True)) == why
