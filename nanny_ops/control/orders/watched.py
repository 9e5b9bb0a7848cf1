"""Running patches whose services are all back and only have to stay up; they make room for the next ones."""

from collections.abc import Sequence

from nanny_ops.control.db.database import Tx
from nanny_ops.control.events.store import event_store
from nanny_ops.protocol.logic.progress import RUNNING, WATCH

#: Watched patches for each slot that do not count. A watch takes about twice as long as a patch, and more of them would
#: only give a bad version to more guests before its first verdict.
PER_SLOT = 2


def among(tx: Tx, order_ids: Sequence[str]) -> set[str]:
    """Return those of some orders that only watch."""
    outcomes = event_store.outcomes_of_step(tx, order_ids, WATCH) if order_ids else {}
    return {order_id for order_id, outcome in outcomes.items() if outcome == RUNNING}


def allowance(count: int, limit: int) -> int:
    """Return how many watched patches do not count against a limit; a limit of 1 means strictly one at a time."""
    return 0 if limit == 1 else min(count, PER_SLOT * limit)
