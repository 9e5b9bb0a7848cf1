"""A service that had failed before the patch of a guest that updates itself."""

from pathlib import Path

import pytest

from nanny_ops.machine.interface.plan import Plan
from nanny_ops.machine.targets.script_run import RunResult
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.patch_report import ALREADY_FAILED
from nanny_ops.protocol.probe import Probe
from tests.unit.machine.procedure.stage import LIST, Play, ended

AUTOMATIC = b'nanny-note {"kind":"warning","code":"automatic_updates","subject":"cron-apt","text":"It runs."}\n'


@pytest.mark.parametrize(
    ("before", "after", "note", "named"),
    [
        ("nginx.service failed", "", AUTOMATIC, ["nginx.service"]),
        ("nginx.service failed", "nginx.service failed", AUTOMATIC, ["nginx.service"]),
        ("nginx.service failed", "nginx.service running", AUTOMATIC, []),
        ("nginx.service failed", "", b"", []),
        ("motd-news.service job_failed", "", AUTOMATIC, []),
        ("systemd-networkd-wait-online.service failed", "", AUTOMATIC, []),
    ],
)
def test_a_failed_service_is_named(tmp_path: Path, before: str, after: str, note: bytes, named: list[str]) -> None:
    def script() -> RunResult:
        if not after:
            return RunResult(Outcome.NOTHING_TO_DO, "", ended(0, note))
        play.target.serving = play.target.serving.replace(before, after)
        return RunResult(Outcome.OK, "1 package.", ended(0, note + LIST))

    play = Play(tmp_path, Plan(probes=[Probe(kind="services")]), script=script)
    play.target.serving = f"service {before} - -\n{play.target.serving}"
    workflow = play.workflow()
    result = workflow.run()
    assert result.outcome == (Outcome.OK if after else Outcome.NOTHING_TO_DO)
    assert [one.subject for one in workflow.report(result).cautions_of(ALREADY_FAILED)] == named
