"""A control plane that cannot open its store ends, so that a service manager notices."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.processes import TIME_LIMIT

pytestmark = pytest.mark.process


def serve(data_dir: Path) -> subprocess.CompletedProcess[str]:
    env = {key: value for key, value in os.environ.items() if not key.startswith("NANNY_")}
    return subprocess.run(
        [Path(sys.executable).parent / "nanny-ops", "serve", "--port", "0"],
        env={**env, "NANNY_DATA_DIR": str(data_dir)}, capture_output=True, text=True, timeout=TIME_LIMIT, check=False,
    )  # fmt: skip


def test_a_lost_database_ends_the_server_and_is_not_made_anew(tmp_path: Path) -> None:
    (tmp_path / "used-with-sqlite").touch()
    done = serve(tmp_path)
    assert done.returncode == 2
    assert "listens on" not in done.stderr
    assert "db restore --force" in done.stderr
    assert [file.name for file in tmp_path.iterdir()] == ["used-with-sqlite"]


def test_a_broken_database_ends_the_server_with_its_reason(tmp_path: Path) -> None:
    (tmp_path / "nanny-ops.db").write_bytes(b"this is no database, and longer than a header is" * 100)
    done = serve(tmp_path)
    assert done.returncode == 1
    assert "file is not a database" in done.stderr
    assert "db restore --force" in done.stderr
    assert "Traceback" not in done.stderr
    assert done.stderr.splitlines()[-1].startswith("nanny-ops: The database is damaged")
