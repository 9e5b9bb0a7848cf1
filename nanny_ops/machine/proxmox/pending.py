"""Read a guest's pending changes, from the API or from its file."""

import re
from collections.abc import Mapping

from nanny_ops.errors import ProxmoxError
from nanny_ops.machine.proxmox.guest_location import Guest
from nanny_ops.machine.proxmox.row import with_fields
from nanny_ops.machine.proxmox.task import Api
from nanny_ops.protocol.pve.pending_changes import in_words


def read(api: Api, guest: Guest) -> list[str] | None:
    """Return the changes; None if they cannot be read, which must not hold up a reboot or a rollback."""
    try:
        rows = with_fields(api.get(f"{guest.path}/pending"), "key")
    except ProxmoxError:
        return None
    return in_words({str(row["key"]): row.get("pending") for row in rows if "pending" in row or row.get("delete")})


def of_section(section: Mapping[str, str]) -> list[str]:
    """Return the changes in the section of a file, whose key ``delete`` lists settings, as in ``usb0,!scsi1``."""
    removed = dict.fromkeys(re.findall(r"[\w-]+", section.get("delete", "")))
    return in_words(removed | {key: value for key, value in section.items() if key != "delete"})
