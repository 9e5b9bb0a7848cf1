"""The end of a job in a guest with updaters: list them for the report."""

from nanny_ops.errors import MachineError
from nanny_ops.machine.packages import note
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.updaters import survey


def record(context: JobContext, stdout: bytes) -> None:
    """List the updaters if the order asks for them and the job has seen one; else call nothing."""
    facts = context.journal.facts
    if context.job.updaters is None or context.job.vmid is None or context.cancelled or facts.updaters is not None:
        return
    notes = note.read(stdout)
    if notes.has_updaters or facts.updater_runs:
        try:
            context.remember(updaters=survey.parse(survey.ask(context.target, with_packages=False)).updaters)
        except MachineError as error:
            context.notes.append(error.message)
    elif notes.system is not None:  # else the script is none of ours, and has not looked
        context.remember(updaters=[])
