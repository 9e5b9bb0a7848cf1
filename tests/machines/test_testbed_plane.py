"""Testbeds: machines that reach each other and a control plane, kept by a process; nothing is left, however it ends."""

import json
import os
import signal
import ssl
import subprocess
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import httpx
import pytest

from nanny_ops.lab import systemd_machine
from tests.machines.conftest import need_machines
from tests.support import processes
from tests.support.molecule import testbed_keeper
from tests.support.molecule.testbed_keeper import OWNER, Process
from tests.support.processes import TIME_LIMIT
from tests.support.waiting import until

pytestmark = [pytest.mark.machine, pytest.mark.one_debian]
PLAN = b'{"machines": [{"name": "one", "image": "bookworm"}, {"name": "two", "image": "bookworm"}]}'
SMALL = b'{"machines": [{"name": "one", "image": "bookworm"}], "control_plane": false}'
REACH = "import socket, sys; socket.create_connection((sys.argv[1], int(sys.argv[2])), 10).close()"


def start(directory: Path, plan: bytes, environ: Mapping[str, str] = os.environ) -> dict[str, Any]:
    """Have a testbed started by a process that ends, as a playbook does; return what it tells of itself."""
    argv = [sys.executable, "-m", "tests.support.molecule.testbed_keeper", "start", str(directory)]
    subprocess.run(argv, input=plan, env=dict(environ), check=True, timeout=900)
    found: dict[str, Any] = json.loads((directory / testbed_keeper.NOTE).read_text())
    return found


def left(home: str) -> list[str]:
    """Return what there still is of a testbed: its directory, mounts below it, processes that name it."""
    mounts = [line for line in Path("/proc/self/mounts").read_text().splitlines() if home in line]
    named = [f"process {pid}" for pid, line in processes.contents("cmdline").items() if home.encode() in line]
    return [home] * Path(home).exists() + mounts + named


def test_machines_reach_each_other_and_a_control_plane(tmp_path: Path) -> None:
    need_machines()
    testbed = start(tmp_path, PLAN)
    try:
        address = testbed["machines"]["one"]["address"]
        port = testbed["control_plane"]["url"].rpartition(":")[2]
        safely = ["-o", "StrictHostKeyChecking=yes", "-o", f"UserKnownHostsFile={testbed['known_hosts']}"]
        ssh = ["ssh", "-i", testbed["key_file"], *safely, f"root@{address}", "python3", "-c", f"'{REACH}'"]
        for name, number in (("two", "22"), ("host", port)):
            subprocess.run([*ssh, name, number], check=True, timeout=TIME_LIMIT)
        token = Path(testbed["control_plane"]["token_file"]).read_text().strip()
        trusted = ssl.create_default_context(cafile=testbed["control_plane"]["ca_file"])
        with httpx.Client(base_url=testbed["control_plane"]["url"], verify=trusted, timeout=TIME_LIMIT) as http:
            told = http.get("/api/agents", headers={"Authorization": f"Bearer {token}"}).raise_for_status()
        assert told.json()["items"] == []
    finally:
        testbed_keeper.stop(tmp_path)
    assert left(testbed["home"]) == []
    assert [path.name for path in tmp_path.iterdir()] == [testbed_keeper.LOG]


def test_killed_testbed_is_cleaned_up_by_the_next_stop(tmp_path: Path) -> None:
    need_machines()
    home = start(tmp_path, SMALL)["home"]
    keeper = Process.read(tmp_path / testbed_keeper.PROCESS)
    assert keeper is not None
    os.kill(keeper.pid, signal.SIGKILL)
    until(lambda: not keeper.alive)
    testbed_keeper.stop(tmp_path)
    until(lambda: left(home) == [])
    assert systemd_machine.remove_abandoned() == []


def test_testbed_stops_when_its_owner_process_exits(tmp_path: Path) -> None:
    need_machines()
    owner = subprocess.Popen([sys.executable, "-c", "input()"], stdin=subprocess.PIPE)
    try:
        home = start(tmp_path, SMALL, {**os.environ, OWNER: str(owner.pid)})["home"]
    finally:
        owner.kill()
        owner.communicate()
    until(lambda: left(home) == [])
