"""Orders of every kind: place, get, cancel, and store the result. What differs by kind is in its ``OrderKind``."""

import uuid
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any

from nanny_ops.control.accounts import request_key
from nanny_ops.control.accounts.principal import HostAgent, Person
from nanny_ops.control.accounts.request_key import RequestKey
from nanny_ops.control.agents import capability
from nanny_ops.control.agents import duplicate as duplicate_service
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.events.store import event_store
from nanny_ops.control.orders import leases, lifecycle, order_kind, parent
from nanny_ops.control.orders.order_kind import Draft
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.errors import Conflict, NotFound, ValidationFailed
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.operation import GOOD, MOVES, AnyKind, Outcome, Status
from nanny_ops.protocol.text.clock import parse_stamp

MAX_EXPIRY = timedelta(days=30)
#: Attempts of a step that are looked up at once.
ATTEMPTS = 8


def place(tx: Tx, person: Person, kind: AnyKind, request: Any, key: str, now: datetime) -> tuple[StoredOrder, bool]:
    """Place an order and send it to its agent; return it, and whether it is new.

    For a day the same ``key`` with the same request returns the same order. Raises NotFound, Forbidden, Conflict,
    ValidationFailed, NoScriptForTarget.
    """
    agent = get_agent(tx, person, request.agent_id)
    idempotency = request_key.read(person, key, request)
    if (earlier := find_repeated(tx, kind, idempotency, now)) is not None:
        return earlier, False
    order = draft(tx, person, kind, agent, request, now)
    return lifecycle.create(tx, replace(order, request_key=idempotency.name, request_digest=idempotency.digest)), True


def place_step(tx: Tx, child: StoredOrder, place: str, now: datetime) -> StoredOrder:
    """Place an order that changes a target for its parent, or take over the one that was recovered for this step.

    Its ID follows from parent, ``place``, kind and attempt. A parent that repeats the step after the database has gone
    back in time thus sends an order that the agent knows, and gets its result instead of a second run.
    """
    name, first = f"{child.parent_id}/{place}/{child.kind}", 0
    while True:  # ends, since there are only so many attempts
        ids = [f"{child.kind}-{uuid.uuid5(uuid.NAMESPACE_URL, f'{name}/{n}')}" for n in range(first, first + ATTEMPTS)]
        known = order_store.get_many(tx, ids)
        for found in (known[key] for key in ids if key in known):
            if not found.parent_id and (found.agent_id, found.target) == (child.agent_id, child.target):
                adopted = lifecycle.change(tx, found, parent_id=child.parent_id, created_by=child.created_by)
                parent.wake_parent(tx, adopted, now)
                return adopted
        if free := [key for key in ids if key not in known]:
            return lifecycle.create(tx, replace(child, id=free[0]))
        first += ATTEMPTS


def draft(tx: Tx, person: Person, kind: AnyKind, agent: Agent, request: Any, now: datetime) -> StoredOrder:
    """Return the order for a request with its warnings, not yet stored. Raises as :func:`place` does."""
    return vetted(tx, draft_step(tx, person, kind, agent, request, now), now)


def vetted(tx: Tx, order: StoredOrder, now: datetime) -> StoredOrder:
    """Return a draft with its warnings. Raises Conflict if the admin does not allow it now."""
    handler = order_kind.find(order.kind)
    handler.require_allowed(tx, order, now)
    return handler.with_warnings(tx, order, now)


def draft_step(tx: Tx, person: Person, kind: AnyKind, agent: Agent, request: Any, now: datetime) -> StoredOrder:
    """Do the same for a parent order, whose plan has the warnings."""
    if agent.status == "revoked":
        raise Conflict("This agent was revoked, and accepts no tasks.")
    if refusal := duplicate_service.refusal(tx, agent.team_id, agent.id, now):
        raise Conflict(refusal)
    capability.require(agent, kind)
    handler = order_kind.find(kind)
    draft = handler.draft(tx, person, agent, request, now)
    if emergency := plain(getattr(request, "emergency", "")).strip():
        draft.spec["emergency"] = emergency
    expires_at = parse_expiry(getattr(request, "expires_at", ""), now, handler.lifetime)
    return build(kind, agent, draft, person.id, expires_at, now)


def build(
    kind: AnyKind, agent: Agent, draft: Draft, created_by: str, expires_at: datetime, now: datetime
) -> StoredOrder:
    """Return a new order that its agent must start before ``expires_at``; not yet stored."""
    return StoredOrder(
        id=f"{order_kind.find(kind).id_prefix or kind}-{uuid.uuid4()}",
        team_id=agent.team_id,
        agent_id=agent.id,
        kind=kind,
        status="pending",
        target=draft.target,
        request=draft.spec,
        vmid=draft.vmid,
        script_id=draft.script_id,
        created_by=created_by,
        created_at=now,
        updated_at=now,
        expires_at=expires_at,
    )


def get_agent(tx: Tx, person: Person, agent_id: str) -> Agent:
    """Return the agent that an order is for. Raises NotFound, and Forbidden for a person who may not order there."""
    agent = agent_store.get(tx, agent_id, person.teams)
    if agent is None:
        raise NotFound(f"There is no agent '{agent_id}'.")
    person.require(agent.team_id, "operator", "patch")
    return agent


def parse_expiry(expires_at: str, now: datetime, default: timedelta, field: str = "expires_at") -> datetime:
    """Return when an order expires that its agent has not started. Raises ValidationFailed."""
    if not expires_at:
        return now + default
    try:
        found = parse_stamp(expires_at)
    except ValidationFailed as error:
        raise ValidationFailed(f"{field}: {error.message}", field=field) from None
    if not now < found <= now + MAX_EXPIRY:
        raise ValidationFailed(f"{field} must be in the future, at most 30 days from now.", field=field)
    return found


def get(tx: Tx, person: Person, order_id: str, kind: AnyKind | None = None) -> StoredOrder:
    """Return an order of one of the person's teams, of any kind or of one. Raises NotFound."""
    found = order_store.get(tx, order_id, kind, person.teams)
    if found is None:
        raise NotFound(f"There is no {_noun(kind)} '{order_id[:64]}'.")
    return found


def cancel(
    tx: Tx, person: Person, order_id: str, now: datetime, kind: AnyKind | None = None
) -> tuple[StoredOrder, bool]:
    """Cancel an order; return it, and whether this ended it. Idempotent.

    Raises NotFound, Forbidden, and Conflict for an order that has ended otherwise or can no longer be cancelled.
    """
    order = get(tx, person, order_id, kind)
    handler = order_kind.find(order.kind)
    handler.authorize(person, order.team_id)
    stopped = handler.stop(tx, order, now) or lifecycle.cancel(tx, order, f"Cancelled by {person.email}.", now)
    return stopped, stopped.status != order.status


def get_own(tx: Tx, agent: HostAgent, order_id: str, kind: AnyKind | None = None) -> StoredOrder:
    """Return an agent's own order. Raises NotFound, and Forbidden for another agent's."""
    found = lifecycle.owned(tx, agent, order_id)
    if kind is not None and found.kind != kind:
        raise NotFound(f"There is no {_noun(kind)} '{order_id[:64]}'.")
    return found


def end(
    tx: Tx, agent: HostAgent, order_id: str, result: Any, now: datetime, kind: AnyKind | None = None
) -> tuple[StoredOrder, bool]:
    """End an order with the result that its agent reports; return it, and whether the result is new.

    The first result is kept; a late one still ends an expired or cancelled order. Raises NotFound, Forbidden,
    ValidationFailed, and Fenced if another claim holds the lease.
    """
    order = get_own(tx, agent, order_id, kind)
    handler = order_kind.find(order.kind)
    if not isinstance(result, handler.result):
        raise NotFound(f"There is no task '{order_id[:64]}' that takes such a result.")
    leases.check(order, result.lease, result.claim)
    outcome = result.outcome if result.outcome in set(Outcome) else Outcome.AGENT_ERROR.value
    kept = handler.read_result(result, succeeded=outcome in GOOD)
    to = Status.COMPLETED if outcome in GOOD else Status.FAILED
    if order.result is not None or to not in MOVES[Status(order.status)]:
        return order, False
    if order.script_id is not None and order.started_at is not None:
        event_store.emit_rest_of_outputs(tx, order, now)
    ended = lifecycle.move(tx, order, to, now, outcome=outcome, reason=plain(result.reason), result=kept)
    leases.release(tx, ended, now)
    handler.on_result(tx, ended, result, now)
    return ended, True


def _noun(kind: AnyKind | None) -> str:
    return order_kind.find(kind).noun if kind else "task"


def find_repeated(tx: Tx, kind: AnyKind, idempotency: RequestKey, now: datetime) -> StoredOrder | None:
    """Return the order that the same request with the same key made before. Raises Conflict for another request."""
    earlier = order_store.by_request_key(tx, idempotency.name, request_key.since(now)) if idempotency.name else None
    if earlier is not None:
        idempotency.require_same(earlier.request_digest if earlier.kind == kind else None)
    return earlier
