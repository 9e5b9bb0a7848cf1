"""The log: one order, per subject or over all."""

import asyncio
from datetime import datetime
from typing import Any

import pytest

from nanny_ops.control.accounts.store import team_store
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.events.store import event_store
from tests.unit.control.cost import cost_of
from tests.unit.control.orders.test_lifecycle import order


def log(database: Database, subject: str, number: int, now: datetime) -> Any:
    return database.write(
        lambda tx: event_store.log(
            tx,
            team_id=team_store.DEFAULT,
            topic="t",
            subject=subject,
            kind="create",
            payload={"n": number},
            at=now,
        )
    )


async def test_the_order_of_commits_is_the_order_of_seq(database: Database, now: datetime) -> None:
    assert await database.read(event_store.last_seq) == 0
    await asyncio.gather(*(log(database, f"agent-{number % 3}", number, now) for number in range(30)))
    found = await database.read(lambda tx: event_store.after(tx, 0, 100))
    assert [event.seq for event in found] == sorted({event.seq for event in found})
    assert sorted(event.payload["n"] for event in found) == list(range(30))
    mine = await database.read(lambda tx: event_store.after(tx, found[4].seq, 100, subject="agent-1"))
    assert {event.subject for event in mine} == {"agent-1"}
    assert min(event.seq for event in mine) > found[4].seq
    assert (await database.read(event_store.bounds))[0] == found[0].seq
    assert await database.read(event_store.last_seq) == found[-1].seq


async def test_an_order_has_events_of_its_own_until_it_is_dropped(database: Database, now: datetime) -> None:
    one, two = order(now, "patch-1"), order(now, "patch-2")
    for number, about in enumerate((one, two, one)):
        await database.write(lambda tx, n=number, about=about: event_store.emit(tx, about, "step", {"n": n}, now))
    found = await database.read(lambda tx: event_store.of_order(tx, one.id, 0, 100))
    assert [event.data["n"] for event in found] == [0, 2]
    assert await database.read(lambda tx: event_store.of_order(tx, one.id, found[0].seq, 100)) == found[1:]
    await database.write(lambda tx: event_store.delete_for_orders(tx, [one.id]))
    left = await database.read(lambda tx: event_store.changed_orders(tx, 0, 100))
    assert [(key, parent) for _, key, parent in left] == [(two.id, None)]


async def test_an_output_is_logged_by_ranges_that_neither_overlap_nor_leave_a_gap(
    database: Database, now: datetime
) -> None:
    about = order(now)
    for size in (10, 10, 25, event_store.PIECE + 30):
        await database.write(lambda tx, size=size: event_store.emit_output(tx, about, "stdout", size, now))
    found = await database.read(lambda tx: event_store.of_order(tx, about.id, 0, 100))
    assert [(event.data["offset"], event.data["size"]) for event in found] == [
        (0, 10), (10, 15), (25, event_store.PIECE), (event_store.PIECE + 25, 5),
    ]  # fmt: skip
    await database.write(lambda tx: event_store.emit(tx, about, "stdout", {"offset": 90_000, "size": None}, now))
    await database.write(lambda tx: event_store.emit_output(tx, about, "stdout", 90_009, now, earlier=90_005))
    last = await database.read(lambda tx: event_store.of_order(tx, about.id, found[-1].seq, 100))
    assert [event.data for event in last] == [{"offset": 90_000, "size": 5}, {"offset": 90_005, "size": 4}]


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
@pytest.mark.parametrize("wanted", [{"about": "lxc/7"}, {"kinds": ["guest.renamed"]}])
def test_a_few_events_are_found_without_reading_the_others(
    database: Database, now: datetime, wanted: dict[str, Any]
) -> None:
    def fill(tx: Tx) -> None:
        for number in range(2000):
            record = {"object": f"lxc/{number}"}
            kind = "guest.renamed" if number == 7 else "guest.started"
            row = {"team_id": team_store.DEFAULT, "topic": "fleet", "subject": "fleet:t", "kind": kind}
            event_store.log(tx, **row, payload={"record": record}, at=now)

    database.write_now(fill)
    found, total = database.read_now(lambda tx: event_store.page(tx, ["fleet:t"], 50, 0, **wanted))
    assert ([one.payload["record"]["object"] for one in found], total) == (["lxc/7"], 1)
    assert cost_of(database, lambda tx: event_store.page(tx, ["fleet:t"], 50, 0, **wanted)).steps < 500
