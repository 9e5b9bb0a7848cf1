"""What earlier steps have left in a job's journal and in the node's record, without running those steps."""

from dataclasses import replace
from typing import Any

from nanny_ops.machine.procedure.downgrade.record import Entry, Record
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.job_facts import Failure, RemedyState
from nanny_ops.protocol.kept_state import Change, KeptState, Method
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.remedies import Remedies
from tests.unit.protocol.test_downgrade import NOW, update


def entry_of(source: str, patch_id: str = "op-1", *, is_downgraded: bool = False, **fields: Any) -> Entry:
    """Return the update of one package from version 1 to 2; ``op-1`` is the job of a ``Play``."""
    return Entry(update=update(f"{source}=1=2", patch_id=patch_id, **fields), downgraded=[source] * is_downgraded)


def store(context: JobContext, *entries: Entry) -> None:
    Record.of(context).add(entries, NOW)


def stored(context: JobContext) -> list[Entry]:
    return Record.of(context).read()


def remedies(*tried: str, **fields: Any) -> RemedyState:
    begun = {"cause": Failure(Outcome.UNHEALTHY, ""), "end": StepEnd.UNHEALTHY, "suspects": [], "others": []}
    return RemedyState(**begun | fields, report=Remedies(tried=list(tried)))


def kept(before: Change, name: str = "nanny-kept-1", method: Method = "snapshot") -> KeptState:
    return KeptState(name=name, method=method, before=before, made_at="")


def with_job(context: JobContext, **fields: Any) -> JobContext:
    return replace(context, job=replace(context.job, **fields))
