"""Leases of jobs."""

import pytest

from nanny_ops.control.chat.store import run_store
from nanny_ops.control.db.database import Database
from nanny_ops.control.orders import jobs
from nanny_ops.control.orders.store import job_store
from nanny_ops.errors import Fenced
from tests.unit.control.chat.site import SETTINGS, claim, place
from tests.unit.control.sqlite_store import NOW


def test_one_of_two_claims_wins(database: Database) -> None:
    place(database)
    [seen] = database.read_now(lambda tx: job_store.list_open(tx, ["run"]))
    assert database.write_now(lambda tx: jobs.claim(tx, seen, "one", NOW)) is not None
    assert database.write_now(lambda tx: jobs.claim(tx, seen, "two", NOW)) is None


async def test_a_successor_gets_the_checkpoint_and_fences_the_first_holder(database: Database) -> None:
    run = place(database)
    first = jobs.Job(await database.write(lambda tx: claim(tx, run)), database, SETTINGS, lambda: NOW)
    await first.checkpoint({"done": 3}, "progress")
    second = await database.write(lambda tx: claim(tx, run, "there"))
    assert second.result == {"done": 3}
    with pytest.raises(Fenced):
        await first.checkpoint({"done": 4}, "progress")
    await database.write(lambda tx: jobs.cancel(tx, second, NOW))
    with pytest.raises(Fenced):
        await database.write(lambda tx: jobs.finish(tx, second, {}, NOW))
    events = await database.read(lambda tx: run_store.events_after(tx, 0, 10))
    assert [event.type for event in events] == ["run.started", "progress", "run.cancelled"]
