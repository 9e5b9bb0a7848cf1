"""Read a guest's pending changes, from the API or from its file."""

import json
import re
from collections.abc import Mapping
from pathlib import Path

from nanny_ops.errors import ProxmoxError
from nanny_ops.machine.proxmox.guest_location import Guest
from nanny_ops.machine.proxmox.row import with_fields
from nanny_ops.machine.proxmox.task import Api
from nanny_ops.machine.system import atomic_file
from nanny_ops.protocol.pve.pending_changes import MAX_CHANGES, MAX_TEXT, in_words

#: The folder of saved values, beside the folder of the jobs. Its files expire like kept states.
FOLDER = "pending-changes"


def read(api: Api, guest: Guest) -> list[str] | None:
    """Return the changes; None if they cannot be read, which must not hold up a reboot or a rollback."""
    values = _values(api, guest)
    return None if values is None else in_words(values)


def preserve(api: Api, guest: Guest, file: Path) -> list[str]:
    """Return the changes, and save their values in a private file if the words omit any. Raises OSError.

    Neither a snapshot nor a backup includes pending changes.
    """
    values = _values(api, guest) or {}
    words = in_words(values)
    if all(value is None or f"{key}: {value}" in words for key, value in values.items()):
        return words
    file.parent.mkdir(mode=0o700, exist_ok=True)
    atomic_file.replace(file, json.dumps(values, indent=2).encode())
    return [*words[: MAX_CHANGES - 1], f"values saved in {file} on {guest.node}"[:MAX_TEXT]]


def _values(api: Api, guest: Guest) -> dict[str, object] | None:
    try:
        rows = with_fields(api.get(f"{guest.path}/pending"), "key")
    except ProxmoxError:
        return None
    return {str(row["key"]): row.get("pending") for row in rows if "pending" in row or row.get("delete")}


def of_section(section: Mapping[str, str]) -> list[str]:
    """Return the changes in the section of a file, whose key ``delete`` lists settings, as in ``usb0,!scsi1``."""
    removed = dict.fromkeys(re.findall(r"[\w-]+", section.get("delete", "")))
    return in_words(removed | {key: value for key, value in section.items() if key != "delete"})
