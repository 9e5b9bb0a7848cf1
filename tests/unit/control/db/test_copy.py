"""Copies of the embedded database, and how PostgreSQL's programs are told of theirs."""

import sqlite3
import threading
from contextlib import closing
from pathlib import Path

import pytest

from nanny_ops.control.db.copy import check_sqlite, copy_sqlite, postgres_environ
from nanny_ops.errors import SettingsError
from tests.support.processes import TIME_LIMIT


def test_copy_during_a_write_contains_only_committed_data(tmp_path: Path) -> None:
    source, target = tmp_path / "a.db", tmp_path / "b.db"
    with closing(sqlite3.connect(source, isolation_level=None)) as writer:
        writer.execute("PRAGMA journal_mode=WAL")
        writer.execute("CREATE TABLE alembic_version (version_num)")
        writer.execute("INSERT INTO alembic_version VALUES ('0001')")
        writer.execute("BEGIN IMMEDIATE")
        writer.execute("INSERT INTO alembic_version VALUES ('0002')")
        copy_sqlite(source, target)
        writer.execute("COMMIT")
    assert check_sqlite(target) == "0001"
    assert sorted(path.name for path in tmp_path.iterdir() if path.name.startswith("b")) == ["b.db"]


def test_a_copy_ends_and_is_consistent_while_another_process_commits_all_the_time(tmp_path: Path) -> None:
    source, target = tmp_path / "a.db", tmp_path / "b.db"
    with closing(sqlite3.connect(source, isolation_level=None)) as writer:
        writer.execute("PRAGMA journal_mode=WAL")
        writer.execute("CREATE TABLE first (number)")
        writer.execute("CREATE TABLE filler (body)")
        writer.execute("WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 64) "
                       "INSERT INTO filler SELECT zeroblob(1048576) FROM n")  # fmt: skip
        writer.execute("CREATE TABLE last (number)")
        for table in ("first", "last"):
            writer.execute(f"INSERT INTO {table} VALUES (0)")
    enough, copied = threading.Event(), threading.Event()

    def write() -> None:
        with closing(sqlite3.connect(source, isolation_level=None, timeout=TIME_LIMIT)) as connection:
            connection.execute("PRAGMA synchronous=OFF")
            while not enough.is_set():
                connection.executescript("BEGIN; UPDATE first SET number = number + 1; "
                                         "UPDATE last SET number = number + 1; COMMIT")  # fmt: skip

    def copy() -> None:
        copy_sqlite(source, target)
        copied.set()

    threads = [threading.Thread(target=one) for one in (write, copy)]
    for thread in threads:
        thread.start()
    ended = copied.wait(TIME_LIMIT)
    enough.set()
    for thread in threads:
        thread.join()
    assert ended, "the copy began anew with each commit"
    with closing(sqlite3.connect(target)) as connection:
        first, last = connection.execute("SELECT first.number, last.number FROM first, last").fetchone()
    assert first == last


def test_sqlite_check_and_copy_reject_a_corrupt_or_missing_file(tmp_path: Path) -> None:
    (tmp_path / "a.db").write_bytes(b"no database at all" * 100)
    with pytest.raises(SettingsError, match="cannot be read"):
        check_sqlite(tmp_path / "a.db")
    with pytest.raises(SettingsError, match="cannot be copied"):
        copy_sqlite(tmp_path / "none.db", tmp_path / "b.db")


@pytest.mark.parametrize(
    ("url", "told"),
    [
        (
            "postgresql://nanny:p%40ss@db.example.com:6432/ops?sslmode=verify-full",
            {
                "PGUSER": "nanny",
                "PGPASSWORD": "p@ss",
                "PGHOST": "db.example.com",
                "PGPORT": "6432",
                "PGDATABASE": "ops",
                "PGSSLMODE": "verify-full",
            },
        ),
        (
            "postgresql://nanny-ops@/nanny-ops?host=/run/postgresql",
            {"PGUSER": "nanny-ops", "PGDATABASE": "nanny-ops", "PGHOST": "/run/postgresql"},
        ),
    ],
)
def test_an_address_becomes_an_environment(url: str, told: dict[str, str]) -> None:
    assert postgres_environ(url) == told


def test_invalid_postgres_url_is_not_echoed_in_the_error() -> None:
    with pytest.raises(SettingsError) as told:
        postgres_environ("secret")
    assert "secret" not in str(told.value)
