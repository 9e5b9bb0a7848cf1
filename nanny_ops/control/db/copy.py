"""Consistent copies of a database that is in use, and their verification."""

import fcntl
import sqlite3
from contextlib import closing
from pathlib import Path

from sqlalchemy import make_url
from sqlalchemy.exc import ArgumentError

from nanny_ops.errors import SettingsError

#: Pages copied at once, 4 MiB: in between a signal can end the copy.
PAGES = 1024
#: Seconds to wait for a lock.
BUSY_TIMEOUT = 30.0


def copy_sqlite(source: Path, target: Path) -> None:
    """Write the state of one instant into a new file (sqlite.org/backup.html). Raises SettingsError.

    The copy reads inside one read transaction: without it each commit of another process restarts the copy, and
    under steady writing it never ends. The write-ahead log grows meanwhile, by what is written during the copy.
    """
    try:
        with (
            closing(sqlite3.connect(f"file:{source}?mode=rw", uri=True, timeout=BUSY_TIMEOUT)) as source_db,
            closing(sqlite3.connect(target)) as target_db,
        ):
            source_db.isolation_level = None
            source_db.execute("BEGIN")
            source_db.execute("SELECT count(*) FROM sqlite_schema").fetchone()  # only a read begins the snapshot
            source_db.backup(target_db, pages=PAGES)
            source_db.execute("COMMIT")
            target_db.execute("PRAGMA journal_mode=DELETE")
    except sqlite3.Error as error:
        raise SettingsError(f"{source} cannot be copied: {error}.") from error


def check_sqlite(file: Path, name: str = "The database in the backup") -> str:
    """Return the revision of a database after checking its integrity. Raises SettingsError."""
    try:
        with closing(sqlite3.connect(f"file:{file}?mode=ro", uri=True)) as opened:
            (verdict,) = opened.execute("PRAGMA quick_check(1)").fetchone()
            found = opened.execute("SELECT version_num FROM alembic_version").fetchone()
    except sqlite3.Error as error:
        raise SettingsError(f"{name} cannot be read: {error}.") from error
    if verdict != "ok":
        raise SettingsError(f"{name} is damaged: {verdict}")
    return str(found[0]) if found else ""


def is_sqlite_open(file: Path) -> bool:
    """Return whether another process uses a database; with a write-ahead log, even an idle connection holds a lock."""
    try:
        with file.open("r+b") as opened:
            fcntl.lockf(opened, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return True
    except (FileNotFoundError, PermissionError):  # the service cannot have it open either
        return False
    return False


def postgres_environ(url: str) -> dict[str, str]:
    """Return the environment that connects PostgreSQL's programs to a database; arguments would be public.

    Raises SettingsError.
    """
    try:
        parsed = make_url(url)
    except ArgumentError as error:
        raise SettingsError("database_url is not a valid database URL.") from error
    environ = {
        "PGUSER": parsed.username,
        "PGPASSWORD": parsed.password,
        "PGHOST": parsed.host or parsed.query.get("host"),
        "PGPORT": str(parsed.port) if parsed.port else parsed.query.get("port"),
        "PGDATABASE": parsed.database,
        "PGSSLMODE": parsed.query.get("sslmode"),
        "PGSSLROOTCERT": parsed.query.get("sslrootcert"),
    }
    return {name: str(value) for name, value in environ.items() if value}
