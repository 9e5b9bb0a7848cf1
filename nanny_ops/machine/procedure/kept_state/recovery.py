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


@dataclass(frozen=True)
class _Access:
    """The path at which a kept volume appears after ``opening``; that is shell, like the commands."""

    path: str
    opening: list[str] = field(default_factory=list)
    closing: list[str] = field(default_factory=list)
    mount_options: str = "nodev,nosuid"


_FOLDER = "bind,ro,nodev,nosuid"


def with_commands(state: KeptState, plan: Plan, label: str) -> KeptState:
    """Return a kept state with its commands; ``label`` is a unique word for the names of what they create."""
    folder = f"/mnt/{label}"
    volumes = {key: volume for key, volume in plan.volumes.items() if not key.startswith(_FIRMWARE)}
    found = {key: access for key, volume in volumes.items() if (access := _access(plan, key, volume, label))}
    if plan.method == "backup" or len(found) < len(volumes) or not found:
        opening, closing = _through_stopped_copy(state, plan, folder)
    else:
        opening = [command for access in found.values() for command in access.opening]
        mounts, closing = (_of_container if plan.guest.kind == "lxc" else _of_machine)(found, folder)
        opening += mounts
        closing += [command for access in found.values() for command in access.closing]
    lines = " && ".join([f"mkdir -m 700 {folder}", *opening]), " && ".join(closing)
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


def _of_container(found: Mapping[str, _Access], folder: str) -> tuple[list[str], list[str]]:
    opening = [f"mount -m -o {access.mount_options} {access.path} {folder}/{key}" for key, access in found.items()]
    places = " ".join(f"{folder}/{key}" for key in found)
    return opening, [f"umount {places}", f"rmdir {places} {folder}"]


def _of_machine(found: Mapping[str, _Access], folder: str) -> tuple[list[str], list[str]]:
    disks = " ".join(f"-a {access.path}" for access in found.values())
    return [f"guestmount --ro {disks} -i {folder}"], [f"guestunmount {folder}", f"rmdir {folder}"]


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
    return _Access(quote(f"/dev/zvol/{copy}"), [receive, "udevadm settle"], [destroy])


def _of_file(storage: Mapping[str, Any], name: str, label: str, key: str) -> _Access | None:
    file = f"{storage['path']}/images/{'/'.join(name.split('/')[-2:])}"  # a linked clone begins with its base
    copy = f"{storage['path']}/{label}-{key}"
    if name.endswith(".qcow2") and not storage.get("snapshot-as-volume-chain"):
        convert = join(["qemu-img", "convert", "-U", "-l", f"snapshot.name={label}", "-O", "qcow2", file, copy])
        return _Access(quote(copy), [f"(umask 77 && {convert})"], [join(["rm", copy])])
    if storage.get("type") != "btrfs":
        return None
    if name.endswith(".subvol"):
        return _Access(quote(f"{file}@{label}"), mount_options=_FOLDER)
    create = join(["btrfs", "subvolume", "snapshot", f"{file.removesuffix('.raw')}@{label}", copy])
    return _Access(quote(f"{copy}/disk.raw"), [create], [join(["btrfs", "subvolume", "delete", copy])])


def _through_stopped_copy(state: KeptState, plan: Plan, folder: str) -> tuple[list[str], list[str]]:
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
        volumes = f'$(pvesm list {storage} --vmid $id | grep -o "^[^ ]*-disk-[^ ]*")'
        disks = f"$(for volume in {volumes}; do echo -a $(pvesm path $volume); done)"
        opening.append(f"guestmount --ro {disks} -i {folder}")
        closing = [f"guestunmount {folder}"]
    return opening, [f"id=$(cat {folder}.id)", *closing, f"{program} destroy $id", f"rm -d {folder}.id {folder}"]
