"""What a check may do with a baseline that the control plane has brought from another node.

A baseline says which services ran before a patch. The check starts those that are down, and saves their logs. The
control plane could forge one, so it gets no more by that than the policy gives it by other orders. The daemon applies
this, and the helper applies it again, since it does not trust the daemon.
"""

from dataclasses import replace
from datetime import datetime

from nanny_ops.machine.interface.plan import CarriedBaseline
from nanny_ops.machine.interface.verbs import RestartJob, ScriptJob
from nanny_ops.machine.trust.policy import INVESTIGATION, Policy
from nanny_ops.protocol.before_patch import MAX_BASELINE


def bounded(job: ScriptJob, policy: Policy, now: datetime) -> ScriptJob:
    """Return a job whose later check has the rights that the policy gives, whatever it claimed before."""
    if job.plan is not None and job.plan.may_remedy and policy.refuses_time(now, dry_run=False):
        job = replace(job, plan=replace(job.plan, may_remedy=False))
    if job.plan is None or job.plan.carried is None:
        return job
    carried = _allowed(job, job.plan.carried.packed, policy, now)
    return replace(job, plan=replace(job.plan, carried=carried))


def _allowed(job: ScriptJob, packed: str, policy: Policy, now: datetime) -> CarriedBaseline | None:
    is_later = job.dry_run or (job.plan is not None and job.plan.undo is not None)
    if job.vmid is None or not is_later or len(packed) > MAX_BASELINE:
        return None
    target = str(job.vmid)
    # A check asks the guest's servers and runs the admin's checks, which otherwise only a patch brings about.
    if policy.refuses(mode="apply", target=target, sha256=job.sha256):
        return None
    refuses_restart = policy.refuses_operation(RestartJob.kind, target) or policy.refuses_time(now, dry_run=False)
    refuses_logs = policy.refuses_operation(INVESTIGATION, target) or policy.commands is not None
    return CarriedBaseline(packed=packed, may_start=not refuses_restart, may_read_logs=not refuses_logs)
