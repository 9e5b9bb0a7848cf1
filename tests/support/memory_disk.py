"""A place for files of tests that would otherwise mostly wait for the disk."""

import os
import shutil
from pathlib import Path

MEMORY, ROOM = Path("/dev/shm"), 1 << 30


def in_memory() -> str | None:
    """Return a directory in memory, or None if none is large enough."""
    roomy = os.access(MEMORY, os.W_OK) and shutil.disk_usage(MEMORY).free > ROOM
    return str(MEMORY) if roomy else None
