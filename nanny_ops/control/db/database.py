"""Access to the database: reads run concurrently; writes are serialized and share commits.

SQLite is the embedded default (WAL, one writing thread); PostgreSQL is selected by URL. A write is a plain function of
a :class:`Tx`. All writes that are queued when the writer becomes free share one commit, and each caller returns after
the commit that contains its write. Readings and housekeeping are background work, which all other writes overtake.
"""

import asyncio
import os
import secrets
import threading
import time
from collections.abc import Callable, Collection, Hashable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass, field
from datetime import datetime
from pathlib import Path
from typing import Any, TypeVar

import structlog
from sqlalchemy import Column, ColumnElement, Connection, Engine, Executable, func, literal, select
from sqlalchemy.exc import DataError, DBAPIError, IntegrityError, InterfaceError, OperationalError, StatementError
from sqlalchemy.exc import TimeoutError as PoolTimeout

from nanny_ops.control.db import storage_fault
from nanny_ops.control.db.audit_actor import CALLER, SYSTEM, Caller
from nanny_ops.control.db.columns import as_number
from nanny_ops.control.db.engine import begin, make_engine
from nanny_ops.control.db.topic import EVERY_TOPIC, Topic
from nanny_ops.control.db.transaction import RowWrite as RowWrite
from nanny_ops.control.db.transaction import Tx as Tx
from nanny_ops.control.db.write_queue import WriteQueue
from nanny_ops.errors import BadRequest, DatabaseUnreachable, NotFound, Unavailable
from nanny_ops.protocol.text.clock import micros

T = TypeVar("T")
log = structlog.get_logger()
#: Seconds between two commits of appended rows on PostgreSQL, where a commit costs as much as ten rows.
LINGER = 0.05
#: The PostgreSQL channel for the topics of commits; a notification has its sender and a topic.
CHANNEL = "nanny_ops_events"
_SEED = secrets.randbits(31)
#: Seconds until a listener sees that the database was closed, and until one that lost its connection makes a new one.
LISTEN_ROUND, LISTEN_RETRY = 1.0, 2.0
#: Seconds that the start waits for the first attempt to listen.
LISTEN_TIMEOUT = 30.0
READERS = 4
#: Old rows that one transaction drops: the writer serves others in between.
DELETE_BATCH = 5000
#: PostgreSQL rejects NUL in text and numbers beyond a column's width; no row can match such a value.
UNSTORABLE = "A value in the request is one that the database cannot hold."
#: PostgreSQL's codes for a transaction that it rolled back in a conflict (deadlock, serialization), and the number of
#: attempts.
CONFLICT_CODES, TRIES = frozenset({"40P01", "40001"}), 3
#: Seconds for which a fault of the storage counts, unless rows are stored meanwhile.
FAULT_SECONDS = 60.0
CLOSED = "The control plane is shutting down."
#: Savepoints for single writes of a commit; plain SQL, since an object for each costs more than the statement.
_SAVEPOINT, _RELEASE, _ROLLBACK = "SAVEPOINT work", "RELEASE SAVEPOINT work", "ROLLBACK TO SAVEPOINT work"


def sender_id() -> str:
    """Return the number by which this process recognizes and ignores its own notifications; a fork has another."""
    return str(_SEED ^ os.getpid())


@dataclass
class _Work:
    run: Callable[[Tx], Any] | None
    loop: asyncio.AbstractEventLoop
    future: asyncio.Future[Any]
    rows: Sequence[RowWrite] = ()
    caller: Caller = SYSTEM
    seal: bytes = b""
    durable: bool = False
    background: bool = False
    outcome: Any = None
    error: BaseException | None = None


@dataclass
class Database:
    """The store's connections.

    ``on_commit`` is called, in another thread, with the topics of each commit that has any, also of another
    process on the same PostgreSQL.
    """

    url: str
    on_commit: Callable[[Collection[Topic]], None] = lambda _topics: None
    #: Signs the head of the audit log.
    seal: bytes = field(default=b"", repr=False)
    _queue: WriteQueue[_Work] = field(default_factory=WriteQueue)
    #: Since when each read waits that has no thread yet.
    _queued_reads: dict[object, float] = field(default_factory=dict)
    _started: bool = False
    _closed: bool = False
    #: The last fault of the storage, and its monotonic time.
    _fault: tuple[str, float] = ("", 0.0)
    #: Set for good, with the remedy, once SQLite has met a damaged page; other pages may still work.
    damage: str = ""

    def __post_init__(self) -> None:
        """Open nothing yet; engines connect on first use."""
        self.sqlite = self.url.startswith("sqlite")
        self._queue = WriteQueue(0.0 if self.sqlite else LINGER)
        self._engine = make_engine(self.url, pool_size=1 if self.sqlite else READERS)
        self._reading = make_engine(self.url, pool_size=READERS, query_only=True, may_idle=True)
        self._aside = make_engine(self.url, pool_size=2, may_idle=True)
        self._readers = ThreadPoolExecutor(READERS, thread_name_prefix="store-read")
        self._writer = threading.Thread(target=self._write_forever, name="store-write", daemon=True)
        self._listen_attempted = threading.Event()

    @property
    def engine(self) -> Engine:
        """Return the writing engine, for migrations before :meth:`start`."""
        return self._engine

    @property
    def fault(self) -> str:
        """Return why the storage has refused the last change, else an empty string."""
        fault, at = self._fault
        return fault if time.monotonic() - at < FAULT_SECONDS else ""

    @property
    def backlog(self) -> int:
        """Return the number of background writes that wait."""
        return self._queue.backlog

    @property
    def backlog_wait(self) -> float:
        """Return the seconds for which the oldest of them has waited."""
        return self._queue.backlog_wait

    @property
    def wait(self) -> float:
        """Return the seconds for which the oldest read or write has waited for its turn, background work aside."""
        now = time.monotonic()
        return max(self._queue.wait, now - min(self._queued_reads.copy().values(), default=now))

    def start(self) -> None:
        """Begin to accept writes and, on PostgreSQL, to listen for commits of other processes."""
        self._writer.start()
        self._started = True
        if not self.sqlite:
            threading.Thread(target=self._listen_forever, name="store-listen", daemon=True).start()
            self._listen_attempted.wait(LISTEN_TIMEOUT)

    def close(self) -> None:
        """Finish what is queued and close every connection."""
        self._queue.close()
        if self._writer.is_alive():
            self._writer.join(timeout=30)
        self._closed = True
        late = [work for group in iter(self._queue.take, []) for work in group]
        for work in late:
            work.error = Unavailable(CLOSED)
        _answer(late)
        self._readers.shutdown(wait=True)
        self._engine.dispose()
        self._reading.dispose()
        self._aside.dispose()

    async def read(self, run: Callable[[Tx], T]) -> T:
        """Run a function that reads, then its deferred writes. Raises Unavailable if either fails.

        On SQLite it sees one snapshot; on PostgreSQL each statement sees what was committed before it.
        """
        loop = asyncio.get_running_loop()
        if not self._started:  # nobody would take a write from the queue
            return await loop.run_in_executor(self._readers, self.read_now, run)
        ticket = object()

        def in_turn() -> tuple[T, list[Callable[[Tx], None]]]:
            self._queued_reads.pop(ticket, None)
            return self._read(run)

        self._queued_reads[ticket] = time.monotonic()
        try:
            outcome, deferred = await loop.run_in_executor(self._readers, in_turn)
        finally:
            self._queued_reads.pop(ticket, None)
        for write in deferred:
            await self.write(write)
        return outcome

    def read_now(self, run: Callable[[Tx], T]) -> T:
        """Do the same in the caller's thread."""
        outcome, deferred = self._read(run)
        for write in deferred:
            self.write_now(write)
        return outcome

    def _read(self, run: Callable[[Tx], T]) -> tuple[T, list[Callable[[Tx], None]]]:
        try:
            with self._reading.connect() as connection, connection.begin():
                tx = Tx(connection, seal=self.seal, only_reads=True, storage_fault=self.fault)
                return run(tx), tx.deferred
        except (OperationalError, InterfaceError) as error:
            log.error("database cannot be read", reason=str(error.orig))
            raise DatabaseUnreachable from error
        except (StatementError, UnicodeError, OverflowError) as error:
            if damage := storage_fault.damage(error):
                self.damage = damage
                raise DatabaseUnreachable(damage) from error
            if not _is_unstorable(error):
                raise
            raise BadRequest(UNSTORABLE) from error

    async def write(self, run: Callable[[Tx], T], *, durable: bool = True) -> T:
        """Run a function in the writer and return after its commit; a power cut may undo what is not ``durable``."""
        work = _Work(run, *_new_future(), caller=CALLER.get(), seal=self.seal, durable=durable)
        outcome: T = await self._put(work)
        return outcome

    async def write_background(self, run: Callable[[Tx], T], *, durable: bool = True) -> T:
        """Do the same after the writes that are not background work, in a commit of its own."""
        work = _Work(run, *_new_future(), caller=CALLER.get(), seal=self.seal, durable=durable, background=True)
        outcome: T = await self._put(work)
        return outcome

    async def append(self, statement: Executable, row: Mapping[str, Any]) -> None:
        """Execute a statement with one row, as background work; rows of one commit are sent as one executemany.

        For hot paths: about a tenth of the cost of :meth:`write`. The row must already be valid.
        """
        await self.append_all((statement, row))

    async def append_all(self, *rows: RowWrite) -> None:
        """Do the same with several statements, each with its row, and wait once."""
        await self._put(_Work(None, *_new_future(), rows=rows, background=True))

    def note(self, statement: Executable, key: Hashable, row: Mapping[str, Any]) -> None:
        """Execute a statement with one row within a second, also while background work waits; nobody is told the end.

        Of several rows with one statement and key, only the last is written. A row is lost if its commit fails.
        """
        loop, future = _new_future()
        future.cancel()
        self._queue.put_note((id(statement), key), _Work(None, loop, future, rows=[(statement, row)]))

    def write_now(self, run: Callable[[Tx], T]) -> T:
        """Run a function in a transaction of its own in the caller's thread: for commands, not for the server."""
        with self._engine.begin() as connection:
            return run(Tx(connection, caller=CALLER.get(), seal=self.seal))

    @contextmanager
    def aside(self) -> Iterator[Tx]:
        """Yield a transaction in the caller's thread that holds up neither the writer nor the readers.

        For large values on PostgreSQL; it must not log events. Raises Unavailable, and NotFound if a row that it refers
        to is gone.
        """
        try:
            with self._aside.begin() as connection:
                yield Tx(connection, seal=self.seal)
        except IntegrityError as error:
            raise NotFound("What this belongs to has been deleted.") from error
        except PoolTimeout as error:
            raise DatabaseUnreachable("The database is too busy.") from error
        except DBAPIError as error:
            raise _translate(error) from error

    async def _put(self, work: _Work) -> Any:
        if self._closed:
            raise Unavailable(CLOSED)
        if work.background:
            self._queue.put_background(work, is_small=work.run is None)
        else:
            self._queue.put(work)
        return await work.future

    def _write_forever(self) -> None:
        while group := self._queue.take():
            self._commit(group)

    def _listen_forever(self) -> None:
        """Forward notifications of other processes; while the connection is lost, listeners poll."""
        broken = (DBAPIError, self._engine.dialect.dbapi.Error)  # type: ignore[union-attr]
        while not self._closed:
            try:
                self._listen()
            except broken as error:
                self._listen_attempted.set()
                if not self._closed:
                    log.warning("no notifications from the database", reason=str(error))
                    time.sleep(LISTEN_RETRY)

    def _listen(self) -> None:
        with self._engine.connect() as connection:
            connection.execution_options(isolation_level="AUTOCOMMIT").exec_driver_sql(f"LISTEN {CHANNEL}")
            driver: Any = connection.connection.driver_connection
            connection.detach()  # the pool must not hand out a connection that listens
            self._wake(EVERY_TOPIC)  # for commits made while not listening
            self._listen_attempted.set()
            while not self._closed:
                sent = [notice.payload.partition(" ") for notice in driver.notifies(timeout=LISTEN_ROUND, stop_after=1)]
                if names := {name for sender, _, name in sent if sender != sender_id()}:
                    self._wake({Topic(name) for name in names} if names <= EVERY_TOPIC else EVERY_TOPIC)

    def _wake(self, topics: Collection[Topic]) -> None:
        try:
            self.on_commit(topics)
        except Exception as error:  # noqa: BLE001  the work is committed; listeners also poll
            log.error("listeners not woken", reason=str(error))

    def _commit(self, group: list[_Work], tries: int = TRIES) -> None:
        try:
            # A power cut may lose the last commits of appended rows alone, never an order or a result.
            durable = any(work.durable for work in group)
            with self._engine.connect() as connection, begin(connection, durable=durable):
                topics = _run(connection, group)
            if topics or any(work.rows for work in group):  # a commit without changes proves nothing
                self._fault = ("", 0.0)
        except Exception as error:  # noqa: BLE001  passed to the callers, who would otherwise wait forever
            topics = set()
            if len(group) > 1:  # one bad row must not cost the others their commit
                for work in group:
                    self._commit([work])
                return
            if tries > 1 and getattr(getattr(error, "orig", None), "sqlstate", None) in CONFLICT_CODES:
                self._commit(group, tries - 1)
                return
            if fault := storage_fault.of_error(error):
                self._fault = (fault, time.monotonic())
            self.damage = self.damage or storage_fault.damage(error)
            group[0].error = _translate(error)
        if topics:
            self._wake(topics)
        _answer(group)


def sqlite_url(directory: Path) -> str:
    """Return the URL of the embedded database in a data directory."""
    return f"sqlite:///{directory / 'nanny-ops.db'}"


def oldest(column: Column[Any], before: datetime) -> ColumnElement[bool]:
    """Return a condition for the oldest rows before an instant; ties are included, so that it always makes progress."""
    stored, end = as_number(column), micros(before)
    first = select(stored).where(stored < end).order_by(stored)
    last = first.offset(DELETE_BATCH - 1).limit(1).scalar_subquery()
    return stored <= func.coalesce(last, end - 1)


def _new_future() -> tuple[asyncio.AbstractEventLoop, asyncio.Future[Any]]:
    loop = asyncio.get_running_loop()
    return loop, loop.create_future()


def _run(connection: Connection, group: list[_Work]) -> set[Topic]:
    topics: set[Topic] = set()
    rows: dict[int, tuple[Executable, list[Mapping[str, Any]]]] = {}
    shared: dict[str, Any] = {}
    for work in group:
        if work.run is not None:
            run_work = _write_alone if len(group) == 1 else _in_savepoint
            topics |= run_work(connection, work, work.run, shared)
        for statement, row in work.rows:
            rows.setdefault(id(statement), (statement, []))[1].append(row)
    for statement, many in rows.values():
        connection.execute(statement, many)
    return topics


def _write_alone(connection: Connection, work: _Work, run: Callable[[Tx], Any], shared: dict[str, Any]) -> set[Topic]:
    """Run a write that has a commit to itself; an error rolls back the whole transaction, so it needs no savepoint."""
    tx = Tx(connection, caller=work.caller, seal=work.seal, shared=shared)
    work.outcome = work.error = None
    work.outcome = run(tx)
    return tx.topics


def _in_savepoint(connection: Connection, work: _Work, run: Callable[[Tx], Any], shared: dict[str, Any]) -> set[Topic]:
    tx = Tx(connection, caller=work.caller, seal=work.seal, shared=shared)
    work.outcome = work.error = None  # discard the result of an earlier attempt that was rolled back
    connection.exec_driver_sql(_SAVEPOINT)
    try:
        work.outcome = run(tx)
    except DBAPIError:
        raise  # the whole group is tried again one by one
    except Exception as error:  # noqa: BLE001  passed to the caller, who awaits it
        work.error = _translate(error)
        connection.exec_driver_sql(_ROLLBACK)
        shared.clear()
        return set()
    connection.exec_driver_sql(_RELEASE)
    return tx.topics


def _translate(error: BaseException) -> BaseException:
    if _is_unstorable(error):
        return BadRequest(UNSTORABLE)
    if damage := storage_fault.damage(error):
        return DatabaseUnreachable(damage)
    fault = storage_fault.of_error(error)
    is_cut_off = isinstance(error, DBAPIError) and error.connection_invalidated  # such as after being idle too long
    if not (fault or is_cut_off or isinstance(error, OperationalError | InterfaceError | OSError)):
        return error
    log.error("database cannot be written", reason=str(getattr(error, "orig", error)))
    return DatabaseUnreachable(
        f"The database cannot be written: {fault}." if fault else "The database cannot be written."
    )


def is_query_error(error: BaseException) -> bool:
    """Return whether the database has refused a statement."""
    return isinstance(error, DBAPIError)


def _is_unstorable(error: BaseException) -> bool:
    """Check whether an error is caused by a value that PostgreSQL, SQLite's driver or the JSON encoder rejects."""
    if isinstance(error, StatementError) and not isinstance(error, DBAPIError):
        return isinstance(error.orig, ValueError | OverflowError | RecursionError)
    return isinstance(error, DataError | UnicodeError | OverflowError)


def _answer(group: list[_Work]) -> None:
    by_loop: dict[asyncio.AbstractEventLoop, list[_Work]] = {}
    for work in group:
        by_loop.setdefault(work.loop, []).append(work)
    for loop, works in by_loop.items():
        if not loop.is_closed():
            loop.call_soon_threadsafe(_settle, works)


def _settle(works: list[_Work]) -> None:
    for work in works:
        if work.future.done():
            continue
        if work.error is not None:
            work.future.set_exception(work.error)
        else:
            work.future.set_result(work.outcome)


def ping(tx: Tx) -> None:
    """Send a trivial query."""
    tx.connection.execute(select(literal(1))).scalar_one()
