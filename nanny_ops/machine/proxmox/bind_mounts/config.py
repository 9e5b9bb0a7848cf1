"""The mounts in a container's configuration that are on no storage, and so in no snapshot or backup."""

import posixpath
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from nanny_ops.protocol.pve.volume import TRUE, bind_keys, options_of

#: The key of a raw mount of LXC. Proxmox VE does not look at those, so they prevent no snapshot.
RAW = "lxc.mount.entry"
#: Raw mounts of these folders pass devices and sockets, and no data.
_NO_DATA = re.compile(r"/(?:dev|proc|sys)(?:/|$)")
#: What a raw mount with an absolute target begins with.
_ROOT = re.compile(r"^/var/lib/lxc/\d+/rootfs")


@dataclass(frozen=True)
class BindMount:
    """A folder or device of the node (``source``), and its ``path`` in the container."""

    source: str
    path: str
    is_writable: bool

    @property
    def is_device(self) -> bool:
        """Return whether the source is a block device, whose files the node does not see."""
        return self.source.startswith("/dev/")


def mounts_of(conf: Mapping[str, Any]) -> list[BindMount]:
    """Return the bind mounts, mounted devices and raw mounts of a configuration as the API shows it."""
    mounts = []
    for key in bind_keys(conf):
        source, options = conf[key].partition(",")[0], options_of(conf[key])
        mounts.append(BindMount(source, _absolute(options.get("mp", "")), options.get("ro") not in TRUE))
    return [*mounts, *_raw_mounts(conf)]


def _raw_mounts(conf: Mapping[str, Any]) -> Iterator[BindMount]:
    for key, value in conf.get("lxc") or ():
        words = [word.replace("\\040", " ") for word in str(value).split()]
        if key != RAW or len(words) < 4:
            continue
        source, path = words[0], _absolute(_ROOT.sub("", words[1]))
        if source.startswith("/") and not _NO_DATA.match(path):
            yield BindMount(source, path, "ro" not in words[3].split(","))


def _absolute(path: str) -> str:
    return posixpath.normpath(f"/{path.lstrip('/')}")
