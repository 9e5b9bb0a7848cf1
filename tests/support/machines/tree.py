"""A recursive hash of a file system, by path, so that a difference can be named."""

import hashlib
import os
import stat
import time
from collections.abc import Iterator
from pathlib import Path

#: Seconds after which another write to a file is sure to give it another ctime, however coarse its clock.
SETTLED = 60
#: Digests of settled files: containers share most files with their image, which is then read only once.
_DIGESTS: dict[tuple[str, int, int, int, int], str] = {}


def tree_hash(root: Path, volatile: tuple[str, ...] = (), *, times: bool = False) -> dict[str, str]:
    """Return relative path -> mode, owner and digest of the content or link, for all but the volatile paths.

    A volatile path, relative to ``root``, covers everything below it. With ``times`` the mtime is part of it.
    """
    digests: dict[str, str] = {}
    for relative, entry in _entries(str(root), "", volatile):
        status = entry.stat(follow_symlinks=False)
        head = f"{status.st_mode:o}:{status.st_uid}:{status.st_gid}:{status.st_mtime_ns if times else ''}:"
        digests[relative] = head + _content(entry.path, relative, status)
    return digests


def _entries(directory: str, prefix: str, volatile: tuple[str, ...]) -> Iterator[tuple[str, os.DirEntry[str]]]:
    with os.scandir(directory) as entries:
        for entry in entries:
            if (relative := prefix + entry.name) not in volatile:
                yield relative, entry
                if entry.is_dir(follow_symlinks=False):
                    yield from _entries(entry.path, f"{relative}/", volatile)


def _content(path: str, relative: str, status: os.stat_result) -> str:
    if stat.S_ISLNK(status.st_mode):
        return os.readlink(path)  # noqa: PTH115 - the text of the link, not a Path
    if not stat.S_ISREG(status.st_mode):
        return ""
    key = (relative, status.st_ino, status.st_size, status.st_mtime_ns, status.st_ctime_ns)
    if (digest := _DIGESTS.get(key)) is None:
        with Path(path).open("rb") as file:
            digest = hashlib.file_digest(file, "sha256").hexdigest()
        if time.time() - status.st_ctime > SETTLED:
            _DIGESTS[key] = digest
    return digest
