"""Tell the script that a reboot may follow, so that it restarts no services before that reboot.

``is_reboot_certain`` in ``patch_scripts/services.sh`` makes the decision, because it depends on the installed updates.
"""

from nanny_ops.machine.procedure.job_context import JobContext

#: The line by which a script says that it has the option ``--reboot``.
MARK = b"\n# nanny-ops: reboot\n"


def options(context: JobContext) -> list[str]:
    """Return the option for the script of a job; none if the services must be restarted in any case."""
    job = context.job
    if context.plan.reboot == "never" or job.dry_run or "--restart-services" not in job.argv or MARK not in job.script:
        return []
    if context.journal.facts.was_stopped:  # such a guest is stopped again, and not rebooted
        return []
    return [f"--reboot={context.plan.reboot}"] if _is_check_after_reboot_enough(context) else []


def _is_check_after_reboot_enough(context: JobContext) -> bool:
    """Return whether the check after the reboot rolls back for every failure for which this job would.

    After a reboot, only the comparison of the services causes a rollback. Custom probes and post hooks cause a
    rollback only in the patch job, so they must see the new code there.
    """
    plan = context.plan
    has_custom_probes = any(probe.kind != "services" for probe in plan.probes)
    has_post_check = any(hook.stage == "post" and hook.on_failure == "must-succeed" for hook in plan.hooks)
    return context.journal.facts.baseline is not None and not has_custom_probes and not has_post_check
