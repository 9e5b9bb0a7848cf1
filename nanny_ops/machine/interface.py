"""Recognise this machine by its network interfaces."""

import ipaddress
import os
import socket
from pathlib import Path

from nanny_ops.machine.address import is_usable, is_virtual

INTERFACES = Path("/sys/class/net")
#: A guest has few network devices, and each address costs a search through all guests.
MAX_ADDRESSES = 8


def mac_addresses() -> list[str]:
    """Return the MAC addresses in lower case, without those of the interfaces that lead to guests or containers."""
    found = set()
    for path in INTERFACES.glob("*/address"):
        try:
            text = path.read_text("ascii").strip().lower()
        except OSError:  # the interface has just been removed
            continue
        if len(text) == 17 and text.strip("0:") and not is_virtual(path.parent.name):
            found.add(text)
    return sorted(found)[:MAX_ADDRESSES]


def is_this_machine(hostname: str, ip: str) -> bool:
    """Return whether this machine has both the name and the address."""
    return hostname == os.uname().nodename and is_usable(ip) and has_address(ipaddress.ip_address(ip))


def has_address(address: ipaddress.IPv4Address | ipaddress.IPv6Address) -> bool:
    """Return whether an interface has the address; only then can a socket be bound to it."""
    family = socket.AF_INET if address.version == 4 else socket.AF_INET6
    try:
        with socket.socket(family, socket.SOCK_DGRAM) as tried:
            tried.bind((str(address), 0))
    except OSError:
        return False
    return not address.is_unspecified
