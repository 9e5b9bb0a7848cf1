"""Check that only root or the helper's own user can write or replace the files that it trusts."""

import errno
import os
import stat
from collections.abc import Iterator
from pathlib import Path

from nanny_ops.errors import SettingsError

#: Maximum number of symlinks in a path, as in the kernel.
MOST_LINKS = 40


def demand(path: Path) -> None:
    """Refuse a path if other users can modify it or one of its parent directories. Raises SettingsError.

    Symlinks in the path are checked too: a user who can replace one controls which file is read.
    """
    try:
        way = list(_walk(path))
        for ancestor in way:
            _demand(ancestor, ancestor.lstat(), folder=ancestor != way[-1])
    except OSError as error:
        raise SettingsError(f"{path} cannot be used: {error.strerror}.") from error


def make_folder(folder: Path) -> None:
    """Create the helper's directory, traversable but not listable by others; refuse one that others can modify.

    Raises SettingsError.
    """
    try:
        if not folder.exists():
            folder.mkdir()
            folder.chmod(0o711)  # whatever the umask is
    except OSError as error:
        raise SettingsError(f"{folder} cannot be made: {error.strerror}.") from error
    demand(folder)


def _walk(path: Path) -> Iterator[Path]:
    """Resolve a path from / as the kernel does, with each symlink, directory and file in it. Raises OSError."""
    here, left, links = Path("/"), list(path.absolute().parts[1:]), 0
    yield here
    while left:
        word = left.pop(0)
        here = here.parent if word == ".." else here / word
        if here.is_symlink():
            yield here
            links += 1
            if links > MOST_LINKS:
                raise OSError(errno.ELOOP, os.strerror(errno.ELOOP))
            target = here.readlink()
            left = [*(target.parts[1:] if target.is_absolute() else target.parts), *left]
            here = Path("/") if target.is_absolute() else here.parent
        else:
            yield here


def _demand(path: Path, found: os.stat_result, *, folder: bool) -> None:
    if found.st_uid not in (0, os.geteuid()):
        raise SettingsError(f"{path} does not belong to root; run 'chown root {path}'.")
    sticky = folder and found.st_mode & stat.S_ISVTX  # sticky, like /tmp: only an entry's owner can replace it
    if found.st_mode & 0o022 and not sticky and not stat.S_ISLNK(found.st_mode):  # a link's own mode means nothing
        raise SettingsError(f"{path} may be changed by others; run 'chmod go-w {path}'.")
