"""Snapshots of guests: which disks allow them, how they are taken, deleted and rolled back."""

from collections.abc import Callable, Mapping
from typing import Any

from nanny_ops.lab.pve.refusal import Refusal
from nanny_ops.lab.pve.state.guest import WORD, Conf, Guest
from nanny_ops.lab.pve.state.storage import LINKS_SNAPSHOTS, NEWEST_ONLY, Storage
from nanny_ops.lab.pve.state.volume import Volume, volumes_of

#: Reserved names.
RESERVED = {"lxc": ("current", "vzdump"), "qemu": ("current", "pending")}
#: Settings of the guest itself, which no snapshot holds.
_NOT_KEPT = frozenset({"lock", "parent", "template"})


def feature(guest: Guest, name: str, storages: Mapping[str, Storage], snapname: str = "") -> bool:
    """Return whether a guest's disks allow ``snapshot``, ``clone`` (a linked one) or ``copy``."""
    if name == "clone":
        return all(can_link(guest, volume, storages, snapname) for volume in guest.volumes)
    return name == "copy" or all(_able(guest, volume, storages) for volume in guest.volumes)


def can_link(guest: Guest, volume: Volume, storages: Mapping[str, Storage], snapname: str) -> bool:
    """Return whether a disk allows a linked clone: a template's, or on any storage but ZFS that of a snapshot."""
    if not _able(guest, volume, storages):
        return False
    return storages[volume.storage].kind in LINKS_SNAPSHOTS if snapname else guest.template


def _able(guest: Guest, volume: Volume, storages: Mapping[str, Storage]) -> bool:
    storage = storages.get(volume.storage)
    if storage is None:
        return False
    # A directory can do so only for a machine, by the disk's own form.
    return storage.snapshots or (guest.kind == "qemu" and volume.form == "qcow2")


def reservation(guest: Guest, volume: Volume, storage: Storage, count: int) -> int:
    """Return the bytes that a number of snapshots of a machine's volume reserve.

    On thick ZFS that is what the volume holds, once; the lab's disks are a quarter full. In a volume chain on LVM each
    snapshot adds a whole volume.
    """
    if guest.kind != "qemu" or not count:
        return 0
    if storage.kind == "lvm":
        return count * volume.size
    return volume.size // 4 if storage.kind in NEWEST_ONLY and storage.options.get("sparse", "0") == "0" else 0


def check_name(guest_kind: str, name: str) -> None:
    """Raise Refusal for a reserved name."""
    if name in RESERVED[guest_kind]:
        raise Refusal(500, f"unable to use snapshot name '{name}' (reserved name)")


def check_new(guest: Guest, name: str, storages: Mapping[str, Storage], *, volumes_only: bool = False) -> None:
    """Raise Refusal unless a snapshot of this name can be taken now."""
    if guest.template:
        raise Refusal(500, "you can't take a snapshot if it's a template")
    check_lock(guest)
    if name in guest.snapshots:
        raise Refusal(500, f"snapshot name '{name}' already used")
    volumes = [volume for volume in guest.volumes if not (volumes_only and volume.volid.startswith("/"))]
    if not all(_able(guest, volume, storages) for volume in volumes):
        raise Refusal(500, "snapshot feature is not available")


def bind_errors(guest: Guest, name: str, verb: str) -> list[str]:
    """Return the error with which Proxmox VE meets each bind mount of a snapshot, in ``delete`` or ``rollback``."""
    paths = [volume.volid for volume in volumes_of(existing(guest, name)) if volume.volid.startswith("/")]
    return [f"snapshot {verb} file/device '{path}' is not possible" for path in paths]


def check_lock(guest: Guest, *but: str) -> None:
    """Raise Refusal when the guest is locked, except by one of ``but``."""
    if guest.lock and guest.lock not in but:
        raise Refusal(500, f"{WORD[guest.kind]} is locked ({guest.lock})")


def existing(guest: Guest, name: str) -> Conf:
    """Return what a snapshot holds. Raises Refusal."""
    if name not in guest.snapshots:
        raise Refusal(500, f"snapshot '{name}' does not exist")
    return guest.snapshots[name]


def check_newest(guest: Guest, name: str, storages: Mapping[str, Storage]) -> None:
    """Raise Refusal where a disk is on a storage that goes back to the newest snapshot only, and this is not it."""
    snaptime = existing(guest, name)["snaptime"]
    order = list(guest.snapshots)
    newer = [
        snapshot for snapshot in order[order.index(name) + 1 :] if guest.snapshots[snapshot]["snaptime"] >= snaptime
    ]
    for volume in volumes_of(guest.snapshots[name]) if newer else ():
        storage = storages.get(volume.storage)
        if storage is not None and (storage.kind in NEWEST_ONLY or storage.options.get("snapshot-as-volume-chain")):
            raise Refusal(500, f"can't rollback, '{name}' is not most recent snapshot on '{volume.volid}'")


def check_complete(guest: Guest, name: str) -> None:
    """Raise Refusal for a snapshot whose creation or removal has not ended."""
    if state := existing(guest, name).get("snapstate"):
        raise Refusal(500, f"unable to rollback to incomplete snapshot (snapstate = {state})")


def check_not_held(guest: Guest, name: str, storages: Mapping[str, Storage]) -> None:
    """Raise Refusal as ZFS does for the removal of a held snapshot."""
    if name not in guest.behaviour.held_snapshots:
        return
    for volume in volumes_of(guest.snapshots[name]):
        storage = storages.get(volume.storage)
        if storage is not None and storage.kind == "zfspool":
            held = f"{storage.options.get('pool', storage.name)}/{volume.volid.partition(':')[2]}@{name}"
            advice = f"Run 'zfs holds -r {held}' to see holders."
            raise Refusal(500, f"zfs error: cannot destroy snapshot {held}: it's being held. {advice}")


def roll_back_volumes(guest: Guest, name: str, storages: Mapping[str, Storage], log: Callable[[str], None]) -> None:
    """Do what the storages do for a rollback, disk by disk. Raises Refusal, and undoes nothing."""
    for volume in volumes_of(guest.snapshots[name]):
        storage = storages.get(volume.storage)
        if storage is not None and guest.node in storage.offline:
            raise Refusal(500, f"storage '{storage.name}' is not online")  # not recorded for a rollback
        if storage is not None and storage.kind == "lvmthin":
            _replace_thin_volume(guest, name, volume, storage, log)


def _replace_thin_volume(guest: Guest, name: str, volume: Volume, storage: Storage, log: Callable[[str], None]) -> None:
    """Remove a thin volume and create it anew from its snapshot; if LVM refuses that, it is lost."""
    disk = volume.volid.partition(":")[2]
    path = f"{storage.volume_group}/{disk}"
    if volume.volid in storage.lost:
        raise Refusal(500, f"lvremove '{path}' error:   Failed to find logical volume \"{path}\"")
    if volume.volid in guest.behaviour.volumes_in_use:
        raise Refusal(500, f"lvremove '{path}' error:   Logical volume {path} in use.")  # not recorded
    log(f'  Logical volume "{disk}" successfully removed.')
    if warning := storage.thin_warning(guest.node):
        storage.lost.add(volume.volid)
        log(warning)
        pool = f"{storage.volume_group}/{storage.thin_pool}"
        refusal = f"Cannot create new thin volume, free space in thin pool {pool} reached threshold."
        raise Refusal(500, f"lvm rollback '{storage.volume_group}/snap_{disk}_{name}' error:   {refusal}")
    log(f'  Logical volume "{disk}" created.')
    log(f"  Logical volume {path} changed.")


def take(guest: Guest, name: str, description: str, now: float) -> None:
    """Take a snapshot."""
    kept = {key: value for key, value in guest.conf.items() if key not in _NOT_KEPT and key != "description"}
    if description:
        kept["description"] = lines(description)
    if "parent" in guest.conf:
        kept["parent"] = guest.conf["parent"]
    guest.snapshots[name] = kept | {"snaptime": int(now)}
    guest.conf["parent"] = name


def delete(guest: Guest, name: str) -> None:
    """Delete a snapshot; its children get its parent."""
    gone = guest.snapshots.pop(name)
    for conf in (guest.conf, *guest.snapshots.values()):
        if conf.get("parent") == name:
            del conf["parent"]
            conf |= {"parent": gone["parent"]} if "parent" in gone else {}


def roll_back(guest: Guest, name: str) -> None:
    """Restore the configuration of a snapshot."""
    old = guest.snapshots[name]
    stays = {key: value for key, value in guest.conf.items() if key in _NOT_KEPT and key != "parent"}
    stays |= {"description": guest.conf["description"]} if "description" in guest.conf else {}
    then = {key: value for key, value in old.items() if key not in {"snaptime", "parent", "description", "vmstate"}}
    guest.conf = then | stays | {"parent": name}
    guest.pending.clear()


def rows(guest: Guest, digest: str, *, running: bool) -> list[dict[str, Any]]:
    """Return the snapshots as the API lists them; the pseudo-snapshot ``current`` is in every list."""
    rows = [_row(guest, name, conf) for name, conf in guest.snapshots.items()]
    current: dict[str, Any] = {"name": "current", "description": "You are here!"}
    current |= {"digest": digest, "running": int(running)}
    return [*rows, current | ({"parent": guest.conf["parent"]} if "parent" in guest.conf else {})]


def _row(guest: Guest, name: str, conf: Conf) -> dict[str, Any]:
    row = {"name": name, "description": conf.get("description", ""), "snaptime": conf.get("snaptime", 0)}
    if guest.kind == "qemu":
        row |= {"vmstate": int("vmstate" in conf), "description": str(row["description"]).rstrip()}
    return row | {key: conf[key] for key in ("parent", "snapstate") if key in conf}


def lines(description: str) -> str:
    """Return a description as it is read back: each line with its end."""
    return "".join(f"{line}\n" for line in description.splitlines())
