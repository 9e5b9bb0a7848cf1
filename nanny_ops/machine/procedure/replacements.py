"""Tell the script whether it may install a release that replaces packages; see ``patch_scripts/apt_replacement.sh``."""

from nanny_ops.machine.procedure.job_context import JobContext

#: The line by which a script says that it has the option ``--replacements``.
MARK = b"\n# nanny-ops: replacements\n"


def options(context: JobContext) -> list[str]:
    """Return the option for the script of a job. A dry run does not know the guest's protection, and expects some."""
    if context.job.dry_run:
        return _options(context, is_protected=context.job.vmid is not None)
    facts = context.journal.facts
    has_copy = facts.protection is not None and facts.protection.kind != "none"
    return _options(context, is_protected=has_copy and facts.outside_state is None)


def for_rehearsal(context: JobContext) -> list[str]:
    """Return the option for the download and the clone, which come before the snapshot."""
    return _options(context, is_protected=context.plan.protect != "none")


def _options(context: JobContext, *, is_protected: bool) -> list[str]:
    if not context.plan.replace_packages or MARK not in context.job.script:
        return []
    return ["--replacements=install" if is_protected else "--replacements=leave"]
