"""Playbook runs of release 0.1.0 become orders, on SQLite and on PostgreSQL."""

import json
from collections.abc import Iterator
from dataclasses import asdict
from pathlib import Path

import pytest
from alembic import command
from sqlalchemy import MetaData, update
from sqlalchemy.exc import IntegrityError

from nanny_ops.control.db import schema
from nanny_ops.control.db.database import Database, sqlite_url
from nanny_ops.control.db.tables.core import operations
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.playbooks import runs as playbook_run
from nanny_ops.control.playbooks.kind import KIND
from nanny_ops.control.playbooks.store import playbook_run_store
from nanny_ops.protocol.text.clock import EPOCH
from release.archive import unpack
from tests.support.programs import need_program
from tests.unit.control.conftest import emptied
from tests.unit.control.orders.store.test_order_events import RECORDED, THEN
from tests.unit.control.playbooks.test_runs import OK

#: What that release answered for the run in the recorded database.
ANSWER = json.loads(RECORDED.with_name("playbook-run-0020.json").read_text())
#: How a second run differs from it: it was being cancelled when the control plane stopped.
RUNNING = {
    "id": "run-2", "home": "home-2", "status": "running", "outcome": None, "ended_at": None, "checked_by": "run-0",
    "cancel_at": 1_500_000, "added": {"hosts": {"pve9": "192.0.2.9"}, "keys": ["a key"]},
}  # fmt: skip


@pytest.fixture(params=["sqlite", pytest.param("postgres", marks=pytest.mark.postgres)])
def released(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Database]:
    """Return the recorded database with the second run, or a copy of its rows in PostgreSQL."""
    need_program("xz")
    unpack(RECORDED, tmp_path)
    database, tables = Database(sqlite_url(tmp_path)), MetaData()
    with database.engine.begin() as connection:
        tables.reflect(connection, only=["playbook_runs", "operations", "events"])
        runs = tables.tables["playbook_runs"]
        connection.execute(runs.insert(), {**connection.execute(runs.select()).one()._asdict(), **RUNNING})
        rows = {table: [row._asdict() for row in connection.execute(table.select())] for table in tables.sorted_tables}
    if request.param == "postgres":
        database.close()
        database, config = Database(emptied(request.getfixturevalue("postgres_url"))), schema._config()
        with database.engine.begin() as connection:
            config.attributes["connection"] = connection
            command.upgrade(config, "0020")
            for table, found in rows.items():
                connection.execute(table.insert(), found)
            connection.exec_driver_sql("SELECT setval('events_seq_seq', max(seq)) FROM events")
    yield database
    database.close()


def test_released_runs_read_as_before_and_continue(released: Database) -> None:
    schema.upgrade(released)
    ended = released.read_now(lambda tx: order_store.get_many(tx, [ANSWER["id"]]))[ANSWER["id"]]
    assert asdict(KIND.to_response(ended)) == {**ANSWER, "excluded": {}}
    assert released.read_now(lambda tx: playbook_run_store.successful(tx, ended.team_id, "greet", EPOCH)) == [ended]
    [running] = released.read_now(lambda tx: playbook_run_store.open_of(tx, "home-2"))
    spec, progress = playbook_run.spec_of(running), playbook_run.progress_of(running)
    assert (spec.changes, spec.new_hosts, spec.host_keys) == (True, {"pve9": "192.0.2.9"}, ["a key"])
    assert (progress.events, progress.cancel_requested_at) == (4, "1970-01-01T00:00:01.500Z")
    assert released.write_now(lambda tx: playbook_run.end(tx, running.id, OK, THEN)) is not None
    with released.engine.connect() as connection:
        assert schema.drift(connection) == []
        if released.sqlite:
            assert connection.exec_driver_sql("PRAGMA integrity_check").scalar() == "ok"
        with pytest.raises(IntegrityError):
            connection.execute(update(operations).values(agent_id="no such agent"))
