"""CPU time of the scheduler's tick and of a preview, with 10,000 schedules that have a window each."""

import argparse
import asyncio
import sys
import tempfile
import time
from collections.abc import Awaitable, Callable
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from functools import partial
from pathlib import Path
from statistics import median

from benchmarks._figures import Figure, show
from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.accounts.store.team_store import DEFAULT as TEAM
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.app import prepare
from nanny_ops.control.db.database import Database, Tx, sqlite_url
from nanny_ops.control.fleet.store import inventory_store, proxmox_store
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.schedules import run as schedule_run
from nanny_ops.control.schedules import schedule_service
from nanny_ops.control.schedules import tick as schedule_tick
from nanny_ops.control.schedules.store import schedule_store
from nanny_ops.control.windows import occurrence, window_service
from nanny_ops.control.windows.store import START, Calendar
from nanny_ops.protocol.patch import PatchTerms
from nanny_ops.protocol.schedule import ScheduleRequest
from nanny_ops.protocol.selection import Select
from nanny_ops.protocol.text.clock import from_micros, micros
from nanny_ops.protocol.window import Blackouts, CalendarSource, WindowRequest

#: A minute before Sunday; from then on one window opens each minute of the week.
NOW = datetime(2027, 1, 9, 23, 59, tzinfo=UTC)
PERSON = Person("user-1", "op@example.com", "op", is_admin=False, roles={TEAM: "operator"})
SCHEDULES, NODES, GUESTS, SAMPLES = 10_000, 500, 2500, 20
BERLIN = WindowRequest(name="", duration_seconds=7200, time_zone="Europe/Berlin", blackouts=Blackouts(holidays=["DE"]))
PREVIEWS = (
    replace(BERLIN, name="cron", cron="0 2 * * sat"),
    replace(BERLIN, name="rrule", rrule="FREQ=MONTHLY;BYDAY=2SA;BYHOUR=2"),
    replace(BERLIN, name="calendar", calendar=CalendarSource()),
)


def main() -> int:
    """Print the figures; the exit code is 1 if one misses its budget."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--json", action="store_true", help="Print JSON.")
    as_json = parser.parse_args().json
    with tempfile.TemporaryDirectory(prefix="nanny-bench-") as folder:
        database = Database(sqlite_url(Path(folder)))
        try:
            prepare(database)
            for step in (_add_fleet, _add_schedules):
                database.write_now(step)
            database.start()
            return show(asyncio.run(_measure(database)), as_json)
        finally:
            database.close()


def _add_fleet(tx: Tx) -> None:
    at = NOW
    for number in range(NODES):
        node, cluster = f"pve{number}", f"cluster{number // 10}"
        if number % 10 == 0:
            proxmox_store.put(
                tx, proxmox_store.Cluster(cluster, TEAM, cluster, cluster, 10, 1, 1, {}, node, at, at), known=False
            )
        agent = agent_store.Agent(node, TEAM, node, "debian", "debian", "13", "", "", "linux", [], "active", at)
        agent_store.add(tx, replace(agent, cluster_pk=cluster))
        inventory_store.put_reporter(
            tx, inventory_store.Reporter(node, TEAM, cluster, node, at, at, 2 * at), known=False
        )
        guest = partial(
            proxmox_store.Guest,
            team_id=TEAM,
            scope=cluster,
            cluster_pk=cluster,
            kind="lxc",
            node=node,
            status="running",
            ostype="debian",
            body={},
            reported_by=node,
            created_at=at,
            updated_at=at,
        )
        vmids = range(100 + number, 100 + GUESTS, NODES)
        inventory_store.add_guests(
            tx, [guest(id=f"guest-{vmid}", vmid=vmid, name=f"ct{vmid}", tags=f"prod;app{vmid}") for vmid in vmids]
        )


def _add_schedules(tx: Tx) -> None:
    """Store the schedules without the search for conflicts, which is measured once."""
    at, day = micros(NOW), 86_400_000_000
    events = [(at + number * day, at + number * day + day // 12, "Patch night") for number in range(1000)]
    for request in PREVIEWS:
        calendar = Calendar(
            position=START, events=events, known_until=from_micros(2 * at), refresh_at=from_micros(2 * at)
        )
        window_service.create(tx, PERSON, request, NOW, [calendar] if request.calendar else [])
    first, _ = schedule_service.draft(tx, PERSON, "", _request(), NOW)
    for number in range(SCHEDULES):
        name, cron = f"s{number}", f"{number % 60} {number // 60 % 24} * * {number // 1440}"
        made = window_service.create(tx, PERSON, WindowRequest(name=name, cron=cron, duration_seconds=3600), NOW)
        terms = first.request | {
            "select": first.request["select"] | {"vmids": [], "tags": [f"app{100 + number % GUESTS}"]}
        }
        schedule_store.add(tx, row := replace(first, id=name, name=name, window_id=made.id, request=terms))
        schedule_run.advance(tx, row, NOW)


def _request() -> ScheduleRequest:
    return ScheduleRequest(name="new", window="cron", policy=PatchTerms(mode="apply"), select=Select(vmids=[100]))


async def _measure(database: Database) -> list[Figure]:
    async def tick(minutes: int) -> None:
        for step in (schedule_tick.advance_schedules, schedule_tick.refresh_calendars):
            await step(database, lambda: NOW + timedelta(minutes=minutes))

    def preview(name: str, tx: Tx) -> object:
        return window_service.preview(occurrence.load(tx, window_service.visible(tx, PERSON, name).id), NOW, 10)

    idle = [await _cpu(partial(tick, 0)) for _ in range(SAMPLES)]
    opening = [await _cpu(partial(tick, minute + 1)) for minute in range(SAMPLES)]
    if len(await database.read(lambda tx: rollout_store.open_of_teams(tx, [TEAM]))) != SAMPLES:
        sys.exit("Not every window has started a rollout.")
    figures = [
        Figure("tick, nothing due", median(idle), "ms CPU", 50),
        Figure("tick that opens a window", median(opening), "ms CPU", 50),
    ]
    for request in PREVIEWS:
        took = [await _cpu(partial(database.read, partial(preview, request.name))) for _ in range(SAMPLES)]
        figures.append(Figure(f"preview of ten, {request.name}", median(took), "ms CPU", 20))
    check = await _cpu(lambda: database.read(lambda tx: schedule_service.draft(tx, PERSON, "", _request(), NOW)))
    return [*figures, Figure("check of one more schedule", check, "ms CPU")]


async def _cpu(work: Callable[[], Awaitable[object]]) -> float:
    """Return the milliseconds of CPU that all threads spend on some work."""
    began = time.process_time()
    await work()
    return (time.process_time() - began) * 1000


if __name__ == "__main__":
    sys.exit(main())
