"""The commands with which an admin reads the files of a kept state on the node.

None of them starts a guest, or changes the kept state. Where a copy costs nothing, they mount a writable one, in which
the file system can replay its journal. The disks of a VM are read by libguestfs, which knows partitions, LVM and NTFS,
and keeps them from the node's kernel.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from nanny_ops.machine.procedure.kept_state.method import Plan
from nanny_ops.machine.proxmox.zfs_stream import Source
from nanny_ops.protocol.kept_state import MAX_COMMAND, KeptState
from nanny_ops.protocol.snapshot import removal_command
from nanny_ops.protocol.text.printed_command import join, quote

#: These disks of a VM have no file system.
_FIRMWARE = ("efidisk", "tpmstate")
_NEW_ID = "id=$(pvesh get /cluster/nextid)"
#: A node lacks guestmount. Its recommended packages would include Debian's kernel.
_GET_READER = "(command -v guestmount || apt install --no-install-recommends guestmount libguestfs-xfs)"
#: Proxmox VE deactivates the volumes of a new copy, and has no command to activate them without starting the VM.
_ACTIVATE = "perl -MPVE::Storage -e 'PVE::Storage::activate_volumes(PVE::Storage::config(), [@ARGV])'"


@dataclass(frozen=True)
class _Access:
    """The path at which a kept volume appears after ``opening``; that is shell, like the commands."""

    path: str
    opening: list[str] = field(default_factory=list)
    closing: list[str] = field(default_factory=list)
    mount_options: str = "nodev,nosuid"
    #: It is never guessed, since a VM could write a header to its disk that names a file of the node.
    format: str = "raw"


_FOLDER = "bind,ro,nodev,nosuid"


def with_commands(state: KeptState, plan: Plan, label: str) -> KeptState:
    """Return a kept state with its commands; ``label`` is a unique word for the names of what they create."""
    folder = f"/mnt/{label}"
    volumes = {key: volume for key, volume in plan.volumes.items() if not key.startswith(_FIRMWARE)}
    found = {key: access for key, volume in volumes.items() if (access := _access(plan, key, volume, label))}
    if plan.method == "backup" or len(found) < len(volumes) or not found:
        opening, closing = _through_stopped_copy(state, plan, folder)
    else:
        opening, closing = _directly(found, plan, folder)
    needed = [] if plan.guest.kind == "lxc" else [_GET_READER]
    lines = " && ".join([*needed, f"mkdir -m 700 {folder}", *opening]), closing
    if len(removal := _removal(state, plan)) <= MAX_COMMAND:  # a command must never be cut
        state = replace(state, remove_command=removal)
    if max(map(len, lines)) > MAX_COMMAND:
        return state
    return replace(state, open_command=lines[0], close_command=lines[1], folder=folder)


def _removal(state: KeptState, plan: Plan) -> str:
    if plan.method == "stream":
        return join(["rm", "-r", *sorted({str(source.folder(state.name)) for source in plan.sources.values()})])
    if plan.method == "snapshot":
        return removal_command(plan.guest.program, plan.guest.vmid, state.name)
    path = quote(f"/nodes/{plan.guest.node}/storage/{plan.backup_storage}/content/{state.name}")
    return f"pvesh set {path} --protected 0 && pvesh delete {path}"


def _directly(found: Mapping[str, _Access], plan: Plan, folder: str) -> tuple[list[str], str]:
    """Return the steps that open the volumes, and the line that closes them, also after one of those steps failed."""
    opening = [command for access in found.values() for command in access.opening]
    closing = [command for access in found.values() for command in access.closing]
    if plan.guest.kind == "lxc":
        opening += [f"mount -m -o {one.mount_options} {one.path} {folder}/{key}" for key, one in found.items()]
        places = " ".join(f"{folder}/{key}" for key in found)
        return opening, "; ".join([f"umount {places}", *closing, f"rmdir {places} {folder}"])
    mount, unmount = _guestmount(" ".join(f"--format={one.format} -a {one.path}" for one in found.values()), folder)
    return [*opening, mount], "; ".join([unmount, *closing, f"rmdir {folder}"])


def _guestmount(disks: str, folder: str) -> tuple[str, str]:
    """Return the commands that mount and unmount a VM's disks; those stay busy for a moment after guestunmount."""
    unmount = f"pid=$(cat {folder}.pid) && guestunmount {folder} && tail --pid=$pid -f /dev/null"
    return f"guestmount --ro --pid-file {folder}.pid {disks} -i {folder}", unmount


def _access(plan: Plan, key: str, volume: str, label: str) -> _Access | None:
    """Return how a kept volume is reached; None for a type of storage that offers no direct way."""
    storage_name, _, name = volume.partition(":")
    storage, disk = plan.storages[storage_name], name.rpartition("/")[2]
    if plan.method == "stream":
        return _of_stream(plan.sources[key], plan.base, label, f"{label}-{key}")
    if storage.get("type") == "lvmthin" and (group := storage.get("vgname")):
        copy = f"{label}-{key}"
        create = join(["lvcreate", "-s", "-kn", "-prw", "-n", copy, f"{group}/snap_{disk}_{label}"])
        return _Access(quote(f"/dev/{group}/{copy}"), [create], [join(["lvremove", "-y", f"{group}/{copy}"])])
    if storage.get("type") == "rbd" and not storage.get("monhost"):  # another cluster needs its own keys
        image = "/".join(filter(None, [storage.get("pool", "rbd"), storage.get("namespace"), f"{disk}@{label}"]))
        commands = [join(["rbd", "map", image])], [join(["rbd", "unmap", image])]
        return _Access(quote(f"/dev/rbd/{image}"), *commands, "ro,noload,nodev,nosuid")
    return _of_file(storage, name, label, key) if storage.get("path") else None


def _of_stream(source: Source, base: str, label: str, name: str) -> _Access:
    copy = f"{source.dataset.rpartition('/')[0]}/{name}"
    receive = (
        f"{join(['zfs', 'receive', '-o', f'origin={source.dataset}@{base}', copy])} < {quote(str(source.file(label)))}"
    )
    destroy = join(["zfs", "destroy", "-r", copy])
    if "/subvol-" in source.dataset:
        return _Access(quote(str(source.mount_point / name)), [receive], [destroy], _FOLDER)
    # A scan of the block devices keeps a volume busy for a moment. Unlike lvremove, zfs does not try again by itself.
    return _Access(quote(f"/dev/zvol/{copy}"), [receive, "udevadm settle"], [f"{destroy} || (sleep 3 && {destroy})"])


def _of_file(storage: Mapping[str, Any], name: str, label: str, key: str) -> _Access | None:
    file = f"{storage['path']}/images/{'/'.join(name.split('/')[-2:])}"  # a linked clone begins with its base
    copy = f"{storage['path']}/{label}-{key}"
    if name.endswith(".qcow2") and not storage.get("snapshot-as-volume-chain"):
        convert = join(["qemu-img", "convert", "-U", "-l", f"snapshot.name={label}", "-O", "qcow2", file, copy])
        return _Access(quote(copy), [f"(umask 77 && {convert})"], [join(["rm", copy])], format="qcow2")
    if storage.get("type") != "btrfs":
        return None
    if name.endswith(".subvol"):
        return _Access(quote(f"{file}@{label}"), mount_options=_FOLDER)
    create = join(["btrfs", "subvolume", "snapshot", f"{file.removesuffix('.raw')}@{label}", copy])
    return _Access(quote(f"{copy}/disk.raw"), [create], [join(["btrfs", "subvolume", "delete", copy])])


def _through_stopped_copy(state: KeptState, plan: Plan, folder: str) -> tuple[list[str], str]:
    """Return the commands for a copy of the whole guest, which is never started. Its ID is noted in the folder."""
    program, name = plan.guest.program, quote(state.name)
    storage = quote((plan.volumes.get("rootfs") or min(plan.volumes.values(), default="local")).partition(":")[0])
    if plan.method != "backup":
        create = f"{program} clone {plan.guest.vmid} $id --snapname {name} --full 1 --storage {storage}"
    elif program == "pct":
        create = f"pct restore $id {name} --storage {storage} --unique 1"
    else:
        create = f"qmrestore {name} $id --storage {storage} --unique 1"
    opening = [_NEW_ID, f"echo $id > {folder}.id", create, f"{program} set $id --onboot 0 --protection 0"]
    if program == "pct":
        opening += ["pct mount $id", f"mount --rbind /var/lib/lxc/$id/rootfs {folder}", f"mount --make-rslave {folder}"]
        closing = [f"umount -R {folder}", "pct unmount $id"]
    else:
        # guestmount does not understand the paths of Ceph and iSCSI, but QEMU follows them from an empty overlay.
        listing = f"pvesm list {storage} --vmid $id | grep -e -disk-"
        overlay = f"qemu-img create -q -f qcow2 -F $format -b $(pvesm path $volume) {folder}.disk${{volume##*-}}"
        mount, unmount = _guestmount(f'--format=qcow2 $(printf " -a %s" {folder}.disk*)', folder)
        opening += [f'{_ACTIVATE} $({listing} | cut -d " " -f 1)']
        opening += [f"{listing} | while read volume format rest; do {overlay}; done", mount]
        closing = [unmount, f"rm {folder}.disk*"]
    closing += [f"{program} destroy $id", f"rm -d {folder}.id {folder}"]
    return opening, " && ".join([f"id=$(cat {folder}.id)", *closing])
