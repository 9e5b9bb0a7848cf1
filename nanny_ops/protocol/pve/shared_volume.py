"""Volumes that more than one guest uses. Proxmox VE rolls back each volume of a configuration, whoever owns it."""

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from nanny_ops.protocol.pve.volume import VOLUME, attached_disks
from nanny_ops.protocol.text.plural import first_of

#: Types of storage whose volumes only the guests of one node can use.
LOCAL = ("zfspool", "lvmthin", "btrfs")
#: A volume's name within a path of the node; the device mapper doubles its hyphens.
_IN_PATH = re.compile(r"(?:subvol|vm)-\d+-[\w.-]+")
_FORMAT = re.compile(r"\.(?:subvol|raw|qcow2|vmdk)$|-part\d+$")


def volumes_of(config: Mapping[str, Any]) -> dict[str, str]:
    """Return the IDs of the volumes that a snapshot of a guest holds, by their keys."""
    return {key: volume for key, volume in _sources(config) if VOLUME.match(volume)}


class Users:
    """Who uses which volume: by its ID in a configuration, or by its path on the node, as a bind mount does."""

    def __init__(self) -> None:
        """Start without users."""
        self._by_volume: dict[str, list[str]] = defaultdict(list)

    def add_guest(self, name: str, config: Mapping[str, Any]) -> None:
        """Note the volumes that a guest uses."""
        raw = [str(value).partition(" ")[0] for key, value in config.get("lxc") or () if key == "lxc.mount.entry"]
        for source in [*(source for _, source in _sources(config)), *raw]:
            if VOLUME.match(source):
                self._by_volume[source].append(name)
            else:
                self.add_path(name, source)

    def add_path(self, name: str, path: str) -> None:
        """Note the volume in which a path of the node lies, if any."""
        for found in _IN_PATH.findall(path.replace("--", "-")):
            self._by_volume[_FORMAT.sub("", found)].append(name)

    def beside(self, name: str, volumes: Iterable[str]) -> dict[str, list[str]]:
        """Return the users other than ``name`` for each of some volumes that has any."""
        found = {}
        for volume in volumes:
            in_path = _FORMAT.sub("", volume.partition(":")[2].rpartition("/")[2])
            if others := sorted({*self._by_volume.get(volume, ()), *self._by_volume.get(in_path, ())} - {name}):
                found[volume] = others
        return found


def describe(shared: Mapping[str, list[str]]) -> str:
    """Return the sentence that names shared volumes and their other users; empty if there are none."""
    users = sorted({name for names in shared.values() for name in names})
    if not users:
        return ""
    return f"A rollback would also discard data of {first_of(users, 3)} on {first_of(list(shared), 3)}."


def _sources(config: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    for key, disk in attached_disks(config).items():
        yield key, disk.partition(",")[0].removeprefix("volume=").removeprefix("file=")
