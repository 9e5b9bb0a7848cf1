"""The progress of a job's remedies in its journal. It survives a full disk, so that the remedies still end."""

from dataclasses import replace
from typing import Any

import msgspec

from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.job_facts import RemedyState
from nanny_ops.protocol.remedies import Remedies


def of(context: JobContext) -> RemedyState:
    """Return the state of a job whose remedies have begun."""
    found = context.journal.facts.remedies
    assert found is not None  # noqa: S101  preparation.begin has recorded it
    return found


def change(context: JobContext, **fields: Any) -> None:
    """Record new values for some fields of the state."""
    context.remember(remedies=msgspec.structs.replace(of(context), **fields))


def report(context: JobContext, **fields: Any) -> None:
    """Record new values for some fields of the report."""
    if (new := replace(of(context).report, **fields)) != of(context).report:
        change(context, report=new)


def for_report(context: JobContext) -> Remedies | None:
    """Return what the job has done; None if it needed no remedy."""
    found = context.journal.facts.remedies
    return found.report if found else None


def patch_id(context: JobContext) -> str:
    """Return the patch whose updates the job may undo."""
    return context.plan.undo.patch_id if context.plan.undo else context.job.job_id
