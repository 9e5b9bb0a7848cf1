"""Orders and playbook runs of an earlier release can still be followed, from the start or from a position of theirs."""

import asyncio
from collections import Counter
from datetime import UTC, datetime
from pathlib import Path

import pytest
from sqlalchemy import text

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.activity.watch import Message, Reader
from nanny_ops.control.db import schema
from nanny_ops.control.db.database import Database, sqlite_url
from nanny_ops.control.orders.store.output_store import Outputs
from release.archive import unpack
from tests.support.programs import need_program

#: Database and outputs that a control plane of release ad1c663 left behind, and an instant shortly after.
RECORDED = Path(__file__).parents[4] / "recorded" / "plane-0.1.0.tar.xz"
THEN = datetime(2026, 12, 18, 16, 10, tzinfo=UTC)


@pytest.fixture
def directory(tmp_path: Path) -> Path:
    need_program("xz")
    unpack(RECORDED, tmp_path)
    return tmp_path


def read(database: Database, directory: Path, person: Person, noun: str, key: str, position: int = 0) -> list[Message]:
    reader = Reader(database, Outputs(directory), lambda: THEN, noun, key, position)  # type: ignore[arg-type]

    async def collect() -> list[Message]:
        return [message async for message in reader.read(person)]

    return asyncio.run(collect())


def test_migrated_orders_replay_their_events_and_output(directory: Path) -> None:
    database = Database(sqlite_url(directory))
    with database.engine.connect() as connection:
        orders = connection.execute(text("SELECT id, kind, status, outcome, team_id FROM operations")).all()
        runs = connection.execute(
            text("SELECT seq, subject, team_id FROM events WHERE topic = 'playbooks' ORDER BY seq")
        ).all()
    schema.upgrade(database)
    for order in orders:
        person = Person("user-x", "x@example.com", "x", False, {order.team_id: "operator"})
        found = read(database, directory, person, order.kind, order.id)
        statuses = [message.record for message in found if message.name == "status"]
        assert (statuses[0].status, statuses[-1].status) == ("pending", order.status), order.id
        assert (found[-1].name == "end") == (order.outcome is not None), order.id
        printed = "".join(message.record.text for message in found if message.name == "output")
        files = sorted((directory / "results" / order.id).glob("*/std*"), reverse=True)
        assert printed == "".join(file.read_text() for file in files), order.id
    assert Counter(order.status for order in orders)["running"] == 2
    assert runs
    for seq, subject, team_id in runs:
        person = Person("user-x", "x@example.com", "x", False, {team_id: "viewer"})
        run_id = subject.removeprefix("playbook:")
        whole = read(database, directory, person, "playbook", run_id)
        behind = read(database, directory, person, "playbook", run_id, seq)
        assert [message for message in whole if message.position > seq] == behind
        assert seq in {message.position for message in whole}
    database.close()
