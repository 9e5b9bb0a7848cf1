"""The data folders of a simulated guest, as the scripts in ``machine/procedure/downgrade/migration`` see them.

``tests/integration/test_night_files.py`` compares the list with that of the real script.
"""

from collections.abc import Iterator

from tests.fakes.night import files, release
from tests.fakes.night.application import MOUNT
from tests.fakes.night.guest import Inside, Trait
from tests.fakes.night.stage import DAY

#: Bytes of the header of the service's file, and of one record.
_HEADER, _RECORD = 16, 100
#: Records that the file had before the play began.
_EARLIER = 10_000
_TOO_LARGE = 3


def listing(guest: Inside) -> list[str]:
    """Return the rows of ``data_files.sh``."""
    return [*_of_service(guest), *_of_users(guest), "end"]


def copy(guest: Inside, path: str) -> int:
    """Copy the data folders inside a guest, and return the exit code."""
    if path not in guest.disk.data_copies and (guest.has_full_disk or Trait.HAS_MUCH_DATA in guest.traits):
        return _TOO_LARGE
    guest.disk.data_copies.setdefault(path, guest.disk.service_records)
    guest.stage.tell(f"{guest.name}: its data is copied to {path}")
    return 0


def move(guest: Inside, path: str, new_path: str) -> int:
    """Move a copy, and return the exit code."""
    copies = guest.disk.data_copies
    if new_path not in copies and path in copies:
        copies[new_path] = copies.pop(path)
    return 0 if new_path in copies else 1


def _of_service(guest: Inside) -> Iterator[str]:
    disk = guest.disk
    folder = MOUNT if Trait.BIND_MOUNT in guest.traits else f"/var/lib/{guest.service}"
    is_replaced = (disk.is_converted or guest.has_migrated) and Trait.HIDES_MIGRATION not in guest.traits
    size = _HEADER + _RECORD * (disk.service_records.bit_count() + (0 if disk.was_emptied else _EARLIER))
    yield release.listed("folder", folder, guest.package if guest.serves else "", "0")
    yield _row(f"{folder}/records", 2 if is_replaced else 1, size, "apt")


def _of_users(guest: Inside) -> Iterator[str]:
    for folder in files.FOLDERS if Trait.HAS_FILES in guest.traits else ():
        yield release.listed("folder", folder, "", "0")
        for path, file in guest.disk.files.items():
            if files.folder_of(path) == folder:
                is_active = file.written_at >= guest.stage.seconds() - DAY
                yield _row(path, file.inode, file.size, "at" if is_active else "t")


def _row(path: str, inode: int, size: int, flags: str) -> str:
    """Each new file has another first line, so its inode serves as the checksums."""
    return release.listed("file", path, str(inode), str(size), flags, str(inode), str(inode), "", "")
