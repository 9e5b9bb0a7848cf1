"""The addresses of a guest, and the networks that it is attached to, by the inventory."""

import ipaddress
import re
from collections.abc import Iterable, Mapping
from typing import Any

#: A static address in the options of a container's network device.
_FIXED = re.compile(r"\bip6?=([0-9A-Fa-f.:]+)/")


def of_guest(body: Mapping[str, Any]) -> set[str]:
    """Return a guest's addresses; the static one of a container is known also while it is down."""
    return parsed([*(body.get("addresses") or ()), *_FIXED.findall(str(body.get("net0") or ""))])


def segment(body: Mapping[str, Any]) -> list[str]:
    """Return the bridge and the VLAN of a guest's first network device."""
    return sorted(re.findall(r"\b(?:bridge|tag)=[^,]+", str(body.get("net0") or "")))


def parsed(texts: Iterable[str]) -> set[str]:
    """Return addresses in their usual form and without a prefix length; loopback and other texts are left out."""
    found = set()
    for text in texts:
        try:
            address = ipaddress.ip_address(str(text).partition("/")[0])
        except ValueError:
            continue
        if not address.is_loopback:
            found.add(str(address))
    return found
