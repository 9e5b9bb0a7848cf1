"""The patch script for each distribution.

To add a package manager, write its script and list its distributions here. Names are those of os-release's ``ID`` and
``ID_LIKE`` and of Proxmox VE's ``ostype``, with a major version if that matters, as ``centos:7``.
"""

from collections.abc import Iterable
from functools import lru_cache

#: Names of scripts without ``.sh``, and their distributions.
SERVED: dict[str, tuple[str, ...]] = {
    "apt": ("debian", "ubuntu", "devuan", "linuxmint", "raspbian", "proxmox", "kali", "pop"),
    "dnf": (
        "fedora",
        "rhel",
        "centos",
        "rocky",
        "almalinux",
        "ol",
        "cloudlinux",
        "eurolinux",
        "miraclelinux",
        "nobara",
        "ultramarine",
    ),
    "yum": ("rhel:7", "centos:7", "ol:7", "scientific:7", "cloudlinux:7"),
    "zypper": ("opensuse", "opensuse-leap", "opensuse-tumbleweed", "opensuse-slowroll", "suse", "sles", "sled"),
    "pacman": ("arch", "archlinux", "archarm", "manjaro", "endeavouros", "cachyos"),
    "apk": ("alpine", "postmarketos"),
}
#: The scripts that save packages, downgrade them and write pins.
WITH_DOWNGRADES = frozenset({"apt", "dnf", "zypper", "apk"})
_SCRIPTS = {name: script for script, served in SERVED.items() for name in served}
#: Unsupported distributions with the reason; they are excluded even if they are related to a supported one.
UNSERVED = {
    "amzn": "Amazon Linux is not supported: its repositories are fixed to one release.",
}
#: Values of Proxmox VE that do not name a distribution; ``l26`` is any Linux.
OPEN = frozenset({"l24", "l26", "other", "unmanaged"})


def named(words: Iterable[str]) -> list[str]:
    """Return the names that identify a distribution or another system."""
    return [word for word in words if word and word not in OPEN]


def script_for(words: Iterable[str]) -> tuple[str, str]:
    """Return the script for the first supported name, else an empty name and the reason if there is one.

    A name may have a version, as ``centos:7.9``. A script for one major version takes precedence. A system of unknown
    version is assumed to be a maintained one; the script itself exits if it does not support the system.
    """
    for word in words:
        if found := _script_of(word):
            return found
    return "", ""


@lru_cache(maxsize=256)  # asked several times for each guest of a fleet
def _script_of(word: str) -> tuple[str, str] | None:
    name, _, version = word.partition(":")
    if name in UNSERVED:
        return "", UNSERVED[name]
    for exact in (f"{name}:{version.partition('.')[0]}", name):
        if exact in _SCRIPTS:
            return _SCRIPTS[exact], ""
    return None
