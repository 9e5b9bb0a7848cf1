"""The steps of a rehearsal within its job, which come before the job's snapshot.

One rehearsal runs at a time on a node, so that the room which it has found is still there. A rehearsal whose supervisor
was killed is not continued: its clone is removed, and the original is left as it was.
"""

from collections.abc import Callable, Sequence
from contextlib import ExitStack, suppress
from dataclasses import dataclass, replace
from functools import partial

from nanny_ops.errors import MachineError
from nanny_ops.machine.launch import pending_clone
from nanny_ops.machine.launch.pending_clone import PendingClone
from nanny_ops.machine.procedure import ending, replacements, step_script
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.pve_guest import PveGuest
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.proxmox.root import RootApi
from nanny_ops.machine.rehearsal import admission, clone, removal, script
from nanny_ops.machine.rehearsal.node import Node
from nanny_ops.machine.rehearsal.trial import Trial
from nanny_ops.machine.targets.script_run import RunResult
from nanny_ops.machine.targets.target import PCT_TIMEOUT, Target, folder
from nanny_ops.protocol.logic.progress import REHEARSAL_STEPS
from nanny_ops.protocol.operation import GOOD, Outcome
from nanny_ops.protocol.patch_report import PatchReport
from nanny_ops.protocol.rehearsal import MAX_VERSIONS, TURN, Rehearsal
from nanny_ops.protocol.text.plural import counted

CHECK, DOWNLOAD, CLONE, BOOT, SCRIPT, REBOOT, PROBE, REMOVE = REHEARSAL_STEPS
#: Outcomes of a download that a patch would have had too.
_OF_ANY_PATCH = (Outcome.BLOCKED, Outcome.QUARANTINED, Outcome.DISK_FULL, Outcome.UNTESTED, Outcome.CANCELLED)
_OWN = (Outcome.NOT_REHEARSED, Outcome.REHEARSAL_FAILED, Outcome.CANCELLED)


@dataclass(frozen=True)
class RehearsalSteps:
    """The rehearsal of one job; ``reach`` returns the target that a container of this node is."""

    context: JobContext
    reach: Callable[[int], Target]
    root: RootApi

    def run(self, prepare: Callable[[], None]) -> None:
        """Try the change on a clone, and remove that; ``prepare`` is the download of a release upgrade.

        Raises StepFailed unless the original may be changed.
        """
        self._step(CHECK, self._check)
        prepare()
        context, pve = self.context, admission.check_order(self.context)
        arguments = script.for_clone(context.job.argv)
        if context.plan.release_upgrade is None:  # an upgrade has downloaded by now, and installs only from there
            context.check_cancelled()
            context.step(DOWNLOAD, self._download)
            downloaded = context.journal.facts.downloaded
            if not downloaded:
                return
            arguments = script.limited(arguments, downloaded)
        with ExitStack() as turn:
            try:
                self._try(pve, [*arguments, *replacements.for_rehearsal(context), "--no-refresh"], turn)
            except StepFailed:
                self.clean_up()
                raise
            self.clean_up()

    def clean_up(self) -> None:
        """Remove all that the rehearsal has made; what cannot be removed is reported, and tried again later."""
        context, pve = self.context, self.context.pve
        if context.journal.begun(DOWNLOAD) and context.journal.ended(DOWNLOAD) is None:
            run_id = step_script.run_id(context, DOWNLOAD)
            with suppress(MachineError):
                context.target.halt(run_id)
                context.target.command(["rm", "-rf", "--", folder(run_id)], PCT_TIMEOUT)
        for pending in self._pending():
            if pve is not None and pending.order_id == context.job.job_id:
                context.attempt(REMOVE, partial(self._remove, pve, pending))

    def arguments(self) -> Sequence[str]:
        """Return the arguments with which the original gets exactly what the clone has got."""
        argv = self.context.job.argv
        if self.context.plan.release_upgrade is not None:
            return argv
        return script.limited(argv, self.context.journal.facts.rehearsed)

    def complete(self, run_result: RunResult, report: PatchReport) -> tuple[RunResult, PatchReport]:
        """Add the rehearsal to the result of its job."""
        facts = self.context.journal.facts
        found = Rehearsal(
            result=facts.rehearsal,
            reason=facts.clone_failure,
            lost=facts.clone_lost,
            vmid=facts.clone,
            versions=[f"{name}={version}" for name, version in facts.rehearsed.items()][:MAX_VERSIONS],
            unproven=facts.unproven,
            left=facts.clone_left[:4096],
        )
        words = [run_result.reason, found.summary() if found.result == "passed" else "", found.left]
        return replace(run_result, reason=" ".join(filter(None, words))), replace(report, rehearsal=found)

    def _node(self, pve: PveGuest) -> Node:
        return Node(pending_clone.folder_of(self.context.directory.parent), pve.api, self.root, self.context.pace)

    def _pending(self) -> list[PendingClone]:
        recorded = pending_clone.list_pending(pending_clone.folder_of(self.context.directory.parent))
        return [pending for pending in recorded if pending.original == self.context.job.vmid]

    def _step(self, name: str, work: Callable[[], str]) -> None:
        """Run a step; whatever goes wrong in it, such as a clone that has vanished, is no fault of the original."""
        self.context.check_cancelled()
        try:
            self.context.step(name, work)
        except StepFailed as error:
            if error.problem.outcome in _OWN:
                raise
            raise admission.refusal(error.problem.reason) from error

    def _check(self) -> str:
        pve = admission.check_order(self.context)
        for earlier in self._pending():  # else each night would add a clone
            if left := removal.remove(self._node(pve), earlier):
                self.context.remember(clone_left=left)
                raise admission.refusal("An earlier rehearsal is not cleaned up.")
        is_linked = admission.check_guest(pve, pve.api.get(f"{pve.find().path}/config", current=1))
        return f"A {'linked clone' if is_linked else 'full copy'} has room, and can be isolated."

    def _download(self) -> str:
        context = self.context
        arguments = [*script.for_clone(context.job.argv), *replacements.for_rehearsal(context), "--download-only"]
        done = step_script.run(context, context.target, DOWNLOAD, arguments)
        end = ending.said_by_script(done)
        if done.outcome in _OF_ANY_PATCH:
            raise StepFailed(done.outcome, done.reason, says_unchanged=True, end=end)
        if done.outcome not in (*GOOD, Outcome.PARTIAL):  # the patch itself will name a repository that is down
            refusal = admission.refusal(f"The download failed. {done.reason}")
            refusal.end = end
            raise refusal
        context.journal.note(downloaded=(versions := script.versions(done)))
        return f"{counted(len(versions), 'package is', 'packages are')} ready to install."

    def _try(self, pve: PveGuest, arguments: Sequence[str], turn: ExitStack) -> None:
        context, node, until = self.context, self._node(pve), self.context.pace.tick() + TURN

        def wait() -> None:
            if context.pace.tick() >= until:
                raise admission.refusal(f"Other rehearsals on this node have taken {TURN // 3600} hours.")
            context.wait(removal.PAUSE)

        def make() -> str:
            turn.enter_context(node.alone("turn", wait))
            return f"Container {clone.make(context, node, pve).vmid} is an isolated clone."

        trials: list[Trial] = []

        def boot() -> str:
            vmid = context.journal.facts.clone
            trials.append(Trial(context, replace(pve, vmid=vmid), self.reach(vmid)))
            return trials[0].boot()

        self._step(CLONE, make)
        self._step(BOOT, boot)
        self._step(SCRIPT, partial(trials[0].change, arguments))
        self._step(REBOOT, trials[0].reboot)
        self._step(PROBE, trials[0].judge)

    def _remove(self, pve: PveGuest, pending: PendingClone) -> str:
        left = removal.remove(self._node(pve), pending)
        self.context.remember(clone_left=left)
        if left:
            raise StepFailed(Outcome.AGENT_ERROR, left)
        return "The clone and its snapshot are gone."
