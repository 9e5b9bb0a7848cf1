"""The answers of an admin, or of the admin's program, to the questions of a search."""

from datetime import datetime

import msgspec

from nanny_ops.control.db.database import Tx
from nanny_ops.control.downgrades.progress import Progress, SearchProgress
from nanny_ops.control.orders import lifecycle, parent
from nanny_ops.control.orders.store import order_store, wakeup_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.errors import Conflict
from nanny_ops.protocol.action import Action, Advice
from nanny_ops.protocol.downgrade_run import SearchAnswer, TestResult
from nanny_ops.protocol.operation import OPEN


def answer(tx: Tx, order: StoredOrder, given: SearchAnswer, now: datetime) -> StoredOrder:
    """Store the answer to the open question and return the order. Repeating an answer changes nothing.

    Raises Conflict if the search does not wait for the result of that test.
    """
    parent.lock(tx, order.team_id)
    order = order_store.find(tx, order.id) or order  # the search may have advanced before the lock was granted
    progress = order.result_as(Progress)
    search = progress.search or SearchProgress()
    if (earlier := _result_of(search, given.step)) == given.result:
        return order
    if earlier:
        raise Conflict(f"Test {given.step} already has the result '{earlier}', which cannot be changed.")
    if order.status not in OPEN or search.question is None:
        raise Conflict(Advice.of("This search is not waiting for an answer. See ", Action.SHOW_TASK(order.id), "."))
    if search.question.step != given.step:
        raise Conflict(f"The search is waiting for the result of test {search.question.step}, not test {given.step}.")
    search.question, search.answer = None, given
    wakeup_store.add(tx, order, now)
    return lifecycle.change(tx, order, result=msgspec.to_builtins(progress), updated_at=now)


def _result_of(search: SearchProgress, step: int) -> TestResult | None:
    if search.answer is not None and search.answer.step == step:
        return search.answer.result
    return search.steps[step - 1].result if step <= len(search.steps) else None
