"""The observation period of a target, kept in its patch status: whether it gets regression checks, and when."""

from dataclasses import dataclass, replace
from datetime import datetime, timedelta

import msgspec

from nanny_ops.control.agents import capability
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.dependencies import server_work
from nanny_ops.control.failures import failure_history
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.fleet.store.patch_status_store import PatchStatus
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.observation.store.observation_store import KEY
from nanny_ops.protocol.downgrade import SAVED_FOR
from nanny_ops.protocol.regression import OBSERVATION_PERIOD, RegressionOrder

#: The checks after a patch. After one at 03:00 they see the night's jobs, the morning, noon and the afternoon.
FIRST_DAY = tuple(timedelta(hours=hours) for hours in (2, 6, 11, 15))
#: The daily check usually comes sooner. But each patch puts that off, and its interval may be longer.
LONGEST_GAP = timedelta(hours=25)
#: When a target is considered again that is stopped or locked, or whose agent is offline.
RETRY_AFTER = timedelta(minutes=30)
#: No check begins so shortly before the end of the period, since the node counts from a slightly earlier time.
MARGIN = timedelta(hours=2)


@dataclass(frozen=True, kw_only=True)
class Period:
    """The last patch of a target that has had a health check, and whose updates have stayed."""

    patch_id: str
    patched_at: datetime
    #: When it gets a regression check of its own, unless a dry run makes one before.
    due_at: datetime

    def after_check(self, now: datetime) -> "Period":
        """Return it with the time of the check that follows one of now."""
        later = [self.patched_at + delay for delay in FIRST_DAY if self.patched_at + delay > now]
        return replace(self, due_at=min(later, default=now + LONGEST_GAP))


def of(status: PatchStatus | None) -> Period | None:
    """Return the stored period of a target, which may be over."""
    stored = status.body.get(KEY) if status else None
    return msgspec.convert(stored, Period) if stored else None


def current(status: PatchStatus | None, now: datetime) -> Period | None:
    """Return the period of a target while it lasts: for a week, and then while a symptom is open.

    An error line without a cause is followed only while a search can still downgrade the updates.
    """
    found = of(status)
    if found is None or now < found.patched_at + OBSERVATION_PERIOD - MARGIN:
        return found
    known = [one for one in failure_history.of(status).regressions if one.symptom.is_open]
    is_recent = now < found.patched_at + SAVED_FOR
    return found if any(is_recent or one.is_regression or one.symptom.signal != "error_line" for one in known) else None


def regression_check_for(tx: Tx, agent: Agent | None, place: TargetId, now: datetime) -> RegressionOrder | None:
    """Return what makes a dry run of a target a regression check too; None if it needs none, or can have none."""
    if agent is None or not capability.is_current(agent):
        return None
    status = patch_status_store.find(tx, *place)
    if status is None or (found := current(status, now)) is None:
        return None
    return RegressionOrder(
        patch_id=found.patch_id,
        accepted=[one.symptom.key for one in failure_history.of(status).regressions if one.is_accepted],
        server_work=server_work.since(tx, status, found.patched_at, now),
    )


def put(tx: Tx, place: TargetId, new: Period | None) -> None:
    """Store the period of a target; None removes it."""
    status = patch_status_store.find(tx, *place)
    if status is None or of(status) == new:
        return
    body = {name: value for name, value in status.body.items() if name != KEY}
    if new is not None:
        body[KEY] = msgspec.to_builtins(new)
    patch_status_store.put(tx, replace(status, body=body))
