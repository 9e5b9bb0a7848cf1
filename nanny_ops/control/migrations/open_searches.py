"""Abort the searches for a faulty update that release 0.7.0 or 0.8.0 left open.

They have no state from which a bisection could continue. Each gets a state with an ending, so that it reads the result
of its last step, installs the update on trial again, and then ends.
"""

from contextlib import suppress

import msgspec
import structlog
from sqlalchemy import select, update

from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import operations
from nanny_ops.control.downgrades.machine import Machine
from nanny_ops.control.downgrades.progress import DowngradeSpec, Ending, Progress, SearchProgress
from nanny_ops.control.failure_details import downgrade_offer
from nanny_ops.control.failures import recent_updates
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.errors import NannyError
from nanny_ops.protocol import result_record
from nanny_ops.protocol.action import Action
from nanny_ops.protocol.operation import OPEN, Outcome

log = structlog.get_logger()


def abort(tx: Tx) -> None:
    """Give each open search that has no state one that ends it."""
    query = select(operations.c.id).where(operations.c.kind == "downgrade", operations.c.status.in_(OPEN))
    for order_id in tx.connection.execute(query).scalars().all():
        try:
            order = order_store.find(tx, order_id)
            if order is None or (search := _state_of(tx, order)) is None:
                continue
        except (msgspec.MsgspecError, ValueError) as error:
            log.warning("a downgrade has an unknown shape, and was not changed", order=order_id, reason=str(error))
            continue
        result = {**(order.result or {}), "search": msgspec.to_builtins(search)}
        tx.connection.execute(update(operations).filter_by(id=order_id).values(result=result))


def _state_of(tx: Tx, order: StoredOrder) -> SearchProgress | None:
    spec, progress = order.request_as(DowngradeSpec), order.result_as(Progress)
    if not spec.search or progress.search is not None:
        return None
    machine = _machine(tx, order, spec)
    status = machine.status if machine else patch_status_store.find(tx, *spec.place)
    known = [*(one.update for one in recent_updates.record_of(status).downgraded), *recent_updates.of(tx, status)]
    source = progress.waiting[:1] if progress.step == "downgrade" else []
    current = {one.source: one for one in (*progress.on_trial, *(one for one in known if one.source in source))}
    named, is_excluded = (machine.named, machine.is_excluded) if machine else (spec.name, spec.ignore_exclusion)
    command = Action.SEARCH(named, *downgrade_offer.overriding(is_excluded=is_excluded)).command
    return SearchProgress(candidates=list(current.values()), expected=source, ending=_ending(progress, command))


def _machine(tx: Tx, order: StoredOrder, spec: DowngradeSpec) -> Machine | None:
    """Return the target, or None if it or its agent is gone at present."""
    if (agent := agent_store.get(tx, spec.agent_id, [order.team_id])) is not None:
        with suppress(NannyError):
            return Machine.read(tx, agent, spec.vmid)
    return None


def _ending(progress: Progress, command: str) -> Ending:
    outcome, end, why = Outcome.UNKNOWN, "aborted", "the control plane was upgraded"
    if progress.is_cancelled:
        outcome, end, why = Outcome.CANCELLED, "cancelled", "it was cancelled"
    record = result_record.of(
        f"search for the faulty update {end}",
        status=f"the search stopped without a result, because {why}",
        action=f"to start the search again, run '{command}'",
    )
    return Ending(outcome, record, cleared=progress.cleared)
