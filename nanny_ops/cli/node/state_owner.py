"""Root writes the daemon's files as the daemon's user, who must be able to read and replace them."""

import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path


@contextmanager
def as_owner(folder: Path) -> Iterator[None]:
    """Run the block as the owner of ``folder``; only root switches users.

    This keeps root from following a link that another user has placed in their own folder.
    """
    found = folder.stat() if os.geteuid() == 0 and folder.is_dir() else None
    if found is None or found.st_uid == 0:
        yield
        return
    group = os.getegid()
    os.setegid(found.st_gid)
    os.seteuid(found.st_uid)
    try:
        yield
    finally:
        os.seteuid(0)
        os.setegid(group)
