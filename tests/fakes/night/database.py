"""The control plane's database for simulated nights: one connection to SQLite in memory, without threads."""

import asyncio
import sqlite3
from collections.abc import Callable
from functools import cache
from typing import Any, TypeVar

from nanny_ops.control.app import prepare
from nanny_ops.control.db.database import Database, Tx

T = TypeVar("T")


class MemoryDatabase(Database):
    """Each read and write is a transaction of its own, in the caller's task."""

    def open(self) -> None:
        """Make the tables, and keep a copy of them."""
        prepare(self)
        self._connection = self.engine.connect().execution_options(compiled_cache={})  # all statements fit
        self._memory: Any = self._connection.connection.driver_connection
        self._template = sqlite3.connect(":memory:")
        self._memory.backup(self._template)
        self.write_now = self._write  # type: ignore[method-assign]

    def reset(self) -> None:
        """Forget all that was stored since the tables were made."""
        self._template.backup(self._memory)

    def read_now(self, run: Callable[[Tx], T]) -> T:
        with self._connection.begin():
            tx = Tx(self._connection, seal=self.seal, only_reads=True)
            outcome = run(tx)
        for write in tx.deferred:
            self._write(write)
        return outcome

    async def read(self, run: Callable[[Tx], T]) -> T:
        return self.read_now(run)

    async def write(self, run: Callable[[Tx], T], *, durable: bool = True) -> T:
        del durable
        await asyncio.sleep(0)  # a control plane may be killed between two of its steps
        return self._write(run)

    write_background = write

    def _write(self, run: Callable[[Tx], T]) -> T:
        with self._connection.begin():
            tx = Tx(self._connection, seal=self.seal)
            outcome = run(tx)
        if tx.topics:
            self.on_commit(tx.topics)
        return outcome


@cache
def _shared() -> MemoryDatabase:
    database = MemoryDatabase("sqlite:///file:night?vfs=memdb&uri=true&cached_statements=2000", seal=b"night" * 8)
    database.open()
    return database


def empty() -> MemoryDatabase:
    """Return the database of this process, emptied; it is kept, since compiling its statements costs seconds."""
    database = _shared()
    database.reset()
    return database
