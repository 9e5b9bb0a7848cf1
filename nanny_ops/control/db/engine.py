"""SQLAlchemy's engines for SQLite and PostgreSQL: drivers, pragmas, JSON, and how a transaction begins."""

import json
from contextlib import suppress
from typing import Any

import msgspec
from sqlalchemy import Connection, Engine, RootTransaction, create_engine, event


def make_engine(url: str, *, pool_size: int, query_only: bool = False) -> Engine:
    """Return an engine that connects on first use; ``query_only`` applies to SQLite."""
    if not url.startswith("sqlite"):
        url = url.replace("postgresql://", "postgresql+psycopg://", 1).replace(
            "postgres://", "postgresql+psycopg://", 1
        )
        return create_engine(url, pool_size=pool_size, max_overflow=2, pool_pre_ping=True, use_native_hstore=False)
    engine = create_engine(
        url,
        pool_size=pool_size,
        max_overflow=2,
        connect_args={"check_same_thread": False, "timeout": 10},
        json_serializer=_encode_json,
        json_deserializer=_decode_json,
    )

    @event.listens_for(engine.pool, "connect")
    def configure(connection: Any, _record: Any) -> None:
        # BEGIN is sent below; the driver's deferred BEGIN would break savepoints.
        connection.isolation_level = None
        for pragma in ("journal_mode=WAL", "foreign_keys=ON", "busy_timeout=10000"):
            connection.execute(f"PRAGMA {pragma}")
        if query_only:
            connection.execute("PRAGMA query_only=ON")

    # Not the event "begin": with any listener on an engine, SQLAlchemy dispatches events for each of its statements.
    engine.dialect.do_begin = _begin_reading if query_only else _begin_writing  # type: ignore[method-assign]
    return engine


def begin(connection: Connection, *, durable: bool) -> RootTransaction:
    """Begin a transaction; unless it is ``durable``, SQLite does not force its commit to the disk."""
    connection.info["durable"] = durable
    return connection.begin()


def _begin_reading(dbapi_connection: Any) -> None:
    dbapi_connection.driver_connection.execute("BEGIN")


def _begin_writing(dbapi_connection: Any) -> None:
    driver, info = dbapi_connection.driver_connection, dbapi_connection.info
    wanted = "FULL" if info.pop("durable", True) else "NORMAL"
    if info.get("synchronous") != wanted:  # it costs as much as a small commit
        driver.execute(f"PRAGMA synchronous={wanted}")
        info["synchronous"] = wanted
    driver.execute("BEGIN IMMEDIATE")


def _encode_json(value: Any) -> str:
    """Use the faster encoder where it writes ASCII that is read back as the same value; it turns NaN into null."""
    with suppress(TypeError, ValueError, OverflowError, msgspec.MsgspecError):
        text = msgspec.json.encode(value)
        if text.isascii() and msgspec.json.decode(text) == value:
            return text.decode()
    return json.dumps(value)


def _decode_json(text: str) -> Any:
    try:
        return msgspec.json.decode(text)
    except msgspec.DecodeError:  # NaN or a lone surrogate, which only the slower decoder reads
        return json.loads(text)
