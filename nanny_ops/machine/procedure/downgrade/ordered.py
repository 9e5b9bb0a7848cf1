"""A downgrade on order. It is a patch job like any other, but the node's record chooses what the script installs."""

from collections.abc import Sequence
from dataclasses import replace

from nanny_ops.machine.packages import note
from nanny_ops.machine.procedure import target_query
from nanny_ops.machine.procedure.downgrade import arguments, record
from nanny_ops.machine.procedure.downgrade.record import Entry, Record
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.procedure.target_query import Query
from nanny_ops.machine.targets.script_run import RunResult, describe_restarts
from nanny_ops.machine.trust.downgrade import MARK
from nanny_ops.protocol import downgrade
from nanny_ops.protocol.downgrade import Downgrade
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.operation import GOOD, Outcome

STEP = "choose"
#: Names a package as the script does: with its architecture only if that is a foreign one.
_VERSIONS = """
native=$(dpkg --print-architecture) || exit
rows=$(dpkg-query -W -f '${Package}:${Architecture} ${db:Status-Status} ${Version}\\n' -- "$@")
[ $? -le 1 ] && printf '%s\\n' "$rows" | sed "s/:all / /; s/:$native / /"
"""
_ABSENT = ("not-installed", "config-files")


def check(context: JobContext, order: Downgrade) -> str:
    """Refuse what the record does not allow, before a snapshot is made for it. Raises StepFailed, OSError."""
    versions = downgrade.old_versions(entry.update for entry in _choose(context, order))
    return f"The node's record allows going back to {versions}."


def begin(context: JobContext, order: Downgrade) -> list[str]:
    """Record the downgrade, and return the options for its script. Raises StepFailed, OSError."""
    entries = _choose(context, order)  # again, since a backup may have taken hours
    updates = [entry.update for entry in entries]
    protection = context.journal.facts.protection
    is_protected = protection is not None and protection.kind != "none" and protection.ours
    if not is_protected and any(update.is_vendor_release for update in updates):
        why = f" {protection.why_not}" if protection and protection.why_not else ""
        raise _refused(f"A vendor's release goes back only after a new snapshot or backup.{why}", Outcome.UNPROTECTED)
    Record.of(context).forget_earlier(updates)
    context.journal.note(downgraded=updates)
    return arguments.to_install(context, entries)


def judged(context: JobContext, run_result: RunResult) -> RunResult:
    """Return the result of the script in the words of a downgrade."""
    if context.plan.downgrade is None or run_result.done is None:
        return run_result
    if refusal := note.read(run_result.done.stdout).refusal:
        return replace(run_result, outcome=Outcome.REFUSED, reason=f"Nothing was changed: {refusal}")
    if run_result.outcome not in GOOD:
        return run_result
    versions = downgrade.old_versions(context.journal.facts.downgraded)
    restarts = describe_restarts(note.read(run_result.done.stdout))
    return replace(run_result, reason=" ".join([f"Downgraded to {versions}.", *restarts]))


def _choose(context: JobContext, order: Downgrade) -> list[Entry]:
    if MARK not in context.job.script:
        raise _refused("The script of this order cannot downgrade; only apt.sh of 0.7.0 or later can.")
    named = [entry for entry in Record.of(context).read() if downgrade.named([entry.update], order.packages)]
    entries = _still_installed(context, named) if named else []
    updates = [entry.update for entry in entries]
    for name in order.packages:
        if refusal := downgrade.refusal(name, updates, context.now(), allow_vendor=order.allow_vendor):
            raise _refused(refusal.text)
    for update in updates:
        if order.patch_ids and update.patch_id not in order.patch_ids:
            raise _refused(f"Another patch has installed the present version of {update.source}; order it again.")
    return entries


def _still_installed(context: JobContext, entries: Sequence[Entry]) -> list[Entry]:
    versions = {package.name: "" for entry in entries for package in entry.update.packages}
    query = Query(argv=["sh", "-c", _VERSIONS, "versions", *versions], seconds=60, max_output=200_000)
    (answer,) = target_query.run_queries(context.target, [query])
    if answer.code != 0 or not answer.complete:
        raise StepFailed(Outcome.AGENT_ERROR, f"The installed versions of {context.target_name} could not be read.")
    is_unfinished = False
    for row in answer.output.splitlines():
        match row.split():
            case [name, state, version] if state not in _ABSENT:
                versions[name] = version
                is_unfinished |= state != "installed"
    return record.still_installed(entries, versions, is_unfinished=is_unfinished)


def _refused(reason: str, outcome: Outcome = Outcome.REFUSED) -> StepFailed:
    return StepFailed(outcome, f"{reason} Nothing was changed.", says_unchanged=True, end=StepEnd.FAILED_UNCHANGED)
