"""Sign the schedule of an agent, and record its report of orders that it started by itself."""

import hashlib
import uuid
from collections.abc import Iterator, Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from itertools import islice, takewhile

import msgspec

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.agents import capability
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import left_alone
from nanny_ops.control.gate import exclusion as guest_exclusion
from nanny_ops.control.holds.store import hold_store
from nanny_ops.control.orders import leases, lifecycle
from nanny_ops.control.orders.order_kind import record_of
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.lease_store import NOT_STARTED
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.pause import store as pause_store
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.schedules import offline_order, work
from nanny_ops.control.schedules import run as schedule_run
from nanny_ops.control.schedules import span as schedule_span
from nanny_ops.control.schedules.store import offline_schedule_store, schedule_run_store, schedule_store
from nanny_ops.control.schedules.store.offline_schedule_store import OfflineOrder
from nanny_ops.control.schedules.store.schedule_store import Schedule
from nanny_ops.control.scripts import scripts, signature
from nanny_ops.control.scripts.signing import Signer
from nanny_ops.control.windows import definition, occurrence
from nanny_ops.control.windows import store as window_store
from nanny_ops.errors import NotFound
from nanny_ops.protocol.agents.offline_schedule import (
    OfflineOccurrence,
    OfflineSchedule,
    OfflineScript,
    OfflineStart,
    SignedSchedule,
    schedule_message,
)
from nanny_ops.protocol.operation import OPEN, AckAnswer
from nanny_ops.protocol.text.clock import micros, parse_stamp, stamp

#: An agent holds the next occurrences of each schedule within some time, and a limited number of orders.
OCCURRENCES, HORIZON, MAX_ORDERS = 7, timedelta(days=35), 1000
#: Seconds after which the schedule is signed again, for guests that have changed.
REISSUE = 1800


def version(tx: Tx, agent: HostAgent, now: datetime) -> str:
    """Return a text that changes with the team's offline schedules and what limits them, and from time to time."""
    state: list[object] = [
        (item.id, item.revision, micros(item.checked_at), item.next_at and micros(item.next_at))
        for item in _schedules(tx, agent, now)
    ]
    if state:
        offset = int.from_bytes(hashlib.sha256(agent.id.encode()).digest()[:4])  # not all agents at once
        state += [(now.timestamp() + offset) // REISSUE]
        state += [_takes_offline_orders(tx, agent)]
        state += sorted(hold.id for hold in hold_store.active(tx, agent.team_id, now))
        state += [window.revision for window in window_store.with_guests(tx, agent.team_id)]
        state += sorted(left_alone.excluded(tx, [agent.team_id], now))
    return hashlib.sha256(repr(state).encode()).hexdigest()


def issue(tx: Tx, agent: HostAgent, signer: Signer, now: datetime) -> SignedSchedule:
    """Return the signed schedule of an agent, and remember its orders."""
    definition.lock(tx, agent.team_id)
    found = [item for schedule in _schedules(tx, agent, now) for item in _orders(tx, agent, schedule, now)]
    held = sorted(found, key=lambda item: item.occurrence)[:MAX_ORDERS]
    offline_schedule_store.put(tx, held)
    document = msgspec.json.encode(_to_schedule(tx, agent, held, signer.key_id)).decode()
    signed = signer.sign(schedule_message(agent.id, document))
    return SignedSchedule(version=version(tx, agent, now), document=document, key_id=signer.key_id, signature=signed)


def adopt(tx: Tx, agent: HostAgent, order_id: str, start: OfflineStart, now: datetime) -> AckAnswer:
    """Record an order that an agent has started from its schedule; idempotent. Raises NotFound, ValidationFailed."""
    definition.lock(tx, agent.team_id)
    held = next(iter(offline_schedule_store.filter_by(tx, id=order_id, agent_id=agent.id)), None)
    if held is None:
        raise NotFound(f"No task {order_id[:64]!r} was signed for this agent.")
    started_at = min(now, max(held.occurrence, parse_stamp(start.started_at)))
    if (schedule := schedule_store.get(tx, held.schedule_id)) is not None:
        schedule = schedule_run.advance_if_due(tx, schedule, now)
    if order_store.find(tx, order_id) is None:
        lifecycle.create(tx, replace(StoredOrder(**held.draft), team_id=agent.team_id, created_at=started_at))
    order = lifecycle.owned(tx, agent, order_id)
    if order.started_at is None and schedule is not None and schedule.team_id == agent.team_id:
        detail = {"order_id": order.id, "agent_id": agent.id, "target": order.target}
        schedule_run.SCHEDULES.emit(tx, schedule, "ran_offline", now, **detail)
        if (run := schedule_run_store.of_occurrence(tx, schedule.id, held.occurrence)) and run.state in {
            "missed",
            "skipped",
        }:
            schedule_run_store.change(
                tx, run, state="offline", reason="Agents that could not reach the control plane opened it."
            )
    return leases.adopt(tx, order, start.claim, started_at, now)


def _schedules(tx: Tx, agent: HostAgent, now: datetime) -> Iterator[Schedule]:
    for schedule in schedule_store.filter_by(tx, team_id=agent.team_id, offline=True):
        if schedule.definition.policy.mode == "apply" and pause_store.of_team(tx, agent.team_id, now):
            continue
        progress = rollout_store.open_of_schedule(tx, schedule.id)
        if progress is None or progress.state not in work.STOPPED:
            yield schedule


def _takes_offline_orders(tx: Tx, agent: HostAgent) -> bool:
    """Return whether an agent is known to be current; no lease checks that before such an order begins."""
    known = agent_store.find(tx, agent.id)
    return known is not None and bool(known.version) and capability.is_current(known)


def _orders(tx: Tx, agent: HostAgent, schedule: Schedule, now: datetime) -> Iterator[OfflineOrder]:
    """Yield the agent's open orders of the current run, and new ones for the next occurrences."""
    if not _takes_offline_orders(tx, agent):
        return
    schedule = schedule_run.advance_if_due(tx, schedule, now)
    drafts = offline_order.drafts(tx, schedule, now, agent.id)
    if (run := schedule_run_store.get_open(tx, schedule.id)) is not None and run.occurrence is not None:
        for held in offline_schedule_store.filter_by(
            tx, agent_id=agent.id, schedule_id=schedule.id, occurrence=run.occurrence
        ):
            order = order_store.find(tx, held.id)
            if order is not None and order.status in NOT_STARTED:  # its guest may have got the tag since
                order = guest_exclusion.withdraw(tx, order, now) or order
            if order is not None and order.status in OPEN:
                yield held
    spans = islice(schedule_span.planned(schedule, occurrence.load(tx, schedule.window_id), now), OCCURRENCES)
    for span in takewhile(lambda span: span.start < now + HORIZON, spans):
        start, end = span.start, span.end
        for place, order, needs in drafts:
            if start + needs < end:
                key = f"patch-{uuid.uuid5(uuid.NAMESPACE_OID, f'{schedule.id} {micros(start)} {agent.id} {place}')}"
                draft = vars(replace(order, id=key, expires_at=end - needs))
                yield OfflineOrder(key, agent.team_id, agent.id, schedule.id, start, place, draft)


def _to_schedule(tx: Tx, agent: HostAgent, held: Sequence[OfflineOrder], key_id: str) -> OfflineSchedule:
    occurrences: dict[tuple[str, datetime], OfflineOccurrence] = {}
    needed = set()
    for item in held:
        record = record_of(StoredOrder(**item.draft))
        empty = OfflineOccurrence(schedule_id=item.schedule_id, start=stamp(item.occurrence), orders=[])
        occurrences.setdefault((item.schedule_id, item.occurrence), empty).orders.append(record)
        needed |= {record["script_id"], *(hook["script_id"] for hook in record.get("hooks", ()))}
    # A version that only the agent's package has needs neither content nor signatures from here.
    stored = [key for key in sorted(needed) if scripts.is_stored(tx, key, agent.teams)]
    kept = {key: _to_script(tx, agent, key, key_id) for key in stored}
    return OfflineSchedule(occurrences=[*occurrences.values()], scripts=kept)


def _to_script(tx: Tx, agent: HostAgent, script_id: str, key_id: str) -> OfflineScript:
    try:
        signatures = signature.of_script(tx, script_id, agent.teams, key_id).signatures
    except NotFound:  # the agent refuses the order and says why
        signatures = []
    return OfflineScript(content=scripts.named(tx, script_id, agent.teams).content, signatures=signatures)
