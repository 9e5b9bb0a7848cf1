"""What a read costs, in numbers that are the same on every machine: its queries, and the steps and rows of SQLite."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from sqlalchemy import event

from nanny_ops.control.db.database import Database, Tx

#: SQLite counts in groups of this many steps; to read one row and compare it takes about ten.
GROUP = 10


@dataclass
class Cost:
    """What was counted."""

    queries: int = 0
    steps: int = 0
    rows: int = 0


def cost_of(database: Database, read: Callable[[Tx], Any]) -> Cost:
    """Run a read and count."""
    found = Cost()

    def count_query(*_: Any) -> None:
        found.queries += 1

    def count_steps() -> int:
        found.steps += GROUP
        return 0

    def count_row(_cursor: object, row: tuple[Any, ...]) -> tuple[Any, ...]:
        found.rows += 1
        return row

    def counted(tx: Tx) -> Any:
        event.listen(tx.connection, "before_cursor_execute", count_query)
        driver = tx.connection.connection.driver_connection
        assert driver is not None, "the connection is open"
        if database.sqlite:
            driver.set_progress_handler(count_steps, GROUP)
            driver.row_factory = count_row
        try:
            return read(tx)
        finally:
            if database.sqlite:
                driver.set_progress_handler(None, 0)
                driver.row_factory = None

    database.read_now(counted)
    return found
