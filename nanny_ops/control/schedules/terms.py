"""What a stored schedule orders: its targets, and the request for its rollout."""

from dataclasses import fields
from datetime import datetime

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import selection
from nanny_ops.control.schedules import conflict
from nanny_ops.control.schedules.store.schedule_store import Schedule
from nanny_ops.protocol.rollout import RolloutRequest, RolloutTerms


def to_rollout(schedule: Schedule) -> RolloutRequest:
    """Return the request for a schedule's rollout."""
    request = schedule.definition
    terms = {field.name: getattr(request, field.name) for field in fields(RolloutTerms)}
    return RolloutRequest(**terms, name=schedule.name, team_id=schedule.team_id)


def choose(tx: Tx, schedule: Schedule, now: datetime, *, can_wait: bool = False) -> selection.SelectionResult:
    """Return the targets that a schedule would patch now; with ``can_wait`` also those that are down for a moment."""
    wanted, unwanted = conflict.selections(schedule.definition)
    policy = schedule.definition.policy
    return selection.choose(
        tx,
        schedule.team_id,
        wanted,
        unwanted,
        start_stopped=policy.start_stopped,
        patching=selection.Patching(policy, now, checks_first=can_wait and schedule.definition.continues),
        can_wait=can_wait,
    )


def operator(schedule: Schedule) -> Person:
    """Return the principal of a schedule's orders; it belongs to its team, and continues if that user leaves."""
    return Person(schedule.updated_by, "", "", is_admin=False, roles={schedule.team_id: "operator"})
