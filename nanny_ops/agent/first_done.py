"""Wait for the first of several tasks."""

import asyncio
from collections.abc import Awaitable, Sequence
from typing import Any


async def first_of(*waits: Awaitable[object]) -> None:
    """Wait for the first task to end, cancel the others, and propagate its exception."""
    tasks = [asyncio.ensure_future(wait) for wait in waits]
    try:
        done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    finally:
        await cancel(tasks)
    for task in done:
        task.result()


async def cancel(tasks: Sequence[asyncio.Future[Any]]) -> None:
    """Cancel all, and wait until they have ended."""
    for task in tasks:
        task.cancel()
    if tasks:
        await asyncio.wait(tasks)
