"""Reads of a whole fleet, done once for all consoles that react to the same change."""

import asyncio
from collections.abc import Callable
from typing import Any, TypeVar

from nanny_ops.control.console.live import read_changes
from nanny_ops.control.console.page import Visit
from nanny_ops.control.db.database import Tx

T = TypeVar("T")
#: Maximum age of a result in seconds, since readings of usage do not count as a change.
CACHE_SECONDS = 2.0
_reads: dict[object, tuple[tuple[int, ...], asyncio.Task[Any]]] = {}


async def read(visit: Visit, name: str, load: Callable[[Tx], T]) -> T:
    """Return what ``load`` reads, which may depend on the person's teams only; callers must not change it."""
    loop = asyncio.get_running_loop()
    key = (loop, id(visit.control), name, frozenset(visit.person.teams))
    position, _ = await read_changes(visit.control)
    if key not in _reads:
        loop.call_later(CACHE_SECONDS, _reads.pop, key)
    if key not in _reads or _reads[key][0] != position:
        _reads[key] = position, loop.create_task(visit.control.database.read(load))
    found: T = await asyncio.shield(_reads[key][1])
    return found
