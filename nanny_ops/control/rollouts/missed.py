"""Targets that an earlier run has missed: they go first, so that a short window does not always cost the same ones."""

from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta

from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.selection import Candidate
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.orders.store.order_store import NEVER
from nanny_ops.control.rollouts.store import rollout_plan_store
from nanny_ops.protocol.rollout import RolloutRequest

#: Enough for three runs of a monthly schedule.
HISTORY = timedelta(days=100)


def find(tx: Tx, team_id: str, request: RolloutRequest, now: datetime) -> dict[TargetId, datetime]:
    """Return the targets that go first, each with its last turn; none if the rollout keeps a fixed order."""
    if request.policy.mode != "apply" or not (request.widens or request.careful):
        return {}
    return rollout_plan_store.missed(tx, team_id, now - HISTORY)


def first(targets: Sequence[Candidate], missed: Mapping[TargetId, datetime]) -> list[Candidate]:
    """Return the targets of a ring with the missed ones first, beginning with those that have waited longest."""
    return sorted(targets, key=lambda target: missed.get(target.place, NEVER))
