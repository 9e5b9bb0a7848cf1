"""The exclusion that is stored with a guest, and whether it stays when the guest's VMID is reported again."""

import re
from collections.abc import Mapping
from dataclasses import asdict, dataclass, replace
from typing import Any

_MAC_ADDRESS = re.compile(r"(?:[0-9a-f]{2}:){5}[0-9a-f]{2}")


@dataclass(frozen=True, kw_only=True)
class StoredExclusion:
    """The column ``exclusion`` of a guest; times are in ISO 8601."""

    reason: str
    expires_at: str | None
    created_by: str
    created_at: str
    #: That of the guest's first network device at its last report; empty if it is not known.
    mac_address: str = ""
    #: Whether the guest was missing from a complete list since its last report.
    was_gone: bool = False


def mac_address(body: Mapping[str, Any]) -> str:
    """Return the address of the first network device in a guest's body; empty if there is none."""
    found = _MAC_ADDRESS.search(str(body.get("net0") or "").lower())
    return found[0] if found else ""


def as_gone(stored: Mapping[str, Any]) -> dict[str, Any]:
    """Return the exclusion of a guest that no longer exists; it may come back from a backup."""
    return asdict(replace(StoredExclusion(**stored), was_gone=True))


def after_report(
    stored: Mapping[str, Any] | None, body: Mapping[str, Any], *, is_renamed: bool
) -> dict[str, Any] | None:
    """Return the exclusion of a VMID after a report of it; None if the VMID belongs to a new guest now.

    Proxmox VE gives a container no identity beside its VMID. A restore, a rename and a new network device each
    show one sign of a new guest, so it takes two.
    """
    if stored is None:
        return None
    old = StoredExclusion(**stored)
    address = mac_address(body) or old.mac_address
    has_other_address = bool(old.mac_address) and address != old.mac_address
    if sum([old.was_gone, is_renamed, has_other_address]) >= 2:
        return None
    return asdict(replace(old, mac_address=address, was_gone=False))
