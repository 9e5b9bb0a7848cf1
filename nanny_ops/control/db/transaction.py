"""What a service may do within a transaction."""

from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Any, TypeVar, cast

from sqlalchemy import ColumnElement, Connection, Executable, Result, Select, Table, func, select, text

from nanny_ops.control.db.audit_actor import SYSTEM, Caller
from nanny_ops.control.db.topic import Topic

T = TypeVar("T")
K = TypeVar("K", bound=tuple[Any, ...])
#: A prebuilt statement with one row of parameters.
RowWrite = tuple[Executable, Mapping[str, Any]]
#: Rows of a stream that are fetched at once.
STREAMED_ROWS = 5000
_LOCK = text("SELECT pg_advisory_xact_lock(hashtextextended(:key, 0))")


@dataclass
class Tx:
    """One caller's work inside a transaction; services pass it to the store and never end it themselves."""

    connection: Connection
    #: The topics whose listeners are woken after the commit.
    topics: set[Topic] = field(default_factory=set)
    #: The actor, and the key that signs the head of the audit log.
    caller: Caller = SYSTEM
    seal: bytes = b""
    #: True if no decision depends on what is read, so that no rows are locked.
    only_reads: bool = False
    #: In a read, why the latest writes have failed; empty if they are stored.
    storage_fault: str = ""
    #: A cache shared by the callers of one commit; cleared when a write is rolled back.
    shared: dict[str, Any] = field(default_factory=dict)
    #: What :meth:`write` has put off.
    deferred: "list[Callable[[Tx], None]]" = field(default_factory=list)
    #: Rows that :meth:`together` buffers, by statement, and what runs after them, by name.
    _held: "dict[int, tuple[Executable, list[Mapping[str, Any]]]] | None" = None
    _last: dict[str, Callable[[], None]] = field(default_factory=dict)
    _found: dict[Any, Any] = field(default_factory=dict)

    def execute(self, statement: Executable, *rows: Mapping[str, Any]) -> None:
        """Run a prebuilt statement that writes each of these rows and returns nothing."""
        if self._held is not None:
            self._held.setdefault(id(statement), (statement, []))[1].extend(rows)
        elif rows:
            self.connection.execute(statement, rows if len(rows) > 1 else rows[0])

    def write(self, run: "Callable[[Tx], None]") -> None:
        """Write what a read entails, such as its audit entry: at once, or after a transaction that only reads."""
        if self.only_reads:
            self.deferred.append(run)
        else:
            run(self)

    def finish(self, name: str, run: Callable[[], None]) -> None:
        """Run a step of which only the last call matters: immediately, or once at the end of :meth:`together`."""
        if self._held is None:
            run()
        else:
            self._last[name] = run

    def found(self, key: tuple[Any, ...], find: Callable[[], T]) -> T:
        """Return the value for a key; it is cached in read-only transactions and within :meth:`together`."""
        if not self._caches:
            return find()
        if key not in self._found:
            self._found[key] = find()
        return cast("T", self._found[key])

    def found_all(self, noun: str, keys: Collection[K], find: Callable[[list[K]], Mapping[K, T]]) -> dict[K, T]:
        """Do the same for many keys of a noun, with one call of ``find`` for those that are not cached.

        Keys without a value are omitted.
        """
        known = self._found if self._caches else {}
        if missing := [key for key in keys if (noun, *key) not in known]:
            read = find(missing)
            known.update({(noun, *key): read.get(key) for key in missing})
        return {key: value for key in keys if (value := known[noun, *key]) is not None}

    def cached(self, key: tuple[Any, ...]) -> Any:
        """Return the value that :meth:`found` has for a key; None if it would have to be read."""
        return self._found.get(key)

    def read_ahead(self, found: Mapping[tuple[Any, ...], Any]) -> None:
        """Prefill the cache of :meth:`found`: one query for many keys costs as much as one for a single key."""
        if self._caches:
            self._found.update(found)

    @property
    def _caches(self) -> bool:
        return self.only_reads or self._held is not None

    @contextmanager
    def together(self) -> Iterator[None]:
        """Write the rows of many orders with one statement for each table, after the last of them.

        Reads inside the block do not see these rows.
        """
        self._held = {}
        try:
            yield
            for statement, rows in self._held.values():
                self.connection.execute(statement, rows)
        finally:
            last, self._held, self._last = self._last, None, {}
            if not self.only_reads:
                self._found.clear()
        for run in last.values():
            run()

    def lock(self, key: str) -> None:
        """Make other transactions that lock this key wait until the commit; SQLite has one writer anyway."""
        if self.connection.dialect.name == "postgresql":
            self.connection.execute(_LOCK, {"key": key})

    def stream(self, query: "Select[Any]") -> Result[Any]:
        """Return the rows of a query without holding them all in memory."""
        if self.only_reads and self.connection.dialect.name == "postgresql":
            self.connection.exec_driver_sql("BEGIN")  # a cursor needs a transaction, which reads do without
        return self.connection.execute(query, execution_options={"yield_per": STREAMED_ROWS})

    def held(self, query: "Select[Any]", *, pass_over: bool = False, of: Table | None = None) -> "Select[Any]":
        """Lock a query's rows until the commit: other processes wait for them, or skip them.

        ``of`` locks the rows of one table of a join. Only PostgreSQL needs this; SQLite has one writer.
        """
        if self.only_reads or self.connection.dialect.name == "sqlite":
            return query  # not a copy, whose key in the cache of compiled statements would be computed again
        return query.with_for_update(skip_locked=pass_over, of=of)


def has_prefix(column: ColumnElement[str], kind: str, typed: str) -> ColumnElement[bool]:
    """Return whether an id such as ``patch-74d1...`` begins as typed, in any case, with or without its kind."""
    return column.istartswith(typed, autoescape=True) | column.istartswith(f"{kind}-{typed}", autoescape=True)


def total_of(tx: Tx, table: Table, chosen: ColumnElement[bool], found: int, limit: int, offset: int) -> int:
    """Return how many rows match a condition; they are counted only if the page itself does not show the total."""
    if found < limit and (found or not offset):
        return offset + found
    return tx.connection.execute(select(func.count()).select_from(table).where(chosen)).scalar_one()
