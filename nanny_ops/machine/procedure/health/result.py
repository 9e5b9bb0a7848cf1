"""What the watches of a job have recorded in its journal."""

from dataclasses import replace

import msgspec

from nanny_ops.diagnosis.profile import Change
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.job_facts import Stage
from nanny_ops.protocol.patch_report import MAX_STEPS, ServiceChange, Watch


def watch(context: JobContext, stage: Stage = "after") -> Watch | None:
    """Return the result of a stage's watch; None if it had none."""
    return context.journal.facts.at(stage).watch


def changes(context: JobContext, stage: Stage = "after") -> list[ServiceChange] | None:
    """Return the differences that a stage's watch has ended with; None if it had none."""
    return context.journal.facts.at(stage).changes


def to_report(context: JobContext) -> Watch | None:
    """Return the watch after the change; if the target was rolled back, with what it had lost by then."""
    found = watch(context)
    if found is None or not context.journal.facts.rolled_back:
        return found
    return replace(found, lost=[change for change in changes(context) or () if change.lost][:MAX_STEPS])


def to_record(change: Change) -> ServiceChange:
    """Return a difference between two profiles as the journal and the report have it."""
    return msgspec.convert(change.record(), ServiceChange)
