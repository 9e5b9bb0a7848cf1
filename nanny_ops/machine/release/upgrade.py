"""The job that upgrades a guest to its next release: a patch's steps, with a download before and a reboot after."""

from collections.abc import Callable
from dataclasses import replace
from functools import partial

from nanny_ops.machine.packages import note
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.procedure.workflow import Workflow
from nanny_ops.machine.release import download, leftovers, network, reboot
from nanny_ops.machine.targets.script_run import RunResult
from nanny_ops.protocol.operation import GOOD, Outcome
from nanny_ops.protocol.patch_report import MAX_STEPS, PatchReport
from nanny_ops.protocol.release_upgrade import ReleaseReport, ReleaseUpgrade

#: How the script ends before its first change.
_UNTOUCHED = ("blocked", "quarantined")
HALF_DONE = "The upgrade stopped halfway, which leaves packages of both releases."
#: The exit code of a script that has installed everything, when a prepared repair has failed.
REPAIR_FAILED = 10
NOT_REPAIRED = "The new release is installed, but a prepared repair has failed."


class Upgrade(Workflow):
    """The steps of a release upgrade."""

    @property
    def _upgrade(self) -> ReleaseUpgrade:
        assert self.context.plan.release_upgrade is not None  # noqa: S101  the supervisor has chosen this class by it
        return self.context.plan.release_upgrade

    def _prepare(self) -> None:
        download.prepare(self.context, self._upgrade)

    def _script(self) -> RunResult:
        try:
            network.record(self.context)
        except OSError as error:  # the comparison is then reported as missing
            self.context.log(error)
        return super()._script()

    def _before_probes(self, run_result: RunResult) -> RunResult | None:
        if run_result.done is not None and run_result.done.exit_code == REPAIR_FAILED:
            return RunResult(Outcome.UNHEALTHY, NOT_REPAIRED)
        if run_result.outcome not in GOOD:
            is_untouched = run_result.done is not None and note.read(run_result.done.stdout).ended in _UNTOUCHED
            return None if is_untouched else RunResult(Outcome.UNHEALTHY, HALF_DONE)
        return reboot_and_compare(self.context)

    def _verify(self, run_result: RunResult) -> RunResult:
        context, final = self.context, super()._verify(run_result)
        if final.outcome not in GOOD:
            return final
        leftovers.record(context)
        reason = f"Upgraded to Debian {self._upgrade.to}: {final.reason}"
        if not context.journal.facts.rebooted:
            attempt = context.journal.ended(reboot.STEP)
            reason = (
                f"{reason} It was not rebooted, so whether it boots is unknown. {attempt.reason if attempt else ''}"
            )
            return replace(final, outcome=Outcome.NOT_REBOOTED, reason=reason)
        step = context.journal.ended(network.STEP)
        return replace(final, reason=f"{reason} {step.reason}" if step and network.losses(context) else reason)

    def _clean_up(self, run_result: RunResult) -> None:
        # A script whose end is unknown may still be installing from there.
        if self.context.journal.begun(download.STEP) and run_result.outcome is not Outcome.UNKNOWN:
            self.context.attempt("clean", partial(download.remove, self.context))

    def report(self, run_result: RunResult) -> PatchReport:
        """Return the report of a patch, as the reboot or the rollback has left the guest, and with what is to do."""
        context, facts, report = self.context, self.context.journal.facts, super().report(run_result)
        readiness = facts.readiness
        is_upgraded = not report.rolled_back and facts.script_outcome is Outcome.OK
        details = ReleaseReport(
            old=readiness.release if readiness else "",
            new=self._upgrade.to,
            readiness=readiness,
            overridden=facts.overridden,
            to_do=leftovers.to_do(context, readiness, report.conffiles) if readiness and is_upgraded else [],
        )
        if report.rolled_back:
            return replace(report, release_upgrade=details, system=None, installed=None, conffiles=[], left=[])
        if lost := network.losses(context):
            report = replace(report, service_changes=[*lost, *(report.service_changes or ())][:MAX_STEPS])
        if is_upgraded:
            installed = report.installed and leftovers.with_new_kernel(context, report.installed)
            report = replace(report, installed=installed, reboot_required=not facts.rebooted)
        return replace(report, release_upgrade=details)


def reboot_and_compare(context: JobContext) -> RunResult | None:
    """Reboot an upgraded guest and compare its network; return the failure, if it is one that a rollback repairs."""
    return _once(context, reboot.STEP, reboot.reboot) or _once(context, network.STEP, network.compare)


def _once(context: JobContext, name: str, work: Callable[[JobContext], str]) -> RunResult | None:
    """Run a step unless an earlier supervisor has passed it; only firm evidence and a cancellation end the job."""
    earlier = context.journal.ended(name)
    if earlier is not None and earlier.outcome in ("ok", "skipped"):
        return None
    try:
        context.step(name, partial(work, context))
    except StepFailed as error:
        if error.problem.outcome in (Outcome.UNHEALTHY, Outcome.CANCELLED):
            return RunResult(error.problem.outcome, error.problem.reason)
    return None
