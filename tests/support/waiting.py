"""The one way in which tests wait for something by the real clock."""

import asyncio
import inspect
import time
from collections.abc import Callable
from typing import TypeVar

from tests.support.processes import TIME_LIMIT

T = TypeVar("T")
#: Seconds between two looks. The pause grows by a tenth, so a quick event costs no time and a slow one little CPU.
FIRST_PAUSE, GROWTH, LONGEST_PAUSE = 0.01, 1.1, 0.5


def until(
    look: Callable[[], T],
    what: str = "",
    *,
    seconds: float = TIME_LIMIT,
    pause: float = FIRST_PAUSE,
    log: Callable[[], object] = str,
) -> T:
    """Call ``look`` until it returns something true, and return that.

    A failure names the awaited event by ``what``, and adds what ``log`` returns then. Give a longer ``pause`` where
    each look is dear. The limit only stops a test that hangs, so raise it for work that takes minutes. A short limit
    measures the machine: lower it only where the event would come anyway later, for another reason than the tested one.
    """
    ends = time.monotonic() + seconds
    while not (seen := look()):
        assert time.monotonic() < ends, f"{_overdue(look, what, seconds)}\n{log()}"
        time.sleep(pause)
        if pause < LONGEST_PAUSE:
            pause *= GROWTH
    return seen


async def until_async(look: Callable[[], T], what: str = "", *, seconds: float = TIME_LIMIT) -> T:
    """Wait as ``until`` does, and let the event loop run meanwhile."""
    ends = time.monotonic() + seconds
    while not (seen := look()):
        assert time.monotonic() < ends, _overdue(look, what, seconds)
        await asyncio.sleep(FIRST_PAUSE)
    return seen


def _overdue(look: Callable[[], object], what: str, seconds: float) -> str:
    if not what and inspect.isfunction(look):
        what = inspect.getsource(look).strip()
    return f"not within {seconds:.0f} s: {what or look}"
