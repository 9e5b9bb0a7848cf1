"""Where a probe of the kind ``check`` may run: only on targets where the health check runs the same scripts.

The daemon applies this rule, and the helper applies it again, since it does not trust the daemon.
"""

from nanny_ops.machine.interface.verbs import ScriptJob
from nanny_ops.machine.trust.policy import HOST, Policy


def refusal(policy: Policy, job: ScriptJob) -> str:
    """Return why a dry run may not run a script in ``checks.d``; empty if it may, or if it has no such probe."""
    if not job.dry_run or job.plan is None or all(probe.kind != "check" for probe in job.plan.probes):
        return ""
    target = HOST if job.vmid is None else str(job.vmid)
    forbidden = policy.refuses(mode="apply", target=target, sha256=job.sha256)
    return f"A script in checks.d runs only on a target that may be patched. {forbidden}" if forbidden else ""
