"""A guest that should have a snapshot or backup, and has neither, gets only its distribution's own updates.

A vendor's release or a new image may convert data, and only a snapshot or backup could undo that.
"""

from nanny_ops.machine.procedure.job_context import JobContext

#: The line by which a script says that it has the option ``--distribution-only``.
MARK = b"\n# nanny-ops: distribution-only\n"


def applies(context: JobContext) -> bool:
    """Return whether the job changes such a guest. A node never has a snapshot, and is not limited."""
    if context.job.dry_run or context.job.vmid is None or context.plan.protect == "none":
        return False
    protection = context.journal.facts.protection
    return protection is None or protection.kind == "none"


def options(context: JobContext) -> list[str]:
    """Return the option for the script of a job; see ``patch_scripts/vendors.sh``."""
    return ["--distribution-only"] if applies(context) and MARK in context.job.script else []
