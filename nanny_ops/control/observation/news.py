"""When a team is told of the failures that checks find in the days after a patch. Each failure is reported once.

- A failure with a known cause is reported at once. Further targets with that cause share one later event.
- An outage, or a failing probe or script of the admin, is reported at once.
- All other failures share at most one event a day.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from functools import partial

import msgspec

from nanny_ops.control.accounts.store import team_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.failures import failure_history, searches
from nanny_ops.control.failures.failure_history import FailureHistory
from nanny_ops.control.failures.interface import ERROR_LINE, KnownRegression, sharing_announcements
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.observation import failure_events
from nanny_ops.control.observation.failure_events import Group
from nanny_ops.control.observation.period import Period
from nanny_ops.control.observation.store import observation_store
from nanny_ops.control.orders.store import open_order_store
from nanny_ops.control.update_status.store.offered_store import Version

#: The least time between two events about one cause, unless the later failure is urgent.
GATHER = timedelta(hours=4)
#: The least time between two events about failures that are not urgent and have no known cause.
DAY = timedelta(hours=24)
#: How long that event waits for the team's other checks, so that it names their targets too.
PATIENCE = timedelta(minutes=15)
#: How long after an urgent event the next one waits for those checks; one outage may hit hundreds of guests.
BURST = timedelta(minutes=5)

Histories = Mapping[TargetId, FailureHistory]


def find_teams_with_new_failures(tx: Tx, now: datetime) -> list[str]:
    """Return the teams that are to be told of a failure."""
    return [
        team_id for team_id in team_store.every(tx) if _next(tx, team_id, failure_history.of_team(tx, team_id), now)
    ]


def announce_failures(tx: Tx, team_id: str, now: datetime) -> None:
    """Emit the events that are due."""
    tx.lock(f"regressions {team_id}")
    histories = dict(failure_history.of_team(tx, team_id))
    while group := _next(tx, team_id, histories, now):
        failure_events.emit(tx, team_id, group, histories, now)
        for place, told in group.items():
            histories[place] = _announced(histories[place], told, now)
            if (status := patch_status_store.find(tx, *place)) is not None:
                failure_history.put(tx, status, histories[place])


def _announced(own: FailureHistory, told: Sequence[KnownRegression], now: datetime) -> FailureHistory:
    keys = {one.symptom.key for one in told}
    marked = [replace(one, announced_at=now) if one.symptom.key in keys else one for one in own.regressions]
    return replace(own, regressions=sharing_announcements(marked))


def _next(tx: Tx, team_id: str, histories: Histories, now: datetime) -> Group:
    """Return the failures of the next event that is due."""
    waiting = _waiting(tx, team_id, histories)
    if group := _next_regression(tx, team_id, histories, waiting, now):
        return group
    failures = _among(waiting, lambda one: not one.is_regression)
    # The message about an outage also lists the other new failures of its target.
    if urgent := {place: found for place, found in failures.items() if found[0].is_urgent}:
        last_at = failure_events.last_failure_event(tx, team_id, now - BURST, is_urgent=True)
        return {} if last_at and _awaits_checks(tx, team_id, urgent, last_at + BURST, now) else urgent
    if not failures or failure_events.last_failure_event(tx, team_id, now - DAY, is_urgent=False):
        return {}
    found_at = min(one.found_at for found in failures.values() for one in found)
    return {} if _awaits_checks(tx, team_id, failures, found_at + PATIENCE, now) else failures


def _waiting(tx: Tx, team_id: str, histories: Histories) -> Group:
    """Return the failures that are yet to be reported, without those that a search explains."""
    untold = {place: found for place, own in histories.items() if (found := own.unannounced)}
    searched = searches.last(tx, team_id) if untold else {}
    for place in searched.keys() & untold.keys():
        untold[place] = [one for one in untold[place] if not searched[place].explains(one)]
    return {place: found for place, found in untold.items() if found}


def _among(group: Group, is_chosen: Callable[[KnownRegression], bool]) -> Group:
    """Return the chosen failures, with the target of the most serious failure first."""
    chosen = [(place, found) for place, failures in group.items() if (found := list(filter(is_chosen, failures)))]
    return dict(sorted(chosen, key=lambda pair: (not pair[1][0].is_urgent, pair[1][0].symptom.signal == ERROR_LINE)))


def _next_regression(tx: Tx, team_id: str, histories: Histories, waiting: Group, now: datetime) -> Group:
    for cause in dict.fromkeys(frozenset(one.likely) for found in waiting.values() for one in found if one.likely):
        has_cause = partial(_has_cause, cause)
        group = _among(waiting, has_cause)
        place, (first, *_) = next(iter(group.items()))
        elsewhere = (one for other, own in histories.items() if other != place for one in own.regressions)
        last_at = max((one.announced_at for one in elsewhere if one.announced_at and has_cause(one)), default=None)
        if last_at is None or last_at <= now - GATHER:
            return group
        if first.is_urgent and not _awaits_checks(tx, team_id, group, last_at + BURST, now):
            return group
    return {}


def _has_cause(versions: frozenset[Version], known: KnownRegression) -> bool:
    return not versions.isdisjoint(known.likely)


def _awaits_checks(tx: Tx, team_id: str, group: Group, until: datetime, now: datetime) -> bool:
    """Return whether further checks of a team are running, or are due before the event may wait no longer."""
    if now >= until:
        return False
    if any(one.is_from_schedule for found in group.values() for one in found):
        periods = [
            msgspec.convert(stored, Period) for team, _, stored in observation_store.periods(tx) if team == team_id
        ]
        if any(one.due_at < until for one in periods):
            return True
    return any(one.team_id == team_id and one.mode == "dry-run" for one in open_order_store.open_orders(tx))
