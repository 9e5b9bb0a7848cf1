"""Judge the patches and rollouts of a database from before verdicts were stored."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Any

import msgspec
import structlog
from sqlalchemy import Connection, Row, Select, bindparam, select, update

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import operations, patch_reports
from nanny_ops.control.db.tables.rollout import rollout_targets
from nanny_ops.protocol.logic.judge import Facts, OrderFacts, judge
from nanny_ops.protocol.operation import OPEN

log = structlog.get_logger()
#: Rows that are read at once.
BATCH = 200
_WITH_REPORT = select(operations, patch_reports.c.body).select_from(
    operations.outerjoin(patch_reports, patch_reports.c.operation_id == operations.c.id)
)


def fill_in(tx: Tx) -> None:
    """Store the verdict of each patch that has ended, and of each target of a rollout."""
    connection = tx.connection
    ended = (operations.c.kind == "patch") & operations.c.status.not_in(OPEN)
    write = update(operations).where(operations.c.id == bindparam("key"))
    for rows in _batches(connection, _WITH_REPORT.where(ended)):
        verdicts = []
        for row in rows:
            with _unless_odd(row.id):
                facts = Facts(patch=OrderFacts.of(row, row.body), has_parent=bool(row.parent_id))
                verdicts.append({"key": row.id, "verdict": _judged(facts)})
        tx.execute(write, *verdicts)
    for rollouts in _batches(connection, select(operations).where(operations.c.kind == "rollout")):
        for rollout in rollouts:
            targets = select(rollout_targets).filter_by(operation_id=rollout.id)
            for target in connection.execute(targets).all():
                with _unless_odd(rollout.id):
                    _judge_target(connection, target, rollout.request.get("reboot", "never"))


@contextmanager
def _unless_odd(order_id: str) -> Iterator[None]:
    """Leave a row of an unknown shape without a verdict; it is then judged by its outcome when it is read."""
    try:
        yield
    except (AttributeError, LookupError, TypeError, ValueError, msgspec.MsgspecError) as error:
        log.warning("a task has an unknown shape, and got no health result", order=order_id, reason=repr(error))


def _batches(connection: Connection, query: Select[Any]) -> Iterator[Sequence[Row[Any]]]:
    last = ""
    while rows := connection.execute(query.where(operations.c.id > last).order_by(operations.c.id).limit(BATCH)).all():
        yield rows
        last = rows[-1].id


def _judge_target(connection: Connection, target: Row[Any], rule: str) -> None:
    rows = connection.execute(_WITH_REPORT.where(operations.c.id.in_(list(target.orders.values())))).all()
    found = {row.id: OrderFacts.of(row, row.body) for row in rows}
    patch, reboot, probe = (found.get(target.orders.get(step)) for step in ("patch", "reboot", "probe"))
    own = {"state": target.state, "step": target.step, "outcome": target.outcome or "", "reason": target.reason}
    facts = Facts(patch=patch, reboot=reboot, probe=probe, reboot_rule=rule, **own)
    same = update(rollout_targets).filter_by(operation_id=target.operation_id, position=target.position)
    connection.execute(same.values(verdict=_judged(facts)))


def _judged(facts: Facts) -> Any:
    return msgspec.to_builtins(judge(facts))
