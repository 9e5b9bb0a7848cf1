"""The parts of a target that no regression check can see. Such a limit outlasts the observation period."""

from dataclasses import replace

from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.observation.store.observation_store import UNWATCHED
from nanny_ops.protocol.regression import RegressionCheck

#: Sentences that are kept.
MAX_KEPT = 4


def record(tx: Tx, place: TargetId, check: RegressionCheck) -> None:
    """Store the limits that a check has named; an incomplete check ends none."""
    status, found = patch_status_store.find(tx, *place), check.unwatched[:MAX_KEPT]
    is_complete = bool(check.patch_ids) and not check.unread
    if status is not None and (found or is_complete) and found != status.body.get(UNWATCHED, []):
        patch_status_store.put(tx, replace(status, body={**status.body, UNWATCHED: found}))
