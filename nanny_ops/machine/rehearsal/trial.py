"""Boot a clone unchanged, change it, reboot it, and judge it as any patched guest is judged.

The clone is compared with itself, not with its original: without a network some services are down from the start.
"""

from collections.abc import Sequence
from dataclasses import replace

import msgspec

from nanny_ops.diagnosis import profile
from nanny_ops.diagnosis.profile import Item, Profile
from nanny_ops.diagnosis.sources import decisive_line
from nanny_ops.machine.interface.plan import Plan
from nanny_ops.machine.procedure import probe, step_script
from nanny_ops.machine.procedure.health import dpkg_failure, evidence, judgement, result
from nanny_ops.machine.procedure.health.baseline import Baseline
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.journal import Journal
from nanny_ops.machine.procedure.pve_guest import PveGuest
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.rehearsal import admission, script
from nanny_ops.machine.release import reboot, repair
from nanny_ops.machine.targets.script_run import RunResult
from nanny_ops.machine.targets.target import Target
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.logic.progress import CLONE_SCRIPT
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.patch_report import SavedEvidence
from nanny_ops.protocol.probe import Probe
from nanny_ops.protocol.rehearsal import MAX_NAMES
from nanny_ops.protocol.text.plural import counted
from nanny_ops.protocol.text.redaction import masked_end

SERVICES = Probe(kind="services")
#: Looks at a booted clone until it serves what its original does.
LOOKS = 2
#: The ports of DHCP clients, which a clone does without on purpose.
_DHCP = ("udp/68", "udp/546")
#: Outcomes of a script that has tried to install, and has failed.
_BROKEN = (Outcome.SCRIPT_FAILED, Outcome.QUARANTINED)


class Trial:
    """The steps on a clone; they record their findings in the journal of the job."""

    def __init__(self, context: JobContext, pve: PveGuest, target: Target) -> None:
        """Give the clone a context of its own, with those probes that ask nothing but the guest itself."""
        self._context = context
        own = [one for one in context.plan.probes if _is_own(one) and one.kind != SERVICES.kind]
        self._clone = replace(_apart(context, "clone", pve, target, [SERVICES, *own]), is_clone=True)

    def boot(self) -> str:
        """Start the clone, take its baseline, and record what that lacks of the original. Raises StepFailed."""
        context, clone = self._context, self._clone
        original = _apart(context, "original", context.pve, context.target, [SERVICES])
        probe.baseline(original)
        try:
            reboot.reboot(clone)
        except StepFailed as error:
            raise _unless_cancelled(
                error, admission.refusal("The clone did not boot, even before the updates were installed.", str(error))
            ) from error
        clone.journal.note(rebooted=False)
        for _ in range(LOOKS):
            # As long as the watch waits after the reboot, so that what dies without a network has died both times.
            clone.wait(judgement.STEADY)
            probe.baseline(clone)
            before, now = _look(original), _look(clone)
            if before and now and not _missing(before, now):
                break
        if before is None or now is None:
            raise admission.refusal("Its services or those of its clone cannot be read.")
        unproven = [*_missing(before, now), *self._not_tried(now)]
        context.journal.note(unproven=[plain(name)[:512] for name in unproven[:MAX_NAMES]])
        return (
            f"Not working without a network: {profile.listed(unproven, ', ')}."
            if unproven
            else "The clone provides the same services as the guest."
        )

    def change(self, arguments: Sequence[str]) -> str:
        """Run the script on the clone, and record the versions that it has installed. Raises StepFailed."""
        done = step_script.run(self._context, self._clone.target, CLONE_SCRIPT, arguments)
        changed = script.versions(done)
        self._clone.remember(changed_packages=changed)
        self._context.journal.note(rehearsed=changed)
        if done.outcome in _BROKEN:
            raise self._not_installed(done)
        if done.outcome is Outcome.CANCELLED:
            raise StepFailed(done.outcome, "The task was cancelled.")
        # A hook of apt that needs the network makes a complete installation partial.
        is_complete = done.outcome is Outcome.PARTIAL and changed == self._context.journal.facts.downloaded
        if done.outcome is not Outcome.OK and not is_complete:
            raise admission.refusal(f"Its clone did not install all that was downloaded. {done.reason}")
        if repair.were_prepared(done):
            evidence.mark_repair(self._clone)
        return f"{counted(len(changed), 'package')} installed."

    def reboot(self) -> str:
        """Reboot the changed clone. Raises StepFailed."""
        try:
            return reboot.reboot(self._clone)
        except StepFailed as error:
            if error.problem.outcome is Outcome.UNHEALTHY:
                raise self._broken(error.problem.reason) from error
            raise _unless_cancelled(error, admission.refusal("Its clone was not rebooted.", str(error))) from error

    def judge(self) -> str:
        """Watch the clone. Raises StepFailed unless it is as healthy as before."""
        clone = self._clone
        failing = probe.newly_unhealthy(clone, probe.run_until_healthy(clone, "after"))
        watch = result.watch(clone)
        reasons = [f"The probe {one.name} failed. {one.reason}" for one in failing if one.name != SERVICES.kind]
        if watch and watch.result in ("broken", "degraded"):
            reasons.insert(0, watch.reason)
        if reasons:
            lost = [change.name for change in result.changes(clone) or () if change.lost]
            lost += [one.name for one in failing if one.name != SERVICES.kind]
            self._context.remember(clone_lost=[plain(name)[:512] for name in lost[:MAX_NAMES]])
            self._context.remember(evidence=clone.journal.facts.evidence, suspects=clone.journal.facts.suspects)
            raise self._broken(" ".join(reasons))
        if watch is None or watch.result != "healthy":
            raise admission.refusal("The clone's health is unknown.", watch.reason if watch else "")
        self._context.journal.note(rehearsal="passed")
        return "The clone is as healthy as before."

    def _not_installed(self, done: RunResult) -> StepFailed:
        clone = self._clone
        if seen := dpkg_failure.examine(clone, done.done.stdout if done.done else b""):
            self._context.remember(evidence=clone.journal.facts.evidence, suspects=clone.journal.facts.suspects)
        else:
            self._context.remember(evidence=[_output_of(done)])
        return self._broken(f"The installation failed, perhaps for lack of a network. {seen or done.reason}")

    def _broken(self, reason: str) -> StepFailed:
        self._context.remember(rehearsal="broken", clone_failure=reason[:3000])
        text = f"The change broke a clone, so the guest was not changed. {reason[:3000]}"
        return StepFailed(Outcome.REHEARSAL_FAILED, text, says_unchanged=True)

    def _not_tried(self, look: Sample) -> list[str]:
        plan = self._context.plan
        failing = [name for name in probe.not_passed_before(self._clone) if name != SERVICES.kind]
        others = [probe.display_name(one) for one in plan.probes if not _is_own(one)]
        return [
            *(["sites that other machines serve"] if look.has("web", "remote") else []),
            *(f"probe {name}" for name in (*failing, *others)),
            *(f"check {name}" for name, (code, _) in look.plugins.items() if code),
            *(f"hook {hook.script_id}" for hook in plan.hooks),
        ]


def _is_own(one: Probe) -> bool:
    """Return whether a probe is about the guest alone; another address may even lead to the original."""
    return probe.is_local(one) if one.kind in ("tcp", "http") else one.kind != "load"


def _apart(context: JobContext, name: str, pve: PveGuest | None, target: Target, probes: list[Probe]) -> JobContext:
    """Return a context whose journal, baselines and profiles stay inside the job's folder, and go with it."""
    directory = context.directory / name / "jobs" / name
    directory.mkdir(mode=0o700, parents=True)
    (directory / "cancel").symlink_to(context.directory / "cancel")
    plan = Plan(probes=probes, release_upgrade=context.plan.release_upgrade)
    job = replace(context.job, vmid=pve.vmid if pve else None, argv=script.for_clone(context.job.argv), images=None)
    job = replace(job, updaters=None)  # they need the network, so they run only on the original
    journal = Journal(directory, context.now)
    return replace(
        context, directory=directory, job=job, plan=plan, target=target, pve=pve, journal=journal, probes=[], notes=[]
    )


def _look(context: JobContext) -> Sample | None:
    values = context.journal.facts.baseline
    return msgspec.convert(values, Baseline).before if values else None


def _missing(original: Sample, clone: Sample) -> list[str]:
    """Return what works in the original and not in its unchanged clone."""
    lost = [change.item for change in profile.compare(_served(original), _served(clone)) if change.lost]
    return [item.label for item in lost if item.name not in _DHCP and item.kind != "timer"]


def _served(look: Sample) -> Profile:
    return look.served.with_items(Item("page", url, state) for url, state in look.pages.items())


def _output_of(done: RunResult) -> SavedEvidence:
    """Return the end of what the package manager printed, which goes with the clone."""
    text = masked_end(done.done.stdout if done.done else b"", 64 * 1024).decode("utf-8", "replace")
    lines = [plain(line) for line in text.splitlines() if not line.startswith(("nanny-note ", "["))]
    line = decisive_line.since_change([], lines, has_ended=True)[:512]
    return SavedEvidence(subject="apt", kind="log", text="\n".join(lines)[-evidence.MAX_TEXT :], line=line)


def _unless_cancelled(error: StepFailed, failure: StepFailed) -> StepFailed:
    return StepFailed(Outcome.CANCELLED, str(error)) if error.problem.outcome is Outcome.CANCELLED else failure
