"""What it costs to type a command, and to start the control plane: CPU, which a person waits for, and memory.

Each command runs several times, and the least counts, as whatever else the machine does only adds to it. Python keeps
compiled modules as it does after an installation.
"""

import argparse
import os
import resource
import subprocess
import sys
import tempfile
from dataclasses import dataclass

import httpx

from benchmarks._figures import Figure, show
from benchmarks._plane import BIN, EMAIL, START, Plane, control_plane, enrol
from benchmarks._process import cpu_seconds, memory

MB = 10**6
#: Seconds of CPU for a command, and for the control plane until it is ready; its memory then, in MB.
COMMAND, READY, HELD = 1, 3, 150
#: What a person looks at first. The first request of a route or a page prepares its validator or its template.
VISIT = (
    "/console",
    "/console/guests",
    "/api/agents",
    "/api/orders",
    "/api/patches",
    "/api/rollouts",
    "/api/schedules",
)


def cost(words: list[str], environ: dict[str, str], times: int) -> float:
    """Return the least CPU seconds of several runs of a command; the first one, which may compile, does not count."""
    found = []
    for _ in range(times + 1):
        before = _children()
        done = subprocess.run([BIN / "nanny-ops", *words], env=environ, capture_output=True, timeout=START, check=False)
        found.append(_children() - before)
        if done.returncode:
            raise SystemExit(f"nanny-ops {' '.join(words)}: {done.stderr.decode(errors='replace')}")
    return min(found[1:])


def _children() -> float:
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    return used.ru_utime + used.ru_stime


@dataclass(frozen=True)
class Start:
    """CPU seconds and resident MB of a control plane when it is ready and after a first visit."""

    cpu: float
    megabytes: float
    visited_cpu: float
    visited_megabytes: float
    #: CPU seconds of the visit's most expensive list or page.
    slowest: float
    #: CPU seconds of the first request for ``/openapi.json``, after that visit.
    document: float


def start() -> Start:
    """Start a control plane on a database that exists, enroll an agent, sign in, and ask for the usual lists."""
    with control_plane() as plane, httpx.Client(base_url=plane.url, timeout=START) as http:
        cpu = cpu_seconds(plane.pid)
        held = memory(plane.pid).rss
        enrol(plane, 1)
        http.post("/console/sign-in", data={"email": EMAIL, "password": plane.password})
        slowest = 0.0
        for path in VISIT:
            before = cpu_seconds(plane.pid)
            http.get(path).raise_for_status()
            slowest = max(slowest, cpu_seconds(plane.pid) - before)
        visited_cpu, visited = cpu_seconds(plane.pid), memory(plane.pid).rss
        http.get("/openapi.json").raise_for_status()
        return Start(cpu, held / MB, visited_cpu, visited / MB, slowest, cpu_seconds(plane.pid) - visited_cpu)


def start_figures(times: int) -> list[Figure]:
    """Return the least of several starts."""
    starts = [start() for _ in range(times)]
    return [
        Figure("serve until ready, CPU", min(one.cpu for one in starts), "s", READY),
        Figure("serve when ready, RSS", min(one.megabytes for one in starts), "MB", HELD),
        Figure("serve with a first visit, CPU", min(one.visited_cpu for one in starts), "s"),
        Figure("serve after a first visit, RSS", min(one.visited_megabytes for one in starts), "MB"),
        Figure("its most expensive request, CPU", min(one.slowest for one in starts), "s"),
        Figure("the first /openapi.json, CPU", min(one.document for one in starts), "s"),
    ]


def signed_in(plane: Plane, home: str) -> dict[str, str]:
    """Return the environment of a person who is signed in."""
    body = {"email": EMAIL, "password": plane.password}
    answer = httpx.post(f"{plane.url}/api/auth/login", json=body, timeout=START).raise_for_status()
    variables = {"NANNY_URL": plane.url, "NANNY_TOKEN": answer.json()["access_token"], "HOME": home}
    return os.environ | variables


def main() -> int:
    """Measure and print; return 1 when a figure misses its budget."""
    parser = argparse.ArgumentParser(prog="./run bench cli", description=__doc__)
    parser.add_argument("--times", type=int, default=5, help="runs of each command")
    parser.add_argument("--json", action="store_true", help="print JSON")
    arguments = parser.parse_args()
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
    with control_plane() as plane, tempfile.TemporaryDirectory(prefix="nanny-bench-") as home:
        person = signed_in(plane, home)
        figures = [
            Figure(f"nanny-ops {' '.join(words)}, CPU", cost(words, person, arguments.times), "s", COMMAND)
            for words in (["--help"], ["guest", "list"], ["guest", "list", "--json"])
        ]
    figures += start_figures(max(1, arguments.times // 2))
    return show(figures, arguments.json)


if __name__ == "__main__":
    sys.exit(main())
