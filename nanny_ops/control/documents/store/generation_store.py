"""Jobs that generate files, their events, and the files."""

import hashlib
import os
from collections.abc import Collection, Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass, field
from datetime import datetime
from pathlib import Path
from typing import Any

from sqlalchemy import bindparam, func, select

from nanny_ops.control.db.columns import as_number
from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import operations
from nanny_ops.control.db.tables.patch import order_events
from nanny_ops.control.db.transaction import total_of
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.errors import RunFailed
from nanny_ops.protocol.documents.generation import PROGRESS
from nanny_ops.protocol.operation import OPEN, Status

KINDS = ("generation", "synthetic")
_HAS_OUTPUTS = operations.c.kind.in_(KINDS) & operations.c.outputs_dropped_at.is_(None)
_PROGRESS = (
    select(*order_events.c["seq", "team_id", "data", "at"])
    .where(order_events.c.seq > bindparam("after"), order_events.c.seq <= bindparam("upto"))
    .where(order_events.c.type == PROGRESS)
    .order_by(order_events.c.seq)
)


def kept(tx: Tx, teams: Collection[str], owner: str, limit: int, offset: int) -> tuple[list[StoredOrder], int]:
    """Return a page of a person's jobs whose files are kept, newest first, and their number."""
    chosen = _HAS_OUTPUTS & operations.c.team_id.in_(teams) & (operations.c.created_by == owner)
    chosen &= operations.c.status == Status.COMPLETED
    # An expression has no index: the few jobs are found faster by their kind than among all tasks in order of time.
    query = select(operations).where(chosen).order_by((as_number(operations.c.created_at) + 0).desc(), operations.c.id)
    found = [StoredOrder(**row._mapping) for row in tx.connection.execute(query.limit(limit).offset(offset))]
    return found, total_of(tx, operations, chosen, len(found), limit, offset)


def usage(tx: Tx, team_id: str) -> tuple[int, int]:
    """Return the number of a team's open jobs, and the records that it keeps or has ordered."""
    records = func.coalesce(func.sum(operations.c.request["records"].as_integer()), 0)
    query = select(func.count().filter(operations.c.status.in_(OPEN)), records).where(_HAS_OUTPUTS)
    query = query.where(operations.c.team_id == team_id, operations.c.status.in_([*OPEN, Status.COMPLETED]))
    jobs, total = tx.connection.execute(query).one()
    return jobs, int(total)


def count_data_sets(tx: Tx, team_id: str, since: datetime) -> int:
    """Return how many synthetic data sets a team has ordered since an instant."""
    query = select(func.count()).select_from(operations).filter_by(team_id=team_id, kind="synthetic")
    return tx.connection.execute(query.where(operations.c.created_at >= since)).scalar_one()


def progress_events(tx: Tx, after: int, upto: int) -> list[tuple[int, str, dict[str, Any], datetime]]:
    """Return position, team, data and time of the progress events in a part of the log."""
    rows = tx.connection.execute(_PROGRESS, {"after": after, "upto": upto})
    return [(row.seq, row.team_id, row.data, row.at) for row in rows]


@dataclass(frozen=True, kw_only=True)
class FileSpec:
    """The stored request of a job that generates a file."""

    #: What the user has asked for; its type depends on the route.
    request: dict[str, Any]
    records: int
    file: str
    #: The issues of past investigations, for synthetic traces.
    issues: list[str] = field(default_factory=list)


def relative_path(order: StoredOrder) -> str:
    """Return a job's file below the data directory; it is among the order's outputs, and is deleted with them."""
    return f"results/{order.id}/{order.request_as(FileSpec).file}"


class GeneratedFile:
    """A file that is being written; it gets its name only when it is complete."""

    def __init__(self, data_dir: Path, order: StoredOrder) -> None:
        """Create an empty file, and remove what interrupted attempts have left."""
        self._path, self._sum = data_dir / relative_path(order), hashlib.sha256()
        self._path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        for earlier in self._path.parent.glob("*.part"):
            earlier.unlink(missing_ok=True)
        self._part = self._path.with_name(f"{order.lease_token}.part")
        self._file = self._part.open("wb")

    def write(self, data: bytes) -> None:
        """Append bytes."""
        self._file.write(data)
        self._sum.update(data)

    def keep(self) -> dict[str, Any]:
        """Sync the file to disk; return its sha256 and bytes."""
        self._file.flush()
        os.fsync(self._file.fileno())
        self._part.rename(self._path)
        return {"sha256": self._sum.hexdigest(), "bytes": self._file.tell()}

    def close(self) -> None:
        """Remove the file unless it was kept."""
        self._part.unlink(missing_ok=True)
        self._file.close()


@contextmanager
def create_file(data_dir: Path, order: StoredOrder) -> Iterator[GeneratedFile]:
    """Yield a job's file. Raises RunFailed, as on a full disk."""
    try:
        with closing(GeneratedFile(data_dir, order)) as file:
            yield file
    except OSError as error:
        raise RunFailed(f"The file cannot be written to the data directory: {error.strerror}.") from error
