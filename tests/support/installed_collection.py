"""The collection as a user has it: built, and installed into an empty folder."""

import subprocess
import sys
from pathlib import Path

from tests.support.processes import TIME_LIMIT
from tests.support.tree import ROOT


def install_collection(home: Path) -> Path:
    """Install it for a user with this home directory, and return the path of that user's collections."""

    def galaxy(*arguments: str | Path) -> None:
        argv = [Path(sys.executable).with_name("ansible-galaxy"), "collection", *arguments]
        environ = {"HOME": str(home), "LC_ALL": "C.UTF-8"}
        done = subprocess.run(argv, env=environ, cwd=home, capture_output=True, text=True, timeout=TIME_LIMIT)
        assert done.returncode == 0, done.stderr

    galaxy("build", ROOT / "ansible/collections/ansible_collections/nanny/ops")
    galaxy("install", "--offline", *home.glob("nanny-ops-*.tar.gz"))
    return home / ".ansible/collections"
