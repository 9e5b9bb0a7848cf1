"""What the configuration of a guest says about its snapshots and backups."""

import re
from collections.abc import Mapping, Sequence
from functools import lru_cache
from typing import Any

from nanny_ops.protocol.text.plural import first_of, noun_for

#: Free bytes that a storage needs for a snapshot, which grows with every change.
MIN_FREE_BYTES = 1024**3
#: Types of storages on which only qcow2 volumes have snapshots.
NO_SNAPSHOTS = frozenset({"dir", "nfs", "cifs", "glusterfs", "lvm", "iscsi", "iscsidirect"})
#: The key of a disk in a guest's configuration, and the storage at the start of its value.
DISK = re.compile(r"rootfs|(?:mp|scsi|virtio|sata|ide|efidisk|tpmstate|unused)\d+")
VOLUME = re.compile(r"([A-Za-z][A-Za-z0-9._-]*):")
#: How a configuration says yes.
TRUE = frozenset({"1", "on", "yes", "true"})
#: Folders with the packages or their database. A snapshot without one of them would bring back half a system.
_SYSTEM = re.compile(r"/?(?:etc|usr|usr/s?bin|usr/lib|usr/share|var|var/lib|var/lib/dpkg|var/lib/rpm)/?")
_SIZE = re.compile(r"(?:^|,)size=([0-9]+(?:\.[0-9]+)?)([KMGT]?)(?:,|$)")
_MOUNT, _DISK = re.compile(r"mp\d+"), re.compile(r"(?:scsi|virtio|sata|ide)\d+")


def attached_disks(config: Mapping[str, Any]) -> dict[str, str]:
    """Return the disks and mount points that a snapshot has to hold, by their keys."""
    disks = {key: str(config[key]) for key in sorted(config) if config[key] and _is_attached(key)}
    return {key: disk for key, disk in disks.items() if "media=cdrom" not in disk}


def storages_of(config: Mapping[str, Any]) -> list[str]:
    """Return the names of the storages that hold a guest's disks."""
    return sorted({found[1] for disk in attached_disks(config).values() if (found := VOLUME.match(disk))})


@lru_cache(maxsize=1024)
def _is_attached(key: str) -> bool:
    return DISK.fullmatch(key) is not None and not key.startswith("unused")


def named_storages(names: Sequence[str]) -> str:
    """Write ``the storage a`` or ``the storages a, b``."""
    return f"the {noun_for(len(names), 'storage')} {first_of(names, 5)}"


def disk_size(volume: str) -> int:
    """Return the bytes of a disk from its line in a guest's configuration; 0 if that names no size."""
    size = _SIZE.search(volume)
    return int(float(size[1]) * 1024 ** " KMGT".index(size[2] or " ")) if size else 0


def options_of(volume: str) -> dict[str, str]:
    """Return the options in the line of a disk or mount point."""
    return dict(part.partition("=")[::2] for part in volume.split(","))


def bind_keys(config: Mapping[str, Any]) -> list[str]:
    """Return the keys of a container's mount points that are folders or devices of the node."""
    return sorted(key for key, value in config.items() if _MOUNT.fullmatch(key) and str(value).startswith("/"))


def can_skip_mounts(config: Mapping[str, Any]) -> bool:
    """Return whether a container has bind mounts, and a snapshot without them would hold its whole system."""
    paths = [options_of(config[key]).get("mp", "") for key in bind_keys(config)]
    return bool(paths) and not str(config.get("rootfs")).startswith("/") and not any(map(_SYSTEM.fullmatch, paths))


def backup_gap(config: Mapping[str, Any]) -> str:
    """Return a sentence that names the mounts and disks that vzdump leaves out; empty if there are none."""
    names = backup_gaps(config)
    return f"The data of {', '.join(names)} is not in the backup." if names else ""


def backup_gaps(config: Mapping[str, Any]) -> list[str]:
    """Return the mounts and disks that vzdump leaves out.

    It never saves bind mounts and devices of a container, and its other mount points only with ``backup=1``. It saves
    the disks of a virtual machine unless they have ``backup=0``.
    """
    names = []
    for key in sorted(key for key in config if config[key] and (_MOUNT.fullmatch(key) or _DISK.fullmatch(key))):
        text = str(config[key])
        options = options_of(text)
        if _MOUNT.fullmatch(key) and (text.startswith("/") or options.get("backup") not in TRUE):
            names.append(f"{key} ({options['mp']})" if options.get("mp") else key)
        elif options.get("backup") in {"0", "off", "no", "false"} and options.get("media") != "cdrom":
            names.append(key)
    return names
