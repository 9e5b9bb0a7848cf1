"""Leases: one claim for each order, and one order at a time on each target.

An agent generates a claim, stores it and asks to start. The first claim gets the lease: a fencing token for a time that
the agent renews. No other claim ever gets it, so that an order never starts twice. A holder whose lease has expired may
still report its result. The expiry is shown to users, and lets another claim learn that the outcome is unknown. The
target stays reserved until the longest run is over.
"""

from dataclasses import dataclass, replace
from datetime import datetime, timedelta

import structlog

from nanny_ops.control.accounts import audit
from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.agents import capability
from nanny_ops.control.agents import duplicate as duplicate_service
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.events.store import event_store
from nanny_ops.control.orders import capacity as order_capacity
from nanny_ops.control.orders import lifecycle, parent, relocation
from nanny_ops.control.orders.capacity import Bounds
from nanny_ops.control.orders.order_kind import WAITS, find
from nanny_ops.control.orders.store import lease_store, order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.errors import Fenced, Later, LeaseHeld, TargetBusy
from nanny_ops.protocol.operation import ENDED, EXCLUSIVE, MOVES, Ack, AckAnswer, Outcome, Renew, Status
from nanny_ops.protocol.text.clock import EPOCH, SECOND, stamp_optional

log = structlog.get_logger()
#: Seconds that a lease lasts; its holder renews it meanwhile.
LEASE = 120
#: Seconds until an order that waits for its target retries, and for which it keeps its position in the queue: longer
#: than the two minutes between the retries of an agent without leases.
RETRY_AFTER, QUEUE_HOLD = 15, 150
#: Maximum seconds until another claim retries.
CLAIM_RETRY = 60
#: The default limits.
DEFAULT_BOUNDS = Bounds()
#: How long after its longest run an order's end may still be reported before it counts as expired.
REPORT_GRACE = timedelta(hours=1)
#: Maximum expired leases per sweep; bounds the writer's time.
SWEEP = 200
#: Topic of the events for operators; agents cannot subscribe to it.
TOPIC, LAPSED, RENEWED, REMARK = "leases", "lease_lapsed", "lease_renewed", "remark"
OUTCOME_UNKNOWN = (
    "The agent that started the task stopped responding, and the agent that now has its identity has no record of the "
    "task. The task is not run again. A late result is still accepted."
)


@dataclass(frozen=True, kw_only=True)
class Reply:
    """An answer, or why the agent must wait. ``ended`` is the order if this has ended it.

    ``bound`` is target, node, storage, cluster, rest, parent, duplicate, moved, version, start or lease.
    """

    answer: AckAnswer | None = None
    wait: Later | None = None
    bound: str = ""
    ended: StoredOrder | None = None


def acknowledge(
    tx: Tx, agent: HostAgent, order_id: str, ack: Ack, now: datetime, bounds: Bounds = DEFAULT_BOUNDS, *, hold: str = ""
) -> Reply:
    """Record that an agent has received an order, or start it; idempotent. A request that must wait is recorded too.

    ``hold`` is the reason if no order that changes a target may begin for the next seconds.
    """
    order = lifecycle.owned(tx, agent, order_id)
    status = Status(order.status)
    if status in lease_store.NOT_STARTED and order.expires_at <= now:
        expired = lifecycle.expire(tx, order, now)
        return Reply(answer=_answer(expired), ended=expired)
    if status in ENDED:
        _release_unstarted(tx, order, ack, now)
        return Reply(answer=_answer(order))
    if ack.state == "delivered":
        if Status.DELIVERED in MOVES[status]:
            order = lifecycle.move(tx, order, Status.DELIVERED, now, delivered_at=now)
        return Reply(answer=_answer(order))
    if status is Status.RUNNING:
        return _retry_reply(tx, order, ack.claim, now)
    if hold and order.kind in EXCLUSIVE and order.spec.mode != "dry-run":
        lifecycle.change(tx, order, asked_at=EPOCH, reason=WAITS + hold)
        return Reply(wait=TargetBusy(hold, retry_after=relocation.RETRY_AFTER), bound="start")
    return _start(tx, order, ack, now, bounds)


def _start(tx: Tx, order: StoredOrder, ack: Ack, now: datetime, bounds: Bounds) -> Reply:
    kind = find(order.kind)
    if (left := relocation.leave(tx, order, now) or kind.divert(tx, order, now)) is not None:
        return Reply(answer=_answer(left), ended=left if left.status == Status.FAILED else None)
    if reply := _by_version(tx, order, ack, now):
        return reply
    order, reason = relocation.await_reading(tx, order, ack.guest_node, now)
    if reason:
        lifecycle.change(tx, order, asked_at=EPOCH, reason=WAITS + reason)
        return Reply(wait=TargetBusy(reason, retry_after=relocation.RETRY_AFTER), bound="moved")
    if order.status not in ENDED:
        order, reason = kind.on_start_request(tx, order, now)
    if order.status in ENDED:
        return Reply(answer=_answer(order), ended=order)
    if wait := _held_back(tx, order, reason, now) or _busy(tx, order, now) or _full(tx, order, bounds, now):
        return wait
    order, refused = kind.on_lease(tx, order, now, amends=ack.amends)
    if refused:
        return _refuse(tx, order, refused, now)
    return Reply(answer=kind.on_start_answer(tx, order, _begin(tx, order, ack.claim, now), now))


def _by_version(tx: Tx, order: StoredOrder, ack: Ack, now: datetime) -> Reply | None:
    """Return a reply that refuses an order or holds it back; its agent may have been replaced since the request."""
    agent = agent_store.find(tx, order.agent_id)
    if agent is None:
        return None
    if refusal := capability.refusal(agent, order.kind):
        return _refuse(tx, order, refusal, now)
    # An agent that sends no claim is no release of nanny-agent, and may never report a version.
    if ack.claim and (reason := capability.wait_reason(agent, order.kind)):
        lifecycle.change(tx, order, asked_at=EPOCH, reason=WAITS + reason)
        return Reply(wait=TargetBusy(reason, retry_after=RETRY_AFTER), bound="version")
    return None


def _refuse(tx: Tx, order: StoredOrder, reason: str, now: datetime) -> Reply:
    ended = lifecycle.move(tx, order, Status.FAILED, now, outcome=Outcome.REFUSED.value, reason=reason)
    return Reply(answer=_answer(ended), ended=ended)


def adopt(tx: Tx, order: StoredOrder, claim: str, started_at: datetime, now: datetime) -> AckAnswer:
    """Give the lease to an agent that has started an order on its own, as its signed schedule allows; idempotent."""
    if order.status in lease_store.NOT_STARTED:
        answer = _begin(tx, order, claim, now)
    else:
        is_holder = order.status == Status.RUNNING and order.claim == claim
        answer = _extend(tx, order, now) if is_holder else _answer(order)
    if order.started_at is None:
        order_store.change(tx, order.id, started_at=started_at)
    return answer


def renew(tx: Tx, agent: HostAgent, order_id: str, renewal: Renew, now: datetime) -> AckAnswer:
    """Extend the lease of a running order and store its remarks; return whether to continue. Raises Fenced."""
    order = lifecycle.owned(tx, agent, order_id)
    if order.status != Status.RUNNING or order.claim is None:
        return _answer(order)
    if renewal.lease != order.lease_token:
        raise Fenced
    order = find(order.kind).on_renewal(tx, order, renewal, now)
    if renewal.remark != order.reason:
        order = lifecycle.change(tx, order, reason=renewal.remark, updated_at=now)
        _log(tx, order, REMARK, {"remark": renewal.remark}, now)
    return _extend(tx, order, now)


def check(order: StoredOrder, lease: int, claim: str) -> None:
    """Raise Fenced if the order has a lease and the result is not from its holder."""
    if order.claim is not None and order.claim != claim and order.lease_token != lease:
        raise Fenced


def release(tx: Tx, order: StoredOrder, now: datetime) -> None:
    """Release an order's target and notify the agents whose orders wait for it."""
    if order.held_until is None:
        return
    order_store.change(tx, order.id, held_until=None)
    scope = lease_store.scope_of(tx, order.agent_id, order.vmid)
    first = lease_store.waiting(tx, scope, order.target, now, EPOCH)
    more = order_capacity.next_waiting(tx, order, now, _queue_cutoff(now))
    for waiting in {item.id: item for item in (*first, *more)}.values():
        lifecycle.announce(tx, waiting, "create", now)


def make_room(tx: Tx, order: StoredOrder, now: datetime) -> None:
    """Notify the parent and the waiting orders of an order that is only being watched now, or is idle."""
    parent.wake_parent(tx, order, now)
    for waiting in order_capacity.next_waiting(tx, order, now, _queue_cutoff(now)):
        lifecycle.announce(tx, waiting, "create", now)


def sweep(tx: Tx, now: datetime) -> list[StoredOrder]:
    """Expire overdue orders, and release the targets of those that leave nothing running."""
    expired = lifecycle.sweep(tx, now)
    for order in expired:
        if not find(order.kind).outlives_expiry:
            release(tx, order, now)
    return expired


def mark_expired(tx: Tx, now: datetime) -> list[StoredOrder]:
    """Mark a bounded number of expired leases, each once, so that users see them; return their orders."""
    found = lease_store.list_expired(tx, now, SWEEP)
    for order in found:
        lifecycle.change(tx, order, silent_at=order.lease_until)
        _emit(tx, order, LAPSED, now)
        log.warning("agent fell silent", operation=order.id, agent=order.agent_id, target=order.target)
    return found


def _begin(tx: Tx, order: StoredOrder, claim: str, now: datetime) -> AckAnswer:
    # From here on the expiry is the deadline for the result, since expiring a run would end it half way. Agents that
    # send no claim may not observe the order's time limit. An order whose result such an agent does not report gets
    # no extra time.
    unreported = not (claim or find(order.kind).reports_without_claim)
    longest = timedelta(seconds=find(order.kind).longest_seconds(order))
    over = now + longest + (timedelta(0) if unreported else REPORT_GRACE)
    until = over if claim or unreported else max(order.expires_at, over)
    moved = lifecycle.move(
        tx,
        order,
        Status.RUNNING,
        now,
        request=order.request,
        started_at=now,
        expires_at=until,
        held_until=over if order.kind in EXCLUSIVE else None,
        asked_at=None,
        reason="",
        claim=claim or None,
        lease_token=order.lease_token + bool(claim),
        lease_until=_lease_end(now) if claim else None,
    )
    return _answer(moved, leased=bool(claim))


def _held_back(tx: Tx, order: StoredOrder, of_kind: str, now: datetime) -> Reply | None:
    """Return a reply that an order must wait for a user, its kind or its parent.

    It is not queued meanwhile, so it takes no place from the orders that it waits for.
    """
    refusal = "" if lifecycle.is_own(order) else duplicate_service.refusal(tx, order.team_id, order.agent_id, now)
    reason = str(refusal) or of_kind or parent.wait_reason(tx, order, now) or _predecessor(tx, order, now)
    if not reason:
        return None
    lifecycle.change(tx, order, asked_at=EPOCH, reason=WAITS + reason)
    return Reply(wait=TargetBusy(reason, retry_after=RETRY_AFTER), bound="duplicate" if refusal else "parent")


def _predecessor(tx: Tx, order: StoredOrder, now: datetime) -> str:
    """Return why an order stays behind an earlier one of its author that is held back, as a reboot behind a patch."""
    if order.parent_id is not None or order.kind not in EXCLUSIVE:
        return ""
    first = lease_store.held_back_before(tx, order, now)
    return f"{first} comes first on {order.target}." if first else ""


def _busy(tx: Tx, order: StoredOrder, now: datetime) -> Reply | None:
    """Return a reply that an order must wait for its target, and queue it: the oldest goes first."""
    if order.kind not in EXCLUSIVE:
        return None
    scope, at = lease_store.scope_of(tx, order.agent_id, order.vmid), now
    lease_store.lock_target(tx, scope, order.target)
    first = lease_store.on_target(tx, scope, order.target, at)
    if first is None:
        row = lease_store.waiting(tx, scope, order.target, at, _queue_cutoff(now))
        first = next((item for item in row if _age(item) < _age(order)), None)
    if first is None:
        return None
    reason = f"{first.id} comes first on {order.target}."
    lifecycle.change(tx, order, asked_at=at, reason=WAITS + reason)
    return Reply(wait=TargetBusy(reason, retry_after=RETRY_AFTER), bound="target")


def _full(tx: Tx, order: StoredOrder, bounds: Bounds, now: datetime) -> Reply | None:
    """Return a reply to wait although the target is free: other orders run on its node, storage or cluster."""
    wait = order_capacity.wait(tx, order, bounds, now, _queue_cutoff(now))
    if wait is None:
        return None
    lifecycle.change(tx, order, asked_at=now, reason=WAITS + wait.reason)
    return Reply(wait=TargetBusy(wait.reason, retry_after=wait.retry_after), bound=wait.bound)


def _queue_cutoff(now: datetime) -> datetime:
    return now - timedelta(seconds=QUEUE_HOLD)


def _retry_reply(tx: Tx, order: StoredOrder, claim: str, now: datetime) -> Reply:
    if claim == (order.claim or ""):
        answer = _extend(tx, order, now) if claim else _answer(order)
        return Reply(answer=find(order.kind).on_start_answer(tx, order, answer, now))
    left = (order.lease_until or order.expires_at) - now
    if left > timedelta():
        return Reply(wait=LeaseHeld(retry_after=min(left // SECOND + 1, CLAIM_RETRY)), bound="lease")
    ended = lifecycle.move(
        tx, order, Status.EXPIRED, now, outcome=Outcome.UNKNOWN.value, reason=OUTCOME_UNKNOWN, silent_at=None
    )
    return Reply(answer=_answer(ended), ended=ended)


def _release_unstarted(tx: Tx, order: StoredOrder, ack: Ack, now: datetime) -> None:
    """Release the target if the holder missed its response and asks to start an order that has ended meanwhile."""
    if ack.state == "running" and ack.claim and ack.claim == order.claim:
        release(tx, order, now)


def _extend(tx: Tx, order: StoredOrder, now: datetime) -> AckAnswer:
    lifecycle.change(tx, order, lease_until=_lease_end(now), silent_at=None)
    if order.silent_at is not None:
        _emit(tx, order, RENEWED, now)
    return _answer(order, leased=True)


def _answer(order: StoredOrder, *, leased: bool = False) -> AckAnswer:
    status = Status(order.status)
    answer = AckAnswer(id=order.id, status=status, proceed=status not in ENDED, lease=0, lease_seconds=0)
    if not leased:
        return answer
    return find(order.kind).amend(order, replace(answer, lease=order.lease_token, lease_seconds=LEASE))


def _emit(tx: Tx, order: StoredOrder, kind: str, now: datetime) -> None:
    _log(tx, order, kind, {"since": stamp_optional(order.silent_at or order.lease_until)}, now)
    audit.note(tx, kind.replace("_", "."), order.id, now, order.team_id, agent=order.agent_id)


def _log(tx: Tx, order: StoredOrder, kind: str, more: dict[str, str | None], now: datetime) -> None:
    record = {"id": order.id, "agent_id": order.agent_id, "target": order.target, **more}
    event_store.log(
        tx,
        team_id=order.team_id,
        topic=TOPIC,
        subject=order.agent_id,
        kind=kind,
        payload={"action": "create", "record": record},
        at=now,
    )


def _lease_end(now: datetime) -> datetime:
    return now + timedelta(seconds=LEASE)


def _age(order: StoredOrder) -> tuple[datetime, str]:
    return order.created_at, order.id
