"""Find what would keep a guest from starting that is not the guest's own fault.

A reboot asks before it shuts the guest down, and again before it blames the guest for a failed start.
"""

import re
from collections.abc import Mapping
from typing import Any

from nanny_ops.errors import NoQuorum, ProxmoxError
from nanny_ops.machine.drain import ha_status
from nanny_ops.machine.procedure.pve_guest import local_node
from nanny_ops.machine.proxmox import ha, quorum
from nanny_ops.machine.proxmox.guest_location import Guest
from nanny_ops.machine.proxmox.task import Api

#: The settings that name a volume which a start needs; ``unused`` disks are left alone.
_NEEDED = re.compile(r"rootfs|hookscript|(?:mp|scsi|virtio|sata|ide|efidisk|tpmstate)\d+")
#: Such as ``local:iso/debian.iso``. Bind mounts, devices and empty drives are on no storage.
_VOLUME = re.compile(r"(?:file=|volume=)?([A-Za-z][\w.-]*:[^,]+)")
#: The kinds of files that can be deleted while a guest that names them runs on.
_FILES = ("iso", "snippets")
#: The modes of a node's HA manager in which it carries out a request.
_WORKING = ("active", "idle", "wait_for_agent_lock")


def check_node(api: Api, guest: Guest) -> None:
    """Raise ProxmoxError unless the cluster has quorum, and the guest's node has its storages and files."""
    if not quorum.is_quorate(api):
        raise NoQuorum(f"The cluster has no quorum, so the {guest} cannot be started.")
    volumes = _needed_volumes(api.get(f"{guest.path}/config"))
    for storage in sorted({volume.partition(":")[0] for volume in volumes}):
        if api.get(f"nodes/{guest.node}/storage/{storage}/status").get("active") == 0:
            raise ProxmoxError(f"The storage {storage} is not active, so the {guest} cannot be started.")
    for volume in volumes:
        if _is_missing_file(api, guest, volume):
            raise ProxmoxError(
                f"The file {volume} does not exist, so the {guest} cannot be started; remove it from its configuration."
            )


def check_ha(api: Api, guest: Guest, status: Mapping[str, Any]) -> None:
    """Raise ProxmoxError if HA manages a running guest of this node, and would not stop and start it now."""
    if not ha.manages(status):
        return
    if ha.state(status) != "started":
        raise ProxmoxError(f"The HA manager has the {guest} in the state '{ha.state(status)}', not 'started'.")
    managers = ha_status.read(api)
    if managers.disarmed:
        raise ProxmoxError(f"HA is disarmed, so it would not start the {guest} again.")
    if managers.master != "active" or managers.modes.get(local_node(api, guest.node)) not in _WORKING:
        raise ProxmoxError(f"HA is not active, so it would not start the {guest} again; see 'ha-manager status'.")


def _needed_volumes(conf: Mapping[str, Any]) -> list[str]:
    matches = [_VOLUME.match(str(value)) for key, value in conf.items() if _NEEDED.fullmatch(key)]
    return [match[1] for match in matches if match]


def _is_missing_file(api: Api, guest: Guest, volume: str) -> bool:
    storage, _, name = volume.partition(":")
    content, _, file_name = name.partition("/")
    if content not in _FILES or "/" in file_name:  # Proxmox VE does not list the files of subdirectories
        return False
    rows = api.get(f"nodes/{guest.node}/storage/{storage}/content", content=content)
    return all(row.get("volid") != volume for row in rows)
