"""The console with 3,000 guests and 100,000 orders: first byte, bytes, smoothness, delay of changes, cost at rest."""

import argparse
import asyncio
import contextlib
import statistics
import time
from pathlib import Path

import httpx
from playwright.sync_api import Page

from benchmarks import _large_fleet
from benchmarks._figures import Figure, show
from benchmarks._plane import EMAIL, Plane, control_plane, enrol
from benchmarks._process import cpu_seconds
from nanny_ops.control.app import open_database, prepare
from nanny_ops.control.console.live import REFRESH
from nanny_ops.control.console.shared_read import CACHE_SECONDS
from nanny_ops.control.scheduler import FLEET_INTERVAL
from nanny_ops.control.settings import Settings
from nanny_ops.protocol.text.clock import now
from tests.support import browser

GUESTS = "/console/guests"
ROUNDS, CONSOLES = 7, 50
#: Seconds between opening the streams and measuring, so that the refresh is well within the measurement.
OPENING = 20
#: Seconds until the work after a start has ended. The security fixes of the new fleet are announced at once, and the
#: first check for findings follows a minute later. That check recurs, but keeps itself to 0.1 % of a core.
SETTLING = FLEET_INTERVAL + 10
TRANSFERRED = "() => performance.getEntries().reduce((sum, entry) => sum + (entry.transferSize ?? 0), 0)"
OBSERVE = """() => {
  window.longTasks = 0;
  new PerformanceObserver((list) => (longTasks += list.getEntries().length)).observe({ type: "longtask" });
}"""
#: Playwright's own waiting would run in the page, and count as its work.
AWAIT_TEXT = """(text) => new Promise((resolve, reject) => {
  const check = () => document.querySelector("main").textContent.includes(text) && resolve();
  document.addEventListener("console:refreshed", check);
  setTimeout(reject, 30000, `${text} did not appear`);
  check();
})"""


def fill(home: Path) -> None:
    with contextlib.closing(open_database(Settings(data_dir=home))) as database:
        prepare(database)
        _large_fleet.fill(database, now())


def first_byte(http: httpx.Client, plane: Plane, name: str, path: str, budget: float | None = None) -> list[Figure]:
    """Measure a page when no shared read is left."""
    http.get(path).raise_for_status()
    waits, costs = [], []
    for _ in range(ROUNDS):
        time.sleep(CACHE_SECONDS + 0.1)
        used, began = cpu_seconds(plane.pid), time.perf_counter()
        with http.stream("GET", path) as answer:
            waits.append(time.perf_counter() - began)
            answer.raise_for_status().read()
        costs.append(cpu_seconds(plane.pid) - used)
    return [
        Figure(f"{name}: first byte", statistics.median(waits) * 1000, "ms", budget),
        Figure(f"{name}: CPU", statistics.median(costs) * 1000, "ms"),
    ]


def updates(page: Page, plane: Plane) -> list[Figure]:
    """Let an agent rename guests in the list, one straight after the other."""
    page.goto(plane.url + GUESTS)
    page.get_by_text("Live", exact=True).wait_for()
    size, delays = page.evaluate(TRANSFERRED), []
    (agent,) = enrol(plane, 1)
    page.evaluate(OBSERVE)
    with httpx.Client(base_url=plane.url, headers={"Authorization": f"Bearer {agent.token}"}, timeout=60) as http:
        for turn in range(20):
            shared = {"name": f"renamed-{turn}", "node": "extra", "status": "running" if turn % 2 else "stopped"}
            guests = [{"vmid": vmid, "lxc_id": f"lxc/{vmid}", **shared} for vmid in range(1, 21)]
            began = time.perf_counter()
            report = {"at": now().isoformat(), "node": "extra", "lxc": guests}
            http.post("/api/proxmox/inventory", json=report).raise_for_status()
            page.evaluate(AWAIT_TEXT, shared["name"])
            delays.append(time.perf_counter() - began)
    return [
        Figure("guests: on the wire, with all files", size / 1000, "kB", 150),
        Figure("tasks over 50 ms in 20 updates", page.evaluate("() => longTasks"), "tasks", 0),
        Figure("change until visible, slowest", max(delays), "s", 2),
    ]


def colleague(page: Page, plane: Plane) -> Figure:
    """Let another session add tokens, which only the audit log tells of: the slowest way to a page."""
    page.goto(f"{plane.url}/console/tokens")
    page.get_by_text("Live", exact=True).wait_for()
    delays = []
    with httpx.Client(base_url=plane.url, timeout=60) as http:
        token = http.post("/api/auth/login", json={"email": EMAIL, "password": plane.password}).json()["access_token"]
        http.cookies.clear()
        http.headers["Authorization"] = f"Bearer {token}"
        for turn in range(10):
            began = time.perf_counter()
            http.post("/api/tokens", json={"name": f"added-{turn}", "scopes": ["read"]}).raise_for_status()
            page.evaluate(AWAIT_TEXT, f"added-{turn}")
            delays.append(time.perf_counter() - began)
    return Figure("a colleague's change, slowest", max(delays), "s", 2)


def at_rest(plane: Plane, seconds: float) -> float:
    """Return the percent of a core that the control plane uses."""
    used, began = cpu_seconds(plane.pid), time.monotonic()
    time.sleep(seconds)
    return 100 * (cpu_seconds(plane.pid) - used) / (time.monotonic() - began)


async def with_consoles(plane: Plane, cookies: httpx.Cookies) -> list[Figure]:
    """Measure one period of refreshes, while each console shows one of the two largest pages and acts as live.js."""
    fetched: list[str] = []

    async def console(http: httpx.AsyncClient, path: str) -> None:
        async with http.stream("GET", "/console/live") as stream:
            async for line in stream.raise_for_status().aiter_lines():
                if '"scope":"state"' in line:
                    (await http.get(path)).raise_for_status()
                    fetched.append(path)

    limits = httpx.Limits(max_connections=None)
    client = httpx.AsyncClient(base_url=plane.url, cookies=cookies, timeout=60, limits=limits)
    async with client as http, asyncio.TaskGroup() as group:
        tasks = [group.create_task(console(http, path)) for path in ("/console", GUESTS) * (CONSOLES // 2)]
        await asyncio.sleep(OPENING)
        used = await asyncio.to_thread(at_rest, plane, REFRESH)
        for task in tasks:
            task.cancel()
    return [
        Figure(f"at rest, {CONSOLES} consoles", used, "% of a core", 5),
        Figure("pages that they have fetched", len(fetched), "pages", CONSOLES, at_least=True),
    ]


def main() -> int:
    """Measure and print."""
    parser = argparse.ArgumentParser(prog="./run bench console", description=__doc__)
    parser.add_argument("--json", action="store_true", help="print JSON")
    arguments = parser.parse_args()
    with control_plane(fill) as plane, httpx.Client(base_url=plane.url, timeout=60) as http:
        http.post("/console/sign-in", data={"email": EMAIL, "password": plane.password})
        time.sleep(SETTLING)
        figures = first_byte(http, plane, "guests", GUESTS, 100)
        figures += first_byte(http, plane, "guests by updates", f"{GUESTS}?updates=security")
        figures += first_byte(http, plane, "overview", "/console", 300)
        figures.append(Figure("at rest, no console", at_rest(plane, FLEET_INTERVAL), "% of a core"))
        figures += asyncio.run(with_consoles(plane, http.cookies))
        with browser.launch() as chromium:
            page = chromium.new_page()
            page.context.add_cookies(
                [{"name": name, "value": value, "url": plane.url} for name, value in http.cookies.items()]
            )
            figures += updates(page, plane)
            figures.append(colleague(page, plane))
    return show(figures, arguments.json)


if __name__ == "__main__":
    raise SystemExit(main())
