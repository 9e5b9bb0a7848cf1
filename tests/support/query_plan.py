"""The indexes that SQLite takes for a query, so that a test can guard one without a stopwatch."""

from collections.abc import Callable
from typing import Any

from sqlalchemy import Engine, event

from nanny_ops.control.db.database import Database, Tx


def plan_of(database: Database, read: Callable[[Tx], object], word: str) -> str:
    """Return the plan of the one statement of a reading that contains a word."""
    statements: list[tuple[str, Any]] = []

    def note(_connection: Any, _cursor: Any, statement: str, parameters: Any, *_more: Any) -> None:
        if word in statement:
            statements.append((statement, parameters))

    event.listen(Engine, "before_cursor_execute", note)
    try:
        database.read_now(read)
    finally:
        event.remove(Engine, "before_cursor_execute", note)
    [(statement, parameters)] = statements
    with database.engine.connect() as connection:
        return str(connection.exec_driver_sql(f"EXPLAIN QUERY PLAN {statement}", parameters).all())
