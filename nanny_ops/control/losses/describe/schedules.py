"""What is lost with a schedule or a window. Reports and suspects belong to the team, and stay."""

import re
from dataclasses import asdict, replace

from nanny_ops.control.losses import originals
from nanny_ops.control.losses.describe.context import Context, Found, dropped, named
from nanny_ops.control.schedules import changes as schedule_changes
from nanny_ops.control.schedules import own_window, work
from nanny_ops.control.schedules import view as schedule_view
from nanny_ops.control.schedules.run import SCHEDULES
from nanny_ops.control.schedules.store import schedule_store
from nanny_ops.control.windows import definition
from nanny_ops.control.windows.window_service import WINDOWS
from nanny_ops.protocol.logic import probe_text, schedule_words
from nanny_ops.protocol.loss import Loss
from nanny_ops.protocol.schedule import Schedule
from nanny_ops.protocol.window import Blackouts, WindowRequest

TIME_ALONE = re.compile(r"\d{1,2}:\d\d")


def remove(context: Context, key: str) -> Found:
    """Describe the removal of a schedule."""
    tx = context.tx
    row = SCHEDULES.get_to_change(tx, context.person, key)
    old = schedule_view.to_response(tx, row, context.now)
    covered, excluded = schedule_changes.targets_of(tx, old, context.now)
    yield originals.Schedule.read(tx, row.id)
    text = (
        f"The schedule {row.name}, {schedule_words.time(old)}, is deleted; its reports and the holds of suspected "
        "updates are kept."
    )
    yield Loss(code="schedule", text=text, names=[row.name])
    yield from _targets(covered)
    yield from _exclusions(excluded, list(old.policy.exclude), "is deleted with it")
    if (own := own_window.find(tx, row)) and len(schedule_store.filter_by(tx, window_id=own.id)) == 1:
        yield from _blackouts(own.definition.blackouts, Blackouts())
    if order := work.unfinished(tx, row):
        yield Loss(code="work", text=f"Its unfinished {order.kind} is aborted.", names=[order.id], final=True)


def change(context: Context, key: str) -> Found:
    """Describe a new definition of a schedule."""
    tx, new = context.tx, context.draft
    row = SCHEDULES.get_to_change(tx, context.person, new.id if new else key)
    if new is None or new.changes is None:
        return
    old = schedule_view.to_response(tx, row, context.now)
    yield originals.Schedule.read(tx, row.id)
    if new.changes.lines:
        text = f"The settings of the schedule {row.name} are changed."
        yield Loss(code="settings", text=text, names=new.changes.lines, asks=False)
    yield from _safeguards(old, new)
    yield from _exclusions(new.changes.no_longer_excluded, dropped(old.policy.exclude, new.policy.exclude))
    before = WINDOWS.get(tx, [row.team_id], row.window_id).definition.blackouts
    if new.time and context.request.body.get("blackouts"):
        yield from _blackouts(before, context.body(WindowRequest).blackouts)
    elif not new.window_id:  # a new window of its own
        yield from _blackouts(before, Blackouts())
    elif new.window_id != row.window_id:
        yield from _blackouts(before, WINDOWS.get(tx, [row.team_id], new.window_id).definition.blackouts)


def remove_window(context: Context, key: str) -> Found:
    """Describe the removal of a window; one that is in use is refused, and loses nothing."""
    row = WINDOWS.get_to_change(context.tx, context.person, key)
    if not schedule_store.filter_by(context.tx, window_id=row.id):
        yield originals.Window.read(context.tx, row.id)
        yield Loss(
            code="window", text=f"The window {row.name} ({_start(row.definition)}) is deleted.", names=[row.name]
        )
        yield from _blackouts(row.definition.blackouts, Blackouts())


def change_window(context: Context, key: str) -> Found:
    """Describe a new definition of a window."""
    new = context.body(WindowRequest)
    row = WINDOWS.get_to_change(context.tx, context.person, key, new.team_id)
    old = row.definition
    yield originals.Window.read(context.tx, row.id)
    rest = replace(new, team_id=old.team_id, blackouts=old.blackouts, time_zone=new.time_zone or old.time_zone)
    if {*old.guest_ids} <= {*new.guest_ids} and {*old.tags} <= {*new.tags}:  # further guests are no loss
        rest = replace(rest, guest_ids=old.guest_ids, tags=old.tags)
    if fields := definition.changed_fields(asdict(old), asdict(rest)):
        users = [one.name for one in schedule_store.filter_by(context.tx, window_id=row.id)]
        text = f"The window {row.name} ({_start(old)}) loses its earlier {fields.replace('_', ' ')}."
        if users:
            text += f" It is the window of {named(users, 'schedule')}."
        moves = replace(rest, name=old.name, description=old.description) != old
        yield Loss(code="settings", text=text, names=users, asks=moves and bool(users))
    yield from _blackouts(old.blackouts, new.blackouts)


def _start(window: WindowRequest) -> str:
    return window.cron or window.rrule or window.at or "from a calendar"


def _safeguards(old: Schedule, new: Schedule) -> Found:
    if TIME_ALONE.fullmatch(new.time or "") and not TIME_ALONE.fullmatch(old.time or ""):
        text = (
            f"The days of the schedule change: it runs {new.rhythm} instead of "
            f"{old.rhythm or f'in the window {old.window}'}."
        )
        yield Loss(code="days", text=text)
    if old.policy.protect != "none" and (new.policy.mode, new.policy.protect) == ("apply", "none"):
        yield Loss(code="protection", text="Its guests no longer get a snapshot or backup before their patch.")
    if probes := [probe_text.subject(probe) or probe.kind for probe in dropped(old.policy.probes, new.policy.probes)]:
        yield Loss(code="probes", text=f"The schedule no longer runs {named(probes, 'probe')}.", names=probes)
    if new.changes and old.select != new.select:
        yield from _targets(new.changes.removed)


def _targets(names: list[str]) -> Found:
    if names:
        yield Loss(code="targets", text=f"The schedule no longer covers {named(names, 'target')}.", names=names)


def _exclusions(targets: list[str], packages: list[str], fate: str = "ends") -> Found:
    for names, noun in ((targets, "target"), (packages, "package")):
        if names:
            yield Loss(code=f"excluded_{noun}s", text=f"Its exclusion of {named(names, noun)} {fate}.", names=names)


def _blackouts(old: Blackouts, new: Blackouts) -> Found:
    kept = [(one.start, one.end) for one in new.dates]
    digests = [one.digest for one in new.calendars]
    names = [
        *(
            f"{one.start} to {one.end}" if one.end else one.start
            for one in old.dates
            if (one.start, one.end) not in kept
        ),
        *(f"the holidays of {code}" for code in dropped(old.holidays, new.holidays)),
        *(f"a calendar from {one.url or 'a file'}" for one in old.calendars if one.digest not in digests),
    ]
    if names:
        yield Loss(code="blackouts", text=f"The schedule no longer observes {named(names, 'blackout')}.", names=names)
