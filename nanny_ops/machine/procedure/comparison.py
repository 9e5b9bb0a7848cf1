"""Keep the profiles that a job has taken, and compare the one after a change with the one before.

The script takes them, and so does the probe ``services``, so they cost no call into the target of their own.
"""

from dataclasses import replace

from nanny_ops.diagnosis import profile
from nanny_ops.diagnosis.profile import Profile
from nanny_ops.machine.launch.profile_store import ProfileStore
from nanny_ops.machine.packages import note
from nanny_ops.machine.procedure import probe_checks, target_query
from nanny_ops.machine.procedure.health import result
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.job_facts import Stage
from nanny_ops.protocol.patch_report import MAX_STEPS, ServiceChange
from nanny_ops.protocol.text import clock


def conclude(context: JobContext, stdout: bytes, *, changed: bool) -> None:
    """Add the job's profiles to the history of its target, and record the changes if it ``changed`` the target."""
    facts = context.journal.facts
    if facts.service_changes is not None:  # by an earlier supervisor
        return
    printed = note.read(stdout).profiles
    before = _profile(context, "before", printed)
    after = _after(context, before, printed) if changed else None
    began = clock.parse_stamp(facts.began) if facts.began else context.now()
    try:
        if (found := _differences(context, before, after)) is not None:
            context.journal.note(service_changes=found[:MAX_STEPS])
        taken = [(one, at) for one, at in ((before, began), (after, context.now())) if one]
        if taken:
            ProfileStore(context.directory.parent.parent).add(context.job.vmid, taken)
    except OSError as error:  # the result of the job matters more
        context.log(error)
        context.notes.append(f"The profile of the target could not be kept on the node: {error.strerror}.")


def note_repair(context: JobContext) -> None:
    """Keep a service that fails with one update, and works without it, from counting as one that comes and goes."""
    try:
        ProfileStore(context.directory.parent.parent).note_repair(context.job.vmid)
    except OSError as error:  # the result of the job matters more
        context.log(error)


def changes(context: JobContext) -> list[ServiceChange] | None:
    """Return what :func:`conclude` has recorded; None if nothing was compared."""
    return context.journal.facts.service_changes


def losses(context: JobContext) -> str:
    """Return a sentence on what the target no longer serves; empty if there is nothing."""
    return profile.losses([change.text for change in changes(context) or () if change.lost])


def _differences(context: JobContext, before: Profile | None, after: Profile | None) -> list[ServiceChange] | None:
    """Return the changes; a watch knows more than two profiles, except of the pages of probes."""
    compared = [result.to_record(change) for change in profile.compare(before, after)] if before and after else None
    watched = result.changes(context, "after_rollback" if context.journal.facts.rolled_back else "after")
    if watched is None:
        return compared
    names = {change.name for change in watched}
    pages = [record for record in compared or () if record.kind == "page" and record.name not in names]
    return sorted([*watched, *pages], key=lambda record: not record.lost)


def _after(context: JobContext, before: Profile | None, printed: dict[str, list[str]]) -> Profile | None:
    """Return the latest profile; the script's is taken again only if it shows a loss that a hook may have fixed."""
    if context.journal.facts.rolled_back:
        return _profile(context, "after_rollback", printed)
    after = _profile(context, "after", printed)
    has_hooks = any(hook.stage == "post" for hook in context.plan.hooks)
    is_watched = result.watch(context) is not None
    if (
        before
        and after
        and has_hooks
        and not is_watched
        and any(change.lost for change in profile.compare(before, after))
    ):
        (answer,) = target_query.run_queries(context.target, [probe_checks.profile_query()])
        if later := probe_checks.parse_profile(answer):
            return later.with_items(item for item in after.items if item.kind == "page")
    return after


def _profile(context: JobContext, stage: Stage, printed: dict[str, list[str]]) -> Profile | None:
    """Return the profile of a stage, with the pages that probes have fetched; a target cannot name pages itself."""
    seen = context.journal.facts.at(stage)
    taken = profile.parse(seen.profile_rows or printed.get(stage, []))
    if taken is None:
        return None
    pages = filter(None, map(profile.parse_item, seen.page_rows))
    return replace(taken, items=(*(item for item in taken.items if item.kind != "page"), *pages))
