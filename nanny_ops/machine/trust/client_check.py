"""What the check of a server's client may do. It is a dry run, and gets no more than the policy gives other orders.

The daemon applies this, and the helper applies it again, since it does not trust the daemon.
"""

from dataclasses import replace
from datetime import datetime

from nanny_ops.machine.interface.verbs import RestartJob, ScriptJob
from nanny_ops.machine.trust.policy import Policy


def bounded(job: ScriptJob, policy: Policy, now: datetime) -> ScriptJob:
    """Return a job without the check, or without its restarts, if the policy does not allow them."""
    if job.client is None:
        return job
    target = str(job.vmid)
    # A check asks the guest's servers and runs the admin's checks, which otherwise only a patch brings about.
    if job.vmid is None or not job.dry_run or policy.refuses(mode="apply", target=target, sha256=job.sha256):
        return replace(job, client=None)
    if policy.refuses_operation(RestartJob.kind, target) or policy.refuses_time(now, dry_run=False):
        return replace(job, client=replace(job.client, may_restart=False))
    return job
