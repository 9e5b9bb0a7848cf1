"""Why nothing can be stored: a full or read-only disk, or a damaged database."""

import os
from pathlib import Path

FULL, READ_ONLY, FAILING = "its disk is full", "it is read-only", "its disk reports errors"
#: By the beginning of SQLite's name for an error, or by PostgreSQL's SQLSTATE.
FAULTS = {
    "SQLITE_FULL": FULL,
    "SQLITE_READONLY": READ_ONLY,
    "SQLITE_IOERR": f"{FAILING} or is full",  # a quota, or the shared memory of the log
    "53100": FULL,
    "25006": READ_ONLY,
    "58030": FAILING,
}
RESTORE = "nanny-ops-admin db restore --force"
AFTER_DAMAGE = f"Stop the control plane, and restore the last backup: {RESTORE} FILE"
#: Free bytes below which a disk counts as full: one patch's output may not fit.
MIN_FREE = 1024 * 1024


def of_error(error: BaseException) -> str:
    """Return the fault behind an error of the database; empty if it has another cause."""
    original = getattr(error, "orig", None)
    code = getattr(original, "sqlite_errorname", None) or getattr(original, "sqlstate", None) or ""
    return next((fault for name, fault in FAULTS.items() if code.startswith(name)), "")


def damage(error: BaseException) -> str:
    """Return SQLite's words and the remedy if it has found its file damaged; empty for any other error."""
    original = getattr(error, "orig", None)
    name = getattr(original, "sqlite_errorname", None) or ""
    if name.startswith(("SQLITE_CORRUPT", "SQLITE_NOTADB")):
        return f"The database is damaged: {original}. {AFTER_DAMAGE}"
    return ""


def of_directory(path: Path) -> str:
    """Return why no file can be written in a directory, else an empty string; blocks."""
    try:
        disk = os.statvfs(path)
    except OSError as error:
        return str(error.strerror).lower()
    if disk.f_flag & os.ST_RDONLY:
        return READ_ONLY
    if disk.f_blocks and disk.f_bavail * disk.f_frsize < MIN_FREE:
        return FULL
    return "its disk has no free inodes" if disk.f_files and not disk.f_favail else ""
