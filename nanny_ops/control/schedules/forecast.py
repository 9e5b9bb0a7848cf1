"""What will not work in the next runs of schedules, with the targets that they would select today."""

from collections.abc import Iterable, Sequence
from dataclasses import replace
from datetime import datetime
from itertools import islice

from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import left_alone, selection
from nanny_ops.control.fleet.selection import Candidate
from nanny_ops.control.forecasts.forecast import Forecast, Work
from nanny_ops.control.schedules.conflict import Targets, may_fit_once_started
from nanny_ops.control.windows import occurrence
from nanny_ops.protocol.schedule import Schedule, ScheduleRequest

#: Occurrences whose start is compared with the times of a policy; enough for each day of a week.
STARTS = 7
NO_TARGET = "No target matches its selection."
ONLY_UNREAD = "Only stopped VMs with an unknown system may match its selection; the next run starts them to read that."


def of_schedule(tx: Tx, schedule: Schedule, now: datetime) -> list[str]:
    """Return the warnings of a schedule; one that is finished has none."""
    if schedule.state == "finished":
        return []
    occurrences = occurrence.load(tx, schedule.window_id)
    spans = filter(None, [occurrences.current(now), *islice(occurrences.allowed_after(now), STARTS)])
    return of_request(tx, schedule.team_id, schedule, (span.start for span in spans), now)


def of_request(tx: Tx, team_id: str, request: ScheduleRequest, starts: Iterable[datetime], now: datetime) -> list[str]:
    """Return the warnings of a definition whose window opens at these times."""
    selected = targets(tx, team_id, request)
    if not selected:
        return [ONLY_UNREAD if may_fit_once_started(tx, team_id, request) else NO_TARGET]
    selected = [target for target in selected if not left_alone.exclusion_of(target.guest, now)]
    kinds = ["drain"] if request.maintenance else []
    if request.reboot != "never":
        kinds.append("reboot")
    work = Work(request.policy, [max(start, now) for start in starts], kinds, request.offline, request.continues)
    # The overview shows these warnings. A count removes a snapshot each night, and no host ever has one.
    # The plan of a run names both.
    work = replace(work, names_lost_snapshots=False, names_unprotected_hosts=False)
    return Forecast(tx, team_id, work, in_use(selected, request), now).warnings(refusals=True)


def targets(tx: Tx, team_id: str, request: ScheduleRequest) -> list[Candidate]:
    """Return the targets that a definition selects today; a transaction reads the fleet once."""
    fleet = tx.found(("schedule targets", team_id), lambda: Targets(selection.all_candidates(tx, team_id)))
    return list(fleet.of(request))


def in_use(selected: Sequence[Candidate], request: ScheduleRequest) -> list[Candidate]:
    """Leave out stopped guests, unless the schedule starts them."""
    starts = request.policy.start_stopped
    return [target for target in selected if starts or target.guest is None or target.guest.status != "stopped"]
