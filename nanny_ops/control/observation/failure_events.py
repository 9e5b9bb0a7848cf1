"""The events ``regression.found`` and ``failure.found`` with their details. ``news`` decides when each is due.

Programs may answer ``regression.found`` with a downgrade. So a failure without a known cause has its own event.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Literal

import msgspec

from nanny_ops.control.db.database import Tx
from nanny_ops.control.events import fleet_events
from nanny_ops.control.events.fleet_events import FAILURE_FOUND, REGRESSION_FOUND
from nanny_ops.control.events.store import event_store
from nanny_ops.control.failure_details import target_details
from nanny_ops.control.failures.failure_history import FailureHistory
from nanny_ops.control.failures.interface import KnownRegression
from nanny_ops.control.fleet.store import proxmox_store
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.protocol.condition import Story
from nanny_ops.protocol.logic import target_key

#: The number of targets that an event names, of those that it describes, and of the failures of each.
NAMED, DESCRIBED, PER_TARGET = 30, 10, 3

#: The failures of one event by their targets, the most serious first.
Group = Mapping[TargetId, Sequence[KnownRegression]]


@dataclass(frozen=True, kw_only=True)
class RegressionFound:
    """The details of ``regression.found``; the object of the event is the first of its targets."""

    count: int
    names: list[str]
    #: The faulty packages of the first target, each as its name and its version, and its failure details.
    packages: list[str]
    story: Story
    #: Only stored events have the level ``suspicion``; no new event gets it.
    level: Literal["regression", "suspicion"] = "regression"
    #: What fails on the first target, as in ``Failure``; empty if it is unknown.
    signal: str = ""
    subject: str = ""


@dataclass(frozen=True, kw_only=True)
class Failure:
    """One failure without a known cause."""

    #: The kind of the failure and what fails, such as ``job`` and ``export.service``.
    signal: str
    subject: str
    story: Story


@dataclass(frozen=True, kw_only=True)
class FailingTarget:
    """A guest or host with the number of its new failures, and the first of them."""

    name: str
    count: int
    failures: list[Failure]


@dataclass(frozen=True, kw_only=True)
class FailureFound:
    """The details of ``failure.found``; the object of the event is the first of its targets."""

    #: True for an outage or a failing check of the admin, and false for the daily event.
    is_urgent: bool
    count: int
    names: list[str]
    failing_targets: list[FailingTarget]


def last_failure_event(tx: Tx, team_id: str, since: datetime, *, is_urgent: bool) -> datetime | None:
    """Return the time of a team's last urgent or daily ``failure.found``; None if it has had none since a time."""
    return event_store.last_at(tx, fleet_events.subject(team_id), FAILURE_FOUND, since, "is_urgent", value=is_urgent)


def emit(tx: Tx, team_id: str, group: Group, histories: Mapping[TargetId, FailureHistory], now: datetime) -> None:
    """Emit one event for failures that have the same cause, or that all have no known cause."""
    place, (first, *_) = next(iter(group.items()))
    detail: RegressionFound | FailureFound
    if first.is_regression:
        kind, detail = REGRESSION_FOUND, _of_regression(tx, team_id, group, histories)
    else:
        kind, detail = FAILURE_FOUND, _of_failures(tx, team_id, group, histories)
    name, scope, key = histories[place].name, place.scope, target_key.parse(place.key)
    guest = None if key.is_host else proxmox_store.known_guest(tx, scope, int(key.vmid))
    about = f"node/{name.partition('.')[0]}" if key.is_host else key.resource
    event = fleet_events.Change(kind, about, guest.id if guest else "", name, detail=msgspec.to_builtins(detail))
    clusters = proxmox_store.cluster_names(tx, {scope})
    where = fleet_events.Place(team_id, scope, scope if clusters else None, clusters.get(scope, ""))
    fleet_events.emit(tx, where, [event], now)


def _of_regression(tx: Tx, team_id: str, group: Group, histories: Mapping[TargetId, FailureHistory]) -> RegressionFound:
    place, (first, *_) = next(iter(group.items()))
    return RegressionFound(
        count=len(group),
        names=[histories[one].name for one in group][:NAMED],
        packages=[" ".join(version) for version in first.likely],
        story=target_details.of_regression(tx, team_id, place, histories[place], first),
        signal=first.symptom.signal,
        subject=first.subject,
    )


def _of_failures(tx: Tx, team_id: str, group: Group, histories: Mapping[TargetId, FailureHistory]) -> FailureFound:
    def describe(place: TargetId) -> FailingTarget:
        failures = [
            Failure(
                signal=one.symptom.signal,
                subject=one.subject,
                story=target_details.of_regression(tx, team_id, place, histories[place], one),
            )
            for one in group[place][:PER_TARGET]
        ]
        return FailingTarget(name=histories[place].name, count=len(group[place]), failures=failures)

    places = _distinct_first(group)
    return FailureFound(
        is_urgent=group[places[0]][0].is_urgent,
        count=len(group),
        names=[histories[one].name for one in places[:NAMED]],
        failing_targets=[describe(place) for place in places[:DESCRIBED]],
    )


def _distinct_first(group: Group) -> list[TargetId]:
    """Return the targets so that a failure which many of them share does not push another one out of the message."""
    first_with: dict[tuple[str, str], TargetId] = {}
    for place, failures in group.items():
        for one in failures:
            first_with.setdefault((one.symptom.signal, one.symptom.subject), place)
    return list(dict.fromkeys([*first_with.values(), *group]))
