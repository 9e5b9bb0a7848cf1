"""Compare two lists of data files, and tell a conversion or a loss from the ordinary work of a service.

A false alarm leads to a rollback, which takes recent writes out of the guest. So a change does not count if the service
has made such changes before the patch, such as saving a file by renaming a new one.
"""

from pathlib import PurePosixPath
from typing import NamedTuple

from nanny_ops.machine.procedure.downgrade.migration.data_files import DataFile, Folder

#: Bytes at the start of a file that name its format.
MAGIC = 8
#: Seconds by which two readings of the start of one process can differ.
JITTER = 2


class Shrinkage(NamedTuple):
    """The files that were compared, those that are gone or smaller, and those of them that look destroyed."""

    compared: int
    smaller: list[str]
    destroyed: list[str]


def conversion(path: str, before: Folder, after: Folder) -> str:
    """Return a sentence on the first file of a folder that looks converted; empty without one."""
    for name, old in before.files.items():
        if not old.size:
            continue
        if (new := after.files.get(name)) is None:
            how = _how_gone(old, before, after, is_on_top=str(PurePosixPath(name).parent) == path)
        else:
            how = _how_changed(name, old, new)
        if how:
            return f"{name} {how}."
    return ""


def later_conversion(before: Folder, after: Folder) -> str:
    """Return as :func:`conversion`, for two lists that may be days apart.

    In that time, ordinary work replaces and removes any file. So only another schema or format version counts, and only
    if the service has been started again.
    """
    if before.started and abs(after.started - before.started) <= JITTER:
        return ""
    for name, old in before.files.items():
        if name in after.files and (how := _other_format(old, after.files[name])):
            return f"{name} {how}."
    return ""


def shrinkage(before_patch: Folder, before: Folder, after: Folder) -> Shrinkage:
    """Compare a folder before and after a downgrade.

    A service that works again empties its queues, so only what it had before the patch can count as destroyed, and
    a file that has also changed its format.
    """
    known = {name: old for name, old in before.files.items() if name in after.files or not after.is_cut}
    sizes = {name: after.files[name].size if name in after.files else 0 for name in known}
    smaller = [name for name, old in known.items() if sizes[name] < old.size]
    destroyed = []
    for name in smaller:
        first = before_patch.files.get(name)
        is_halved = name in after.files and 2 * sizes[name] <= known[name].size
        is_reset = is_halved and _other_format(known[name], after.files[name])
        if is_reset or (first is not None and sizes[name] < first.size and (is_halved or not first.is_active)):
            destroyed.append(name)
    return Shrinkage(len(known), smaller, destroyed)


def _other_format(old: DataFile, new: DataFile) -> str:
    if old.schema and new.schema and old.schema != new.schema:
        return "has another database schema"
    return "has another format version" if old.version and new.version and old.version != new.version else ""


def _how_changed(name: str, old: DataFile, new: DataFile) -> str:
    if old.schema and new.schema:
        return _other_format(old, new)
    if old.inode == new.inode:
        is_rewritten = not old.is_active and old.is_text and old.first_line != new.first_line
        return "was rewritten" if is_rewritten else ""
    # Redis saves its file at each stop, also if it has had no reason to since its start.
    if (old.is_active and not old.is_written_in_place) or name.endswith(".rdb"):
        return "was replaced by a file of another format" if old.size >= MAGIC and old.magic != new.magic else ""
    return "was replaced" if (old.size, old.first_line) != (new.size, new.first_line) else ""


def _how_gone(old: DataFile, before: Folder, after: Folder, *, is_on_top: bool) -> str:
    added = (new for name, new in after.files.items() if name not in before.files)
    is_moved = any(new.inode == old.inode and new.magic == old.magic and new.size >= old.size for new in added)
    if is_moved and (is_on_top or not old.is_active):  # mail and queues move between subdirectories
        return "was moved"
    return "" if old.is_active or after.is_cut else "was removed"
