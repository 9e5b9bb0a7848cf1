"""The end of a job in a guest with Docker: list its applications for the report."""

from nanny_ops.machine.packages import note
from nanny_ops.machine.procedure.applications import discovery
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.protocol.application import Applications


def record(context: JobContext, stdout: bytes) -> None:
    """List the applications if the order asks for them and the script has seen Docker; else call nothing.

    After a rollback the guest runs what it ran before, and its engine may still be starting.
    """
    plan, facts = context.job.images, context.journal.facts
    if plan is None or context.job.vmid is None or context.cancelled:
        return
    if facts.applications is not None or facts.rollback_cause is not None:
        return
    notes = note.read(stdout)
    if notes.has_docker or facts.image_work:
        context.remember(applications=discovery.discover(context.target, plan.ask).applications)
    elif notes.system is not None and not facts.was_stopped:  # else its engine may not be up yet
        context.remember(applications=Applications())
