"""Emit a fleet event when an order ends."""

from datetime import datetime

from nanny_ops.control.services import change
from nanny_ops.control.store import agent as agents
from nanny_ops.control.store import proxmox as inventory
from nanny_ops.control.store.database import Tx
from nanny_ops.control.store.operation import Operation
from nanny_ops.protocol.clock import micros

#: Owner of scheduled checks: a thousand a day, shown as pending updates and not as events.
QUIET = frozenset({"survey"})


def emit(tx: Tx, operation: Operation, now: datetime) -> None:
    """Emit the event of an order's end; a late result with another outcome emits a second one."""
    if operation.created_by in QUIET or not operation.agent_id:
        return
    agent = tx.found(("agent", operation.agent_id), lambda: agents.find(tx, operation.agent_id))
    if agent is None:
        return
    scope, name = agent.cluster_pk or agent.id, agent.hostname.partition(".")[0]
    cluster = tx.found(("cluster", scope), lambda: inventory.cluster_names(tx, {scope}).get(scope, ""))
    where = change.Place(operation.team_id, scope, agent.cluster_pk, cluster)
    detail = {
        "agent_id": agent.id,
        "operation_id": operation.id,
        "target": operation.target,
        "mode": operation.request.get("mode", ""),
        "status": operation.status,
        "outcome": operation.outcome,
        "reason": operation.reason,
        "batch_id": operation.batch_id or "",
    }
    is_host = operation.target == "host"
    about = f"node/{name}" if is_host else operation.target.replace(":", "/")
    event = change.Change(f"{operation.kind}.ended", about, name=name if is_host else "", node=name, detail=detail)
    change.emit(tx, where, [event], micros(now))
