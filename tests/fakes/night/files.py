"""The files of a simulated guest's users and jobs. No update touches them, and no service has them open."""

from pathlib import PurePosixPath
from random import Random

from tests.fakes.night.guest import Disk, File, Inside
from tests.fakes.night.stage import DAY

#: The folders, and the ending of their files: the dumps of a nightly job, the pages of users, and reports.
FOLDERS = {"/srv/backups": "sql", "/var/www/pages": "txt", "/opt/reports": "csv"}
#: Files that each folder has at first. They were written on as many days, the last a week ago.
_AT_FIRST = 4


def furnish(disk: Disk) -> None:
    for folder in FOLDERS:
        for age in reversed(range(_AT_FIRST)):
            _write(disk, _new_path(disk, folder), -(7 + age) * DAY)


def create(guest: Inside, random: Random) -> str:
    """Write a new file, and return its path."""
    return _write(guest.disk, _new_path(guest.disk, random.choice(list(FOLDERS))), guest.stage.seconds())


def replace(guest: Inside, random: Random) -> str:
    """Save a file as editors do, by renaming a new one; return its path."""
    return _write(guest.disk, random.choice(list(guest.disk.files)), guest.stage.seconds())


def delete(guest: Inside, random: Random) -> str:
    """Delete the oldest file of a folder, and return its path."""
    folder = folder_of(random.choice(list(guest.disk.files)))
    files = {path: file for path, file in guest.disk.files.items() if folder_of(path) == folder}
    oldest = min(files, key=lambda path: files[path].written_at)
    del guest.disk.files[oldest]
    return oldest


def folder_of(path: str) -> str:
    return str(PurePosixPath(path).parent)


def _next_inode(disk: Disk) -> int:
    return 1 + max((file.inode for file in disk.files.values()), default=100)


def _new_path(disk: Disk, folder: str) -> str:
    return f"{folder}/{_next_inode(disk)}.{FOLDERS[folder]}"


def _write(disk: Disk, path: str, at: float) -> str:
    inode = _next_inode(disk)
    disk.files[path] = File(inode, size=1000 + inode, written_at=at)
    return path
