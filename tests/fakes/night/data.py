"""The data file of a simulated guest's service, as the scripts in ``machine/procedure/migration`` see it."""

from collections.abc import Sequence

from tests.fakes.night.application import MOUNT
from tests.fakes.night.guest import Inside, Trait

#: Bytes of the file's header, and of one record.
_HEADER, _RECORD = 16, 100
#: Records that the file had before the play began.
_EARLIER = 10_000


def answer(guest: Inside, script: str, arguments: Sequence[str]) -> list[str] | None:
    """Return the lines of a script, by its name; None for any other."""
    if script == "data-copy":
        guest.disk.data_copies.setdefault(arguments[0], guest.disk.service_records)
        guest.stage.tell(f"{guest.name}: its data is copied to {arguments[0]}")
        return []
    return _listing(guest) if script.endswith("data_files") else None


def _listing(guest: Inside) -> list[str]:
    disk = guest.disk
    folder = MOUNT if Trait.BIND_MOUNT in guest.traits else f"/var/lib/{guest.service}"
    is_replaced = (disk.is_converted or guest.has_migrated) and Trait.HIDES_MIGRATION not in guest.traits
    size = _HEADER + _RECORD * (disk.service_records.bit_count() + (0 if disk.was_emptied else _EARLIER))
    inode = first_line = str(2 if is_replaced else 1)
    file = ["file", f"{folder}/records", inode, str(size), "apt", first_line, first_line, "", ""]
    return [f"folder\t{folder}\t{guest.package if guest.serves else ''}\t0", "\t".join(file), "end"]
