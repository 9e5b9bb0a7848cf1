"""Find the other guests and the storages that use a volume of a guest."""

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

from nanny_ops.errors import ProxmoxForbidden, ProxmoxGone
from nanny_ops.machine.procedure.pve_guest import PveGuest
from nanny_ops.machine.proxmox import snapshot
from nanny_ops.machine.proxmox.pmxcfs import Pmxcfs
from nanny_ops.machine.proxmox.root import RootApi
from nanny_ops.protocol.pve import shared_volume
from nanny_ops.protocol.pve.shared_volume import Users, volumes_of


@dataclass(frozen=True)
class Sharing:
    """A sentence on the other users of the volumes, empty without any, and whether one of them may be writing."""

    description: str = ""
    is_in_use: bool = False


def find(pve: PveGuest, root: RootApi, files: Pmxcfs, name: str) -> Sharing:
    """Return who else uses the volumes of a snapshot. Raises ProxmoxError, StepFailed."""
    guest, users, stopped = pve.find(), Users(), set()
    volumes = volumes_of(pve.api.get(f"{guest.path}/snapshot/{name}/config") or {}).values()
    storages = snapshot.read_storage_options(pve.api)
    is_local = all(storages.get(volume.partition(":")[0], {}).get("type") in shared_volume.LOCAL for volume in volumes)
    # A token lists only the guests that it may see, and root's list costs a second.
    for row in (root if files.node() else pve.api).get("cluster/resources", type="vm"):
        if int(row["vmid"]) == guest.vmid or (is_local and row["node"] != guest.node):
            continue
        user = f"guest {row['vmid']}"
        with suppress(ProxmoxGone):
            users.add_guest(user, _config(pve, root, files, row))
        if row.get("status") == "stopped":
            stopped.add(user)
    for storage, options in storages.items():
        users.add_path(f"the storage {storage}", str(options.get("path") or ""))
    shared = users.beside("", volumes)
    return Sharing(shared_volume.describe(shared), any(set(names) - stopped for names in shared.values()))


def _config(pve: PveGuest, root: RootApi, files: Pmxcfs, row: Mapping[str, Any]) -> Mapping[str, Any]:
    if row["node"] != pve.node and files.node():  # the API would fail for a node that is down
        return files.read(row["node"], row["type"], int(row["vmid"])).current
    path = f"nodes/{row['node']}/{row['type']}/{row['vmid']}/config"
    try:
        return pve.api.get(path, current=1) or {}
    except ProxmoxForbidden:
        return root.get(path, current=1) or {}
