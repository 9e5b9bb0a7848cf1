"""How long a backup of a large SQLite database takes while another process commits, and whether it is of one instant.

Each commit raises a number in the first and in the last table of the file: in a copy of one instant both are equal.
"""

import argparse
import contextlib
import multiprocessing
import os
import sqlite3
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import closing
from multiprocessing.synchronize import Event
from pathlib import Path

from benchmarks._figures import Figure, show
from benchmarks._plane import BIN, END
from nanny_ops.control.admin.backup import unpack
from nanny_ops.control.db.copy import check_sqlite, copy_sqlite

MIB = 2**20
#: Seconds for a copy of 1 GiB, and for a whole backup, which is also compressed and hashed.
COPY, WHOLE = 30, 300
#: Seconds after which a backup counts as one that does not end.
GIVEN_UP = 1800
TABLES = ("bench_first", "bench_last")


def fill(database: Path, size: int) -> None:
    """Bring a database to a size with text that compresses to about a half."""
    with closing(sqlite3.connect(database, isolation_level=None)) as connection:
        connection.execute(f"CREATE TABLE {TABLES[0]} AS SELECT 0 AS number")
        connection.execute("CREATE TABLE bench_filler (body)")
        connection.execute("BEGIN")
        for _ in range(size // MIB):
            connection.execute("INSERT INTO bench_filler VALUES (?)", (os.urandom(MIB // 2).hex(),))
        connection.execute("COMMIT")
        connection.execute(f"CREATE TABLE {TABLES[1]} AS SELECT 0 AS number")
        connection.execute("PRAGMA wal_checkpoint(TRUNCATE)")


def write(database: Path, rate: float, enough: Event) -> None:
    """Commit at a steady rate until it is enough."""
    with closing(sqlite3.connect(database, isolation_level=None, timeout=30)) as connection:
        due = time.monotonic()
        while not enough.wait(max(0.0, due - time.monotonic())):
            due += 1 / rate
            connection.execute("BEGIN IMMEDIATE")
            for table in TABLES:
                connection.execute(f"UPDATE {table} SET number = number + 1")
            connection.execute("COMMIT")


@contextlib.contextmanager
def writing(database: Path, rate: float) -> Iterator[None]:
    """Have another process commit meanwhile."""
    enough = multiprocessing.Event()
    writer = multiprocessing.Process(target=write, args=(database, rate, enough))
    writer.start()
    try:
        yield
    finally:
        enough.set()
        writer.join(END)


def commits(database: Path) -> tuple[int, int]:
    """Return both numbers."""
    with closing(sqlite3.connect(f"file:{database}?mode=ro", uri=True)) as connection:
        first, last = (connection.execute(f"SELECT number FROM {table}").fetchone()[0] for table in TABLES)
    return first, last


def is_whole(database: Path) -> bool:
    """Return whether a copy is undamaged and of one instant. Raises SettingsError for a damaged one."""
    check_sqlite(database)
    first, last = commits(database)
    return first == last


def measure(home: Path, size: int, rate: float) -> list[Figure]:
    """Copy, then back up as the nightly timer does, both while another process commits."""
    environ = {**os.environ, "NANNY_DATA_DIR": str(home / "data"), "NANNY_BACKUP_DIR": str(home / "backups")}
    subprocess.run([BIN / "nanny-ops", "db", "upgrade"], env=environ, check=True, stdout=subprocess.DEVNULL)
    database, copied = home / "data/nanny-ops.db", home / "copy.db"
    fill(database, size)
    with writing(database, rate):
        before, began = commits(database)[0], time.monotonic()
        copy_sqlite(database, copied)
        took = time.monotonic() - began
        seen = commits(database)[0] - before
        good = is_whole(copied)
        copied.unlink()
        began = time.monotonic()
        backup = [BIN / "nanny-ops", "db", "backup"]
        subprocess.run(backup, env=environ, check=True, stdout=subprocess.DEVNULL, timeout=GIVEN_UP)
        whole = time.monotonic() - began
    [file] = (home / "backups").glob("*.tar.gz")
    unpack(file, home / "unpacked")
    good &= is_whole(home / "unpacked/nanny-ops.db")
    factor = max(1.0, size / 2**30)
    return [
        Figure("database", database.stat().st_size / MIB, "MiB"),
        Figure("copy while others write", took, "s", COPY * factor),
        Figure("commits during the copy", seen / took, "per second"),
        Figure("whole backup, compressed and hashed", whole, "s", WHOLE * factor),
        Figure("copies that are of one instant", float(good), "", 1, at_least=True),
    ]


def main() -> int:
    """Measure and print; return 1 when a figure misses its budget."""
    parser = argparse.ArgumentParser(prog="./run bench backup", description=__doc__)
    parser.add_argument("--size", type=int, default=1024, help="MiB of the database")
    parser.add_argument("--rate", type=float, default=50, help="commits per second meanwhile")
    parser.add_argument("--json", action="store_true", help="print JSON")
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="nanny-bench-") as home:
        return show(measure(Path(home), arguments.size * MIB, arguments.rate), arguments.json)


if __name__ == "__main__":
    sys.exit(main())
