"""Judge the patches and rollouts of a database from before verdicts were stored.

That needs today's ``judge``, which reads today's rows. So it is no migration, and runs after the last of them.
"""

from collections.abc import Iterator, Sequence
from typing import Any

import msgspec
from sqlalchemy import Connection, Row, Select, bindparam, select, update

from nanny_ops.control.db.tables.core import operations, patch_reports
from nanny_ops.control.db.tables.rollout import rollout_targets
from nanny_ops.protocol.logic.judge import Facts, OrderFacts, judge
from nanny_ops.protocol.operation import OPEN

#: The revision from which verdicts are stored.
SINCE = "0048"
#: Rows that are read at once.
BATCH = 200
_WITH_REPORT = select(operations, patch_reports.c.body).select_from(
    operations.outerjoin(patch_reports, patch_reports.c.operation_id == operations.c.id)
)


def fill_in(connection: Connection) -> None:
    """Store the verdict of each patch that has ended, and of each target of a rollout."""
    ended = (operations.c.kind == "patch") & operations.c.status.not_in(OPEN)
    write = update(operations).where(operations.c.id == bindparam("key"))
    for rows in _batches(connection, _WITH_REPORT.where(ended)):
        facts = {row.id: Facts(patch=OrderFacts.of(row, row.body), has_parent=bool(row.parent_id)) for row in rows}
        connection.execute(write, [{"key": key, "verdict": _judged(item)} for key, item in facts.items()])
    for rollouts in _batches(connection, select(operations).where(operations.c.kind == "rollout")):
        for rollout in rollouts:
            _judge_targets(connection, rollout.id, rollout.request.get("reboot", "never"))


def _batches(connection: Connection, query: Select[Any]) -> Iterator[Sequence[Row[Any]]]:
    last = ""
    while rows := connection.execute(query.where(operations.c.id > last).order_by(operations.c.id).limit(BATCH)).all():
        yield rows
        last = rows[-1].id


def _judge_targets(connection: Connection, rollout_id: str, rule: str) -> None:
    in_rollout = rollout_targets.c.operation_id == rollout_id
    for target in connection.execute(select(rollout_targets).where(in_rollout)).all():
        rows = connection.execute(_WITH_REPORT.where(operations.c.id.in_(list(target.orders.values()))))
        found = {row.id: OrderFacts.of(row, row.body) for row in rows}
        patch, reboot, probe = (found.get(target.orders.get(step)) for step in ("patch", "reboot", "probe"))
        own = {"state": target.state, "step": target.step, "outcome": target.outcome or "", "reason": target.reason}
        facts = Facts(patch=patch, reboot=reboot, probe=probe, reboot_rule=rule, **own)
        this_one = in_rollout & (rollout_targets.c.position == target.position)
        connection.execute(update(rollout_targets).where(this_one).values(verdict=_judged(facts)))


def _judged(facts: Facts) -> Any:
    return msgspec.to_builtins(judge(facts))
