"""Reads that arrive together share a transaction, and never each other's errors."""

import asyncio
from collections.abc import Sequence

import pytest

from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.db.grouped_read import GROUP, GroupedRead

pytestmark = [pytest.mark.anyio, pytest.mark.parametrize("database", ["sqlite"], indirect=True)]


async def test_callers_share_reads_of_bounded_size(database: Database) -> None:
    sizes: list[int] = []

    def negate(_tx: Tx, keys: Sequence[int]) -> list[int]:
        sizes.append(len(keys))
        return [-key for key in keys]

    read, keys = GroupedRead(database, negate), range(GROUP + 5)
    assert await asyncio.gather(*map(read.get, keys)) == [-key for key in keys]
    assert await read.get(1) == -1
    assert sizes == [GROUP, 5, 1]


async def test_a_bad_key_or_a_cancelled_caller_fails_alone(database: Database) -> None:
    read: GroupedRead[int, int] = GroupedRead(database, lambda _tx, keys: [6 // key for key in keys])
    cancelled, bad, good = (asyncio.create_task(read.get(key)) for key in (1, 0, 2))
    await asyncio.sleep(0)
    cancelled.cancel()
    assert await good == 3
    with pytest.raises(ZeroDivisionError):
        await bad
