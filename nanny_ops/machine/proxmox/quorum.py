"""Check whether a cluster has quorum according to pmxcfs, which decides whether the configuration can be changed.

``/cluster/status`` may be out of date: pvedaemon caches it until a node joins or leaves, and still returns
``quorate: 0`` after ``pvecm expected 1``. Current sources are ``/etc/pve/.members`` on a node, and in the API the HA
status, which reads the file system each time.
"""

import json
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any

from nanny_ops.errors import ProxmoxError
from nanny_ops.machine.proxmox.pmxcfs import PMXCFS
from nanny_ops.machine.proxmox.task import Api

#: The file of the cluster file system about the members.
MEMBERS = ".members"
#: Maximum size of that file in bytes; for 32 nodes it has 3 KiB.
CAP = 1024 * 1024


def of_files(root: Path = PMXCFS) -> bool | None:
    """Return whether pmxcfs on this node has quorum; None outside a cluster, or if its file cannot be read."""
    try:
        with (root / MEMBERS).open("rb") as file:
            cluster = json.loads(file.read(CAP)).get("cluster")
        return None if cluster is None else bool(int(cluster["quorate"]))
    except (OSError, ValueError, TypeError, KeyError, AttributeError):
        return None


def is_quorate(api: Api, root: Path = PMXCFS) -> bool:
    """Return whether the cluster has quorum, always true for a standalone node. Raises ProxmoxError.

    ``root`` is the mount point of the cluster file system if this machine is a node of the cluster.
    """
    known = of_files(root)
    if known is not None:
        return known
    cluster = next((row for row in api.get("cluster/status") if row.get("type") == "cluster"), None)
    return cluster is None or bool(cluster.get("quorate")) or _live(api.get) is True


def corrected(
    status: Sequence[Mapping[str, Any]], get: Callable[..., Any], root: Path | None
) -> Sequence[Mapping[str, Any]]:
    """Return the rows of ``/cluster/status`` with the current quorum; ``root`` is None on other machines."""
    cluster = next((row for row in status if row.get("type") == "cluster"), None)
    if cluster is None:
        return status
    known = None if root is None else of_files(root)
    if known is None and not cluster.get("quorate"):
        known = _live(get)
    if known is None:
        return status
    return [{**row, "quorate": int(known)} if row is cluster else row for row in status]


def _live(get: Callable[..., Any]) -> bool | None:
    """Return the quorum from the HA status, None if that cannot be read."""
    try:
        rows: list[dict[str, Any]] = get("cluster/ha/status/current") or []
    except ProxmoxError:
        return None
    return next((bool(row.get("quorate")) for row in rows if row.get("type") == "quorum"), None)
