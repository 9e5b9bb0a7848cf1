"""Identify the current boot of this machine: different after each restart, and the same in every sandbox."""

import os
from pathlib import Path

#: A PID 1 that started at least this many seconds after the kernel belongs to a container.
LATE = 30.0


def identity(root: Path = Path("/")) -> str:
    """Return an identifier of this boot, empty if there is none.

    A container has its host's boot ID, or one that its manager mounted over the file and that a systemd sandbox hides
    again. Only the start time of its PID 1 is its own and the same everywhere.
    """
    ticks = started(root, 1)
    if ticks.isdigit() and int(ticks) > LATE * os.sysconf("SC_CLK_TCK"):
        return f"container-{ticks}"
    try:
        return (root / "proc/sys/kernel/random/boot_id").read_text("ascii").strip()
    except OSError:
        return ""


def started(root: Path, pid: int) -> str:
    """Return a process's start time in clock ticks since boot; empty if the process is gone."""
    try:
        stat = (root / f"proc/{pid}/stat").read_text("utf-8", "replace")
    except (FileNotFoundError, NotADirectoryError, ProcessLookupError):
        return ""
    return stat.rpartition(")")[2].split()[19]
