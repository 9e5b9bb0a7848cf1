"""What lists, orders of many and an idle control plane cost at ten times the usual size.

Writes a database of 200 agents, 3,000 guests, 100,000 ended orders and 500,000 events in about a minute, serves it, and
counts the CPU time of the server. The wait of a write is that of a small one that is sent again and again meanwhile; it
means something on a quiet machine alone.
"""

import argparse
import contextlib
import shutil
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import httpx

from benchmarks._figures import Figure, show
from benchmarks._large_fleet import fill
from benchmarks._plane import EMAIL, Plane, control_plane
from benchmarks._process import cpu_seconds
from nanny_ops.control.app import open_database, prepare
from nanny_ops.control.settings import Settings
from nanny_ops.protocol.text.clock import now

#: Milliseconds of CPU for a list, and of waiting for a write; CPU seconds for a minute without requests.
LIST, WAIT, IDLE = 100, 200, 0.5
#: Times that each list is read: the clock of a process has ticks of 10 ms.
READS = 5
#: Seconds that an idle server is watched.
QUIET = 120
#: Seconds between two small writes; a wait may be measured too short by as much.
PAUSE = 0.01
MORE = {
    "a page of guests": "/api/proxmox/guests?cluster=c3&node=c3n5",
    "events about a guest": "/api/proxmox/events?about=lxc/101",
    "metrics for Prometheus": "/api/proxmox/metrics",
    "metrics of an agent": "/api/agent/agent-c0n0/metrics",
    "dry runs": "/api/patches?mode=dry-run",
}
#: What a list cannot do without.
NEEDED = {"/api/packages": "?name=package-0", "/api/corpus/search": "?q=disk+full"}
ORDER = {"policy": {"mode": "dry-run"}, "by_hand": True, "select": {"ranges": ["100-199"]}}


def lists(http: httpx.Client) -> dict[str, str]:
    """Return the address of each list that the API has."""
    paths = http.get("/openapi.json").raise_for_status().json()["paths"]
    found = {}
    for path, methods in paths.items():
        names = {parameter["name"] for parameter in methods.get("get", {}).get("parameters", ())}
        if "{" not in path and "limit" in names:
            found[path] = path + NEEDED.get(path, "")
    return found | MORE


def cpu(plane: Plane, act: Callable[[], Any], times: int = 1) -> float:
    """Return milliseconds of CPU that the server spends on one act."""
    before = cpu_seconds(plane.pid)
    for _ in range(times):
        act()
    return (cpu_seconds(plane.pid) - before) / times * 1000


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


def measure(plane: Plane, quiet: int) -> list[Figure]:
    """Ask for every list, then preview, start and abort a dry run of a thousand guests, then ask for nothing."""
    with httpx.Client(base_url=plane.url, timeout=120) as http:
        login = http.post("/api/auth/login", json={"email": EMAIL, "password": plane.password}).raise_for_status()
        http.headers["Authorization"] = f"Bearer {login.json()['access_token']}"
        figures = []
        for name, url in lists(http).items():
            http.get(url).raise_for_status()
            spent = cpu(plane, lambda url=url: http.get(url).raise_for_status(), READS)
            figures.append(Figure(f"{name}, CPU", spent, "ms", LIST))
        figures += dry_run(plane, http)
    time.sleep(10)
    spent = cpu(plane, lambda: time.sleep(quiet)) / 1000 * 60 / quiet
    return [*figures, Figure("idle, CPU of a minute", spent, "s", IDLE)]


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


def written(kept: Path | None) -> Callable[[Path], None]:
    """Return what fills a data directory: from ``kept``, which is written first where it is not there."""

    def write(home: Path) -> None:
        source = kept or home
        if not (source / "nanny-ops.db").exists():
            source.mkdir(parents=True, exist_ok=True)
            database = open_database(Settings(data_dir=source))
            prepare(database)
            fill(database, now())
            database.close()
        if kept is not None:
            shutil.copytree(kept, home, dirs_exist_ok=True)

    return write


def main() -> int:
    """Measure and print."""
    parser = argparse.ArgumentParser(prog="./run bench size", description=__doc__)
    parser.add_argument("--json", action="store_true", help="print JSON")
    parser.add_argument("--quiet", type=int, default=QUIET, metavar="SECONDS", help="how long to watch it idle")
    parser.add_argument(
        "--keep", type=Path, metavar="DIRECTORY", help="keep the filled database there; it is usable for ten minutes"
    )
    arguments = parser.parse_args()
    with control_plane(written(arguments.keep)) as plane:
        return show(measure(plane, arguments.quiet), arguments.json)


if __name__ == "__main__":
    raise SystemExit(main())
