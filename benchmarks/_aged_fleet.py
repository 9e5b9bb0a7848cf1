"""An installation with a year of weekly runs and daily scans.

The product's services play the last week on a simulated fleet. The earlier weeks are copies of that week's rows.
"""

import asyncio
import io
import re
import sqlite3
from collections.abc import Callable, Collection
from contextlib import closing
from dataclasses import replace
from datetime import datetime, timedelta
from pathlib import Path

from sqlalchemy import Table

from nanny_ops.control.accounts import sessions, users
from nanny_ops.control.advisories.feeds import catalogue as feed_catalogue
from nanny_ops.control.advisories.matcher import Matcher
from nanny_ops.control.advisories.refresh import Delivery, Refresher
from nanny_ops.control.app import open_database, prepare
from nanny_ops.control.db.columns import Instant
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.db.tables.core import agents, operations
from nanny_ops.control.holds import hold_admin, update_supply
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.schedules import schedule_service
from nanny_ops.control.settings import Settings
from nanny_ops.control.update_status import scheduled_scan
from nanny_ops.control.windows import window_service
from nanny_ops.protocol.agents.dialect import API_V1
from nanny_ops.protocol.hold import ExceptionRequest
from nanny_ops.protocol.patch import ResultMetadata
from nanny_ops.protocol.text.clock import micros, now
from tests.fakes import advisory_feeds as feeds
from tests.fakes.packaged_fleet import Guest, PackagedFleet
from tests.fakes.simulated_fleet import Job, SimulatedFleet
from tests.support import careful
from tests.unit.control.schedules.site import schedule_request, window_request

#: At the usual size. The size multiplies all but the packages of a target.
NODES, GUESTS, HOLDS, CVES, PACKAGES = 3, 30, 50, 500, 600
#: The packages that get an update in each week, of which the first get it on the day after the run.
UPDATES, EARLY_UPDATES = 20, 4
WEEKS = 52
HOUR, DAY, WEEK = timedelta(hours=1), timedelta(days=1), timedelta(weeks=1)
#: Days that the control plane keeps events, and the output of tasks.
EVENT_DAYS, OUTPUT_DAYS = 30, 90
NAMES = [f"{'lib' if number % 3 == 0 else ''}package{number}" for number in range(PACKAGES)]
#: The tables of the history, each with the column that names its task.
OF_TASKS = {
    "operations": "id",
    "package_changes": "operation_id",
    "patch_reports": "operation_id",
    "package_history": "task",
    "rollouts": "operation_id",
    "rollout_targets": "operation_id",
    "schedule_runs": "order_id",
    "order_events": "order_id",
}
_WORD = re.compile(r"[\w-]{12,}")


class _Fleet(PackagedFleet):
    """Clusters of three nodes, whose nodes and guests all have the same packages."""

    def __init__(self, database: Database, start: datetime, size: int) -> None:
        SimulatedFleet.__init__(self, database, start)
        for cluster in range(size):
            guests = {f"c{cluster}g{number}": f"tag{number % 7}" for number in range(GUESTS)}
            self.add_cluster(f"c{cluster}", [f"c{cluster}n{number}" for number in range(NODES)], guests)
        database.write_now(lambda tx: tx.connection.execute(agents.update(), {"dialect": API_V1}))
        self.guests = {name: Guest(dict.fromkeys(NAMES, 1)) for name in self.machines}
        self.newest = dict.fromkeys(NAMES, 1)
        self.admin = database.write_now(
            lambda tx: sessions.as_person(tx, users.add(tx, "admin@example.com", "admin", "-", start))
        )

    def do(self, service: Callable[..., object], request: object) -> None:
        self.database.write_now(lambda tx: service(tx, self.admin, request, self.now))

    def scan(self) -> None:
        """Play the daily scan of all targets."""
        self.run(0)  # the agents are heard
        while self.database.write_now(self._place_scans):
            self.run(60)

    def _place_scans(self, tx: Tx) -> list[StoredOrder]:
        due = [one for new in (True, False) for one in scheduled_scan.find_due(tx, 12 * HOUR, self.now, of_new=new)]
        return scheduled_scan.place(tx, due, self.now)

    def _result(self, job: Job) -> ResultMetadata:
        """Report the packages as Debian's, since only those are matched against its advisories."""
        done = super()._result(job)
        if done.report is None or (listed := done.report.installed) is None:
            return done
        listed = replace(listed, manager="apt", rows=[f"{row}Debian" for row in listed.rows])
        return replace(done, report=replace(done.report, installed=listed))

    def until(self, moment: datetime) -> None:
        self.run((moment - self.now).total_seconds())


def fill(home: Path, size: int) -> None:
    """Write an installation of ``size`` times the usual size, whose last run was two days ago."""
    night = (now() - 2 * DAY - 2 * HOUR).replace(minute=0, second=0, microsecond=0)
    settings = Settings(data_dir=home)
    with closing(open_database(settings)) as database:
        prepare(database)
        database.start()
        fleet = _Fleet(database, night - 2 * HOUR, size)
        matcher = Matcher(database, update_supply, lambda: fleet.now)
        _add_holds(fleet, size)
        _load_feed(Refresher(database, settings, lambda: fleet.now), size, now())
        fleet.publish(*NAMES[:UPDATES])
        fleet.scan()
        asyncio.run(matcher.run())
        cron = f"0 {night.hour} * * {night:%a}".lower()
        fleet.do(window_service.create, window_request(cron=cron, duration_seconds=20 * 3600))
        fleet.do(schedule_service.create, schedule_request(**careful.schedule({}) | {"select": {}}))
        fleet.until(night + DAY)
        fleet.publish(*NAMES[:EARLY_UPDATES])
        fleet.scan()
        asyncio.run(matcher.run())
        fleet.until(night + 2 * DAY + HOUR)
        fleet.publish(*NAMES[EARLY_UPDATES:UPDATES])
        fleet.scan()
        asyncio.run(matcher.run())
    _copy_history(home, night)


def _add_holds(fleet: _Fleet, size: int) -> None:
    """Add holds of every scope, by name and by pattern; one in ten holds back a pending update of a guest."""
    vmids = list(fleet.by_vmid)
    for number in range(HOLDS * size):
        name, guest_id = NAMES[UPDATES + number], f"guest-{vmids[number % len(vmids)]}"
        requests = [
            ExceptionRequest(package=name, reason="Tested by hand."),
            ExceptionRequest(package=f"{name}-*", reason="Tested by hand."),
            ExceptionRequest(package=name, reason="Tested by hand.", scope="group", tag=f"tag{number % 7}"),
            ExceptionRequest(package=name, reason="Tested by hand.", scope="guest", guest_id=guest_id),
            ExceptionRequest(
                package=name if number % 2 else NAMES[UPDATES - 1], reason=name, scope="guest", guest_id=guest_id
            ),
        ]
        fleet.do(hold_admin.add, requests[number % len(requests)])


def _load_feed(refresher: Refresher, size: int, at: datetime) -> None:
    """Load CVEs that are open on all targets: each update fixes two, and the others have no fix."""
    holes: dict[str, dict[str, object]] = {name: {} for name in NAMES}
    for number in range(CVES * size + UPDATES):
        is_fixed = number < 2 * UPDATES
        state = feeds.fixed(str(2 + number // UPDATES), "high") if is_fixed else feeds.unfixed("medium")
        holes[NAMES[number % (UPDATES if is_fixed else PACKAGES)]][f"CVE-2026-{10_000 + number}"] = {"trixie": state}
    delivery = Delivery(source="benchmark", fetched_at=at)
    asyncio.run(refresher.take(feed_catalogue.named("debian"), io.BytesIO(feeds.debian(holes)), delivery))


def _copy_history(home: Path, night: datetime) -> None:
    """Copy the run with its scan to each earlier week, and the scan after the run to each other day."""
    with closing(sqlite3.connect(home / "nanny-ops.db")) as connection, connection:
        connection.execute("PRAGMA cache_size = -200000")
        connection.execute("PRAGMA journal_mode = OFF")  # the log would be as large as the copies
        ended = "SELECT id FROM operations WHERE finished_at IS NOT NULL AND created_at >= ? AND created_at < ?"
        for name, start, end in (("run", night - DAY, night + DAY), ("scan", night + DAY, night + 2 * DAY)):
            connection.execute(f"CREATE TEMP TABLE {name} AS {ended}", (micros(start), micros(end)))
        keys = {key for (key,) in connection.execute("SELECT id FROM operations UNION SELECT id FROM schedule_runs")}
        connection.create_function("earlier", 2, lambda value, days: _earlier(value, keys, days))
        tables = operations.metadata.tables
        for table, column in OF_TASKS.items():
            for name in ("run", "scan"):
                connection.execute(
                    f"CREATE TEMP TABLE {name}_{table} AS SELECT * FROM {table} WHERE {column} IN {name}"
                )
        connection.execute("CREATE TEMP TABLE run_events AS SELECT * FROM events")
        connection.execute("CREATE TEMP TABLE run_exposures AS SELECT * FROM exposures WHERE closed_at IS NOT NULL")
        for days in range(WEEKS * 7, 0, -1):
            copied = [("run", table) for table in (*OF_TASKS, "exposures") if days % 7 == 0]
            copied += [("scan", table) for table in OF_TASKS if days % 7 != 1]  # that is the day of a run
            copied += [("run", "events")] if days % 7 == 0 and days < EVENT_DAYS else []
            for name, table in copied:
                _copy(connection, f"{name}_{table}", tables[table], days)


def _copy(connection: sqlite3.Connection, source: str, table: Table, days: int) -> None:
    values = {
        column.name: f'"{column.name}" - {days * DAY // timedelta(microseconds=1)}'
        if isinstance(column.type, Instant) or column.name == "occurrence"
        else f'earlier("{column.name}", {days})'
        if column.name in {OF_TASKS.get(table.name), "id", "parent_id", "run", "orders", "request", "request_key"}
        else f'"{column.name}"'
        for column in table.c
        if column is not table.autoincrement_column
    }
    if table is operations and days >= OUTPUT_DAYS:  # or the server would catch up on that while it is measured
        values["outputs_dropped_at"] = values["finished_at"]
    names = ", ".join(f'"{name}"' for name in values)
    connection.execute(f"INSERT INTO {table.name} ({names}) SELECT {', '.join(values.values())} FROM {source}")


def _earlier(value: str | None, keys: Collection[str], days: int) -> str | None:
    """Return a text in which the IDs of tasks and runs are those of their copies."""
    return value and _WORD.sub(lambda word: f"{word[0][:-3]}x{days:03}" if word[0] in keys else word[0], value)
