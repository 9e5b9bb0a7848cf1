"""The other schedules that patch some guests of a schedule."""

from collections.abc import Iterator
from datetime import datetime

from nanny_ops.control.db.database import Tx
from nanny_ops.control.schedules import forecast as schedule_forecast
from nanny_ops.control.schedules.conflict import Targets
from nanny_ops.control.schedules.store import schedule_store
from nanny_ops.control.schedules.store.schedule_store import Schedule
from nanny_ops.control.windows import occurrence, rhythm
from nanny_ops.control.windows.guest_windows import GuestWindows
from nanny_ops.protocol.text import printed_command
from nanny_ops.protocol.text.plural import first_of

#: Guests that a sentence names.
NAMED = 4


def describe(tx: Tx, schedule: Schedule, now: datetime) -> Iterator[str]:
    """Yield a sentence for each other schedule that installs updates on some of the same guests."""
    if schedule.definition.policy.mode != "apply":
        return
    windows = GuestWindows.of_team(tx, schedule.team_id)
    own = [one for one in schedule_forecast.targets(tx, schedule.team_id, schedule.definition) if one.guest]
    targets = Targets(own)
    for other in schedule_store.filter_by(tx, team_id=schedule.team_id):
        if other.id == schedule.id or other.definition.policy.mode != "apply":
            continue
        if shared := list(targets.of(other.definition)):
            when = rhythm.of(occurrence.load(tx, other.window_id).window, now).words
            names = first_of([one.name for one in shared], NAMED)
            sentence = f"Also in the schedule {other.name} ({when}): {names}."
            if free := next((one for one in shared if windows.of(one.guest) is None), None):
                window = printed_command.quote(occurrence.load(tx, schedule.window_id).window.name)
                sentence += (
                    " Both schedules patch such a guest. To have it interrupted only in this schedule's window, run "
                    f"'nanny-ops window change {window} --guest {printed_command.quote(free.name)}'."
                )
            yield sentence
