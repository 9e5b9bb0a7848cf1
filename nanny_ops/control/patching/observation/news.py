"""The event ``regression.found``: once for each target and cause.

A new cause is announced at once. Further targets with a known cause are gathered into one later event. Error
lines get one event for a whole run.
"""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from datetime import datetime, timedelta

import msgspec

from nanny_ops.control.accounts.store import team_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.events import fleet_events
from nanny_ops.control.fleet.store import patch_status_store, proxmox_store
from nanny_ops.control.patching.estimate import Place
from nanny_ops.control.patching.failure import failure_history, story
from nanny_ops.control.patching.failure.failure_history import FailureHistory
from nanny_ops.control.patching.failure.known_regression import ERROR_LINE, KnownRegression, sharing_announcements
from nanny_ops.control.patching.observation.period import Period
from nanny_ops.control.patching.store import observation_store
from nanny_ops.protocol.condition import Story
from nanny_ops.protocol.logic import target_key
from nanny_ops.protocol.text.clock import EPOCH

KIND = "regression.found"
#: The least time between two events about one cause.
GATHER = timedelta(hours=4)
#: How long the event on error lines waits for the team's other checks, so that it names their targets too.
PATIENCE = timedelta(minutes=15)
#: Targets that an event names.
NAMED = 30


@dataclass(frozen=True, kw_only=True)
class Detail:
    """The details of the event; its object is the first of its targets."""

    count: int
    names: list[str]
    #: The likely suspects of the first target, each as its name and its version, and that target's story.
    packages: list[str]
    story: Story
    #: After a ``suspicion`` its targets still count as working, and nothing is held.
    level: str = "regression"


def find_due(tx: Tx, now: datetime) -> list[str]:
    """Return the teams that are to be told of a regression."""
    return [
        team_id for team_id in team_store.every(tx) if _next(tx, team_id, failure_history.of_team(tx, team_id), now)
    ]


def announce(tx: Tx, team_id: str, now: datetime) -> None:
    """Emit the events that are due, one for each cause."""
    tx.lock(f"regressions {team_id}")
    histories = dict(failure_history.of_team(tx, team_id))
    while group := _next(tx, team_id, histories, now):
        _emit(tx, team_id, group, histories, now)
        for place, new in group.items():
            own = histories[place]
            told = replace(new, announced_at=now, announced_for=new.run_id if _is_error_line(new) else "")
            marked = [told if one is new else one for one in own.regressions]
            histories[place] = own = replace(own, regressions=sharing_announcements(marked))
            if (status := patch_status_store.find(tx, *place)) is not None:
                failure_history.put(tx, status, own)


def _next(
    tx: Tx, team_id: str, histories: Mapping[Place, FailureHistory], now: datetime
) -> dict[Place, KnownRegression]:
    """Return the symptoms of the next event that is due, by their targets."""
    untold = [(place, one) for place, own in histories.items() for one in own.unannounced]
    untold.sort(key=lambda pair: (not pair[1].is_regression, not pair[1].likely))
    known = [(place, one) for place, own in histories.items() for one in own.regressions]
    told_runs = {one.announced_for for _, one in known if one.announced_for}
    recent = [(place, one) for place, one in known if (one.announced_at or EPOCH) > now - GATHER]
    for own_place, first in untold:
        if _is_error_line(first):
            is_due = first.run_id not in told_runs and not _awaits_checks(tx, team_id, first, now)
        else:
            is_due = not any(place != own_place and _joins(first, one) for place, one in recent)
        if is_due:
            group = {own_place: first}
            for place, one in untold:
                if _joins(one, first):
                    group.setdefault(place, one)
            return group
    return {}


def _is_error_line(known: KnownRegression) -> bool:
    return known.symptom.signal == ERROR_LINE and not known.is_regression


def _awaits_checks(tx: Tx, team_id: str, first: KnownRegression, now: datetime) -> bool:
    if now >= first.found_at + PATIENCE:
        return False
    if first.is_from_schedule:
        periods = [
            msgspec.convert(stored, Period) for team, _, stored in observation_store.periods(tx) if team == team_id
        ]
        if any(one.due_at < first.found_at + PATIENCE for one in periods):
            return True
    return any(one.team_id == team_id and one.mode == "dry-run" for one in observation_store.open_orders(tx))


def _joins(one: KnownRegression, first: KnownRegression) -> bool:
    """Return whether a symptom belongs into the event on that of another target."""
    if one.is_regression != first.is_regression or _is_error_line(one) != _is_error_line(first):
        return False
    if _is_error_line(one):
        return one.run_id == first.run_id
    # Suspicions count as one cause, since an outage elsewhere may hit many targets at once.
    return not one.is_regression or one.is_covered_by(first)


def _emit(
    tx: Tx,
    team_id: str,
    group: Mapping[Place, KnownRegression],
    histories: Mapping[Place, FailureHistory],
    now: datetime,
) -> None:
    place, first = next(iter(group.items()))
    own, scope, key = histories[place], place[0], target_key.parse(place[1])
    detail = Detail(
        count=len(group),
        names=[histories[one].name for one in group][:NAMED],
        packages=[" ".join(version) for version in first.likely],
        story=story.of_regression(tx, team_id, place, own, first),
        level="regression" if first.is_regression else "suspicion",
    )
    guest = None if key.is_host else proxmox_store.known_guest(tx, scope, int(key.vmid))
    about = f"node/{own.name.partition('.')[0]}" if key.is_host else key.resource
    event = fleet_events.Change(KIND, about, guest.id if guest else "", own.name, detail=msgspec.to_builtins(detail))
    clusters = proxmox_store.cluster_names(tx, {scope})
    where = fleet_events.Place(team_id, scope, scope if clusters else None, clusters.get(scope, ""))
    fleet_events.emit(tx, where, [event], now)
