"""A guest's pending changes: settings that Proxmox VE applies at its next start, and that a rollback discards."""

import re
from collections.abc import Mapping, Sequence
from typing import Annotated

from annotated_types import MaxLen

#: The changes that are kept of a guest, and the characters of each.
MAX_CHANGES, MAX_TEXT = 32, 200
PendingChanges = Annotated[list[Annotated[str, MaxLen(MAX_TEXT)]], MaxLen(MAX_CHANGES)]
#: Settings whose values are told. Others may hold secrets, as ``args``, ``env`` and ``smbios1`` do.
_PUBLIC = re.compile(
    r"acpi|agent|arch|balloon|bios|boot|cores|cpu|features|hostname|hotplug|hugepages|kvm|machine|memory|nameserver"
    r"|ostype|rootfs|scsihw|searchdomain|sockets|swap|timezone|vcpus|vga"
    r"|(dev|efidisk|hostpci|ide|mp|net|numa|sata|scsi|serial|tpmstate|usb|virtio|virtiofs)\d*"
)


def in_words(values: Mapping[str, object]) -> list[str]:
    """Return each change as ``cores: 4`` or ``usb0 removed``; the value None removes a setting."""
    return [_in_words(key, values[key])[:MAX_TEXT] for key in sorted(values)][:MAX_CHANGES]


def listed(changes: Sequence[str]) -> str:
    """Join changes, whose values may have commas."""
    return "; ".join(changes)


def _in_words(key: str, value: object) -> str:
    if value is None:
        return f"{key} removed"
    return f"{key}: {value}" if _PUBLIC.fullmatch(key) else f"{key} changed"
