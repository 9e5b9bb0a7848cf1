"""The part of a node's reboot job that arms a kernel trial, and waits for the result that the trial's units store."""

from contextlib import suppress
from dataclasses import dataclass, replace

from nanny_ops.errors import MachineError
from nanny_ops.machine.interface.verbs import DrainJob, JobResult, RebootJob
from nanny_ops.machine.kernel_trial import state, trial, units
from nanny_ops.machine.kernel_trial.node import Node
from nanny_ops.machine.kernel_trial.state import TrialRecord
from nanny_ops.machine.procedure.journal import Journal
from nanny_ops.machine.proxmox.task import Pace
from nanny_ops.protocol.kernel_trial import KernelTrial
from nanny_ops.protocol.logic import trial_text
from nanny_ops.protocol.operation import Outcome

#: Seconds between two reads of the trial's state.
POLL = 5.0
WHERE_TO_LOOK = f"On the node, see 'uname -r' and 'journalctl -t {units.LOG_NAME}'."


@dataclass(frozen=True)
class TrialBoot:
    """The trial of one reboot job; without ``kernel_trial`` in the job, only :meth:`objection` does anything."""

    job: RebootJob
    journal: Journal
    node: Node
    pace: Pace

    def has_booted(self) -> bool:
        """Return whether the node has booted since this job armed a trial, as after a power cut."""
        own = self._own()
        return own is not None and own.armed_in != trial.boot_id(self.node)

    def objection(self) -> str:
        """Return why no reboot may begin: it would spoil an earlier trial, or interrupt the writing of a pin."""
        if self.job.vmid is not None or self.job.force or not units.exist(self.node):
            return ""
        try:
            return "The trial boot of a kernel has not ended on this node." if units.running(self.node) else ""
        except MachineError as error:
            return f"It is unknown whether the trial boot of a kernel has ended: {error}"

    def begin(self) -> None:
        """Make the next boot a trial if that is possible, and journal why not otherwise."""
        if self.job.kernel_trial:
            begun = trial.begin(self.node, self.job.job_id, refusal=self.job.kernel_trial_refusal)
            skipped = begun.result if begun else None
            self.journal.note(trial_armed=begun is not None and skipped is None, trial_skipped=skipped)

    def complete(self, result: JobResult) -> JobResult:
        """Return the result of the reboot with that of its trial; after a boot, this waits for the trial's end.

        If the node returns to the old kernel, that reboot kills the caller, and the next supervisor calls this again.
        """
        own = self._own()
        if result.outcome != Outcome.OK:
            return self._without_reboot(result) if own else result
        if own is None and not self.journal.facts.trial_armed:
            skipped = self.journal.facts.trial_skipped
            return _with_trial(result, skipped) if skipped else result
        until = self.pace.tick() + (trial.boot_seconds(own) if own else 0)
        while own is not None and own.phase != "done" and self.pace.tick() < until:
            self.pace.sleep(POLL)
            own = self._own()
        if own is None or own.phase != "done" or own.result is None:
            reason = f"The node rebooted, but the trial boot of its new kernel has no result. {WHERE_TO_LOOK}"
            return replace(result, outcome=Outcome.UNKNOWN.value, reason=reason)
        return _with_trial(result, own.result)

    def _own(self) -> TrialRecord | None:
        """Return this job's trial; None if it was never stored, was abandoned, or cannot be read."""
        with suppress(MachineError):
            found = state.read(self.node) if self.job.kernel_trial else None
            return found if found is not None and found.job_id == self.job.job_id else None
        return None

    def _without_reboot(self, result: JobResult) -> JobResult:
        """Disarm, so that a reboot weeks later is not judged by today's record."""
        try:
            system = self.node.start("systemctl", "is-system-running").stdout.strip()
            if system in (b"running", b"degraded", b"starting"):  # a slow shutdown may give no answer at all
                trial.abandon(self.node)
                return result
            why = "The node may be shutting down."
        except (MachineError, OSError) as error:
            why = str(error)
        return replace(result, reason=f"{result.reason} The next boot may still be a trial boot. {why}")


def with_outlook(result: JobResult, job: DrainJob, node: Node) -> JobResult:
    """Add to the check of a maintenance whether the node's reboot can be a trial boot, if the task asks for that."""
    if job.spec.action != "check" or not job.spec.kernel_trial or result.reading is None:
        return result
    return replace(result, reading=replace(result.reading, kernel_trial=trial.outlook(node, job.kernel_trial_refusal)))


def _with_trial(result: JobResult, ended: KernelTrial) -> JobResult:
    if not ended.is_unconfirmed:
        return replace(result, trial=ended, reason=f"{result.reason} {trial_text.describe(ended)}")
    return replace(result, trial=ended, outcome=Outcome.UNHEALTHY.value, reason=trial_text.describe(ended))
