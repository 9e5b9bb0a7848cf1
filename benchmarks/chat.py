"""How long a chat waits for the first event of a turn and for its answer, and what a turn and an open stream cost."""

import argparse
import contextlib
import json
import statistics
import time
from collections.abc import Iterator

import httpx

from benchmarks._figures import Figure, show
from benchmarks._plane import EMAIL, control_plane
from benchmarks._process import cpu_seconds

QUESTION = "Which guests have security updates?"
#: Streams that are left open, and for how many seconds: one heartbeat each.
STREAMS, REST = 90, 15


def time_turn(client: httpx.Client, lines: Iterator[str]) -> tuple[float, float]:
    """Return the milliseconds from sending a message to its first event, and to its answer."""
    began, arrivals = time.perf_counter(), []
    client.post("/api/messages", json={"content": QUESTION}).raise_for_status()
    for event in (json.loads(line[6:]) for line in lines if line.startswith("data: ")):
        if event["event_type"] != "connected":
            arrivals.append((time.perf_counter() - began) * 1000)
        if event["event_type"] == "message":
            assert event["metadata"]["tools_used"], event
            return arrivals[0], arrivals[-1]
    raise SystemExit("the stream has ended before the answer")


def main() -> int:
    """Measure and print."""
    parser = argparse.ArgumentParser(prog="./run bench chat", description=__doc__)
    parser.add_argument("--turns", type=int, default=60, help="turns of one chat, 20 to 400")
    parser.add_argument("--json", action="store_true", help="print JSON")
    arguments = parser.parse_args()
    with (
        control_plane() as plane,
        httpx.Client(base_url=plane.url, timeout=60) as client,
        contextlib.ExitStack() as stack,
    ):
        login = client.post("/api/auth/login", json={"email": EMAIL, "password": plane.password}).raise_for_status()
        client.headers["Authorization"] = f"Bearer {login.json()['access_token']}"
        lines = stack.enter_context(client.stream("GET", "/api/events/default")).iter_lines()
        cold, before = time_turn(client, lines), cpu_seconds(plane.pid)
        first, whole = zip(*(time_turn(client, lines) for _ in range(arguments.turns)), strict=True)
        per_turn = (cpu_seconds(plane.pid) - before) / arguments.turns
        for number in range(STREAMS - 1):
            stack.enter_context(client.stream("GET", f"/api/events/idle-{number}")).raise_for_status()
        before = cpu_seconds(plane.pid)
        time.sleep(REST)
        at_rest = (cpu_seconds(plane.pid) - before) / REST
    figures = [
        Figure("first event, median", statistics.median(first), "ms", 50),
        Figure("first event, p95", statistics.quantiles(first, n=20)[-1], "ms", 50),
        Figure("first event after a start", cold[0], "ms"),
        Figure("answer about an empty fleet, median", statistics.median(whole), "ms"),
        Figure("CPU of a turn", per_turn * 1000, "ms"),
        Figure(f"CPU with {STREAMS} streams at rest", at_rest * 100, "% of a core"),
    ]
    return show(figures, arguments.json)


if __name__ == "__main__":
    raise SystemExit(main())
