"""End of support of distributions, by release.

The dates are those announced by the distributions, as endoflife.date listed them on 2026-08-22, including free
long-term support but not paid extensions.
A date in the system's own os-release takes precedence, and after it one that the advisory feeds have fetched.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import date, timedelta
from typing import Literal

from nanny_ops.protocol.patch_report import System

State = Literal["supported", "ending", "ended", "rolling", "unknown"]
#: The last day of support, by system and release.
Table = Mapping[str, Mapping[str, str]]
#: Period before the end of support in which a system counts as ending.
NOTICE = timedelta(days=90)
#: Distributions without releases: they are supported as long as they are up to date.
ROLLING = frozenset({"arch", "manjaro", "endeavouros", "opensuse-tumbleweed", "opensuse-slowroll", "gentoo", "void"})
PROXMOX = "proxmox-ve"
ENDS: dict[str, dict[str, str]] = {
    "debian": {"10": "2024-06-30", "11": "2026-08-31", "12": "2028-06-30", "13": "2030-06-30"},
    "ubuntu": {
        "18.04": "2023-05-31",
        "20.04": "2025-05-31",
        "22.04": "2027-04-01",
        "24.04": "2029-05-31",
        "24.10": "2025-07-10",
        "25.04": "2026-01-17",
        "25.10": "2026-07-01",
        "26.04": "2031-04-30",
        "26.10": "2027-07-15",
    },
    "alpine": {
        "3.17": "2024-11-22",
        "3.18": "2025-05-09",
        "3.19": "2025-11-01",
        "3.20": "2026-04-01",
        "3.21": "2026-11-01",
        "3.22": "2027-05-01",
        "3.23": "2027-11-01",
        "3.24": "2028-06-01",
    },
    "fedora": {"40": "2025-05-13", "41": "2025-12-15", "42": "2026-05-27", "43": "2026-12-09", "44": "2027-06-02"},
    "centos": {"7": "2024-06-30", "8": "2021-12-31", "9": "2027-05-31", "10": "2030-05-31"},
    "rhel": {"7": "2024-06-30", "8": "2029-05-31", "9": "2032-05-31", "10": "2035-05-31"},
    "rocky": {"8": "2029-05-31", "9": "2032-05-31", "10": "2035-05-31"},
    "almalinux": {"8": "2029-05-31", "9": "2032-05-31", "10": "2035-05-31"},
    "ol": {"7": "2024-12-31", "8": "2029-07-31", "9": "2032-06-30"},
    "opensuse-leap": {"15.4": "2023-12-07", "15.5": "2024-12-31", "15.6": "2026-04-30", "16.0": "2027-10-31"},
    "sles": {
        "12.5": "2024-10-31",
        "15.3": "2022-12-31",
        "15.4": "2023-12-31",
        "15.5": "2024-12-31",
        "15.6": "2025-12-31",
        "15.7": "2031-07-31",
        "16.0": "2027-11-30",
    },
    "devuan": {"3": "2024-06-01", "4": "2026-08-15", "5": "2028-06-10", "6": "2030-06-30"},
    "linuxmint": {"21": "2027-04-30", "22": "2029-04-30"},
    PROXMOX: {"6": "2022-09-30", "7": "2024-07-31", "8": "2026-08-31"},
}
#: Releases whose end is not announced. They count as supported as long as the release that they are built on has
#: regular support, and as unknown afterwards.
UNANNOUNCED: dict[str, dict[str, str]] = {PROXMOX: {"9": "2028-08-01"}, "ol": {"10": "2035-05-31"}}
#: The release of Proxmox VE that is built on a release of Debian.
PROXMOX_ON_DEBIAN = {"10": "6", "11": "7", "12": "8", "13": "9"}
_DAY = re.compile(r"\d{4}-\d{2}-\d{2}")
_PROXMOX_VERSION = re.compile(r"\d+(\.\d+)*")


@dataclass(frozen=True)
class EndOfLife:
    """Support status of a system, and its last supported day in ISO 8601, empty if none or unknown."""

    state: State
    day: str = ""


def supported_as(system: System | None, proxmox_version: str | None, kernel: str) -> System | None:
    """Return Proxmox VE for a node, whose support ends years before that of its Debian; else ``system``.

    ``proxmox_version`` is None if the machine is not known as a node. A kernel by Proxmox shows that it is one of
    their products all the same; these end together.
    """
    if proxmox_version is None and not kernel.endswith("-pve"):
        return system
    if found := _PROXMOX_VERSION.search(proxmox_version or ""):
        return System(id=PROXMOX, version=found[0], name=f"Proxmox VE {found[0]}")
    if system is None or system.id != "debian":
        return system
    return System(id=PROXMOX, version=PROXMOX_ON_DEBIAN.get(system.version, ""), name=f"Proxmox on {system.name}")


def get_status(system: System | None, today: date, fetched: Table | None = None) -> EndOfLife:
    """Return the support status of a system today; ``unknown`` if it is in no table."""
    if system is None or not system.id:
        return EndOfLife("unknown")
    if system.id in ROLLING:
        return EndOfLife("rolling")
    day = system.support_end if _DAY.fullmatch(system.support_end) else ""
    day = day or _find_release(system, fetched or {}) or _find_release(system, ENDS)
    if not day and today.isoformat() <= _find_release(system, UNANNOUNCED):
        return EndOfLife("supported")
    try:
        end = date.fromisoformat(day)
    except ValueError:
        return EndOfLife("unknown")
    if end < today:
        return EndOfLife("ended", day)
    return EndOfLife("ending" if end - today <= NOTICE else "supported", day)


def _find_release(system: System, table: Table) -> str:
    """Find a release by the longest prefix of its version: 3.22.1 is 3.22, and 9.4 is 9."""
    words = system.version.split(".")
    known = table.get(system.id, {})
    return next((known[name] for n in range(len(words), 0, -1) if (name := ".".join(words[:n])) in known), "")
