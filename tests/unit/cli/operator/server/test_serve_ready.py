"""A unit of Type=notify counts as started when the control plane answers, not before."""

import os
import socket
import subprocess
import sys
from pathlib import Path

import httpx
import pytest

from tests.support.processes import TIME_LIMIT

pytestmark = pytest.mark.process


def test_serve_notifies_systemd_once_it_is_ready(tmp_path: Path) -> None:
    env = {key: value for key, value in os.environ.items() if not key.startswith("NANNY_")}
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd, (tmp_path / "log").open("w") as log:
        systemd.bind(str(tmp_path / "notify"))
        systemd.settimeout(TIME_LIMIT)
        env |= {"NOTIFY_SOCKET": str(tmp_path / "notify"), "NANNY_DATA_DIR": str(tmp_path / "data")}
        program = [Path(sys.executable).parent / "nanny-ops", "serve", "--port", "0"]
        with subprocess.Popen(program, env=env, stderr=log) as serving:
            try:
                assert systemd.recv(100) == b"READY=1"
                lines = (tmp_path / "log").read_text().splitlines()
                port = next(line for line in lines if "listens on" in line).split()[-1]
                assert httpx.get(f"http://127.0.0.1:{port}/health/ready", timeout=TIME_LIMIT).status_code == 200
            finally:
                serving.terminate()
                sys.stderr.write((tmp_path / "log").read_text())  # pytest shows it after a failure
