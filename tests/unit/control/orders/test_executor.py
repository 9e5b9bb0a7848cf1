"""The executor, with this module as the performer."""

import asyncio
from collections.abc import AsyncIterator, Callable
from datetime import timedelta
from typing import Any

import pytest

from nanny_ops.control.chat.store import run_store
from nanny_ops.control.db.database import Database
from nanny_ops.control.events.bus import Bus
from nanny_ops.control.orders import jobs
from nanny_ops.control.orders.executor import LEASE, STARTS, Executor, JobHandler
from nanny_ops.control.orders.store import job_store, order_store
from nanny_ops.control.support.process_metrics import ProcessMetrics
from tests.support.waiting import until_async
from tests.unit.control.chat.site import SETTINGS, place
from tests.unit.control.sqlite_store import NOW

Make = Callable[[], Executor]
RUNNING: list[str] = []


async def perform(claimed: jobs.Job) -> dict[str, Any]:
    if (await claimed.database.read(lambda tx: run_store.get_state(tx, claimed.order.id)))["question"] == "crash":
        raise KeyError("secret")
    RUNNING.append(claimed.order.id)
    try:
        return await asyncio.Future()
    finally:
        RUNNING.remove(claimed.order.id)


@pytest.fixture
async def make(database: Database) -> AsyncIterator[Make]:
    made: list[Executor] = []

    def one() -> Executor:
        made.append(
            Executor(database, SETTINGS, Bus(), ProcessMetrics(), lambda: NOW, None, {"run": JobHandler(__name__, 2)})
        )
        return made[-1]

    yield one
    for executor in made:
        await executor.stop()


def starts(database: Database) -> list[int]:
    return [item.lease_token for item in database.read_now(lambda tx: job_store.list_open(tx, ["run"]))]


async def test_one_job_runs_for_each_target_up_to_the_limit(database: Database, make: Make) -> None:
    for number, name in enumerate("aabc"):
        place(database, now=NOW + timedelta(seconds=number), chat_id=name)
    await make().step()
    assert starts(database) == [1, 0, 1, 0]
    await make().step()
    assert starts(database) == [1, 0, 1, 1]


async def test_a_lease_is_taken_over_only_if_it_is_not_renewed(database: Database, make: Make) -> None:
    run, one, two = place(database), make(), make()
    await one.step()
    one.clock = two.clock = lambda: NOW + timedelta(seconds=LEASE)
    await one.step()
    await two.step()
    assert starts(database) == [1]
    two.clock = lambda: NOW + timedelta(seconds=2 * LEASE)
    await two.step()
    await until_async(lambda: RUNNING.count(run.id) == 2)
    await one.step()
    await until_async(lambda: RUNNING.count(run.id) == 1)


async def test_stopping_releases_jobs_at_once(database: Database, make: Make) -> None:
    place(database)
    await (one := make()).step()
    await one.stop()
    await make().step()
    assert starts(database) == [2]


async def test_a_defect_or_too_many_starts_fail_one_job(database: Database, make: Make) -> None:
    broken, fatal = place(database, text="crash"), place(database)
    database.write_now(lambda tx: order_store.change(tx, fatal.id, lease_token=STARTS))
    make().start()
    await until_async(lambda: not starts(database))
    first, second = database.read_now(lambda tx: [run_store.get(tx, run.id).answer["error"] for run in (broken, fatal)])
    assert "secret" not in first["message"]
    assert (second["code"], second["details"]) == ("AGENT_EXECUTION_FAILED", {"reason": "restart"})
