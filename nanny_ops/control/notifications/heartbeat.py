"""Heartbeats: calls of a monitor that alerts when they stop. Each call tells the present state, so none is queued.

A control plane that is unhealthy itself makes no call, and leaves it to the others. A failure is signalled only for
what the database shows, so that all control planes say the same.

The result of a run is no failure. A monitor alerts when its state changes, and one that was down for a guest that was
rolled back would say nothing when the control plane dies.
"""

import asyncio
from collections.abc import Awaitable, Callable, Collection
from dataclasses import dataclass
from datetime import datetime, timedelta
from functools import partial

import structlog

from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.events.store import event_store
from nanny_ops.control.notifications import monitor
from nanny_ops.control.notifications import store as notification_store
from nanny_ops.control.notifications.monitor import Signal
from nanny_ops.control.notifications.store import Target
from nanny_ops.control.notifications.target import endpoint_of
from nanny_ops.control.schedules import span as schedule_span
from nanny_ops.control.schedules.store import schedule_store
from nanny_ops.errors import NannyError
from nanny_ops.protocol.notification import HEARTBEAT
from nanny_ops.protocol.text.clock import EPOCH

log = structlog.get_logger()
#: Seconds between two looks for calls that are due. The first sweep of the schedules after a start takes less.
TICK = 30
#: The pause after a call that the monitor has not counted.
RETRY = timedelta(minutes=1)
#: How long a trouble must last to be a failure: silence of all agents, and an unsent message.
AGENTS_SILENT = timedelta(minutes=30)
UNDELIVERED = timedelta(hours=1)
WITHHELD = "The monitor was not called."


@dataclass(frozen=True)
class Failing:
    """A heartbeat that does not keep its monitor up, and why."""

    id: str
    name: str
    reason: str


async def call_due(
    database: Database, clock: Callable[[], datetime], own_problem: Callable[[], Awaitable[str]]
) -> None:
    """Make the calls that are due, unless ``own_problem`` says why this control plane is unhealthy."""
    due = await database.read(lambda tx: _due(tx, clock()))
    if not due:
        return
    if problem := await own_problem():
        log.warning("heartbeat withheld", reason=problem)
        await database.write(lambda tx: _note_withheld(tx, due, problem, clock()))
        return
    claimed = await database.write(lambda tx: _claim(tx, due, clock()))
    await asyncio.gather(*(call(database, target, clock) for target in claimed))


async def call(database: Database, target: Target, clock: Callable[[], datetime]) -> str:
    """Tell a monitor the present state, and store the result; return why the monitor is not up by it, if so."""
    signal = await database.read(lambda tx: _signal(tx, target, clock()))
    try:
        endpoint = await database.read(lambda tx: endpoint_of(tx, target))
        await monitor.call(endpoint.url, signal)
    except NannyError as error:
        log.warning("heartbeat not delivered", target=target.name, reason=error.message)
        await database.write(partial(_record, called=target, last_error=error.message, not_before=clock() + RETRY))
        return error.message
    problem = "" if signal.is_up else f"The heartbeat reported a failure. {signal.text}"
    await database.write(partial(_record, called=target, last_error=problem, last_sent_at=clock()))
    return problem


def failing(tx: Tx, teams: Collection[str], now: datetime) -> list[Failing]:
    """Return the enabled heartbeats whose last call has failed or signalled a failure, or that have stopped."""
    found = []
    for target in notification_store.of_teams(tx, teams):
        if target.type != HEARTBEAT or not target.enabled:
            continue
        if target.last_error:
            found.append(Failing(target.id, target.name, target.last_error))
        elif EPOCH < target.not_before < now - monitor.INTERVAL:
            reason = "The heartbeat stopped. For the cause, see /health or the control plane's log."
            found.append(Failing(target.id, target.name, reason))
    return found


def _due(tx: Tx, now: datetime) -> list[str]:
    # A call that is planned for later than any can be was planned before the clock was set back.
    return notification_store.due_heartbeats(tx, now, now + monitor.INTERVAL + schedule_store.SKEW)


def _claim(tx: Tx, target_ids: list[str], now: datetime) -> list[Target]:
    """Plan the next call of those heartbeats that no other control plane has taken, and return them."""
    locked = [target for key in target_ids if (target := notification_store.get(tx, key))]
    still_due = _due(tx, now)
    return [
        notification_store.change(tx, target, not_before=now + monitor.INTERVAL, last_seq=event_store.last_seq(tx))
        for target in locked
        if target.id in still_due
    ]


def _note_withheld(tx: Tx, target_ids: list[str], problem: str, now: datetime) -> None:
    """Store why calls are missing, once it is clear that no other control plane makes them."""
    for key in target_ids:
        target = notification_store.get(tx, key)
        if target is not None and target.not_before < now - RETRY:
            notification_store.change(tx, target, last_error=f"{WITHHELD} {problem}")


def _record(tx: Tx, called: Target, **values: object) -> None:
    """Store the result of a call, unless the heartbeat was removed or got another URL meanwhile."""
    target = notification_store.get(tx, called.id)
    if target is not None and target.sealed == called.sealed:
        notification_store.change(tx, target, **values)


def _signal(tx: Tx, target: Target, now: datetime) -> Signal:
    for find_trouble in (_overdue_run, _silent_agents, _undelivered_messages):
        if trouble := find_trouble(tx, target.team_id, now):
            return Signal(is_up=False, text=trouble)
    return Signal(is_up=True, text="nanny-ops is working.")


def _overdue_run(tx: Tx, team_id: str, now: datetime) -> str:
    for schedule in schedule_store.filter_by(tx, team_id=team_id):
        if schedule_span.is_overdue(schedule, now):
            return f"The run of the schedule {schedule.name} is overdue. The control plane's log has the cause."
    return ""


def _silent_agents(tx: Tx, team_id: str, now: datetime) -> str:
    """Return a sentence if no agent reports. A dead node is otherwise reported only by another one of its cluster."""
    last_seen = agent_store.last_seen_of_team(tx, team_id)
    if last_seen is None or last_seen >= now - AGENTS_SILENT:
        return ""
    return "No agent is responding, so nothing can be patched. Run nanny-agent status on a node."


def _undelivered_messages(tx: Tx, team_id: str, now: datetime) -> str:
    for target in notification_store.of_teams(tx, [team_id]):
        if target.enabled and target.last_error and notification_store.has_unsent(tx, target, now - UNDELIVERED):
            return f"The notification {target.name} cannot deliver its messages. See nanny-ops notification list."
    return ""
