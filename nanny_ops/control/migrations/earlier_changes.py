"""Fill the package history from the patches and rollbacks that release 0.9.0 or earlier has stored."""

import msgspec
import structlog
from sqlalchemy import select

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import IS_APPLIED_PATCH, operations
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.package_history.interface import record_earlier_patch, record_rollback
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.control.snapshots import rollback

log = structlog.get_logger()
#: What a row of an unknown shape raises; that must not stop an upgrade.
_ODD = (AttributeError, LookupError, TypeError, ValueError, msgspec.MsgspecError)


def fill(tx: Tx) -> None:
    """Record the tasks in the order of their ends, since a rollback undoes the rows before it."""
    is_rollback = (operations.c.kind == "rollback") & operations.c.outcome.in_(rollback.DONE)
    ended = select(operations.c.id).where(IS_APPLIED_PATCH | is_rollback, operations.c.finished_at.is_not(None))
    keys = tx.connection.execute(ended.order_by(operations.c.finished_at, operations.c.created_at)).scalars().all()
    for order in filter(None, (order_store.find(tx, key) for key in keys)):
        try:
            _record(tx, order)
        except _ODD as error:
            log.warning("a task has an unknown shape, and is not in the history", order=order.id, reason=repr(error))


def _record(tx: Tx, order: StoredOrder) -> None:
    if order.kind == "rollback":
        record_rollback(tx, order, order.request_as(rollback.RollbackSpec).snapshot, is_done=True)
        return
    try:
        report = patch_store.read_report(tx, order.id)
    except _ODD as error:
        log.warning("a report has an unknown shape; the history has only its list", order=order.id, reason=repr(error))
        report = None
    record_earlier_patch(tx, order, patch_store.changes_of(tx, order.id), report)
