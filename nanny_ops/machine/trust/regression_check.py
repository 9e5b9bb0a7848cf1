"""What a regression check may do. It is a dry run, and gets no more than the policy gives other orders.

The daemon applies this, and the helper applies it again, since it does not trust the daemon.
"""

from dataclasses import replace

from nanny_ops.machine.interface.verbs import ScriptJob
from nanny_ops.machine.trust.policy import HOST, INVESTIGATION, Policy
from nanny_ops.protocol.before_patch import MAX_BASELINE


def bounded(job: ScriptJob, policy: Policy) -> ScriptJob:
    """Return a job whose check has the rights that the policy gives, whatever it claimed before."""
    check = job.regression_check
    if check is None or not job.dry_run:
        return replace(job, regression_check=None)
    target = HOST if job.vmid is None else str(job.vmid)
    check = replace(
        check,
        # It asks the target's servers and runs the admin's checks, which otherwise only a patch brings about.
        is_allowed=not policy.refuses(mode="apply", target=target, sha256=job.sha256),
        may_read_logs=not policy.refuses_operation(INVESTIGATION, target) and policy.commands is None,
    )
    if job.vmid is None or len(check.carried) > MAX_BASELINE:
        check = replace(check, carried="")
    # A plan could start a stopped guest, and the check of a client could restart a service.
    if check.alone:
        job = replace(job, plan=None, client=None)
    return replace(job, regression_check=check)
