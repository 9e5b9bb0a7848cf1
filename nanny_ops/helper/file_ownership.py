"""Check that only root or the helper's own user can write or replace the files that it trusts."""

import errno
import os
import stat
from collections.abc import Iterator
from pathlib import Path

from nanny_ops.errors import SettingsError

#: Maximum number of symlinks in a path, as in the kernel.
MAX_LINKS = 40


def check_path(path: Path) -> None:
    """Refuse a path if other users can modify it or one of its parent directories. Raises SettingsError.

    Symlinks in the path are checked too: a user who can replace one controls which file is read.
    """
    try:
        components = list(_walk(path))
        for ancestor in components:
            _check_owner(ancestor, ancestor.lstat(), folder=ancestor != components[-1])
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
    check_path(folder)


def _walk(path: Path) -> Iterator[Path]:
    """Resolve a path from / as the kernel does, with each symlink, directory and file in it. Raises OSError."""
    current, left, links = Path("/"), list(path.absolute().parts[1:]), 0
    yield current
    while left:
        component = left.pop(0)
        current = current.parent if component == ".." else current / component
        if current.is_symlink():
            yield current
            links += 1
            if links > MAX_LINKS:
                raise OSError(errno.ELOOP, os.strerror(errno.ELOOP))
            target = current.readlink()
            left = [*(target.parts[1:] if target.is_absolute() else target.parts), *left]
            current = Path("/") if target.is_absolute() else current.parent
        else:
            yield current


def _check_owner(path: Path, info: os.stat_result, *, folder: bool) -> None:
    if info.st_uid not in (0, os.geteuid()):
        raise SettingsError(f"{path} does not belong to root; run 'chown root {path}'.")
    sticky = folder and info.st_mode & stat.S_ISVTX  # sticky, like /tmp: only an entry's owner can replace it
    if info.st_mode & 0o022 and not sticky and not stat.S_ISLNK(info.st_mode):  # a link's own mode means nothing
        raise SettingsError(f"{path} may be changed by others; run 'chmod go-w {path}'.")
