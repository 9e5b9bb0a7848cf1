"""How long the playbooks and the inventory plugin take before their work begins, with Ansible's default settings.

A playbook that patches is timed until the control plane has its first task or its rollout, and is then ended, so no
agent needs to answer. The control plane's CPU time includes the requests that watch for this. Wall time means something
only on a quiet machine.
"""

import os
import signal
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import httpx

from benchmarks._figures import Figure
from benchmarks._plane import BIN, EMAIL, END, Plane
from benchmarks._process import cpu_seconds

COLLECTIONS = Path(__file__).parent.parent / "ansible" / "collections"
#: CPU seconds of the controller until the work begins.
BUDGET = 5
#: Seconds that one command may take, and between two looks at the control plane.
PATIENCE, PAUSE = 600, 0.25
INVENTORY = ("-i", "nanny.yml")


def measure(plane: Plane) -> Iterator[Figure]:
    """Time each command with all guests of the control plane. Dry runs and an aborted rollout stay behind."""
    with httpx.Client(base_url=plane.url, timeout=120) as http, tempfile.TemporaryDirectory() as folder:
        login = http.post("/api/auth/login", json={"email": EMAIL, "password": plane.password}).raise_for_status()
        token, home = login.json()["access_token"], Path(folder)
        http.headers["Authorization"] = f"Bearer {token}"
        (home / "nanny.yml").write_text("plugin: nanny.ops.fleet\n")
        environ = {"HOME": folder, "PATH": os.environ["PATH"], "LC_ALL": "C.UTF-8"}
        environ |= {"NANNY_URL": plane.url, "NANNY_TOKEN": token, "ANSIBLE_COLLECTIONS_PATH": str(COLLECTIONS)}

        def newest(path: str) -> list[str]:
            return [row["id"] for row in http.get(path, params={"limit": 1}).raise_for_status().json()["items"]]

        def until_new(path: str) -> Callable[[], bool]:
            before = newest(path)
            return lambda: newest(path) != before

        patch = ("ansible-playbook", "nanny.ops.patch", *INVENTORY)
        for name, argv, watched in (
            ("inventory plugin", ("ansible-inventory", *INVENTORY, "--list"), None),
            ("night --check", ("ansible-playbook", "nanny.ops.night", "--check"), None),
            ("patch --check, first dry run", (*patch, "--check"), "/api/patches"),
            ("patch, rollout started", patch, "/api/rollouts"),
        ):
            has_begun, before = until_new(watched) if watched else None, cpu_seconds(plane.pid)
            yield from _time(name, argv, home, environ, has_begun)
            yield Figure(f"{name}, control plane CPU", cpu_seconds(plane.pid) - before, "s")
        http.post(f"/api/rollouts/{newest('/api/rollouts')[0]}/abort", json={}).raise_for_status()


def _time(
    name: str, argv: tuple[str, ...], home: Path, environ: dict[str, str], has_begun: Callable[[], bool] | None
) -> list[Figure]:
    """Run a command until its work has begun, or else to its end."""
    log, began = home / "log", time.monotonic()
    with log.open("wb") as output:
        child = subprocess.Popen(
            [BIN / argv[0], *argv[1:]], cwd=home, env=environ, stdin=subprocess.DEVNULL, stdout=output, stderr=output
        )
    try:
        while not (has_begun and has_begun()) and time.monotonic() < began + PATIENCE:
            # WNOWAIT keeps the ended process in /proc, where its CPU time is read.
            if ended := os.waitid(os.P_PID, child.pid, os.WEXITED | os.WNOHANG | os.WNOWAIT):
                if has_begun or ended.si_status:
                    raise SystemExit(f"{name}: {log.read_text()[-4000:]}")
                break
            time.sleep(PAUSE)
        wall, cpu = time.monotonic() - began, cpu_seconds(child.pid)
    finally:
        child.send_signal(signal.SIGTERM)  # Ansible passes it on to its workers
        child.wait(END)
    if wall >= PATIENCE:
        raise SystemExit(f"{name}: not done after {PATIENCE} s")
    return [Figure(f"{name}, controller CPU", cpu, "s", BUDGET), Figure(f"{name}, wall", wall, "s")]
