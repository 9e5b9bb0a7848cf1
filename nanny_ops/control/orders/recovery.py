"""Take back from agents the orders that the database has lost, by a restore from a backup or a rollback.

An order that is unknown here is recorded in its agent's name: who placed it is lost. Its result follows by the usual
route. The agent's word only adds history; nothing is sent to any agent because of it.
"""

import re
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any, get_args

import msgspec

from nanny_ops.control.accounts import audit
from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.store import inventory_store, proxmox_store
from nanny_ops.control.orders import leases, lifecycle, order_kind, order_service
from nanny_ops.control.orders.order_kind import Draft
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.errors import Forbidden, NotFound, ValidationFailed
from nanny_ops.protocol.agents.recovery import KnownOrders, RecoveredOrder
from nanny_ops.protocol.operation import MOVES, AckAnswer, Kind, Status
from nanny_ops.protocol.order import MAX_TIMEOUT
from nanny_ops.protocol.text.clock import EPOCH, parse_stamp

#: The turns of an investigation are kept only here, so its agent has nothing to give back.
KINDS = frozenset(get_args(Kind)) - {"investigation"}
_ID = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,63}")
_TARGET = re.compile(r"host|agent|(?:lxc|qemu):([1-9][0-9]{0,8})")


def find_lost(tx: Tx, agent: HostAgent, known: KnownOrders, keep_days: int, now: datetime) -> list[str]:
    """Return the agent's orders without a result here, except those that retention has deleted.

    Raises ValidationFailed.
    """
    changed = {key: _instant("orders", at, now) for key, at in known.orders.items() if _ID.fullmatch(key)}
    for key in order_store.settled(tx, changed):  # nearly all; each agent asks after each lost stream
        del changed[key]
    found = order_store.get_many(tx, changed)
    # An order ends here before its agent notes that.
    since = now - timedelta(days=keep_days) + timedelta(hours=1) if keep_days else EPOCH
    return [key for key, at in changed.items() if (_awaits_result(found[key], agent) if key in found else at > since)]


def recover(tx: Tx, agent: HostAgent, order_id: str, ran: RecoveredOrder, now: datetime) -> AckAnswer:
    """Record that an agent has begun an order, so that its result is accepted; idempotent.

    Raises ValidationFailed, NotFound, and Forbidden for another agent's order.
    """
    started_at = _instant("started_at", ran.started_at, now)
    finished_at = max(started_at, _instant("finished_at", ran.finished_at, now)) if ran.finished_at else None
    if order_store.find(tx, order_id) is None:
        created = lifecycle.create(tx, _rebuild(tx, agent, order_id, ran.record, started_at, now))
        audit.note(tx, "order.recover", order_id, now, created.team_id, kind=created.kind, started_at=ran.started_at)
    order = lifecycle.owned(tx, agent, order_id)
    answer = leases.adopt(tx, order, ran.claim, started_at, now)
    if answer.proceed and finished_at and order.claim in (None, ran.claim):
        order_store.change(tx, order_id, finished_at=finished_at)
    return answer


def _awaits_result(order: StoredOrder, agent: HostAgent) -> bool:
    return order.agent_id == agent.id and order.result is None and bool(MOVES[Status(order.status)])


def _rebuild(
    tx: Tx, caller: HostAgent, order_id: str, record: dict[str, Any], started_at: datetime, now: datetime
) -> StoredOrder:
    if (agent := agent_store.find(tx, caller.id)) is None:
        raise NotFound(f"There is no agent '{caller.id}'.")
    kind = str(record.get("kind"))
    if (
        kind not in KINDS
        or not _ID.fullmatch(order_id)
        or (record.get("id"), record.get("agent_id")) != (order_id, agent.id)
    ):
        raise ValidationFailed("record: it is no task of this agent with this ID.", field="record")
    built = order_service.build(order_kind.find(kind).name, agent, _draft(kind, record), agent.id, now, now)
    _require_own_guest(tx, agent, built.vmid)
    return replace(built, id=order_id, created_at=started_at)


def _require_own_guest(tx: Tx, agent: Agent, vmid: int | None) -> None:
    """Raise Forbidden for a guest of another node: nothing shows that the order existed, and its result would count."""
    guest = proxmox_store.known_guest(tx, agent.cluster_pk, vmid) if agent.cluster_pk and vmid else None
    if guest is None:
        return
    on_node = [last.agent_id for last in inventory_store.reporters_on(tx, guest.scope, guest.node, except_agent="")]
    is_elsewhere = bool(on_node) or inventory_store.reporter(tx, agent.id) is not None
    if is_elsewhere and agent.id not in on_node:
        raise Forbidden(f"Guest {vmid} is on {guest.node}, which is not the node of this agent.")


def _draft(kind: str, record: dict[str, Any]) -> Draft:
    try:
        storable = b"\\u0000" not in msgspec.json.encode(record)
        spec = order_kind.find(kind).read_record(record)
    except (msgspec.ValidationError, UnicodeError) as error:
        raise ValidationFailed(f"record: {error}", field="record") from None
    target = _TARGET.fullmatch(str(record.get("target", "agent")))
    script_id, timeout = str(record.get("script_id") or ""), spec.get("timeout_seconds")
    if not storable or target is None or len(script_id) > 128 or timeout not in range(1, MAX_TIMEOUT + 1):
        raise ValidationFailed("record: its target, script, time limit or a text in it is invalid.", field="record")
    return Draft(target=target[0], vmid=int(target[1]) if target[1] else None, spec=spec, script_id=script_id or None)


def _instant(field: str, text: str, now: datetime) -> datetime:
    try:
        return min(parse_stamp(text), now)
    except ValidationFailed as error:
        raise ValidationFailed(f"{field}: {error.message}", field=field) from None
