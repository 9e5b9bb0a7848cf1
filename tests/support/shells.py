"""The shells and awks that a guest may have. A shell only starts awk, so three pairs cover all of both."""

import atexit
import shutil
import tempfile
from collections.abc import Sequence
from functools import cache
from pathlib import Path

import pytest

SHELLS = [["busybox", "ash"], ["dash"], ["bash"]]
#: Debian has mawk, Alpine BusyBox's; gawk comes with the Red Hat family, and on Debian with MariaDB and others.
AWK_OF = {"busybox": "busybox", "dash": "mawk", "bash": "gawk"}


@cache
def awk_folder(awk: str) -> Path:
    """Return a folder in which ``awk`` is this program; the test is skipped where that is not installed."""
    program = shutil.which(awk)
    if program is None:
        pytest.skip(f"{awk} is not installed")
    folder = Path(tempfile.mkdtemp(prefix="nanny-awk-"))
    atexit.register(shutil.rmtree, folder, ignore_errors=True)
    (folder / "awk").symlink_to(program)
    return folder


def path_for(shell: Sequence[str]) -> str:
    """Return a PATH of the system's programs, with the awk that goes with a shell."""
    return f"{awk_folder(AWK_OF[Path(shell[0]).name])}:/usr/bin:/bin"
