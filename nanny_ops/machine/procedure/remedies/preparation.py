"""Record a failure, and divide the updates of its patch into the suspects, the others, and those that must stay."""

from collections.abc import Sequence

from nanny_ops.errors import MachineError
from nanny_ops.machine.packages import note
from nanny_ops.machine.procedure import remedy_state as state
from nanny_ops.machine.procedure.downgrade import dependencies, installed, record
from nanny_ops.machine.procedure.downgrade.migration import signs
from nanny_ops.machine.procedure.downgrade.record import Record
from nanny_ops.machine.procedure.health import result
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.job_facts import Breakdown, Failure, RemedyState
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.targets.script_run import RunResult
from nanny_ops.protocol import downgrade
from nanny_ops.protocol.downgrade import RecentUpdate
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.remedies import MAX_REVERSIBLE, Remedies


def may_downgrade(context: JobContext) -> bool:
    """Return whether the order and the node's policy let a job downgrade by itself."""
    return context.job.vmid is not None and context.plan.rollback == "auto" and context.plan.save_packages


def begin(context: JobContext, failure: RunResult, stdout: bytes, *, can_recheck: bool) -> None:
    """Begin the remedies, unless an earlier supervisor has; ``stdout`` is that of the patch.

    Without ``can_recheck`` nothing is downgraded, since nothing would show whether that has helped.
    """
    facts = context.journal.facts
    if facts.remedies is not None:
        return
    first = facts.breakdown or Breakdown(
        lost=[change for change in result.changes(context) or () if change.lost],
        evidence=facts.evidence,
        suspects=facts.suspects,
        watch=result.watch(context),
        changes=result.changes(context),
    )
    context.remember(breakdown=first)
    updates = _updates(context, stdout) if may_downgrade(context) else []
    names = [*(one.name for one in note.read(stdout).failed), *(one.name for one in first.suspects)]
    if context.plan.undo is not None:
        names = [*context.plan.undo.suspects, *names]
    found = downgrade.unattended(names, updates, context.now())
    reversible = [one.name for update in found.reversible for one in update.packages if one.version]
    can_try = can_recheck and facts.rollback_cause is None
    context.remember(
        remedies=RemedyState(
            cause=Failure(failure.outcome, failure.reason),
            end=failure.end or StepEnd.UNHEALTHY,
            suspects=_sources(found.suspects) if can_try else [],
            others=_sources(found.others) if can_try else [],
            refusal=found.refusal,
            has_migrated=found.has_migrated,
            report=Remedies(migration=found.migration[:4096], reversible=reversible[:MAX_REVERSIBLE]),
        )
    )


def _updates(context: JobContext, stdout: bytes) -> list[RecentUpdate]:
    """Return the installed updates of the patch, with what they need and their signs of a migration."""
    patch_id = state.patch_id(context)
    try:
        if not any(one.update.patch_id == patch_id for one in Record.of(context).read()):
            return []
        dependencies.remember(context, stdout)  # it reads only installed updates, and a bisection needs it for all
        signs.record(context, patch_id, stdout)
        entries = [one for one in Record.of(context).read() if one.update.patch_id == patch_id]
        if context.plan.undo is not None:
            present = installed.read(context, entries)
            entries = record.still_installed(entries, present.versions, is_unfinished=bool(present.unfinished))
    except (OSError, MachineError, StepFailed) as error:
        context.log(error)
        context.notes.append(f"Nothing is downgraded, because the updates of the patch could not be read: {error}")
        return []
    return [one.update for one in entries]


def _sources(updates: Sequence[RecentUpdate]) -> list[str]:
    return [one.source for one in updates]
