"""The stored explanation of a rollback. It is kept in the events of its patch, and is deleted with that."""

from datetime import datetime

from msgspec import convert, to_builtins

from nanny_ops.control.db.database import Tx
from nanny_ops.control.events.store import event_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.protocol.explanation import Explanation
from nanny_ops.protocol.operation import GOOD

#: Types of order events: a control plane has begun to ask; and the answer, which is empty if none came.
ASKED, ANSWERED = "explanation_asked", "explanation"


def claim(tx: Tx, patch: StoredOrder, now: datetime) -> bool:
    """Record that a model is asked about a patch; return False if any control plane has done so before."""
    tx.lock(f"explanation {patch.id}")
    if is_asked(tx, patch.id):
        return False
    event_store.emit(tx, patch, ASKED, {}, now)
    return True


def settle(tx: Tx, patch: StoredOrder, answer: Explanation | None, now: datetime) -> None:
    """Store the answer, or that there will be none."""
    event_store.emit(tx, patch, ANSWERED, to_builtins(answer) or {}, now)


def is_asked(tx: Tx, order_id: str) -> bool:
    """Return whether a model was asked about a patch, whatever came of it."""
    return event_store.count_of_order(tx, order_id, 0, ASKED) > 0


def is_settled(tx: Tx, order_id: str) -> bool:
    """Return whether a model has answered about a patch, or has failed to."""
    return event_store.count_of_order(tx, order_id, 0, ANSWERED) > 0


def find(tx: Tx, order_id: str) -> Explanation | None:
    """Return the explanation of a patch, if it has one."""
    found = event_store.of_order(tx, order_id, 0, 1, type_=ANSWERED)
    return convert(found[0].data, Explanation) if found and found[0].data else None


def of(tx: Tx, patch: StoredOrder) -> Explanation | None:
    """Return the explanation to show with a task.

    A task that undoes a failed patch, or that has succeeded after that patch, shows the explanation of the patch.
    """
    spec = patch.request_as(PatchSpec)
    first = spec.undo.patch_id if spec.undo else spec.follows if patch.outcome in GOOD else ""
    return find(tx, first or patch.id)


def lines(tx: Tx, patch: StoredOrder) -> list[str]:
    """Return the lines of the explanation to show with a task, or an empty list."""
    found = of(tx, patch)
    return found.lines() if found else []
