"""Generate synthetic telemetry through the API, and replay it as the metrics of enrolled agents.

Afterwards the agents that the control plane shows as full must be exactly those of the data set's ground truth.
"""

import argparse
import json
import sys
import time
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from http.client import HTTPConnection
from statistics import quantiles
from typing import Any

import httpx

from benchmarks._figures import Figure, show
from benchmarks._plane import EMAIL, Enrolled, Plane, control_plane, enrol
from benchmarks._process import cpu_seconds
from benchmarks.ingest import body

CONNECTIONS, DEADLINE = 16, 600
#: Percent of memory or disk above which no healthy agent of a data set is.
FULL = 80


def generate(client: httpx.Client, traces: int, agents: int) -> dict[str, Any]:
    """Order a data set and return its final status."""
    request = {
        "domain_focus": "capacity",
        "workload_distribution": {"web": 0.6, "database": 0.3, "batch": 0.1},
        "scale_parameters": {"num_traces": traces, "time_window_hours": 1, "concurrent_users": agents},
        "seed": 1,
    }
    job_id = client.post("/api/synthetic/generate", json=request).raise_for_status().json()["job_id"]
    deadline = time.monotonic() + DEADLINE
    while not (status := client.get(f"/api/synthetic/status/{job_id}").json())["download_url"]:
        if status["errors"] or time.monotonic() > deadline:
            raise SystemExit(f"the data set was not generated: {status}")
        time.sleep(0.1)
    return status


def replay(plane: Plane, agent: Enrolled, traces: list[dict[str, Any]]) -> list[float]:
    """Send an agent's traces in order; return the seconds of each request."""
    reading, seconds = json.loads(body(agent.agent_id)), []
    headers = {"Authorization": f"Bearer {agent.token}", "Content-Type": "application/json"}
    with closing(HTTPConnection(plane.url.removeprefix("http://"), timeout=60)) as connection:
        for trace in traces:
            usage = trace["metrics"]
            reading |= {
                "timestamp": trace["timestamp"],
                "cpu_usage": usage["cpu_usage"],
                "disk_usage": usage["disk_usage"],
            }
            for part in ("memory", "disk"):
                reading[f"{part}_used"] = int(reading[f"{part}_total"] * usage[f"{part}_usage"] / 100)
            began = time.monotonic()
            connection.request("POST", "/api/agent", json.dumps(reading).encode(), headers)
            answer = connection.getresponse()
            text = answer.read()
            if answer.status >= 300:
                raise SystemExit(f"a reading was refused: {text!r}")
            seconds.append(time.monotonic() - began)
    return seconds


def is_full(client: httpx.Client, agent: Enrolled) -> bool:
    """Return whether the control plane shows an agent's memory or disk as full."""
    last = client.get(f"/api/agent/{agent.agent_id}/metrics/latest").raise_for_status().json()["reading"]
    return max(last["disk_usage"], 100 * last["memory_used"] / last["memory_total"]) > FULL


def measure(plane: Plane, client: httpx.Client, traces: int, count: int) -> list[Figure]:
    """Generate, replay and compare."""
    before = cpu_seconds(plane.pid)
    status = generate(client, traces, count)
    generating, series = cpu_seconds(plane.pid) - before, defaultdict(list)
    for trace in map(json.loads, client.get(status["download_url"]).iter_lines()):
        series[trace["agent"]].append(trace)
    agents = dict(zip(series, enrol(plane, len(series)), strict=True))
    before, began = cpu_seconds(plane.pid), time.monotonic()
    with ThreadPoolExecutor(CONNECTIONS) as pool:
        seconds = [
            value for part in pool.map(lambda name: replay(plane, agents[name], series[name]), series) for value in part
        ]
    ingesting, took = cpu_seconds(plane.pid) - before, time.monotonic() - began
    truth = {fault["agent"] for fault in status["ground_truth"]}
    shown = {name for name, agent in agents.items() if is_full(client, agent)}
    return [
        Figure("server CPU per 1,000 traces generated", generating / traces * 1000, "s"),
        Figure("server CPU per 1,000 traces replayed", ingesting / traces * 1000, "s"),
        Figure("traces replayed", traces / took, "1/s"),
        Figure("latency, 99 of 100", quantiles(seconds, n=100)[98] * 1000, "ms"),
        Figure("agents with an injected fault", len(truth), ""),
        Figure("agents shown wrongly", len(truth ^ shown), "", 0),
    ]


def main() -> int:
    """Measure and print; return 1 when a figure misses its budget."""
    arguments = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    arguments.add_argument("--traces", type=int, default=12_000)
    arguments.add_argument("--agents", type=int, default=100)
    arguments.add_argument("--json", action="store_true")
    wanted = arguments.parse_args()
    with control_plane() as plane, httpx.Client(base_url=plane.url, timeout=60) as client:
        login = client.post("/api/auth/login", json={"email": EMAIL, "password": plane.password}).raise_for_status()
        client.headers["Authorization"] = f"Bearer {login.json()['access_token']}"
        return show(measure(plane, client, wanted.traces, wanted.agents), wanted.json)


if __name__ == "__main__":
    sys.exit(main())
