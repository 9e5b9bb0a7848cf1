"""The control plane's CPU time for every page, list and export, at the usual size and at ten times that.

The usual size has 3 nodes, 30 guests with 600 packages each, 50 holds, 500 open CVEs, and a year of weekly runs and
daily scans. The size "wide" has 200 agents, 3,000 guests and a month of dry runs; it also measures a dry run of a
thousand guests and an idle control plane. The wait of a write is that of a small one that is sent again and again
meanwhile; it means something on a quiet machine alone. Routes that could not be timed are named on standard error.
"""

import argparse
import contextlib
import shutil
import sqlite3
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from dataclasses import replace
from datetime import timedelta
from functools import partial
from pathlib import Path
from typing import Any

import httpx

from benchmarks import _aged_fleet, _large_fleet, _playbooks, _routes
from benchmarks._figures import Figure, show
from benchmarks._plane import EMAIL, Plane, control_plane
from benchmarks._process import cpu_seconds
from nanny_ops.control.app import open_database, prepare
from nanny_ops.control.settings import Settings
from nanny_ops.protocol.text.clock import micros, now

#: Milliseconds of CPU for a page or list, and of waiting for a write; CPU seconds for a minute without requests.
PAGE, WAIT, IDLE = 1000, 200, 0.5
#: Times that each route is read. The lowest figure counts, since the first read loads code.
READS = 3
#: Seconds that an idle server is watched.
QUIET = 120
#: Seconds between two small writes; a wait may be measured too short by as much.
PAUSE = 0.01
ORDER = {"policy": {"mode": "dry-run"}, "by_hand": True, "select": {"ranges": ["100-199"]}}
DATABASE = "nanny-ops.db"


def fill_wide(home: Path) -> None:
    with contextlib.closing(open_database(Settings(data_dir=home))) as database:
        prepare(database)
        _large_fleet.fill(database, now())


SIZES: dict[str, Callable[[Path], None]] = {
    "usual": partial(_aged_fleet.fill, size=1),
    "large": partial(_aged_fleet.fill, size=10),
    "wide": fill_wide,
}


def cpu(plane: Plane, act: Callable[[], Any]) -> float:
    """Return milliseconds of CPU that the server spends on one act."""
    before = cpu_seconds(plane.pid)
    act()
    return (cpu_seconds(plane.pid) - before) * 1000


def routes(plane: Plane, api: httpx.Client, console: httpx.Client, source: Path) -> Iterator[Figure]:
    """Time each route. An export has no budget, since it grows with its rows."""
    for name, address, why_not in _routes.addresses(source / DATABASE, f"{now() - timedelta(days=365):%Y-%m-%d}"):
        if why_not:
            print(f"not timed: {name}: {why_not}", file=sys.stderr)
            continue
        http, costs = console if name.startswith(("/console", "/device")) else api, []
        for _ in range(READS):
            # After a change, a page cannot reuse what an earlier one has read.
            api.post("/api/enrollment-tokens", json={"name": "bench"}).raise_for_status()
            before, answer = cpu_seconds(plane.pid), http.get(address)
            costs.append((cpu_seconds(plane.pid) - before) * 1000)
        if not answer.is_success:
            print(f"not timed: {name}: status {answer.status_code}", file=sys.stderr)
        elif "text/csv" in answer.headers.get("content-type", "") or "/export" in name:
            rows = answer.content.count(b"\n")
            yield Figure(f"{name}, {rows:,} lines", min(costs), "ms")
        else:
            yield Figure(name, min(costs), "ms", PAGE)


def measure(plane: Plane, size: str, source: Path, quiet: int) -> Iterator[Figure]:
    """Ask for every route, slowest first in the result; then measure what changes the data."""
    client, credentials = (
        partial(httpx.Client, base_url=plane.url, timeout=300),
        {"email": EMAIL, "password": plane.password},
    )
    with client() as api, client() as console:
        console.post("/console/sign-in", data=credentials)
        login = api.post("/api/auth/login", json=credentials).raise_for_status()
        api.headers["Authorization"] = f"Bearer {login.json()['access_token']}"
        yield from sorted(routes(plane, api, console, source), key=lambda figure: -figure.value)
        yield from dry_run(plane, api) if size == "wide" else _playbooks.measure(plane)
    if size == "wide":
        time.sleep(10)
        yield Figure("idle, CPU of a minute", cpu(plane, lambda: time.sleep(quiet)) / 1000 * 60 / quiet, "s", IDLE)


@contextlib.contextmanager
def writing(http: httpx.Client) -> Iterator[list[float]]:
    """Write something small again and again; yield the milliseconds that each took."""
    waits: list[float] = []
    done = threading.Event()

    def write() -> None:
        while not done.wait(PAUSE):
            began = time.perf_counter()
            http.post("/api/enrollment-tokens", json={"name": "bench"}).raise_for_status()
            waits.append((time.perf_counter() - began) * 1000)

    thread = threading.Thread(target=write)
    thread.start()
    try:
        yield waits
    finally:
        done.set()
        thread.join()


def dry_run(plane: Plane, http: httpx.Client) -> Iterator[Figure]:
    """Measure what orders of many cost, and how long others wait for them."""
    made: dict[str, Any] = {}
    steps: dict[str, Callable[[], httpx.Response]] = {
        "preview": lambda: http.post("/api/rollouts/plan", json=ORDER),
        "dry run started": lambda: http.post("/api/rollouts", json=ORDER),
        "dry run shown": lambda: http.get(f"/api/rollouts/{made['id']}"),
        "dry run aborted": lambda: http.post(f"/api/rollouts/{made['id']}/abort"),
    }
    for name, step in steps.items():
        with writing(http) as waits:
            time.sleep(0.5)
            before = cpu_seconds(plane.pid)
            answer = step()
            spent = (cpu_seconds(plane.pid) - before) * 1000
            time.sleep(0.5)
        if answer.is_error:
            raise SystemExit(f"{name}: {answer.status_code} {answer.text[:500]}")
        made = made or (answer.json() if name == "dry run started" else {})
        yield Figure(f"{name}, CPU", spent, "ms")
        yield Figure(f"{name}, longest wait of a write", max(waits), "ms", WAIT)


def copy_heard(source: Path, home: Path) -> None:
    """Copy a data directory. Its agents were last heard an hour ahead, so that none falls silent meanwhile."""
    shutil.copytree(source, home, dirs_exist_ok=True)
    with contextlib.closing(sqlite3.connect(home / DATABASE)) as connection, connection:
        connection.execute("UPDATE agents SET last_seen = ?", (micros(now() + timedelta(hours=1)),))


def main() -> int:
    """Measure and print."""
    parser = argparse.ArgumentParser(prog="./run bench size", description=__doc__)
    parser.add_argument("--json", action="store_true", help="print JSON")
    parser.add_argument("--sizes", nargs="+", choices=SIZES, default=["usual", "large"], help="default: usual large")
    parser.add_argument("--quiet", type=int, default=QUIET, metavar="SECONDS", help="how long to watch it idle")
    parser.add_argument(
        "--keep", type=Path, metavar="DIRECTORY", help="keep the filled databases there, and reuse them"
    )
    arguments, figures = parser.parse_args(), []
    with tempfile.TemporaryDirectory(prefix="nanny-bench-") as scratch:
        for size in arguments.sizes:
            source = (arguments.keep or Path(scratch)) / size
            if not source.exists():
                unfinished = Path(tempfile.mkdtemp(dir=scratch))
                SIZES[size](unfinished)
                shutil.move(unfinished, source)
            with control_plane(partial(copy_heard, source)) as plane:
                found = measure(plane, size, source, arguments.quiet)
                figures += [replace(figure, name=f"{size}: {figure.name}") for figure in found]
    return show(figures, arguments.json)


if __name__ == "__main__":
    raise SystemExit(main())
