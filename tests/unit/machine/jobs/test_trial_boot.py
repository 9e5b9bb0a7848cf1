"""The reboot job of a node survives both boots of a kernel trial, and reports the trial's result."""

from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from nanny_ops.machine.interface.verbs import DrainJob, JobResult, RebootJob
from nanny_ops.machine.jobs.reboot_job import RebootRun
from nanny_ops.machine.jobs.trial_boot import with_outlook
from nanny_ops.machine.kernel_trial import state, trial
from nanny_ops.machine.launch import job_store
from nanny_ops.machine.procedure.journal import Journal
from nanny_ops.machine.proxmox.task import Pace
from nanny_ops.machine.run import ProcessResult
from nanny_ops.protocol.drain import ClusterReading, DrainSpec
from nanny_ops.protocol.kernel_trial import KernelTrialOutlook
from nanny_ops.protocol.text import clock
from tests.fakes.trial_node import NEW, OLD, TrialNode

JOB = RebootJob(job_id="r-1", vmid=None, reason="", timeout_seconds=600, force=True, kernel_trial=True)


class Shutdown(BaseException):
    """Kills the supervisor."""


class Stage:
    """A job on a node. The unit of the trial runs while the supervisor waits."""

    def __init__(self, folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        self.machine, self.directory, self.job = TrialNode(folder / "root", monkeypatch), folder / "jobs/r-1", JOB
        self.has_unit = True
        job_store.write_order(self.directory.parent, JOB)
        Journal(self.directory).note(seal="", began=clock.stamp(clock.now()))

    def run(self, argv: Sequence[str], **options: Any) -> ProcessResult:
        result = self.machine.run(argv, **options)
        if self.machine.wants_reboot:
            raise Shutdown
        return result

    def sleep(self, seconds: float) -> None:
        self.machine.seconds += seconds
        if self.has_unit:
            self.machine.run_unit()
        if self.machine.wants_reboot:
            raise Shutdown

    def execute(self) -> JobResult:
        """Start a supervisor in each boot, until one returns."""
        for _ in range(4):
            try:
                return RebootRun(
                    self.directory,
                    self.job,
                    Journal(self.directory),
                    {},
                    self.run,
                    pace=Pace(sleep=self.sleep, tick=self.machine.pace.tick),
                    mark=lambda *_, **__: trial.boot_id(self.machine.node),
                    node=self.machine.node,
                ).execute()
            except Shutdown:
                self.machine.power_on()
        pytest.fail("The job reboots without end.")


@pytest.fixture
def stage(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Stage:
    return Stage(tmp_path, monkeypatch)


@pytest.mark.parametrize(
    ("fault", "outcome", "end", "booted"),
    [
        ("", "ok", "confirmed", [NEW]),
        ("storage", "unhealthy", "failed", [NEW, OLD]),
        ("panic", "unhealthy", "failed", [NEW, OLD]),
    ],
)
def test_the_job_reports_the_trial(stage: Stage, fault: str, outcome: str, end: str, booted: list[str]) -> None:
    stage.machine.faults[NEW] = {fault}
    result = stage.execute()
    assert result.trial is not None
    assert (result.outcome, result.trial.state, stage.machine.booted[1:]) == (outcome, end, booted)
    assert (result.before, result.after) == ("boot-1", trial.boot_id(stage.machine.node))
    assert ("storage nas" in result.reason) == (fault == "storage")


def test_without_the_option_there_is_no_trial(stage: Stage) -> None:
    stage.job = replace(JOB, kernel_trial=False)
    result = stage.execute()
    assert (result.outcome, result.trial, state.read(stage.machine.node)) == ("ok", None, None)


def test_a_node_that_cannot_have_a_trial_is_rebooted_and_says_why(stage: Stage) -> None:
    stage.job = replace(JOB, kernel_trial_refusal="The policy forbids it.")
    result = stage.execute()
    assert result.trial is not None
    assert (result.outcome, result.trial.state, stage.machine.kernel) == ("ok", "not_possible", NEW)
    assert result.reason.endswith("The policy forbids it.")


def test_a_reboot_that_is_refused_disarms(stage: Stage) -> None:
    stage.machine.broken = {"reboot"}
    assert (stage.execute().outcome, stage.machine.is_clean) == ("not_rebooted", True)


def test_a_node_that_may_be_shutting_down_stays_armed(stage: Stage) -> None:
    stage.machine.broken = {"systemctl"}
    assert "may still be a trial boot" in stage.execute().reason
    assert stage.machine.once == NEW


def test_no_reboot_begins_while_an_earlier_trial_is_at_work(stage: Stage) -> None:
    trial.begin(stage.machine.node, "r-0")
    stage.machine.power_on()
    (stage.machine.root / "run/systemd/system").mkdir(parents=True)
    stage.job = replace(JOB, force=False, kernel_trial=False)
    result = stage.execute()
    assert (result.outcome, stage.machine.reboots) == ("blocked", 0)
    assert "trial boot of a kernel has not ended" in result.reason


def test_a_power_cut_after_arming_counts_as_the_reboot(stage: Stage) -> None:
    Journal(stage.directory).note(boot_marker="boot-1")
    trial.begin(stage.machine.node, JOB.job_id)
    stage.machine.power_on()
    assert (stage.execute().outcome, stage.machine.reboots, stage.machine.result.state) == ("ok", 0, "confirmed")


def test_a_trial_without_a_result_is_unknown(stage: Stage) -> None:
    stage.has_unit = False
    assert stage.execute().outcome == "unknown"
    state.remove(stage.machine.node)
    assert stage.execute().outcome == "unknown"


@pytest.mark.parametrize(
    ("refusal", "is_asked", "outlook"),
    [("", True, KernelTrialOutlook()), ("No.", True, KernelTrialOutlook(obstacle="No.")), ("", False, None)],
)
def test_a_check_says_whether_a_trial_is_possible(
    stage: Stage, refusal: str, is_asked: bool, outlook: KernelTrialOutlook | None
) -> None:
    reading = ClusterReading(node="pve1", votes=None, gates=[], peers=[], guests=[])
    spec = DrainSpec(action="check", maintenance_id="m", kernel_trial=is_asked)
    job = DrainJob(job_id="d-1", spec=spec, timeout_seconds=60, kernel_trial_refusal=refusal)
    result = with_outlook(JobResult(outcome="ok", reason="", reading=reading), job, stage.machine.node)
    assert result.reading == replace(reading, kernel_trial=outlook)
