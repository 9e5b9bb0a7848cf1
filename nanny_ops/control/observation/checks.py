"""Order the regression checks that no other dry run has made in time. They run no script, and only read.

Each agent makes one at a time, so a patch that comes meanwhile waits for one check at most.
"""

from dataclasses import dataclass, replace
from datetime import datetime, timedelta

import msgspec

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.agents import capability
from nanny_ops.control.agents.agent_service import is_silent
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.failures import searches
from nanny_ops.control.fleet import selection
from nanny_ops.control.fleet.selection import Candidate
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.observation import period as observation_period
from nanny_ops.control.observation import regressions
from nanny_ops.control.observation.period import RETRY_AFTER, Period
from nanny_ops.control.observation.store import observation_store
from nanny_ops.control.orders import lifecycle, order_service
from nanny_ops.control.orders.store import open_order_store
from nanny_ops.control.orders.store.order_store import UNLISTED
from nanny_ops.errors import NannyError
from nanny_ops.protocol.logic import target_key
from nanny_ops.protocol.patch import PatchRequest
from nanny_ops.protocol.text.clock import stamp

#: Seconds between two searches for due checks; so a node makes at most 240 in an hour.
REGRESSION_CHECK_INTERVAL = 15
#: How long a check waits for its agent, and the seconds that it may run.
EXPIRY, TIMEOUT_SECONDS = timedelta(minutes=15), 300
#: How long a check waits while any target of its team is changed; a server that restarts makes its clients fail.
PATIENCE = timedelta(hours=2)


@dataclass(frozen=True)
class Due:
    """A target whose check is due; ``agent`` is None if it cannot be reached now."""

    place: TargetId
    period: Period
    agent: Agent | None


def find_due_regression_checks(tx: Tx, now: datetime) -> list[Due]:
    """Return the targets whose turn it is."""
    waiting = []
    for team_id, key, stored in observation_store.periods(tx):
        found = msgspec.convert(stored, Period)
        if found.due_at <= now:
            waiting.append((team_id, key, found))
    if not waiting:
        return []
    waiting.sort(key=lambda entry: entry[2].due_at)
    orders = open_order_store.open_orders(tx)
    changing = {order.team_id for order in orders if order.mode != "dry-run"}
    checking = {order.agent_id for order in orders if order.created_by == UNLISTED}
    occupied = {(order.agent_id, order.target) for order in orders}
    teams = {team_id for team_id, _, _ in waiting}
    machines = {one.place: one for team_id in teams for one in selection.all_candidates(tx, team_id)}
    searched = {key for team_id in teams for key in searches.running(tx, team_id)}
    due = []
    for team_id, key, found in waiting:
        if key in searched:  # the check would see a state that the search has made on purpose
            continue
        machine = machines.get(key)
        if machine is None or (agent := _agent_of(machine, now)) is None:
            due.append(Due(key, found, None))
            continue
        is_busy = team_id in changing or (agent.id, machine.target) in occupied
        if agent.id not in checking and not (is_busy and now < found.due_at + PATIENCE):
            checking.add(agent.id)
            due.append(Due(key, found, agent))
    return due


def place_regression_check(tx: Tx, due: Due, now: datetime) -> None:
    """Order a check, or put it off. One that is refused is recorded with the reason, and not tried before the next."""
    tx.lock(f"check {' '.join(due.place)}")
    status = patch_status_store.find(tx, *due.place)
    if observation_period.of(status) != due.period:  # another control plane or a result was faster
        return
    if observation_period.current(status, now) is None:
        observation_period.put(tx, due.place, None)
        regressions.end_observation(tx, due.place)
    elif due.agent is None:
        observation_period.put(tx, due.place, replace(due.period, due_at=now + RETRY_AFTER))
    else:
        observation_period.put(tx, due.place, due.period.after_check(now))
        try:
            _order(tx, due.agent, due.place.key, now)
        except NannyError as error:
            regressions.record_unread(tx, due.place, error.message)


def _agent_of(machine: Candidate, now: datetime) -> Agent | None:
    guest, agent = machine.guest, machine.agent
    if guest is not None and (guest.status != "running" or guest.gone_at or guest.unknown_since):
        return None
    return None if agent is None or is_silent(agent, now) else agent


def _order(tx: Tx, agent: Agent, target: str, now: datetime) -> None:
    capability.require_current(agent, "make regression checks")
    person = Person(UNLISTED, UNLISTED, UNLISTED, is_admin=False, roles={agent.team_id: "operator"})
    request = PatchRequest(
        agent_id=agent.id,
        mode="dry-run",
        vmid=target_key.parse(target).in_request,
        timeout_seconds=TIMEOUT_SECONDS,
        expires_at=stamp(now + EXPIRY),
    )
    order = order_service.draft_step(tx, person, "patch", agent, request, now)
    lifecycle.create(tx, replace(order, request_key=UNLISTED))
