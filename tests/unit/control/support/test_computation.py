"""Long computations run one at a time beside the event loop, and no caller keeps the others waiting."""

import asyncio
import threading
from functools import partial

import pytest

from nanny_ops.control.support.computation import MAX_WAITING, compute
from nanny_ops.errors import BadRequest, RateLimited


async def test_callers_take_turns_and_cannot_queue_without_end() -> None:
    go, done = threading.Event(), list[str]()

    def work(name: str) -> None:
        assert go.wait(60)
        done.append(name)

    names = ["busy"] * MAX_WAITING + ["other"]
    tasks = [asyncio.create_task(compute(name, partial(work, name))) for name in names]
    await asyncio.sleep(0)
    with pytest.raises(RateLimited, match="still being computed"):
        await compute("busy", go.set)
    go.set()
    await asyncio.gather(*tasks)
    assert done.index("other") == 1
    assert await compute("busy", threading.get_ident) != threading.get_ident()


async def test_an_error_reaches_the_caller_and_frees_the_place() -> None:
    def fail() -> None:
        raise BadRequest

    for _ in range(MAX_WAITING + 1):
        with pytest.raises(BadRequest):
            await compute("one", fail)
