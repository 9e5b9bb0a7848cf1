"""A downgrade on order. It is a patch job like any other, but the node's record chooses what the script installs."""

from collections.abc import Sequence
from dataclasses import replace

from nanny_ops.errors import MachineError
from nanny_ops.machine.packages import note
from nanny_ops.machine.procedure.applications import discovery, saved_tags
from nanny_ops.machine.procedure.downgrade import (
    arguments,
    data_guard,
    image_saving,
    images,
    installed,
    record,
    restoring,
    search_step,
)
from nanny_ops.machine.procedure.downgrade.installed import Installed
from nanny_ops.machine.procedure.downgrade.migration import signs
from nanny_ops.machine.procedure.downgrade.record import Entry, Record
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.run import ProcessResult
from nanny_ops.machine.targets.script_run import RunResult, describe_restarts
from nanny_ops.machine.trust.downgrade import MARK, STEP_MARK
from nanny_ops.protocol import downgrade
from nanny_ops.protocol.application import Applications
from nanny_ops.protocol.downgrade import Downgrade, RecentUpdate
from nanny_ops.protocol.image_name import as_package, is_image
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.operation import GOOD, Outcome
from nanny_ops.protocol.text.plural import first_of

STEP = "choose"
#: Seconds that the restarted services get to open their data after a step of a search, which has no health check.
SETTLE = 10


def check(context: JobContext, order: Downgrade) -> str:
    """Refuse what the record does not allow, before a snapshot is made for it. Raises StepFailed, OSError."""
    if order.restore and not order.is_search_step:
        raise _refused("Only a step of a search installs downgraded updates again.")
    signs.before_downgrade(context)
    if order.is_search_step and not order.allow_vendor:
        _refuse_migrated(context, order)
    entries, _, _ = _choose(context, order)
    _choose_images(context, order)
    context.journal.note(chosen_updates=[*_updates(entries), *context.journal.facts.chosen_images])
    versions = downgrade.old_versions(context.journal.facts.chosen_updates)
    return f"The node's record allows a downgrade to {versions}." if versions else "No update is downgraded."


def keep_data(context: JobContext) -> None:
    """Keep the guest's data just before the script. Raises StepFailed, OSError.

    A node has no state to keep. Its owner accepts that with ``host_downgrades``, and the admin with ``allow_vendor``.
    """
    if context.job.vmid is not None and (updates := context.journal.facts.chosen_updates):
        context.check_cancelled()
        signs.before_downgrade(context)  # again, since a backup may have taken hours
        context.step(data_guard.STEP, lambda: data_guard.keep(context, updates))


def data_loss(context: JobContext) -> str:
    """Compare the data after the script; return what looks destroyed and where its copy is, or else nothing."""
    facts = context.journal.facts
    if context.plan.downgrade is None or facts.data_check is None:
        return ""
    if search_step.is_step(context) and signs.folders_of(context, facts.chosen_updates):
        context.pace.sleep(SETTLE)
    harmed = data_guard.compare(context, facts.chosen_updates)
    return f"{next(iter(harmed.values()))} {data_guard.where_kept(context)}" if harmed else ""


def begin(context: JobContext, order: Downgrade) -> list[str]:
    """Record the downgrade, and return the options for its script. Raises StepFailed, OSError."""
    entries, restored, state = _choose(context, order)  # again, since a backup may have taken hours
    facts = context.journal.facts
    updates = [*(entry.update for entry in entries), *facts.chosen_images]
    reinstalled = restoring.reversed_entries(context, restored, state)  # may fail, so before anything is recorded
    if order.is_search_step:
        search_step.look_before(context)
        signs.note_step(context, order)
    if order.images:
        _begin_images(context, order)
    if order.is_search_step:  # a search only tries an update, and so keeps the way back from its old version
        Record.of(context).mark_downgraded(entries)
    else:
        Record.of(context).forget_earlier(updates)
    of_images = [one for one in facts.restored if is_image(one.source)]
    context.journal.note(downgraded=updates, restored=[*(entry.update for entry in restored), *of_images])
    if has_only_images(context):
        return []
    servers = search_step.application_servers(context) if order.is_search_step else []
    options = arguments.to_install(context, [*entries, *reinstalled], servers)
    if not any(option.startswith("--downgrade=") for option in options):  # the script would install all updates
        raise _refused("The packages of this task are no longer installed.")
    # The state at the start of a search must stay within reach, and nothing may refuse the way there.
    leaving = restored if order.is_unattended else entries
    return [*options, *(_step_options(context, leaving) if order.is_search_step else ())]


def has_only_images(context: JobContext) -> bool:
    """Return whether a job is a downgrade that leaves the package manager alone."""
    order = context.plan.downgrade
    return order is not None and order.images == [*order.packages, *order.restore]


def without_script(context: JobContext) -> RunResult:
    """Return the result of a script that has no work, with the files that its readers expect. Raises OSError."""
    done = ProcessResult(argv=(), exit_code=0, stdout=b"[]\n", stderr=b"")
    (context.directory / "stdout").write_bytes(done.stdout)
    (context.directory / "stderr").write_bytes(done.stderr)
    return RunResult(Outcome.NOTHING_TO_DO, "No package needs a downgrade, so the script was not run.", done)


def judged(context: JobContext, run_result: RunResult) -> RunResult:
    """Return the result of the script in the words of a downgrade."""
    if context.plan.downgrade is None or run_result.done is None or has_only_images(context):
        return run_result
    notes, facts = note.read(run_result.done.stdout), context.journal.facts
    if notes.refusal:
        return replace(run_result, outcome=Outcome.REFUSED, reason=f"Nothing was changed: {notes.refusal}")
    if search_step.is_step(context) and run_result.outcome is Outcome.PARTIAL and notes.ended_by_restarts:
        run_result = replace(run_result, outcome=Outcome.OK)  # the service may fail because of a restored update
    if run_result.outcome not in GOOD:
        return run_result
    words = []
    if versions := downgrade.old_versions(one for one in facts.downgraded if not is_image(one.source)):
        words.append(f"Downgraded to {versions}.")
    if sources := [one.source for one in facts.restored if not is_image(one.source)]:
        words.append(f"Installed again: {first_of(sources, 10)}.")
    return replace(run_result, reason=" ".join([*words, *describe_restarts(notes)]))


def _refuse_migrated(context: JobContext, order: Downgrade) -> None:
    """Refuse a step that would downgrade over migrated data, and report the updates so that the search can go on."""
    recorded = Record.of(context).read()
    named = [one for one in recorded if one.update.source in order.packages and not one.downgraded]
    own = [one for one in _updates(named) if not order.patch_ids or one.patch_id in order.patch_ids]
    if blocked := next((one for one in own if one.migration), None):
        downgraded = [entry.update for entry in recorded if entry.downgraded]
        context.remember(restored=downgrade.named(downgraded, [*order.packages, *order.restore]))
        search_step.conclude(context, b"")
        raise _refused(f"The update of {blocked.source} may have migrated its data. {blocked.migration}")


def _step_options(context: JobContext, entries: Sequence[Entry]) -> list[str]:
    """Return the options with which the script first saves these updates as they are, in half of the time limit."""
    names = [one.name for entry in entries for one in entry.update.packages]
    seconds = max(1, int(context.job.timeout_seconds) // 2)
    return [f"--downgrade-step={','.join(names)}", f"--save-seconds={seconds}"]


def _choose(context: JobContext, order: Downgrade) -> tuple[list[Entry], list[Entry], Installed]:
    """Return the updates to downgrade, those to install again, and the present state of their packages."""
    if has_only_images(context):
        return [], [], Installed({}, set())
    if MARK not in context.job.script:
        raise _refused("The script of this task cannot downgrade; allow the patch script of this agent.")
    if order.is_search_step and STEP_MARK not in context.job.script:
        raise _refused(
            "A search needs the patch script of this agent or a later one. Allow that script in the node's policy."
        )
    recorded = Record.of(context).read()
    named = [entry for entry in recorded if downgrade.named([entry.update], order.packages)]
    to_restore = [entry for entry in recorded if downgrade.named([entry.update], order.restore)]
    state = installed.read(context, [*named, *to_restore])
    entries = _still_installed(named, state, order)
    _require_allowed(context, order, [name for name in order.packages if not is_image(name)], _updates(entries))
    # With all their packages, since a downgrade has removed those that the update had added.
    keys = {(one.update.source, one.update.patch_id) for one in _still_installed(to_restore, state, order)}
    restored = [_as_restored(one, state) for one in to_restore if (one.update.source, one.update.patch_id) in keys]
    _require_restorable([name for name in order.restore if not is_image(name)], restored, entries)
    return entries, restored, state


def _as_restored(entry: Entry, state: Installed) -> Entry:
    """Return an entry that names the packages to install again; an update that is installed already is accepted."""
    if entry.downgraded:
        return entry
    present = [one.name for one in entry.update.packages if state.versions[one.name] == one.version]
    return replace(entry, downgraded=present)


def _still_installed(entries: Sequence[Entry], state: Installed, order: Downgrade) -> list[Entry]:
    """Return the updates that the target has; for a step also the downgraded ones, so that it can be repeated."""
    if not order.is_search_step:
        return record.still_installed(entries, state.versions, is_unfinished=bool(state.unfinished))
    usable = [one for one in entries if one.downgraded or record.still_installed([one], state.versions)]
    return record.still_installed(usable, state.versions, is_unfinished=True)


def _choose_images(context: JobContext, order: Downgrade) -> None:
    """Record the updates of the named images, and the work that downgrades or restores them."""
    if not order.images:
        return
    recorded = [entry for entry in Record.of_images(context).read() if entry.update.source in order.images]
    services = {(one.project, one.service) for entry in recorded for one in entry.images}
    found = discovery.discover(context.target, to_revive=services)
    if (applications := found.applications).problem:
        raise _refused(applications.problem, Outcome.AGENT_ERROR)
    named = [one for one in recorded if one.update.source in order.packages and one.update.is_recent(context.now())]
    entries, restored = image_saving.still_used(named, applications), _tried(recorded, order.restore, applications)
    updates = _updates(_tried(named, order.packages, applications) if order.is_search_step else entries)
    _require_allowed(context, order, list(filter(is_image, order.packages)), updates)
    _require_restorable(list(filter(is_image, order.restore)), restored, entries)
    forward = [one for entry in restored for one in restoring.pending_images(entry, applications)]
    try:
        works = images.plan(context, found, [one for entry in entries for one in entry.images], forward)
    except MachineError as error:
        raise _refused(plain(error.message)[:2000]) from error
    context.journal.note(image_work=works, chosen_images=updates, restored=_updates(restored))


def _tried(entries: Sequence[Entry], names: Sequence[str], applications: Applications) -> list[Entry]:
    """Return the updates of the named images that are installed, or that a step has downgraded."""
    named = [one for one in entries if one.update.source in names]
    downgraded = [one for one in named if restoring.pending_images(one, applications)]
    return [*downgraded, *image_saving.still_used([one for one in named if one not in downgraded], applications)]


def _begin_images(context: JobContext, order: Downgrade) -> None:
    """Refuse a new guest with the old one's VMID: it may run the same image, and has never run the previous one."""
    facts, stored, system = context.journal.facts, Record.of_images(context), image_saving.system_of(context)
    keys = {(one.source, one.patch_id) for one in facts.chosen_images}
    chosen = [one for one in stored.read() if (one.update.source, one.update.patch_id) in keys]
    if system and any(one.system not in ("", system) for one in chosen):
        raise _refused("The patched system was replaced by another system.")
    planned = [one for work in facts.image_work for one in work.updates]
    if not order.is_search_step:
        stored.forget_earlier_images(planned)
        return
    unsaved = {as_package(one.image) for one in saved_tags.keep(context.target, planned)}
    if names := sorted(unsaved.intersection(order.packages)):
        raise _refused(f"Docker could not tag {first_of(names, 3)}, so the search could not install it again.")
    services = {(one.project, one.service, one.old_image_id) for one in planned}
    own = [[one for one in entry.images if (one.project, one.service, one.image_id) in services] for entry in chosen]
    stored.mark_downgraded(replace(entry, images=its) for entry, its in zip(chosen, own, strict=True) if its)


def _updates(entries: Sequence[Entry]) -> list[RecentUpdate]:
    return [entry.update for entry in entries]


def _require_restorable(names: Sequence[str], restored: Sequence[Entry], downgraded: Sequence[Entry]) -> None:
    """Refuse to restore what this node has not downgraded. The 14 days do not apply: a search must be able to end."""
    for name in names:
        if not downgrade.named(_updates(restored), [name]):
            instead = "Install the update with 'nanny-ops patch GUEST --include-held PACKAGE'."
            raise _refused(f"This node has not downgraded the present version of {name}. {instead}")
        if downgrade.named(_updates(downgraded), [name]):
            raise _refused(f"One step cannot both downgrade and restore {name}.")


def _require_allowed(
    context: JobContext, order: Downgrade, names: Sequence[str], updates: Sequence[RecentUpdate]
) -> None:
    is_host = context.job.vmid is None
    for name in names:
        if refusal := downgrade.refusal(name, updates, context.now(), allow_vendor=order.allow_vendor, is_host=is_host):
            raise _refused(refusal.text)
    for update in updates:
        if order.patch_ids and update.patch_id not in order.patch_ids:
            raise _refused(f"Another patch has installed the present version of {update.source}; start the task again.")


def _refused(reason: str, outcome: Outcome = Outcome.REFUSED) -> StepFailed:
    return StepFailed(outcome, f"{reason} Nothing was changed.", says_unchanged=True, end=StepEnd.FAILED_UNCHANGED)
