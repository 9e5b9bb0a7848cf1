"""Two control planes on one database decide about one row one after the other."""

import asyncio
import threading
from collections.abc import Callable, Iterator
from datetime import datetime
from typing import Any

import pytest

from nanny_ops.control.accounts.store import team_store
from nanny_ops.control.agents import enrollment
from nanny_ops.control.agents.store import agent_store, enrollment_store
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.orders import lifecycle
from nanny_ops.control.orders.store import order_store
from nanny_ops.errors import Conflict
from nanny_ops.protocol.agents.enrollment import DeviceAuthStart
from nanny_ops.protocol.operation import Status
from nanny_ops.protocol.text.clock import SECOND
from tests.support.query_plan import plan_of


@pytest.fixture
def other(database: Database) -> Iterator[Database]:
    """Return what a second control plane has open."""
    opened = Database(database.url)
    opened.start()
    yield opened
    opened.close()


def placed(tx: Tx, at: int) -> None:
    row = agent_store.Agent("agent-1", team_store.DEFAULT, "pve1", "", "", "", "", "", "linux", [], "active", at)
    agent_store.add(tx, row)
    asked = {"mode": "apply", "timeout_seconds": 1}
    lifecycle.create(
        tx,
        order_store.StoredOrder(
            "patch-1",
            team_store.DEFAULT,
            "agent-1",
            "patch",
            "running",
            "host",
            asked,
            "user-1",
            at,
            at,
            at + 1000 * SECOND,
        ),
    )


async def both(first: Database, second: Database, step: Callable[[Tx, Callable[[], None]], Any]) -> list[Any]:
    """Run a step in both; the first waits between looking and deciding until the second had time to look, too."""
    looked, decided = threading.Event(), threading.Event()

    def slow() -> None:
        looked.set()
        decided.wait(0.5)

    one = asyncio.ensure_future(first.write(lambda tx: step(tx, slow)))
    await asyncio.to_thread(looked.wait, 5)
    two = asyncio.ensure_future(second.write(lambda tx: step(tx, decided.set)))
    return await asyncio.gather(one, two, return_exceptions=True)


async def test_a_cancel_and_a_result_at_once_do_not_both_end_an_order(
    database: Database, other: Database, now: datetime
) -> None:
    await database.write(lambda tx: placed(tx, now))

    def end(tx: Tx, pause: Callable[[], None]) -> Any:
        found = order_store.of_agent(tx, "patch-1", "agent-1")
        pause()
        assert found is not None
        return lifecycle.move(tx, found, Status.COMPLETED, now)

    results = await both(database, other, end)
    assert [isinstance(result, Conflict) for result in results] == [False, True]


async def test_two_sweeps_at_once_expire_an_order_once(database: Database, other: Database, now: datetime) -> None:
    await database.write(lambda tx: placed(tx, now - 10_000 * SECOND))

    def sweep(tx: Tx, pause: Callable[[], None]) -> int:
        found = order_store.overdue(tx, now, 10)
        pause()
        return len([lifecycle.move(tx, each, Status.EXPIRED, now) for each in found])

    assert sum(await both(database, other, sweep)) == 1


async def test_device_code_is_used_once_across_two_control_planes(
    database: Database, other: Database, now: datetime
) -> None:
    started = await database.write(lambda tx: enrollment.start(tx, DeviceAuthStart(), "192.0.2.1", "", now))

    def use(tx: Tx, pause: Callable[[], None]) -> bool:
        found = enrollment_store.code_by_user(tx, started.user_code)
        pause()
        assert found is not None
        enrollment_store.change_code(tx, found.device_hash, status="used")
        return found.status == "pending"

    assert await both(database, other, use) == [True, False]


async def test_deadlocked_transactions_are_retried(database: Database, other: Database, now: datetime) -> None:
    """Each holds one code and asks for the other's: PostgreSQL undoes one of both, which then finds its way."""
    started = [
        await database.write(lambda tx: enrollment.start(tx, DeviceAuthStart(), "192.0.2.1", "", now)) for _ in range(2)
    ]
    first, second = (code.user_code for code in started)
    meet = threading.Barrier(2)

    def crossing(one: str, two: str) -> Callable[[Tx], str]:
        waits = iter([True])

        def run(tx: Tx) -> str:
            enrollment_store.code_by_user(tx, one)
            if next(waits, False) and not database.sqlite:
                meet.wait(60)
            found = enrollment_store.code_by_user(tx, two)
            return "" if found is None else found.user_code

        return run

    results = await asyncio.gather(
        database.write(crossing(first, second)), other.write(crossing(second, first)), return_exceptions=True
    )
    assert results == [second, first]


async def test_the_beginning_of_an_id_finds_it(database: Database, now: datetime) -> None:
    await database.write(lambda tx: placed(tx, now))

    def found(typed: str) -> tuple[list[str], int]:
        rows, total = database.read_now(lambda tx: order_store.page(tx, "patch", [team_store.DEFAULT], 10, 0, id=typed))
        return [row.id for row in rows], total

    assert [found(typed)[1] for typed in ("", "pat", "patch-1", "1", "patch-2", "2", "atch-1", "%", "_")] == (
        [1, 1, 1, 1, 0, 0, 0, 0, 0]
    )
    assert found("1") == (["patch-1"], 1)


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_a_page_of_all_kinds_does_not_read_every_order(database: Database) -> None:
    plan = plan_of(database, lambda tx: order_store.page(tx, None, [team_store.DEFAULT], 50, 0), "LIMIT")
    assert "ix_operations_team_id_created_at" in plan
