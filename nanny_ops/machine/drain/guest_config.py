"""What a guest's configuration says about moving it. ``GET .../migrate`` reveals little of this, and none on 8."""

import re
from collections.abc import Collection, Mapping
from dataclasses import replace

from nanny_ops.machine.proxmox.row import Row
from nanny_ops.protocol.drain import DrainDisk, DrainGuest, machine_version

_DISK = re.compile(r"rootfs|(?:mp|scsi|virtio|sata|ide|efidisk|tpmstate|unused)\d+")
_DEVICE = re.compile(r"(?:hostpci|usb|serial|parallel|dev|virtiofs)\d+|ivshmem|amd-sev|intel-tdx")
_VIRTUAL_DEVICE = re.compile(r"socket|(?:host=)?spice(?:,.*)?")
_HOST_CPU = re.compile(r"(?:^|,)(?:cputype=)?(?:host|max)(?:,|$)")
_SIZE = re.compile(r"([0-9.]+)([KMGT]?)")
_UNITS = {"": 1, "K": 1 << 10, "M": 1 << 20, "G": 1 << 30, "T": 1 << 40}
#: The first machine version that migrates the VNC clipboard.
_CLIPBOARD = (10, 1, 0)


def with_config(
    guest: DrainGuest, config: Row, shared: Collection[str], snapshots: Mapping[str, Row] | None = None
) -> DrainGuest:
    """Add disks, bridges and local resources; without the configurations of ``snapshots``, these have all disks."""
    disks, local = _volumes(config, shared)
    if snapshots is None:
        snapshots = {str(config["parent"]): config} if config.get("parent") else {}
    for name, earlier in sorted(snapshots.items()):
        held, tied = _volumes({key: value for key, value in earlier.items() if not key.startswith("unused")}, shared)
        for volume, disk in held.items():
            if "-cloudinit" in volume:  # it is generated anew, and no snapshot is taken of it
                continue
            disk = disks.get(volume, disk)
            disks[volume] = replace(disk, snapshots=[*disk.snapshots, name])
        local += [f"{key} in the snapshot {name}" for key in tied if guest.kind == "qemu" and key not in local]
    local += [key for key, value in config.items() if _DEVICE.fullmatch(key) and not _is_virtual(value)]
    if any(name == "lxc.mount.entry" for name, _ in config.get("lxc", ())):
        local.append("lxc.mount.entry")
    if _options(config.get("vga", "")).get("clipboard") == "vnc" and machine_version(guest.machine) < _CLIPBOARD:
        local.append("clipboard=vnc")
    networks = (_options(value) for key, value in sorted(config.items()) if key.startswith("net"))
    return replace(
        guest,
        disks=list(disks.values()),
        bridges=[options["bridge"] for options in networks if "bridge" in options],
        local_resources=sorted(local),
        lock=str(config.get("lock", "")),
        onboot=bool(config.get("onboot")),
        host_cpu=bool(_HOST_CPU.search(str(config.get("cpu", "")))),
        hookscript=_disk(str(config["hookscript"]), {}, shared) if config.get("hookscript") else None,
    )


def _volumes(config: Row, shared: Collection[str]) -> tuple[dict[str, DrainDisk], list[str]]:
    """Return the disks by their volume, and the keys of bind mounts, devices and local ISO images."""
    disks, local = {}, []
    for key in sorted(filter(_DISK.fullmatch, config)):
        options = _options(config[key])
        volume = options.get("") or options.get("file") or options.get("volume") or "none"
        disk = _disk(volume, options, shared)
        # Proxmox VE heeds the flag only for what is on no storage.
        if volume == "none" or (volume.startswith("/") and options.get("shared") == "1"):
            continue
        if volume.startswith("/") or volume == "cdrom" or (":iso/" in volume and not disk.shared):
            local.append(key)
        else:
            disks[volume] = disk
    return disks, local


def _disk(volume: str, options: dict[str, str], shared: Collection[str]) -> DrainDisk:
    storage, size = volume.partition(":")[0], _SIZE.fullmatch(options.get("size", ""))
    return DrainDisk(
        volume=volume[:255],
        storage=storage[:255],
        size=int(float(size[1]) * _UNITS[size[2]]) if size else 0,
        shared=storage in shared,
        replicate=options.get("replicate") != "0",
    )


def _options(value: object) -> dict[str, str]:
    return {name: text for name, _, text in (part.rpartition("=") for part in str(value).split(","))}


def _is_virtual(value: object) -> bool:
    return bool(_VIRTUAL_DEVICE.fullmatch(str(value)))
