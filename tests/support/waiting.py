"""The one way in which tests wait for something by the real clock."""

import asyncio
import inspect
import time
from collections.abc import Callable
from typing import TypeVar

from tests.support.processes import TIME_LIMIT

T = TypeVar("T")
#: Seconds between two looks. The pause begins short and doubles, so a quick event costs no time and a slow one no CPU.
FIRST_PAUSE, LONGEST_PAUSE = 0.01, 0.5


def until(look: Callable[[], T], what: str = "", *, seconds: float = TIME_LIMIT) -> T:
    """Call ``look`` until it returns something true, and return that.

    ``what`` names the awaited event in the failure. The limit only stops a test that hangs: raise it for work that takes
    minutes, and never lower it, since a short limit measures the machine.
    """
    ends, pause = time.monotonic() + seconds, FIRST_PAUSE
    while not (seen := look()):
        assert time.monotonic() < ends, _overdue(look, what, seconds)
        time.sleep(pause)
        pause = min(2 * pause, LONGEST_PAUSE)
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
