"""How long past orders took."""

from datetime import datetime, timedelta
from functools import cache
from typing import Any

from sqlalchemy import Select, bindparam, case, func, select

from nanny_ops.control.db.columns import as_number
from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import IS_APPLIED_PATCH, agents, operations
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.patch_records.interface import IS_UPGRADE
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.text.clock import TICK


def longest(
    tx: Tx, team_id: str, kind: str, mode: str, since: datetime, last: int, agent_id: str = ""
) -> dict[TargetId, timedelta]:
    """Return by scope and target, as in ``PatchStatus``, the duration of the longest of its last successful orders."""
    values = {"team": team_id, "since": since, "last": last, "agent": agent_id}
    found: dict[TargetId, timedelta] = {}
    for row in tx.connection.execute(_query(kind, mode, of_agent=bool(agent_id)), values):
        length = TICK * (min(row.took, int(row.own * 1000)) if row.own else row.took)
        found[TargetId(row.scope, row.target)] = max(length, found.get(TargetId(row.scope, row.target), length))
    return found


@cache
def _query(kind: str, mode: str, *, of_agent: bool) -> Select[Any]:
    """Build the statement once; that takes longer than to run it."""
    scope = func.coalesce(agents.c.cluster_pk, agents.c.id)
    target = case((operations.c.vmid.is_(None), "host:" + agents.c.id), else_=operations.c.target)
    chosen = (operations.c.team_id == bindparam("team")) & (operations.c.created_at >= bindparam("since"))
    # A run that had nothing to do does not predict the duration of others.
    chosen &= operations.c.outcome == Outcome.OK.value
    if of_agent:
        chosen &= operations.c.agent_id == bindparam("agent")
    if (kind, mode) == ("patch", "apply"):  # these have an index without the daily scans
        chosen &= IS_APPLIED_PATCH
    elif mode:
        chosen &= (operations.c.kind == kind) & (operations.c.request["mode"].as_string() == mode)
    else:
        chosen &= operations.c.kind == kind
    # The request is large, and slows the reading of each column behind it; so those are read only for the last tasks.
    age = func.row_number().over(partition_by=(scope, target), order_by=operations.c.created_at.desc())
    columns = select(operations.c.id, scope.label("scope"), target.label("target"), age.label("age"))
    past = columns.join_from(operations, agents).where(chosen).subquery()
    # A result may be delivered long after the end; the agent's own measure, in milliseconds, is then the shorter one.
    duration = (as_number(operations.c.finished_at) - as_number(operations.c.started_at)).label("took")
    own = operations.c.result["duration"].as_float().label("own")
    last = select(past.c.scope, past.c.target, duration, own).join_from(past, operations, operations.c.id == past.c.id)
    return last.where(past.c.age <= bindparam("last"), operations.c.finished_at >= operations.c.started_at, ~IS_UPGRADE)
