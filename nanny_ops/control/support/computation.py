"""Long computations for a request, away from the event loop, the database's readers and the threads for files.

Python runs one thread at a time, so a second worker would finish nothing sooner and would slow every other request.
"""

import asyncio
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import TypeVar

from nanny_ops.errors import RateLimited

T = TypeVar("T")
#: Computations of one caller that may run or wait; each holds its input in memory.
MAX_WAITING = 16
_WORKER = ThreadPoolExecutor(1, thread_name_prefix="computation")
_waiting: Counter[str] = Counter()
_turns: dict[str, asyncio.Lock] = {}


async def compute(caller: str, run: Callable[[], T]) -> T:
    """Run a function in the worker and return its result; callers, named by their id, take turns.

    Raises RateLimited if too many computations of this caller are waiting.
    """
    if _waiting[caller] >= MAX_WAITING:
        raise RateLimited(f"{MAX_WAITING} of your requests are still being computed; wait for them.", retry_after=5)
    _waiting[caller] += 1
    try:
        async with _turns.setdefault(caller, asyncio.Lock()):
            return await asyncio.get_running_loop().run_in_executor(_WORKER, run)
    finally:
        _waiting[caller] -= 1
        if not _waiting[caller]:
            del _waiting[caller], _turns[caller]
