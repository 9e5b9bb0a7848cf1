"""Choose and write the pins at the end of a patch job, which is after its rollback.

An order names the held versions. It gets a new pin only for a version that this job has seen offered, so no patch can
keep a future fix away. A rollback pins all that it has undone: none of that is cleared yet. The control plane
removes those pins when the search for the faulty update ends. The admin's holds stay in the file as they are.
"""

from collections.abc import Sequence

from nanny_ops.errors import MachineError
from nanny_ops.machine.interface.plan import PinPlan
from nanny_ops.machine.packages.note import Notes
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.pins import pin_file
from nanny_ops.machine.procedure.pins.pin_file import Content
from nanny_ops.machine.procedure.pins.record import Record
from nanny_ops.protocol.image_name import is_image
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.patch import PackageChange
from nanny_ops.protocol.patch_report import INSTALLATION
from nanny_ops.protocol.pins import MAX_PINS, as_pin
from nanny_ops.protocol.text.plural import counted

#: The line by which a script says that it reports the pin file, and does not obey it.
MARK = b"\n# nanny-ops: pins\n"


def chosen(plan: PinPlan, notes: Notes, undone: Sequence[str]) -> Content:
    """Return the content for the held versions of an order, and those that the job itself has ``undone``."""
    if not plan.may_add:
        return Content(keep=[*plan.held, *undone][:MAX_PINS])
    seen = {*(as_pin(one.name, one.version) for one in notes.left), *notes.offered, *(notes.pins or ())}
    return Content(
        add=[*(pin for pin in plan.held if pin in seen), *undone][:MAX_PINS],
        keep=[pin for pin in plan.held if pin not in seen][:MAX_PINS],
        offered=notes.offered,
    )


def settle(context: JobContext, notes: Notes, changes: Sequence[PackageChange]) -> None:
    """Bring the pin file up to date, except in a dry run, and remember it. A failure is none of the patch."""
    if MARK not in context.job.script:
        return
    facts, plan = context.journal.facts, None if context.job.dry_run else context.job.pins
    pins = None if facts.rolled_back else notes.pins
    harmful, installed = _harmful(context), _installed(context, changes)
    if plan is not None and not facts.out_of_sight:
        is_acquitted = facts.end == StepEnd.LOSS_STAYS and not facts.suspects
        content = chosen(plan, notes, [*harmful, *installed] if facts.rolled_back and not is_acquitted else harmful)
        if content.add or notes.pins is not None:  # else there is nothing to write, and a call takes a second
            try:
                pins = pin_file.write(context.target, content, context.notes.append).pins
            except MachineError as error:
                context.notes.append(pin_file.failure(error))
    undone = set(installed).intersection(pins or ())
    if facts.rolled_back and len(undone) > 1:  # the list of holds has only the suspects among them
        updates = counted(len(undone), "update")
        context.notes.append(
            f"All {updates} that were undone got a pin, so that the guest skips them while the cause is unknown."
        )
    context.journal.note_in_memory(pins=pins)
    record = Record(context.directory.parent, context.job.vmid)
    try:
        if pins is not None or (notes.installed is not None and not facts.rolled_back):  # else it has not looked
            record.note_seen([*(pins or ()), *notes.pinned_holds])
        if plan is not None and facts.snapshot and installed and not facts.rolled_back:
            record.add_patch(context.job.job_id, chosen(plan, notes, [*harmful, *installed]))
    except OSError as error:
        context.log(error)


def _harmful(context: JobContext) -> list[str]:
    """Return the versions that the job has downgraded, or that dpkg has refused."""
    facts = context.journal.facts
    updates = [update for update in facts.downgraded if not is_image(update.source)]
    downgraded = [as_pin(one.name, one.version) for update in updates for one in update.packages]
    return [*downgraded, *(as_pin(one.name, one.version) for one in facts.suspects if one.why == INSTALLATION)]


def _installed(context: JobContext, changes: Sequence[PackageChange]) -> list[str]:
    """Return the updates of the job; the suspects come first, since a very long list is cut."""
    suspects = {one.name for one in context.journal.facts.suspects}
    ranked = sorted(changes, key=lambda change: change.name not in suspects)
    return [as_pin(one.name, one.version) for one in ranked if one.version and one.old_version]
