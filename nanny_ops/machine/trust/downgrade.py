"""What a job may have of saved packages, downgrades and pins.

The daemon asks so that it can refuse early, and the helper asks again, since it does not trust the daemon.
"""

from dataclasses import replace
from typing import TypeVar

from nanny_ops.machine.interface.plan import HookScript
from nanny_ops.machine.interface.verbs import RollbackJob, ScriptJob, UnpinJob
from nanny_ops.machine.trust.policy import HOST, Policy, report
from nanny_ops.protocol.agents.policy import refuses_downgrade

#: The line by which a script says that it has the option ``--downgrade``.
MARK = b"\n# nanny-ops: downgrade\n"
#: The line by which a script says that it has the option ``--downgrade-step``.
STEP_MARK = b"\n# nanny-ops: downgrade-step\n"
#: Only the job itself gives a script these. A signature covers no arguments, so that holds under every policy.
_OF_THE_JOB = ("--downgrade", "--save-packages")
_Pinning = TypeVar("_Pinning", RollbackJob, UnpinJob)


def refusal(policy: Policy, job: ScriptJob) -> str:
    """Return why a job may not downgrade as it asks to; empty if it may, or asks for no downgrade."""
    plan = job.plan
    scripts: list[ScriptJob | HookScript] = [job, *(plan.hooks if plan else ())]
    for script in scripts:
        if MARK in script.script and any(argument.startswith(_OF_THE_JOB) for argument in script.argv):
            return "A task cannot give a script --downgrade or --save-packages; use 'nanny-ops patch downgrade'."
    if plan is None or plan.downgrade is None:
        return ""
    has_applications = (job.images and job.images.update) or (job.updaters and job.updaters.run)
    if has_applications or plan.rehearse or plan.release_upgrade:
        return "A downgrade is not rehearsed, and updates nothing."
    if plan.downgrade.images and (forbidden := policy.refuses_images()):
        return forbidden
    # Restoring only ends a downgrade that this node has made, so it needs no more than the permission to patch.
    return "" if plan.downgrade.restore and not plan.downgrade.packages else _refusal_of_policy(policy, job)


def _refusal_of_policy(policy: Policy, job: ScriptJob | RollbackJob | UnpinJob) -> str:
    return refuses_downgrade(report(policy, ""), HOST if job.vmid is None else str(job.vmid))


def bounded_pins(job: _Pinning, policy: Policy) -> _Pinning:
    """Return a job that adds pins only if today's policy allows that, whatever it allowed during a patch."""
    return replace(job, forbids_pins=bool(_refusal_of_policy(policy, job)))


def bounded(job: ScriptJob, policy: Policy) -> ScriptJob:
    """Return a job that saves packages only where they may go back, and pins only where a downgrade could.

    A downgrade records nothing, or the record would allow a further change.
    """
    if job.pins is not None:
        job = replace(job, pins=replace(job.pins, may_add=not _refusal_of_policy(policy, job)))
    if job.plan is not None and policy.refuses_operation("reboot", str(job.vmid)):
        undo, step = job.plan.undo, job.plan.downgrade
        undo, step = undo and replace(undo, reboots=False), step and replace(step, reboots=False)
        job = replace(job, plan=replace(job.plan, undo=undo, downgrade=step))
    if job.plan is not None and job.plan.undo is not None and _refusal_of_policy(policy, job):
        return replace(job, plan=replace(job.plan, save_packages=False))  # its sender has chosen the time and the patch
    if job.plan is None or (policy.downgrades and job.plan.downgrade is None and job.plan.release_upgrade is None):
        return job
    return replace(job, plan=replace(job.plan, save_packages=False))
