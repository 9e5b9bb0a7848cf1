"""Tell an admin how to restore a backup, and what that destroys. nanny-ops itself never restores one."""

import shlex
from collections.abc import Mapping
from typing import Any

from nanny_ops.machine.proxmox.bind_mounts.config import mounts_of
from nanny_ops.machine.proxmox.guest_location import Guest
from nanny_ops.protocol.pve.volume import TRUE, backup_gaps, bind_keys
from nanny_ops.protocol.text.plural import first_of


def command(guest: Guest, conf: Mapping[str, Any], volume: str) -> str:
    """Return the line of shell that restores a backup over its guest, which may run or not."""
    program, vmid, archive = guest.program, guest.vmid, shlex.quote(volume)
    if guest.kind == "qemu":
        restore = f"qmrestore {archive} {vmid} --force"
    else:  # without a storage, the disks would go to "local"
        storage = shlex.quote(str(conf.get("rootfs", "local")).partition(":")[0])
        restore = f"pct restore {vmid} {archive} --force --storage {storage}"
    if str(conf.get("protection")) in TRUE:
        restore = f"{program} set {vmid} --protection 0 && {restore}"
    return f"{program} stop {vmid}; {restore} && {program} start {vmid}"


def losses(guest: Guest, conf: Mapping[str, Any]) -> str:
    """Return the sentences on what a restore destroys, and what it leaves."""
    text = "The restore destroys the guest's snapshots, and all data written to its disks since the backup."
    bound = bind_keys(conf)
    unsaved = backup_gaps({key: value for key, value in conf.items() if key not in bound})
    if unsaved and guest.kind == "lxc":
        text += f" The restore empties {first_of(unsaved, 5)}, which the backup lacks."
    elif unsaved:
        text += f" The backup lacks {first_of(unsaved, 5)}."
    if kept := [mount.path for mount in mounts_of(conf) if mount.is_writable]:
        text += f" The data in {first_of(kept, 5)} stays as it is now."
    return text
