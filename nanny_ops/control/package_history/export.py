"""The package history as records, and as a CSV file of any length."""

from collections.abc import AsyncIterator
from dataclasses import fields
from functools import partial
from typing import Any

from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.package_history.store import package_history_store
from nanny_ops.control.package_history.store.package_history_store import HistoryFilter, StoredRow
from nanny_ops.control.support import csv_table
from nanny_ops.protocol.package_history import PackageHistoryRow
from nanny_ops.protocol.text.clock import stamp, stamp_optional

COLUMNS = tuple(field.name for field in fields(PackageHistoryRow))
#: Rows that are read with one query, and held in memory.
BATCH = 1000
_SECURITY = {True: "yes", False: "no", None: "unknown"}


def to_response(row: StoredRow) -> PackageHistoryRow:
    """Return a row as the API shows it."""
    return PackageHistoryRow(**_values(row))


def _values(row: StoredRow) -> dict[str, Any]:
    stored = row._mapping
    times = {"time": stamp(row.time), "changed_after": stamp_optional(row.changed_after)}
    return {name: stored[name] for name in COLUMNS} | times


async def csv_pieces(database: Database, wanted: HistoryFilter) -> AsyncIterator[bytes]:
    """Yield the file, oldest row first. No transaction stays open while the client is slow."""

    def read(tx: Tx, last: StoredRow | None) -> tuple[bytes, StoredRow | None]:
        rows = package_history_store.following(tx, wanted, last, BATCH)
        cells = (list((_values(row) | {"security": _SECURITY[row.security]}).values()) for row in rows)
        return csv_table.lines(cells), rows[-1] if len(rows) == BATCH else None

    yield csv_table.write(COLUMNS, ())
    last = None
    while True:
        piece, last = await database.read(partial(read, last=last))
        yield piece
        if last is None:
            return
