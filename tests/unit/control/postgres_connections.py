"""Connections to PostgreSQL that outlive a test: a new one starts a server process, whose caches are empty."""

import threading
from typing import Any

import psycopg

#: The application name of these connections.
APPLICATION = "reused"


class Connections:
    """Idle connections to one database; each test still has engines and pools of its own."""

    def __init__(self) -> None:
        self._idle: list[psycopg.Connection] = []
        self._closed = False
        self._lock = threading.Lock()

    def connect(self, _dialect: Any, _record: Any, args: Any, options: dict[str, Any]) -> psycopg.Connection:
        """Return an idle connection or a new one; a listener for SQLAlchemy's ``do_connect``."""
        with self._lock:
            if self._idle:
                return self._idle.pop()
        connection = _Reused.connect(*args, **options, application_name=APPLICATION)
        connection.owner = self
        return connection

    def keep(self, connection: psycopg.Connection) -> bool:
        """Take a connection back, unless it is too late."""
        with self._lock:
            if not self._closed and connection not in self._idle:
                self._idle.append(connection)
            return not self._closed

    def close(self) -> None:
        with self._lock:
            idle, self._idle, self._closed = self._idle, [], True
        for connection in idle:
            psycopg.Connection.close(connection)


class _Reused(psycopg.Connection):
    owner: Connections

    def close(self) -> None:
        try:
            self.rollback()
            self.autocommit = True
            self.execute("UNLISTEN *; RESET ALL; SELECT pg_advisory_unlock_all()")
            list(self.notifies(timeout=0))
            self.autocommit, self.isolation_level, self.read_only = False, None, None
            if self.owner.keep(self):
                return
        except psycopg.Error:
            pass  # the test has ended its server process
        super().close()
