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

import httpx

from benchmarks._figures import Figure, show
from benchmarks._plane import BIN, EMAIL, START, Plane, control_plane
from benchmarks._process import cpu_seconds, memory

MIB = 2**20
#: Seconds of CPU for a command, and for the control plane until it is ready; its memory then, in MiB.
COMMAND, READY, HELD = 0.5, 2.5, 90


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


def started(times: int) -> tuple[float, float, float, float]:
    """Return the least CPU seconds, PSS and RSS in MiB of control planes when ready, and PSS with all API routes."""
    found = []
    for _ in range(times + 1):
        with control_plane() as plane:
            held, cpu = memory(plane.pid), cpu_seconds(plane.pid)
            httpx.get(f"{plane.url}/openapi.json", timeout=START).raise_for_status()
            found.append((cpu, held.pss / MIB, held.rss / MIB, memory(plane.pid).pss / MIB))
    cpu, pss, rss, loaded = (min(column) for column in zip(*found[1:], strict=True))
    return cpu, pss, rss, loaded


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
    cpu, pss, rss, loaded = started(max(1, arguments.times // 2))
    figures.append(Figure("nanny-ops serve until ready, CPU", cpu, "s", READY))
    figures.append(Figure("nanny-ops serve, PSS when ready", pss, "MiB", HELD))
    figures.append(Figure("nanny-ops serve, RSS when ready", rss, "MiB"))
    figures.append(Figure("nanny-ops serve, PSS with all routes", loaded, "MiB"))
    return show(figures, arguments.json)


if __name__ == "__main__":
    sys.exit(main())
