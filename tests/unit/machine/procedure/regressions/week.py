"""Successive jobs on one target, which share the state of their node."""

import json
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

from nanny_ops.diagnosis import failure_cause
from nanny_ops.machine.interface.plan import Plan, RegressionPlan
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.regressions import check
from nanny_ops.machine.procedure.regressions.period import Period, PeriodStore
from nanny_ops.machine.procedure.workflow import Workflow
from nanny_ops.machine.targets.script_run import RunResult
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.patch_report import PatchReport
from nanny_ops.protocol.probe import Probe
from nanny_ops.protocol.regression import Regression, RegressionCheck
from tests.unit.machine.procedure.stage import Play, ended


class Week:
    """The node of one guest."""

    def __init__(self, directory: Path) -> None:
        self.play = Play(directory)
        self.probes = [Probe(kind="services")]
        self.jobs = 0

    def context(self, plan: Plan, **job: object) -> JobContext:
        self.jobs += 1
        self.play.plan, self.play.job_dir = plan, self.play.job_dir.with_name(f"job-{self.jobs}")
        self.play.job_dir.mkdir()
        context = self.play.context()
        return replace(context, job=replace(context.job, job_id=self.play.job_dir.name, **job))

    def run_patch(self, install: Callable[[], list[dict[str, str]]], notes: str = "") -> PatchReport:
        """Run a patch with a health check; ``install`` stands for its script, and returns the packages."""

        def script(on_start: Callable[[], None]) -> RunResult:
            on_start()
            packages = install()
            outcome = Outcome.OK if packages else Outcome.NOTHING_TO_DO
            return RunResult(outcome, "", ended(0, f"{notes}{json.dumps(packages)}\n".encode()))

        workflow = Workflow(self.context(Plan(probes=self.probes)), script, lambda: None)
        result = workflow.run()
        assert result.outcome in (Outcome.OK, Outcome.NOTHING_TO_DO), result.reason
        return workflow.report(result)

    def check(self, **plan: object) -> RegressionCheck:
        context = self.context(Plan(), dry_run=True, regression_check=replace(RegressionPlan(is_allowed=True), **plan))
        check.alone(context)
        return context.journal.facts.regression_check

    def firm(self) -> dict[str, Regression]:
        """Run a check that reads everything, and return its symptoms by their subjects."""
        result = self.check()
        assert result.unread == [], result.unread
        return {one.subject: one for one in result.regressions}

    def cause(self, subject: str) -> list[str]:
        """Run a check, and return the versions against which one of its symptoms is direct evidence."""
        found = failure_cause.direct(self.firm()[subject])
        return [f"{one.name} {one.version}" for one in found.updates] if found else []

    def period(self) -> Period:
        return PeriodStore(self.play.directory, self.play.node.vmid).read()
