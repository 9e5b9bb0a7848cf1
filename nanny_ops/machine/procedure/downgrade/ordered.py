"""A downgrade on order. It is a patch job like any other, but the node's record chooses what the script installs."""

from collections.abc import Sequence
from dataclasses import replace

from nanny_ops.errors import MachineError
from nanny_ops.machine.packages import note
from nanny_ops.machine.procedure import target_query
from nanny_ops.machine.procedure.applications import discovery
from nanny_ops.machine.procedure.downgrade import arguments, image_saving, images, record
from nanny_ops.machine.procedure.downgrade.record import Entry, Record
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.procedure.target_query import Query
from nanny_ops.machine.run import ProcessResult
from nanny_ops.machine.targets.script_run import RunResult, describe_restarts
from nanny_ops.machine.trust.downgrade import MARK
from nanny_ops.protocol import downgrade
from nanny_ops.protocol.downgrade import Downgrade, RecentUpdate
from nanny_ops.protocol.image_name import is_image
from nanny_ops.protocol.logic.package_list import plain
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
    entries = [*_choose(context, order), *_choose_images(context, order)]
    versions = downgrade.old_versions(entry.update for entry in entries)
    return f"The node's record allows going back to {versions}."


def begin(context: JobContext, order: Downgrade) -> list[str]:
    """Record the downgrade, and return the options for its script. Raises StepFailed, OSError."""
    entries = _choose(context, order)  # again, since a backup may have taken hours
    updates = [*(entry.update for entry in entries), *context.journal.facts.chosen_images]
    protection = context.journal.facts.protection
    is_protected = protection is not None and protection.kind != "none" and protection.ours
    if not is_protected and any(update.is_vendor_release for update in updates):
        why = f" {protection.why_not}" if protection and protection.why_not else ""
        raise _refused(f"A vendor's release goes back only after a new snapshot or backup.{why}", Outcome.UNPROTECTED)
    if order.images:
        _begin_images(context)
    Record.of(context).forget_earlier(updates)
    context.journal.note(downgraded=updates)
    return arguments.to_install(context, entries) if entries else []


def has_only_images(context: JobContext) -> bool:
    """Return whether a job is a downgrade that leaves the package manager alone."""
    order = context.plan.downgrade
    return order is not None and order.images == order.packages


def without_script(context: JobContext) -> RunResult:
    """Return the result of a script that has no work, with the files that its readers expect. Raises OSError."""
    done = ProcessResult(argv=(), exit_code=0, stdout=b"[]\n", stderr=b"")
    (context.directory / "stdout").write_bytes(done.stdout)
    (context.directory / "stderr").write_bytes(done.stderr)
    return RunResult(Outcome.NOTHING_TO_DO, "No package goes back, so the script was not run.", done)


def judged(context: JobContext, run_result: RunResult) -> RunResult:
    """Return the result of the script in the words of a downgrade."""
    if context.plan.downgrade is None or run_result.done is None or has_only_images(context):
        return run_result
    if refusal := note.read(run_result.done.stdout).refusal:
        return replace(run_result, outcome=Outcome.REFUSED, reason=f"Nothing was changed: {refusal}")
    if run_result.outcome not in GOOD:
        return run_result
    versions = downgrade.old_versions(one for one in context.journal.facts.downgraded if not is_image(one.source))
    restarts = describe_restarts(note.read(run_result.done.stdout))
    return replace(run_result, reason=" ".join([f"Downgraded to {versions}.", *restarts]))


def _choose(context: JobContext, order: Downgrade) -> list[Entry]:
    if has_only_images(context):
        return []
    if MARK not in context.job.script:
        raise _refused("The script of this order cannot downgrade; only apt.sh of 0.7.0 or later can.")
    named = [entry for entry in Record.of(context).read() if downgrade.named([entry.update], order.packages)]
    entries = _still_installed(context, named) if named else []
    names = [name for name in order.packages if not is_image(name)]
    _require_allowed(context, order, names, [entry.update for entry in entries])
    return entries


def _choose_images(context: JobContext, order: Downgrade) -> list[Entry]:
    """Return the updates of the named images, and record the work that takes them back."""
    if not order.images:
        return []
    named = [entry for entry in Record.of_images(context).read() if entry.update.source in order.images]
    named = [entry for entry in named if entry.update.is_recent(context.now())]
    services = {(one.project, one.service) for entry in named for one in entry.images}
    found = discovery.discover(context.target, to_revive=services)
    if found.applications.problem:
        raise _refused(found.applications.problem, Outcome.AGENT_ERROR)
    entries = image_saving.still_used(named, found.applications)
    updates = [entry.update for entry in entries]
    _require_allowed(context, order, order.images, updates)
    try:
        works = images.plan(context, found, [one for entry in entries for one in entry.images])
    except MachineError as error:
        raise _refused(plain(error.message)[:2000]) from error
    context.journal.note(image_work=works, chosen_images=updates)
    return entries


def _begin_images(context: JobContext) -> None:
    """Refuse a new guest with the old one's VMID: it may run the same image, and has never run the previous one."""
    facts, stored, system = context.journal.facts, Record.of_images(context), image_saving.system_of(context)
    patches = {update.patch_id for update in facts.chosen_images}
    if system and any(one.system not in ("", system) for one in stored.read() if one.update.patch_id in patches):
        raise _refused("Another system has taken the place of the one that was patched.")
    stored.forget_earlier_images(one for work in facts.image_work for one in work.updates)


def _require_allowed(
    context: JobContext, order: Downgrade, names: Sequence[str], updates: Sequence[RecentUpdate]
) -> None:
    for name in names:
        if refusal := downgrade.refusal(name, updates, context.now(), allow_vendor=order.allow_vendor):
            raise _refused(refusal.text)
    for update in updates:
        if order.patch_ids and update.patch_id not in order.patch_ids:
            raise _refused(f"Another patch has installed the present version of {update.source}; order it again.")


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
