"""The release of a suspect, as changes of failure histories that can be made and taken back."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace

from nanny_ops.control.db.database import Tx
from nanny_ops.control.failures import failure_history
from nanny_ops.control.failures.failure_history import FailureHistory
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.fleet.store.patch_status_store import PatchStatus
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.update_status.store.offered_store import Version
from nanny_ops.errors import Conflict
from nanny_ops.protocol.action import Action, Advice


@dataclass(frozen=True)
class Change:
    """The history of a target before and after a release."""

    place: TargetId
    before: FailureHistory
    after: FailureHistory


def for_all(tx: Tx, team_id: str, versions: Sequence[Version], undone_on: TargetId | None = None) -> list[Change]:
    """Plan the end of a suspicion, or else of the holds on ``undone_on``; a new failure holds the versions again.

    Each other target on which an admin has undone a version keeps that hold, but only for itself.
    The hold on ``undone_on`` also stands for that target's own suspicion, which goes on to count for the others.
    """
    changes = []
    for place, before in failure_history.of_team(tx, team_id).items():
        own = before
        if undone_on is None:
            own = replace(own.releasing(versions), regressions=[one.releasing(versions) for one in own.regressions])
        if place == undone_on:
            own = replace(own, versions=own.versions.not_undone(versions))
            own = replace(own, versions=own.versions.allowing([one for one in versions if one in own.suspects]))
        own = replace(own, versions=own.versions.only_here(versions))
        changes.append(Change(place, before, own))
    return [change for change in changes if change.after != change.before]


def for_one(tx: Tx, place: TargetId, versions: Sequence[Version]) -> Change:
    """Plan that one target may install some suspects, which stay held for the others."""
    own = failure_history.at(tx, place)
    return Change(place, own, replace(own, versions=own.versions.allowing(versions)))


def make(tx: Tx, team_id: str, changes: Iterable[Change]) -> None:
    """Store planned changes."""
    for change in changes:
        status = patch_status_store.find(tx, *change.place) or PatchStatus(*change.place, team_id)
        failure_history.put(tx, status, change.after)


def take_back(tx: Tx, team_id: str, changes: Iterable[Change]) -> None:
    """Undo changes. Raises Conflict if a history has gone on since, as that knowledge would be lost."""
    for change in changes:
        status = patch_status_store.find(tx, *change.place)
        is_as_left = failure_history.at(tx, change.place) == change.after
        if status is None or status.team_id != team_id or not is_as_left:
            raise Conflict(
                Advice.of(
                    "A target has changed since this release, as by a patch, another release or an undo. ",
                    Action.LIST_HOLDS(),
                    " shows what is held, and ",
                    Action.ADD_HOLD(),
                    " holds a package.",
                )
            )
        failure_history.put(tx, status, change.before)
