"""The first to end ends the wait; the others are let go."""

import asyncio

import pytest

from nanny_ops.agent.first_done import cancel, first_of


def test_the_first_ends_it_and_the_others_are_cancelled() -> None:
    async def go() -> None:
        slow = asyncio.ensure_future(asyncio.sleep(60))
        await asyncio.wait_for(first_of(asyncio.sleep(0), slow), 60)
        assert slow.cancelled()
        await cancel([])

    asyncio.run(go())


def test_what_the_first_raises_is_raised() -> None:
    async def broken() -> None:
        raise ValueError("broken")

    with pytest.raises(ValueError, match="broken"):
        asyncio.run(first_of(broken(), asyncio.sleep(60)))
