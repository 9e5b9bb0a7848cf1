"""Place orders by the agents' current policies, not by those reported minutes ago."""

import asyncio
from collections.abc import Awaitable, Callable, Collection
from datetime import datetime
from functools import partial
from typing import TypeVar

from nanny_ops.control.agents import query as query_service
from nanny_ops.control.db.database import Tx
from nanny_ops.control.http.services import Services
from nanny_ops.errors import Conflict

T = TypeVar("T")
#: Seconds to wait for an agent's answer, and between two polls for it.
TIMEOUT, POLL_INTERVAL = 5.0, 0.1


class _PolicyRefusal(Exception):
    def __init__(self, reported_at: dict[str, datetime]) -> None:
        super().__init__()
        self.reported_at = reported_at


async def place(control: Services, step: Callable[[Tx], T]) -> T:
    """Run a step that places orders and return its result.

    If a reported policy forbids one, its agent is asked for the current policy and the step is run again.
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
            except Conflict:
                if noted.forbidden and not final:
                    raise _PolicyRefusal(noted.forbidden) from None
                raise
        if noted.forbidden and not final:
            raise _PolicyRefusal(noted.forbidden)
        finish(tx, noted.ordered)
        return found

    try:
        return await run(partial(attempt, final=False))
    except _PolicyRefusal as error:
        await _await_policies(control, error.reported_at)
    return await run(partial(attempt, final=True))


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
    await control.database.write(lambda tx: query_service.ask(tx, reported_at, "policy", control.clock()))
    left, until = set(reported_at), asyncio.get_running_loop().time() + TIMEOUT
    while left and asyncio.get_running_loop().time() < until:
        await asyncio.sleep(POLL_INTERVAL)
        left = await control.database.read(lambda tx: query_service.unanswered(tx, reported_at))
