"""A target that the health check cannot read: its patch ends unknown, and the daily check says so beforehand."""

from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

import pytest

from nanny_ops.machine.interface.plan import Plan
from nanny_ops.machine.run import ProcessResult
from nanny_ops.protocol.logic.judge import Facts, OrderFacts, judge
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.probe import Probe
from tests.unit.machine.procedure.stage import UNIT, Play, ended

CAREFUL = Plan(protect="require-snapshot", probes=[Probe(kind="services")], keep_snapshots=0)
CRASH = "The reading of services and ports ended with exit code 134."


def fail(play: Play, script: str, done: ProcessResult, times: int = 1000) -> None:
    """Let the script that contains a word end in another way."""
    usual, left = play.target.one, [times]

    def one(argv: Sequence[str]) -> ProcessResult:
        if left[0] and any(script in word for word in argv):
            left[0] -= 1
            return done
        return usual(argv)

    play.target.one = one


@pytest.mark.parametrize(
    ("script", "done", "why"),
    [
        ("list_profile", ended(134), CRASH),
        ("list_profile", ended(0, b"service a running - -\n"), "The reading of services and ports is incomplete"),
        ("NRestarts", ended(None, timed_out=True), "Reading the state of each service took too long."),
    ],
)
def test_a_guest_that_cannot_be_read_before_ends_unknown_and_keeps_its_snapshot(
    tmp_path: Path, script: str, done: ProcessResult, why: str
) -> None:
    play = Play(tmp_path, CAREFUL)
    fail(play, script, done)
    workflow = play.workflow()
    result = workflow.run()
    report = workflow.report(result)
    assert result.outcome is Outcome.OK
    assert (
        f"The target's health is unknown. The state of the services could not be read before the patch. {why}"
        in result.reason
    )
    assert judge(Facts(patch=OrderFacts(package_count=1, report=report))).level == "unknown"
    assert report.unreadable.startswith(why)
    assert report.protection.kept
    assert report.service_changes is None
    assert report.notes == []
    assert not any("as healthy" in step.reason for step in report.steps)


def test_one_failed_reading_before_the_patch_is_repeated(tmp_path: Path) -> None:
    play = Play(tmp_path, CAREFUL)
    fail(play, "list_profile", ended(134), times=1)
    workflow = play.workflow()
    report = workflow.report(workflow.run())
    assert report.watch.result == "healthy"
    assert report.unreadable == ""
    assert not report.protection.kept


def test_the_later_check_of_such_a_patch_is_unknown_too(tmp_path: Path) -> None:
    play = Play(tmp_path, CAREFUL)
    usual = play.target.one
    fail(play, "list_profile", ended(134))
    play.workflow().run()
    (play.job_dir / "journal.ndjson").unlink()
    play.target.one, play.dry_run = usual, True
    play.plan = Plan(probes=CAREFUL.probes, dry_run_probes=True, verifies="op-1")
    workflow = play.workflow()
    assert workflow.report(workflow.run()).watch.result == "unknown"


def test_another_probe_that_could_not_run_is_not_called_unhealthy_before(tmp_path: Path) -> None:
    play = Play(tmp_path, replace(CAREFUL, probes=[UNIT]))
    fail(play, "is-active", ended(127))
    workflow = play.workflow()
    result = workflow.run()
    report = workflow.report(result)
    assert "unknown, because these probes could not run: unit app.service" in result.reason
    assert report.notes == []
    assert report.protection.kept


@pytest.mark.parametrize(("is_asked", "crashes", "said"), [(True, 1, CRASH), (True, 0, ""), (False, 1, None)])
def test_a_dry_run_tries_the_health_check_if_it_is_asked_to(
    tmp_path: Path, is_asked: bool, crashes: int, said: str | None
) -> None:
    play = Play(tmp_path, dry_run=True)
    fail(play, "list_profile", ended(134), times=crashes)
    workflow = play.workflow()
    workflow.context.job = replace(workflow.context.job, tries_health_check=is_asked)
    assert workflow.report(workflow.run_plain(seal="", began="")).unreadable == said


def test_a_dry_run_finds_a_check_of_the_admin_that_can_never_run(tmp_path: Path) -> None:
    play = Play(tmp_path, dry_run=True)
    fail(play, "checks.d", ended(0, b"plugin\tshop\t3\tit is not executable\nend\n"))
    workflow = play.workflow()
    workflow.context.job = replace(workflow.context.job, tries_health_check=True)
    report = workflow.report(workflow.run_plain(seal="", began=""))
    assert report.unreadable == "The custom check shop could not run: it is not executable."


@pytest.mark.parametrize(
    ("code", "reason", "said"),
    [(2, "check_failing", ""), (127, "health_unknown", "The custom check shop could not run: no curl.")],
)
def test_a_check_that_never_passes_does_not_end_as_a_success(tmp_path: Path, code: int, reason: str, said: str) -> None:
    play = Play(tmp_path, CAREFUL)
    fail(play, "checks.d", ended(0, b"plugin\tshop\t%d\tno curl\nend\n" % code))
    workflow = play.workflow()
    report = workflow.report(workflow.run())
    assert [one.code for one in judge(Facts(patch=OrderFacts(package_count=1, report=report))).reasons] == [reason]
    assert report.unreadable == said
