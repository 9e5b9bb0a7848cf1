"""Which hosts and guests get their updates from a schedule."""

from collections.abc import Iterable
from dataclasses import replace
from datetime import datetime, timedelta
from typing import NamedTuple

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.schedule import INDEFINITELY
from nanny_ops.control.findings import tracking
from nanny_ops.control.fleet import left_alone, selection
from nanny_ops.control.fleet.store.proxmox_store import Guest
from nanny_ops.control.rollouts.store import careful_store
from nanny_ops.control.schedules import next_run
from nanny_ops.control.schedules.conflict import Targets
from nanny_ops.control.schedules.store import schedule_store
from nanny_ops.control.windows.guest_windows import Allowance, GuestWindows
from nanny_ops.protocol.schedule import ScheduleRequest
from nanny_ops.protocol.selection import Select
from nanny_ops.protocol.window import NIGHT_SECONDS

#: A careful rollout counts as a schedule for so long, since cron or a playbook may start one each month.
CRON_DAYS = 35


class Cover(NamedTuple):
    """Targets by scope and key; ``paused`` has the name of a schedule that would cover one but for an endless pause."""

    scheduled: set[tuple[str, str]]
    paused: dict[tuple[str, str], str]


def of_team(tx: Tx, team_id: str) -> Cover:
    """Return the targets of the schedules that install updates and will run again, if only after a pause."""
    candidates, cover = Targets(selection.all_candidates(tx, team_id)), Cover(set(), {})
    for schedule in schedule_store.filter_by(tx, team_id=team_id):
        if schedule.definition.policy.mode != "apply":
            continue
        places = [candidate.place for candidate in candidates.of(schedule.definition)]
        if schedule.paused_until == INDEFINITELY:
            cover.paused.update(dict.fromkeys(places, schedule.name))
        elif schedule.next_at:
            cover.scheduled.update(places)
    return cover


def with_cron(tx: Tx, team_id: str, now: datetime) -> Cover:
    """Return the same as :func:`of_team`, and count the targets of recent careful rollouts as scheduled."""
    cover = of_team(tx, team_id)
    cover.scheduled.update(careful_store.patched_since(tx, team_id, now - timedelta(days=CRON_DAYS)))
    return cover


def schedules_of(tx: Tx, guest: Guest) -> list[str]:
    """Return the names of the schedules that select a guest and install updates."""
    own = Targets(
        [one for one in selection.all_candidates(tx, guest.team_id) if one.guest and one.guest.id == guest.id]
    )
    requests = [schedule.definition for schedule in schedule_store.filter_by(tx, team_id=guest.team_id)]
    return [request.name for request in requests if request.policy.mode == "apply" and any(own.of(request))]


def with_unmet_window(tx: Tx, team_id: str, now: datetime) -> dict[str, Allowance]:
    """Return by id the windows of the guests that have schedules, none of which runs during those windows."""
    windows = GuestWindows.of_team(tx, team_id)
    if not windows:
        return {}
    candidates = Targets([one for one in selection.all_candidates(tx, team_id) if windows.of(one.guest)])
    unmet, met = dict[str, Allowance](), set[str]()
    for schedule in schedule_store.filter_by(tx, team_id=team_id):
        if schedule.definition.policy.mode != "apply":
            continue
        # A pause has its own reminder, and a run that is open now may be the only one.
        unpaused, since = replace(schedule, paused_until=None, skip_at=None), now - timedelta(seconds=NIGHT_SECONDS)
        meets: dict[tuple[str, ...], bool] = {}
        for guest in (one.guest for one in candidates.of(schedule.definition)):
            if guest is not None and (own := windows.of(guest)) is not None:
                if (key := tuple(own.names)) not in meets:
                    meets[key] = next_run.first_meeting(tx, unpaused, own, since) is not None
                unmet[guest.id] = own
                met |= {guest.id} if meets[key] else set()
    return {key: own for key, own in unmet.items() if key not in met}


def unpatched_by_choice(tx: Tx, team_id: str, now: datetime) -> set[str]:
    """Return the ids of the guests that the admin has excluded, or has left out of their schedules."""
    return left_alone.excluded(tx, [team_id], now) | left_out_by_schedules(tx, team_id)


def left_out_by_schedules(tx: Tx, team_id: str) -> set[str]:
    """Return the ids of the guests that each schedule which selects them leaves out; they can be patched by hand."""
    requests = [one.definition for one in schedule_store.filter_by(tx, team_id=team_id)]
    requests = [request for request in requests if request.policy.mode == "apply"]
    if all(request.exclude == Select() for request in requests):
        return set()
    candidates = Targets(selection.all_candidates(tx, team_id))

    def guests(some: Iterable[ScheduleRequest]) -> set[str]:
        return {one.guest.id for request in some for one in candidates.of(request) if one.guest}

    return guests(replace(request, exclude=Select()) for request in requests) - guests(requests)


def resolve_findings(tx: Tx, team_id: str, now: datetime) -> None:
    """Resolve the findings of the guests that a schedule reaches now, and what an exclusion makes moot."""
    scheduled = of_team(tx, team_id).scheduled
    covered = {one.guest.id for one in selection.all_candidates(tx, team_id) if one.guest and one.place in scheduled}
    unpatched = unpatched_by_choice(tx, team_id, now)
    tracking.resolve(tx, team_id, "no_schedule", covered | unpatched, now)
    guests = {one.guest.id for one in selection.all_candidates(tx, team_id) if one.guest}
    tracking.resolve(
        tx, team_id, "window_not_met", guests - with_unmet_window(tx, team_id, now).keys() | unpatched, now
    )
    tracking.resolve(tx, team_id, "no_health_check", unpatched, now)
    tracking.resolve(tx, team_id, "end_of_life", left_alone.excluded(tx, [team_id], now), now)
