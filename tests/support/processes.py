"""The time limit of programs, and searches among processes, which may end at any moment of a search.

``Path.glob`` is no use below /proc: it raises when a directory disappears between its listing and its reading.
"""

import contextlib
import os
from pathlib import Path

PROC = Path("/proc")
#: Seconds for a program that a test starts and expects to end: it only stops one that hangs, also on a busy machine.
TIME_LIMIT = 300


def pids(proc: Path = PROC) -> list[int]:
    """Return the IDs of all processes."""
    return sorted(int(entry.name) for entry in proc.iterdir() if entry.name.isdigit())


def contents(name: str, proc: Path = PROC) -> dict[int, bytes]:
    """Return one file of each process, such as ``cmdline``."""
    found = {}
    for pid in pids(proc):
        with contextlib.suppress(OSError):
            found[pid] = (proc / str(pid) / name).read_bytes()
    return found


def holders(file: Path, proc: Path = PROC) -> list[int]:
    """Return the processes that have a file open."""
    return [pid for pid in pids(proc) if str(file) in _open_files(proc / str(pid) / "fd")]


def _open_files(directory: Path) -> list[str]:
    found = []
    with contextlib.suppress(OSError):
        for link in list(directory.iterdir()):
            with contextlib.suppress(OSError):
                found.append(os.readlink(link))  # noqa: PTH115 - a Path for each link of the machine is slow
    return found
