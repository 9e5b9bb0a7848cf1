"""The one answer to whether a guest or a host works; ``failure_details`` says why not."""

from nanny_ops.control.db.database import Tx
from nanny_ops.control.failures import failure_history
from nanny_ops.control.failures.failure_history import FailureHistory, Failures
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.protocol.condition import Condition
from nanny_ops.protocol.text.clock import EPOCH, stamp

WORKS = Condition(state="works")


def of(own: FailureHistory) -> Condition:
    """Return the condition of the target with this history; the worst one, if several apply."""
    if own.damage is not None:
        is_unknown = own.damage.is_only_doubt and own.loss is None
        return Condition(state="unknown" if is_unknown else "needs_repair", since=stamp(own.damaged_at))
    if own.loss is not None:
        return Condition(state="needs_repair", since=stamp(own.loss.since or own.lost_at))
    if own.is_hopeless:
        return Condition(state="given_up", since=stamp(own.broken_at))
    if own.regression is not None:
        return Condition(state="regressed", since=stamp(own.regression.since))
    if own.first_symptom is not None:
        return Condition(state="works", has_failure=True)
    if own.is_open and own.restored_at != EPOCH:
        return Condition(state="works", since=stamp(own.restored_at))
    return WORKS


def needs_repair_check(own: Failures) -> bool:
    """Return whether a check has to show a target repaired before a schedule patches it or its partners.

    A loss that has outlasted its rollback needs none, since no update is at fault.
    """
    return own.damage is not None


def is_given_up(own: FailureHistory) -> bool:
    """Return whether only an admin should patch a target again, even if it also needs repair."""
    return own.is_hopeless


def at(tx: Tx, place: TargetId) -> Condition:
    """Return the condition of one target."""
    return of(failure_history.at(tx, place))


def of_team(tx: Tx, team_id: str) -> dict[TargetId, Condition]:
    """Return the conditions of a team's targets with one query; a target that is missing :data:`WORKS`."""
    return {place: of(own) for place, own in failure_history.of_team(tx, team_id).items()}
