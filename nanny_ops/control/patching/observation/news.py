"""The event ``regression.found``: once for each target and cause.

A new cause is announced at once. Further targets with a known cause are gathered into one later event.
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
from nanny_ops.control.patching.failure.known_regression import KnownRegression, sharing_announcements
from nanny_ops.protocol.condition import Story
from nanny_ops.protocol.logic import target_key
from nanny_ops.protocol.text.clock import EPOCH

KIND = "regression.found"
#: The least time between two events about one cause.
GATHER = timedelta(hours=4)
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


def find_due(tx: Tx, now: datetime) -> list[str]:
    """Return the teams that are to be told of a regression."""
    return [team_id for team_id in team_store.every(tx) if _next(failure_history.of_team(tx, team_id), now)]


def announce(tx: Tx, team_id: str, now: datetime) -> None:
    """Emit the events that are due, one for each cause."""
    tx.lock(f"regressions {team_id}")
    histories = dict(failure_history.of_team(tx, team_id))
    while group := _next(histories, now):
        _emit(tx, team_id, group, histories, now)
        for place, new in group.items():
            own = histories[place]
            marked = [replace(one, announced_at=now) if one is new else one for one in own.regressions]
            histories[place] = own = replace(own, regressions=sharing_announcements(marked))
            if (status := patch_status_store.find(tx, *place)) is not None:
                failure_history.put(tx, status, own)


def _next(histories: Mapping[Place, FailureHistory], now: datetime) -> dict[Place, KnownRegression]:
    """Return the regressions of the next event that is due, by their targets."""
    untold = [(place, one) for place, own in histories.items() for one in own.unannounced]
    recent = [
        one for own in histories.values() for one in own.regressions if (one.announced_at or EPOCH) > now - GATHER
    ]
    for _, first in untold:
        if not any(_are_alike(first, one) for one in recent):
            group: dict[Place, KnownRegression] = {}
            for place, one in untold:
                if _are_alike(first, one):
                    group.setdefault(place, one)
            return group
    return {}


def _are_alike(one: KnownRegression, other: KnownRegression) -> bool:
    """Those without a likely suspect count as one cause, since an outage elsewhere may hit many targets at once."""
    return one.shares_cause(other) or not (one.likely or other.likely)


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
    )
    guest = None if key.is_host else proxmox_store.known_guest(tx, scope, int(key.vmid))
    about = f"node/{own.name.partition('.')[0]}" if key.is_host else key.resource
    event = fleet_events.Change(KIND, about, guest.id if guest else "", own.name, detail=msgspec.to_builtins(detail))
    clusters = proxmox_store.cluster_names(tx, {scope})
    where = fleet_events.Place(team_id, scope, scope if clusters else None, clusters.get(scope, ""))
    fleet_events.emit(tx, where, [event], now)
