"""A migrated, empty SQLite store for tests that are not about migrations, which take a fifth of a second."""

import tempfile
from contextlib import closing
from datetime import UTC, datetime
from functools import cache
from pathlib import Path

from nanny_ops.control.accounts.store import team_store
from nanny_ops.control.db import schema
from nanny_ops.control.db.database import Database, sqlite_url

#: The instant at which these tests begin.
NOW = datetime(2026, 1, 31, 2, 0, tzinfo=UTC)
FILE = "nanny-ops.db"


def migrate(database: Database) -> None:
    """Make the tables and the default team."""
    schema.upgrade(database)
    database.write_now(lambda tx: team_store.ensure_default(tx, NOW))


def with_store(folder: Path) -> Path:
    """Put the store into a data directory, and return that."""
    folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    (folder / FILE).write_bytes(_content())
    return folder


@cache
def _content() -> bytes:
    with tempfile.TemporaryDirectory() as folder:
        with closing(Database(sqlite_url(Path(folder)))) as database:
            migrate(database)
        return Path(folder, FILE).read_bytes()
