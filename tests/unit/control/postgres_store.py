"""One PostgreSQL database for all tests of a process: emptying it costs a fraction of copying it."""

import psycopg
from sqlalchemy import event

from nanny_ops.control.db.database import Database
from tests.unit.control.postgres_connections import APPLICATION, Connections

NAME, TEMPLATE = "store", "migrated"
#: Changes with each statement that defines or analyzes something.
_CATALOG = """
SELECT count(*), sum(xmin::text::bigint) FROM (
    SELECT xmin FROM pg_class UNION ALL SELECT xmin FROM pg_attribute UNION ALL SELECT xmin FROM pg_trigger
    UNION ALL SELECT xmin FROM pg_constraint UNION ALL SELECT xmin FROM pg_proc UNION ALL SELECT xmin FROM pg_statistic
) AS entries
"""
_USED_TABLES = """
SELECT oid::regclass::text FROM pg_class
WHERE relkind = 'r' AND relnamespace = 'public'::regnamespace AND pg_relation_size(oid) > 0
"""
_END_OTHERS = f"""
SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = current_database() AND pid <> pg_backend_pid()
AND (application_name <> '{APPLICATION}' OR state LIKE 'idle in transaction%')
"""
_RESTART_SEQUENCES = "SELECT setval(seqrelid, seqstart, false) FROM pg_sequence"


class PostgresStore:
    """A copy of the database ``TEMPLATE`` on the server of a SQLAlchemy address."""

    def __init__(self, server: str) -> None:
        self._server = server
        self.url = address(server, NAME)
        self._copy()

    def reset(self) -> None:
        """Make it equal to the template again."""
        execute = self._connection.execute
        execute(_END_OTHERS)
        if execute(_CATALOG).fetchone() != self._catalog:
            self.close()
            self._copy()
            return
        used = self._used_tables()
        execute(";".join([*(f"DELETE FROM {table}" for table in used), _RESTART_SEQUENCES]))
        # Otherwise the order of new rows would depend on the gaps that earlier tests have left.
        execute(f"VACUUM {', '.join(used)}")
        for table, rows in self._seeds.items():
            execute(f"INSERT INTO {table} SELECT * FROM json_populate_recordset(NULL::{table}, %s)", [rows])

    def open(self) -> Database:
        """Return the store, on the connections of earlier tests."""
        database = Database(self.url)
        for engine in (database.engine, database._reading):
            event.listen(engine, "do_connect", self._reused.connect)
        return database

    def close(self) -> None:
        self._reused.close()
        self._connection.close()

    def _copy(self) -> None:
        create(self._server, NAME, template=TEMPLATE)
        self._connection, self._reused = _connect(self.url), Connections()
        execute = self._connection.execute
        execute("SET session_replication_role = replica")  # no triggers and no foreign keys
        self._catalog = execute(_CATALOG).fetchone()
        self._seeds = {
            table: execute(f"SELECT coalesce(json_agg(seed)::text, '[]') FROM {table} AS seed").fetchall()[0][0]
            for table in self._used_tables()
        }

    def _used_tables(self) -> list[str]:
        return [name for (name,) in self._connection.execute(_USED_TABLES)]


def create(server: str, name: str, *, template: str) -> None:
    """Replace a database by a copy of another."""
    with _connect(server) as connection:
        connection.execute(f"DROP DATABASE IF EXISTS {name} WITH (FORCE)")
        connection.execute(f"CREATE DATABASE {name} TEMPLATE {template} STRATEGY FILE_COPY")


def address(server: str, name: str) -> str:
    return server.replace("/nanny?", f"/{name}?")


def _connect(url: str) -> psycopg.Connection:
    return psycopg.connect(url.replace("+psycopg", ""), autocommit=True)
