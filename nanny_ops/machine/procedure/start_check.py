"""Find what would keep a guest from being stopped and started again that is not the guest's own fault.

A patch asks before it relies on a rollback, a rollback and a reboot before they stop the guest, and a reboot again
before it blames the guest for a failed start. ``root`` reads what the token of jobs may not.
"""

import re
from collections.abc import Collection, Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from nanny_ops.errors import NoQuorum, ProxmoxError, ProxmoxForbidden
from nanny_ops.machine.drain import ha_status
from nanny_ops.machine.procedure import start_needs
from nanny_ops.machine.procedure.pve_guest import local_node
from nanny_ops.machine.proxmox import ha, quorum
from nanny_ops.machine.proxmox.guest import to_int
from nanny_ops.machine.proxmox.guest_location import HERE, Guest
from nanny_ops.machine.proxmox.pmxcfs import PMXCFS
from nanny_ops.machine.proxmox.task import Api
from nanny_ops.protocol.pve.protection import HA_AT_REST, HA_STANDSTILL

#: Proxmox VE's words for a storage that it cannot use at the moment.
OFFLINE = re.compile(r"storage '\S+' is (?:not online|disabled)|(?:could not|unable to) activate storage")
#: The settings that name a volume which a start needs; ``unused`` disks are left alone.
_NEEDED = re.compile(r"rootfs|hookscript|(?:mp|scsi|virtio|sata|ide|efidisk|tpmstate)\d+")
#: Such as ``local:iso/debian.iso``. Bind mounts, devices and empty drives are on no storage.
_VOLUME = re.compile(r"(?:file=|volume=)?([A-Za-z][\w.-]*:[^,]+)")
#: The kinds of files that can be deleted while a guest that names them runs on.
_FILES = ("iso", "snippets")
#: The modes of an HA manager in which it carries out a request. One whose clock is ahead of ours works all the same.
_WORKING = ("active", "idle", "wait_for_agent_lock", "detected time drift!")


@dataclass(frozen=True)
class StorageState:
    """A storage on a guest's node, with its bytes; ``free`` is None if it tells no figures."""

    is_active: bool
    free: int | None = None
    total: int = 0


def check_node(root: Api, guest: Guest) -> None:
    """Raise ProxmoxError unless the cluster has quorum, and the guest's node has all that a start needs.

    The detail ``is_missing`` says that waiting will not help.
    """
    check_quorum(root, guest)
    conf = root.get(f"{guest.path}/config")
    volumes = needed_volumes(conf)
    check_storages(root, root, guest, volumes)
    if volume := missing_file(root, root, guest, volumes):
        raise ProxmoxError(
            f"The file {volume} does not exist, so the {guest} cannot be started; remove it from its configuration."
        )
    if lacking := start_needs.missing(root, guest, conf):
        raise ProxmoxError(
            f"The {guest} would not start again, because its node lacks {lacking}. Put that back, or correct the "
            "guest's configuration.",
            is_missing=True,
        )


def check_quorum(api: Api, guest: Guest, pmxcfs: Path = PMXCFS) -> None:
    """Raise NoQuorum if the cluster has none. Raises ProxmoxError."""
    with suppress(ProxmoxForbidden):  # without quorum no task can set its lock, so none changes a disk
        if not quorum.is_quorate(api, pmxcfs):
            raise NoQuorum(f"The cluster has no quorum, so the {guest} cannot be started.")


def needed_volumes(conf: Mapping[str, Any]) -> list[str]:
    """Return the disks, ISO images and hook script without which a guest with this configuration does not start."""
    matches = [_VOLUME.match(str(value)) for key, value in conf.items() if _NEEDED.fullmatch(key)]
    return [match[1] for match in matches if match]


def check_storages(api: Api, root: Api, guest: Guest, volumes: Iterable[str]) -> None:
    """Raise ProxmoxError unless the storages of some volumes are known to be active."""
    for storage in sorted({volume.partition(":")[0] for volume in volumes}):
        if not read_storage(api, root, guest, storage).is_active:
            raise ProxmoxError(describe_inactive(guest, storage))


def describe_inactive(guest: Guest, storage: str) -> str:
    """Return the sentence for a storage of the guest that is offline or disabled."""
    return f"Storage {storage} is not active, and the {guest} needs it; see 'pvesm status'."


def read_storage(api: Api, root: Api, guest: Guest, storage: str) -> StorageState:
    """Return the state of a storage on the guest's node. Raises ProxmoxError if it is unknown."""
    path = f"nodes/{guest.node}/storage/{storage}"
    try:
        status = _get(api, root, f"{path}/status") or {}
    except ProxmoxError:
        # That call probes all storages of the node, so any sleeping share makes it time out. A listing touches one.
        return StorageState(_can_list(api, root, f"{path}/content", guest))
    if status.get("active") == 0:
        return StorageState(is_active=False)
    # Some plugins report 0 of 0 bytes, which says nothing about their room.
    if status.get("avail") is None or status.get("total") == 0:
        return StorageState(is_active=True)
    return StorageState(is_active=True, free=to_int(status["avail"]), total=to_int(status.get("total")))


def missing_file(api: Api, root: Api, guest: Guest, volumes: Iterable[str]) -> str:
    """Return the first ISO image or hook script among some volumes that is gone; empty if none is.

    Raises ProxmoxError.
    """
    for volume in volumes:
        storage, _, name = volume.partition(":")
        content, _, file_name = name.partition("/")
        if content not in _FILES or "/" in file_name:  # Proxmox VE does not list the files of subdirectories
            continue
        path = f"nodes/{guest.node}/storage/{storage}/content"
        # Only root's list proves that a file is gone, since a token's is filtered.
        lists = (_get(reader, root, path, content=content) or [] for reader in (api, root))
        if not any(row.get("volid") == volume for rows in lists for row in rows):
            return volume
    return ""


def ha_obstacle(
    api: Api, root: Api, guest: Guest, status: Mapping[str, Any], states: Collection[str] = HA_AT_REST
) -> str:
    """Return why HA would not stop and start a guest of this node now; empty if it would, or does not manage it.

    ``states`` are the HA states from which the caller can go on. Raises ProxmoxError.
    """
    if not ha.manages(status):
        return ""
    state = ha.state(status)
    if state not in states:
        cause = HA_STANDSTILL.get(state, "The HA manager is busy with the guest.")
        return f"The HA state of the {guest} is '{state}'. {cause}"
    try:
        managers = ha_status.read(api)
    except ProxmoxForbidden:
        managers = ha_status.read(root)
    if managers.disarmed:
        return f"HA is disarmed, so it would not start the {guest} again; 'ha-manager crm-command arm-ha' arms it."
    node = local_node(api, guest.node) if guest.node == HERE else guest.node
    # A manager that is down keeps a request to stop, and carries it out whenever it comes back.
    if managers.master not in _WORKING or managers.modes.get(node) not in _WORKING:
        return f"HA is not active, so it would not start the {guest} again; see 'ha-manager status'."
    return ""


def _can_list(api: Api, root: Api, path: str, guest: Guest) -> bool:
    """Return whether a storage lists its content, and False if it is offline. Raises ProxmoxError."""
    try:
        _get(api, root, path, vmid=guest.vmid)
    except ProxmoxError as error:
        if OFFLINE.search(str(error.details.get("reason"))):
            return False
        raise
    return True


def _get(api: Api, root: Api, path: str, **parameters: Any) -> Any:
    try:
        return api.get(path, **parameters)
    except ProxmoxForbidden:
        return root.get(path, **parameters)
