"""Place orders by the agents' current policies and the guests' current status, not by reports from minutes ago."""

import asyncio
from collections.abc import Awaitable, Callable, Collection
from datetime import datetime
from functools import partial
from typing import TypeVar

from nanny_ops.control.agents import query as query_service
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import fresh_reading
from nanny_ops.control.http.services import Services
from nanny_ops.errors import Conflict, ValidationFailed

T = TypeVar("T")
#: Seconds to wait for an agent's answer, and between two polls for it.
TIMEOUT, POLL_INTERVAL = 5.0, 0.1


class _Outdated(Exception):
    """A step has refused something because of reports that may be outdated; raising it undoes what the step wrote."""

    def __init__(self, policies: dict[str, datetime], readers: list[str]) -> None:
        super().__init__()
        #: The agents to ask for their policy, each with the time of its last one, and those to ask for a reading.
        self.policies = policies
        self.readers = readers


async def place(control: Services, step: Callable[[Tx], T]) -> T:
    """Run a step that places orders and return its result.

    If a reported policy forbids one, its agent is asked for the current policy and the step is run again.
    Likewise Proxmox VE is read again before a guest is left out for its status, or gets a single patch task.
    Agents that lack a privilege are asked to check their privileges again, without waiting for them.
    """

    def finish(tx: Tx, ordered: Collection[str]) -> None:
        _request_rights_check(control, tx, ordered)

    return await _run(control, control.database.write, step, finish)


async def plan(control: Services, step: Callable[[Tx], T]) -> T:
    """Do the same for a read-only step, which blocks no writes."""
    return await _run(control, control.database.read, step, lambda _tx, _ordered: None)


async def _run(
    control: Services,
    run: Callable[[Callable[[Tx], T]], Awaitable[T]],
    step: Callable[[Tx], T],
    finish: Callable[[Tx, Collection[str]], None],
) -> T:
    def attempt(tx: Tx, *, final: bool) -> T:
        with query_service.recording() as noted:
            try:
                found = step(tx)
            except (Conflict, ValidationFailed):  # the latter if no target is left
                if not final:
                    _require_current(control, tx, noted)
                raise
        if not final:
            _require_current(control, tx, noted)
        finish(tx, noted.ordered)
        return found

    try:
        return await run(partial(attempt, final=False))
    except _Outdated as error:
        readings = fresh_reading.ask_and_wait(control.database, control.clock, error.readers, TIMEOUT)
        await asyncio.gather(_await_policies(control, error.policies), readings)
    return await run(partial(attempt, final=True))


def _require_current(control: Services, tx: Tx, noted: query_service.Recorded) -> None:
    """Raise _Outdated if a step has refused something of which an agent may know better."""
    readers: list[str] = []
    for team_id, scopes in noted.doubted.items():
        askable = fresh_reading.askable(tx, team_id, sorted(scopes), control.clock())
        readers += [agent_id for agent_id in askable if control.streams.is_connected(agent_id)]
    if noted.forbidden or readers:
        raise _Outdated(noted.forbidden, readers) from None


def _request_rights_check(control: Services, tx: Tx, ordered: Collection[str]) -> None:
    """Ask each agent at most once a minute: a reading of Proxmox VE costs more than an order."""
    now = control.clock()
    due = {agent_id for agent_id in ordered if not control.rights_requests.of(agent_id, now.timestamp())}
    for agent_id in due:
        control.rights_requests.add(agent_id, now.timestamp(), now.timestamp())
    if due:
        query_service.request_rights_check(tx, due, now)


async def _await_policies(control: Services, reported_at: dict[str, datetime]) -> None:
    """Ask agents for their policies and wait until all have answered or the timeout expires."""
    if not reported_at:
        return
    await control.database.write(lambda tx: query_service.ask(tx, reported_at, "policy", control.clock()))
    left, until = set(reported_at), asyncio.get_running_loop().time() + TIMEOUT
    while left and asyncio.get_running_loop().time() < until:
        await asyncio.sleep(POLL_INTERVAL)
        left = await control.database.read(lambda tx: query_service.unanswered(tx, reported_at))
