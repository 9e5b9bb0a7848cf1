"""The servers behind the storages of a node, and the backups that write to a storage."""

import ipaddress
import re
import socket
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from typing import Any

from nanny_ops.machine.proxmox.task import Api, Upid
from nanny_ops.protocol.pve.node import MAX_ADDRESSES, RemoteStorage

#: The option that names the server, by type of storage; ``zfs`` is ZFS over iSCSI.
_OPTION = dict.fromkeys(("pbs", "nfs", "cifs"), "server") | dict.fromkeys(("iscsi", "iscsidirect", "zfs"), "portal")
_HOST = re.compile(r"\[(.+)\](?::\d+)?|([^:]+):\d+")
_STORAGE = re.compile(r" --storage '?([\w.-]+)")
#: Names whose addresses are remembered.
MAX_NAMES = 1024


def _look_up(name: str) -> list[str]:
    return [str(place[0]) for *_, place in socket.getaddrinfo(name, None, type=socket.SOCK_STREAM)]


class Resolver:
    """Resolves names, and keeps the last answer for the time in which the name server itself is patched."""

    def __init__(self, look_up: Callable[[str], list[str]] = _look_up) -> None:
        """Start without known names; the time limits of a lookup are those of resolv.conf."""
        self._look_up = look_up
        self._last: dict[str, list[str]] = {}

    def addresses(self, host: str) -> list[str] | None:
        """Return the addresses of a name or an address; None if they are unknown."""
        with suppress(ValueError):
            return [str(ipaddress.ip_address(host))]
        if len(self._last) > MAX_NAMES:
            self._last.clear()
        with suppress(OSError, UnicodeError):
            self._last[host] = sorted(set(self._look_up(host)))[:MAX_ADDRESSES]
        return self._last.get(host)


RESOLVER = Resolver()


def remote_storages(rows: Sequence[Mapping[str, Any]], resolver: Resolver = RESOLVER) -> list[RemoteStorage]:
    """Return the enabled storages that have a server, from ``/storage``; LVM on iSCSI has that of its base."""
    by_name = {row["storage"]: row for row in rows}
    found = []
    for row in rows:
        base = by_name.get(str(row.get("base") or "").partition(":")[0], row)
        server = str(base.get(_OPTION.get(str(base.get("type")), "")) or "")
        if not server or row.get("disable"):
            continue
        if parts := _HOST.fullmatch(server):
            server = parts[1] or parts[2]
        content = str(row.get("content") or "").split(",")
        found.append(
            RemoteStorage(
                name=str(row["storage"]),
                server=server,
                addresses=resolver.addresses(server),
                takes_backups="backup" in content,
                takes_disks="images" in content or "rootdir" in content,
            )
        )
    return found


def running_backup(api: Api, storages: Collection[str]) -> str:
    """Return a sentence on a backup of any online node that may write to one of these storages; else empty.

    Raises ProxmoxError. ``cluster/status`` refuses a token that would silently get only its own tasks.
    """
    nodes = [row["name"] for row in api.get("cluster/status") if row.get("type") == "node" and row.get("online")]
    for node in sorted(nodes):
        for task in api.get(f"nodes/{node}/tasks", source="active", typefilter="vzdump", limit=1000) or []:
            if task.get("endtime"):
                continue
            # Only the command at the head of its log names the storage; one that queues has not logged that yet.
            head = api.get(f"{Upid.parse(task['upid']).path}/log", limit=10) or []
            named = [name for line in head for name in _STORAGE.findall(str(line.get("t")))]
            if not named:
                return f"A backup is running on {node}, and may write to a storage that this guest serves."
            if own := [name for name in named if name in storages]:
                return f"A backup on {node} is writing to the storage {own[0]}, which this guest serves."
    return ""
