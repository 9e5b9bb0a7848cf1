"""Protect the data of a guest during a downgrade. Automatic and requested downgrades and each step of a search do this.

1. ``signs.before_downgrade`` looks for signs of a migration again; the node's record refuses an update that has one.
2. :func:`keep` keeps the state of the guest, or else copies the data folders. If neither is possible, it refuses.
3. :func:`compare` compares the data afterwards. If data looks destroyed, the state or the copy no longer expires.
"""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace

from nanny_ops.machine.procedure.downgrade.installed import SAVED_PACKAGES
from nanny_ops.machine.procedure.downgrade.migration import data_copy, signs
from nanny_ops.machine.procedure.downgrade.migration.data_files import Listing
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.kept_state import patch_job
from nanny_ops.machine.procedure.outside_state import guard
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.protocol.downgrade import RecentUpdate
from nanny_ops.protocol.image_name import is_image
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.outside_state import MAX_NAMED
from nanny_ops.protocol.remedies import DataCheck

STEP = "keep-state"
_MAKE_ROOM = "Free space on the guest's storage or add a backup storage, and then repeat the downgrade."
_BY_HAND = f"back up the data yourself, and install the older version by hand; saved packages are in {SAVED_PACKAGES}."


def keep(context: JobContext, updates: Sequence[RecentUpdate]) -> str:
    """Keep the whole guest, or else a copy of the folders that may hold the updates' data. Raises StepFailed."""
    context.remember(data_check=replace(_check(context), is_data_unread=True))  # until the comparison has run
    folders = signs.folders_of(context, updates)
    order, own = context.plan.downgrade, context.journal.facts.protection
    has_backup = order is not None and own is not None and own.kind == "backup" and own.ours
    # A vendor may keep its data anywhere, and the volumes of Docker are in no list.
    may_copy = not any(is_image(one.source) or (one.is_vendor_release and not has_backup) for one in updates)
    if may_copy and (has_backup or (order is not None and order.is_search_step)):
        # A further backup takes long, and the guest may be broken meanwhile.
        try:
            patch_job.keep_before_downgrade(context, may_back_up=False)
        except StepFailed:
            with suppress(StepFailed):
                return _copy(context, folders)
    try:
        kept = patch_job.keep_before_downgrade(context)
    except StepFailed as error:
        why = "A vendor's release or an update with a sign of a migration needs a kept state."
        if may_copy:
            try:
                return _copy(context, folders)
            except StepFailed as copy_error:
                why = copy_error.problem.reason
        raise _refused(f"{error.problem.reason} {why} {_MAKE_ROOM} Otherwise, {_BY_HAND}") from error
    if guard.has_state(context):  # no sign of a migration is complete, so that data needs a copy too
        try:
            _copy(context, folders)
        except StepFailed as error:
            why = f"The kept state lacks the data on bind mounts and shares. {error.problem.reason}"
            raise _refused(f"{why} To downgrade nonetheless, {_BY_HAND}") from error
    return f"The state before the downgrade is kept as {kept.name}."


def compare(context: JobContext, updates: Sequence[RecentUpdate]) -> dict[str, str]:
    """Record which data files the downgrade has left smaller; return a sentence for each source with destroyed data."""
    found = signs.after_downgrade(context, updates)
    check = replace(
        _check(context),
        compared_files=found.compared,
        smaller_files=found.smaller[:MAX_NAMED],
        is_data_unread=not found.is_complete,
    )
    if not found.destroyed:
        context.remember(data_check=check)
        return {}
    states = [replace(one, is_last_copy=one.before == "downgrade") for one in context.journal.facts.kept_states]
    copy = check.data_copy and data_copy.preserve(context, check.data_copy)
    check = replace(check, destroyed_files=found.destroyed[:MAX_NAMED], data_copy=copy)
    context.remember(kept_states=states, data_check=check)
    by_source = dict.fromkeys(found.owners, f"{found.destroyed[0]} lost data when the previous version was installed.")
    try:
        signs.mark(context, updates, by_source)
    except OSError as error:  # the loss must be reported in any case
        context.log(error)
    return by_source


def where_kept(context: JobContext) -> str:
    """Return a sentence on the copies of the data from before the downgrade."""
    places = [f"the kept state {one.name}" for one in context.journal.facts.kept_states if one.before == "downgrade"]
    if copy := _check(context).data_copy:
        places.append(f"the guest's folder {copy}")
    return f"The data from before the downgrade is in {' and in '.join(places)}."


def _check(context: JobContext) -> DataCheck:
    facts = context.journal.facts
    return facts.data_check or DataCheck(data_copy=facts.remedies.report.data_copy if facts.remedies else "")


def _copy(context: JobContext, folders: Listing | None) -> str:
    if folders is None:
        raise StepFailed(Outcome.UNPROTECTED, "The guest's data folders could not be listed.")
    if not folders:
        return "The guest's state was not kept, but no data folder of these updates was found."
    copy = data_copy.make(context, list(folders))
    context.remember(data_check=replace(_check(context), data_copy=copy))
    return f"The data folders were copied to {copy} in the guest."


def _refused(why: str) -> StepFailed:
    reason = f"Nothing was downgraded. {why}"
    return StepFailed(Outcome.UNPROTECTED, reason, says_unchanged=True, end=StepEnd.FAILED_UNCHANGED)
