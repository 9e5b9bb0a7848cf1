"""Leases: one claim for each order, and one order at a time on each target.

An agent generates a claim, stores it and asks to start. The first claim gets the lease: a fencing token for a time that
the agent renews. No other claim ever gets it, so that an order never starts twice. A holder whose lease has expired may
still report its result. The expiry is shown to users, and lets another claim learn that the outcome is unknown. The
target stays reserved until the longest run is over.
"""

from dataclasses import dataclass
from datetime import datetime, timedelta

import structlog

from nanny_ops.control.accounts import audit
from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.agents import duplicate
from nanny_ops.control.db.database import Tx
from nanny_ops.control.events.store import event_store as events
from nanny_ops.control.orders import capacity, relocation
from nanny_ops.control.orders import lifecycle as operations
from nanny_ops.control.orders import parent as parent_order
from nanny_ops.control.orders.capacity import Bounds
from nanny_ops.control.orders.order_kind import WAITS
from nanny_ops.control.orders.store import lease_store as store
from nanny_ops.control.orders.store import order_store as rows
from nanny_ops.control.orders.store.order_store import Operation
from nanny_ops.control.patching import hold
from nanny_ops.control.patching.options import excluded
from nanny_ops.errors import Fenced, Later, LeaseHeld, TargetBusy
from nanny_ops.protocol.clock import micros, stamp_micros
from nanny_ops.protocol.operation import ENDED, EXCLUSIVE, MOVES, Ack, AckAnswer, Outcome, Renew, Status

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
#: How long after its longest run an operation's end may still be reported before it counts as expired.
REPORT_GRACE = timedelta(hours=1)
#: Maximum expired leases per sweep; bounds the writer's time.
SWEEP = 200
#: Topic of the events for operators; agents cannot subscribe to it.
TOPIC, LAPSED, RENEWED, REMARK = "leases", "lease_lapsed", "lease_renewed", "remark"
OUTCOME_UNKNOWN = (
    "The agent that started it went silent, and another machine or a new start with its identity knows nothing of it; "
    "it is not run again. A late result is still accepted."
)


@dataclass(frozen=True, kw_only=True)
class Reply:
    """An answer, or why the agent must wait. ``ended`` is the operation if this has ended it.

    ``bound`` is target, node, storage, cluster, rest, parent, duplicate or lease.
    """

    answer: AckAnswer | None = None
    wait: Later | None = None
    bound: str = ""
    ended: Operation | None = None


def acknowledge(
    tx: Tx, agent: HostAgent, operation_id: str, ack: Ack, now: datetime, bounds: Bounds = DEFAULT_BOUNDS
) -> Reply:
    """Record that an agent has received an order, or start it; idempotent. A request that must wait is recorded too."""
    operation = operations.owned(tx, agent, operation_id)
    status = Status(operation.status)
    if status in store.NOT_STARTED and operation.expires_at <= micros(now):
        expired = operations.expire(tx, operation, now)
        return Reply(answer=_answer(expired), ended=expired)
    if status in ENDED:
        _release_unstarted(tx, operation, ack, now)
        return Reply(answer=_answer(operation))
    if ack.state == "delivered":
        if Status.DELIVERED in MOVES[status]:
            operation = operations.move(tx, operation, Status.DELIVERED, now, delivered_at=micros(now))
        return Reply(answer=_answer(operation))
    if status is Status.RUNNING:
        return _retry_reply(tx, operation, ack.claim, now)
    if operation.kind == "patch" and operation.vmid and (left := relocation.leave(tx, operation, now)) is not None:
        return Reply(answer=_answer(left), ended=left if left.status == Status.FAILED else None)
    if wait := _held_back(tx, operation, now) or _busy(tx, operation, now) or _full(tx, operation, bounds, now):
        return wait
    operation, refused = hold.begin(tx, operation, now, amends=ack.amends)
    if refused:
        ended = operations.move(tx, operation, Status.FAILED, now, outcome=Outcome.REFUSED.value, reason=refused)
        return Reply(answer=_answer(ended), ended=ended)
    return Reply(answer=_begin(tx, operation, ack.claim, now))


def adopt(tx: Tx, operation: Operation, claim: str, started_at: int, now: datetime) -> AckAnswer:
    """Give the lease to an agent that has started an order on its own, as its signed schedule allows; idempotent."""
    if operation.status in store.NOT_STARTED:
        answer = _begin(tx, operation, claim, now)
    else:
        is_holder = operation.status == Status.RUNNING and operation.claim == claim
        answer = _extend(tx, operation, now) if is_holder else _answer(operation)
    if operation.started_at is None:
        rows.change(tx, operation.id, started_at=started_at)
    return answer


def renew(tx: Tx, agent: HostAgent, operation_id: str, renewal: Renew, now: datetime) -> AckAnswer:
    """Extend the lease of a running operation and store its remarks; return whether to continue. Raises Fenced."""
    operation = operations.owned(tx, agent, operation_id)
    if operation.status != Status.RUNNING or operation.claim is None:
        return _answer(operation)
    if renewal.lease != operation.lease_token:
        raise Fenced
    if renewal.remark != operation.reason:
        operation = operations.change(tx, operation, reason=renewal.remark, updated_at=micros(now))
        _log(tx, operation, REMARK, {"remark": renewal.remark}, now)
    return _extend(tx, operation, now)


def check(operation: Operation, lease: int, claim: str) -> None:
    """Raise Fenced if the operation has a lease and the result is not from its holder."""
    if operation.claim is not None and operation.claim != claim and operation.lease_token != lease:
        raise Fenced


def release(tx: Tx, operation: Operation, now: datetime) -> None:
    """Release an operation's target and notify the agents whose orders wait for it."""
    if operation.held_until is None:
        return
    rows.change(tx, operation.id, held_until=None)
    scope = store.scope_of(tx, operation.agent_id, operation.vmid)
    first = store.waiting(tx, scope, operation.target, micros(now), 0)
    more = capacity.next_waiting(tx, operation, now, _queue_cutoff(now))
    for waiting in {item.id: item for item in (*first, *more)}.values():
        operations.announce(tx, waiting, "create", micros(now))


def sweep(tx: Tx, now: datetime) -> list[Operation]:
    """Expire overdue orders, and release the targets of expired reboots, which leave nothing running."""
    expired = operations.sweep(tx, now)
    for operation in expired:
        if operation.kind == "reboot":
            release(tx, operation, now)
    return expired


def mark_expired(tx: Tx, now: datetime) -> list[Operation]:
    """Mark a bounded number of expired leases, each once, so that users see them; return their operations."""
    found = store.list_expired(tx, micros(now), SWEEP)
    for operation in found:
        operations.change(tx, operation, silent_at=operation.lease_until)
        _emit(tx, operation, LAPSED, now)
        log.warning("agent fell silent", operation=operation.id, agent=operation.agent_id, target=operation.target)
    return found


def _begin(tx: Tx, operation: Operation, claim: str, now: datetime) -> AckAnswer:
    # From here on the expiry is the deadline for the result, since expiring a run would end it half way. Agents that
    # send no claim may not observe the order's time limit. A reboot by such an agent reports no result, so it gets no
    # extra time.
    is_reboot = operation.kind == "reboot" and not claim
    longest = timedelta(seconds=operation.request.get("timeout_seconds", 0))
    over = micros(now + longest + (timedelta(0) if is_reboot else REPORT_GRACE))
    until = over if claim or is_reboot else max(operation.expires_at, over)
    moved = operations.move(
        tx,
        operation,
        Status.RUNNING,
        now,
        request=operation.request,
        started_at=micros(now),
        expires_at=until,
        held_until=over if operation.kind in EXCLUSIVE else None,
        asked_at=None,
        reason="",
        claim=claim or None,
        lease_token=operation.lease_token + bool(claim),
        lease_until=_lease_end(now) if claim else None,
    )
    return _answer(moved, leased=bool(claim))


def _held_back(tx: Tx, operation: Operation, now: datetime) -> Reply | None:
    """Return a reply that an order must wait for its parent or for a user; it is not queued meanwhile."""
    refusal = "" if operations.is_own(operation) else duplicate.refusal(tx, operation.team_id, operation.agent_id, now)
    if not (reason := refusal or parent_order.wait_reason(tx, operation, now)):
        return None
    operations.change(tx, operation, asked_at=0, reason=WAITS + reason)
    return Reply(wait=TargetBusy(reason, retry_after=RETRY_AFTER), bound="duplicate" if refusal else "parent")


def _busy(tx: Tx, operation: Operation, now: datetime) -> Reply | None:
    """Return a reply that an order must wait for its target, and queue it: the oldest goes first."""
    if operation.kind not in EXCLUSIVE:
        return None
    scope, at = store.scope_of(tx, operation.agent_id, operation.vmid), micros(now)
    store.lock_target(tx, scope, operation.target)
    first = store.on_target(tx, scope, operation.target, at)
    if first is None:
        row = store.waiting(tx, scope, operation.target, at, _queue_cutoff(now))
        first = next((item for item in row if _age(item) < _age(operation)), None)
    if first is None:
        return None
    reason = f"{first.id} comes first on {operation.target}."
    operations.change(tx, operation, asked_at=at, reason=WAITS + reason)
    return Reply(wait=TargetBusy(reason, retry_after=RETRY_AFTER), bound="target")


def _full(tx: Tx, operation: Operation, bounds: Bounds, now: datetime) -> Reply | None:
    """Return a reply to wait although the target is free: other orders run on its node, storage or cluster."""
    wait = capacity.wait(tx, operation, bounds, now, _queue_cutoff(now))
    if wait is None:
        return None
    operations.change(tx, operation, asked_at=micros(now), reason=WAITS + wait.reason)
    return Reply(wait=TargetBusy(wait.reason, retry_after=wait.retry_after), bound=wait.bound)


def _queue_cutoff(now: datetime) -> int:
    return micros(now - timedelta(seconds=QUEUE_HOLD))


def _retry_reply(tx: Tx, operation: Operation, claim: str, now: datetime) -> Reply:
    if claim == (operation.claim or ""):
        return Reply(answer=_extend(tx, operation, now) if claim else _answer(operation))
    left = (operation.lease_until or operation.expires_at) - micros(now)
    if left > 0:
        return Reply(wait=LeaseHeld(retry_after=min(left // 1_000_000 + 1, CLAIM_RETRY)), bound="lease")
    ended = operations.move(
        tx, operation, Status.EXPIRED, now, outcome=Outcome.UNKNOWN.value, reason=OUTCOME_UNKNOWN, silent_at=None
    )
    return Reply(answer=_answer(ended), ended=ended)


def _release_unstarted(tx: Tx, operation: Operation, ack: Ack, now: datetime) -> None:
    """Release the target if the holder missed its response and asks to start an order that has ended meanwhile."""
    if ack.state == "running" and ack.claim and ack.claim == operation.claim:
        release(tx, operation, now)


def _extend(tx: Tx, operation: Operation, now: datetime) -> AckAnswer:
    operations.change(tx, operation, lease_until=_lease_end(now), silent_at=None)
    if operation.silent_at is not None:
        _emit(tx, operation, RENEWED, now)
    return _answer(operation, leased=True)


def _answer(operation: Operation, *, leased: bool = False) -> AckAnswer:
    status = Status(operation.status)
    lease = (operation.lease_token, LEASE) if leased else (0, 0)
    return AckAnswer(
        id=operation.id,
        status=status,
        proceed=status not in ENDED,
        lease=lease[0],
        lease_seconds=lease[1],
        exclude=excluded(operation.request) if leased and operation.kind == "patch" else None,
    )


def _emit(tx: Tx, operation: Operation, kind: str, now: datetime) -> None:
    _log(tx, operation, kind, {"since": stamp_micros(operation.silent_at or operation.lease_until)}, now)
    audit.note(tx, kind.replace("_", "."), operation.id, now, operation.team_id, agent=operation.agent_id)


def _log(tx: Tx, operation: Operation, kind: str, more: dict[str, str | None], now: datetime) -> None:
    record = {"id": operation.id, "agent_id": operation.agent_id, "target": operation.target, **more}
    events.log(
        tx,
        team_id=operation.team_id,
        topic=TOPIC,
        subject=operation.agent_id,
        kind=kind,
        payload={"action": "create", "record": record},
        at=micros(now),
    )


def _lease_end(now: datetime) -> int:
    return micros(now + timedelta(seconds=LEASE))


def _age(operation: Operation) -> tuple[int, str]:
    return operation.created_at, operation.id
