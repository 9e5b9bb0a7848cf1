"""Create, list, remove and roll back to snapshots with the nanny-ops prefix; others are never changed."""

import re
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any

from nanny_ops.errors import ProxmoxError, SnapshotImpossible, SnapshotInTheWay, TaskFailed, ValidationFailed
from nanny_ops.machine.proxmox import zfs
from nanny_ops.machine.proxmox.power import Guest, await_idle
from nanny_ops.machine.proxmox.task import PACE, Api, Pace, TaskEnd, Upid, follow
from nanny_ops.protocol.pve.protection import StorageSetup
from nanny_ops.protocol.snapshot import PREFIX
from nanny_ops.protocol.text.plural import first_of

#: Time limits in seconds of the task, and of the wait for the guest's locks afterwards. Proxmox VE itself allows an
#: hour for the snapshot of a qcow2 file.
SECONDS = 3600.0
IDLE = 120.0
#: Maximum length of a name and of a description in Proxmox VE.
MAX_NAME, MAX_DESCRIPTION = 40, 8192
#: Snapshots, and commands to remove them, that the refusal of a rollback names.
NAMED = 4
_NAME = re.compile(r"[A-Za-z][A-Za-z0-9_-]{1,39}")
_MISSING = re.compile(r"snapshot '[^']*' does not exist")


@dataclass(frozen=True)
class Snapshot:
    """A snapshot; ``made`` in seconds since the epoch."""

    name: str
    made: int
    description: str = ""
    parent: str = ""
    #: The task that created it; only known right after :func:`create`.
    upid: str = ""

    @property
    def own(self) -> bool:
        """Return whether its name has the nanny-ops prefix."""
        return self.name.startswith(PREFIX)


def possible(api: Api, guest: Guest) -> bool:
    """Return whether all storages of a guest support snapshots."""
    answer = api.get(f"{guest.path}/feature", feature="snapshot")
    return bool(answer and answer.get("hasFeature"))


def list_snapshots(api: Api, guest: Guest) -> list[Snapshot]:
    """Return a guest's snapshots, oldest first, without the entry for the current state."""
    rows: list[dict[str, Any]] = api.get(f"{guest.path}/snapshot") or []
    snapshots = [
        Snapshot(str(row["name"]), int(row["snaptime"]), str(row.get("description", "")), str(row.get("parent", "")))
        for row in rows
        if "snaptime" in row
    ]
    return sorted(snapshots, key=lambda snapshot: (snapshot.made, snapshot.name))


def create(
    api: Api, guest: Guest, purpose: str, description: str = "", *, seconds: float = SECONDS, pace: Pace = PACE
) -> Snapshot:
    """Create a snapshot without the guest's memory, wait until the guest is not locked any more, and return it.

    Raises SnapshotImpossible before anything is changed; ValidationFailed, GuestLocked, NoQuorum, TaskFailed,
    TaskUnfinished and what the client raises.
    """
    name = name_for(purpose)
    if not possible(api, guest):
        raise SnapshotImpossible(f"A storage of {guest} does not support snapshots.")
    parameters = {"snapname": name, "description": description[:MAX_DESCRIPTION]}
    end = _run_task(api, guest, lambda: api.post(f"{guest.path}/snapshot", **parameters), seconds, pace)
    created = next((snapshot for snapshot in list_snapshots(api, guest) if snapshot.name == name), None)
    if created is None:
        raise TaskFailed(f"The task succeeded, but {guest} has no snapshot {name}.", upid=end.upid)
    return replace(created, upid=end.upid.text)


def begin_rollback(api: Api, guest: Guest, name: str) -> Upid:
    """Start the task that stops a guest and rolls it back to one of our snapshots; later changes are lost.

    It leaves the guest stopped, since a start by the task itself could not be monitored. Raises ValidationFailed and
    what the client raises.
    """
    _own(name)
    return Upid.parse(api.post(f"{guest.path}/snapshot/{name}/rollback"))


def check_newest(api: Api, guest: Guest, name: str) -> None:
    """Raise SnapshotInTheWay if there are newer snapshots and a storage only allows a rollback to the newest.

    That includes the snapshots of ZFS that Proxmox VE does not list. If they cannot be read, the task itself fails.
    """
    listed = list_snapshots(api, guest)
    created = next((snapshot.made for snapshot in listed if snapshot.name == name), None)
    newer = [
        snapshot.name
        for snapshot in listed
        if created is not None and (snapshot.made > created or snapshot.parent == name)
    ]
    program = "pct" if guest.kind == "lxc" else "qm"
    said, commands = [], []
    if newer and (storages := _newest_only(api, guest, name)):
        said.append(
            f"Storage {', '.join(storages)} can only be rolled back to the newest snapshot, but {', '.join(newer)} "
            f"came after {name}."
        )
        commands.append(f"'{program} delsnapshot {guest.vmid} {newer[-1]}'")
    unlisted = _unlisted_newer(api, guest, name, {snapshot.name for snapshot in listed})
    foreign = list(dict.fromkeys(other for names in unlisted.values() for other in names))
    if foreign:
        said.append(
            f"ZFS can only be rolled back to its newest snapshot, and has newer ones than {name} that Proxmox VE does "
            f"not list: {first_of(foreign, NAMED)}. nanny-ops removes no snapshot of another tool; pause that tool."
        )
        commands += [_destroy_command(dataset, names) for dataset, names in unlisted.items()]
    if said:
        remedy = f"Remove each ({first_of(commands, NAMED)}), then '{program} rollback {guest.vmid} {name}'."
        raise SnapshotInTheWay(" ".join([*said, remedy]), newer=[*newer, *foreign])


def _unlisted_newer(api: Api, guest: Guest, name: str, listed: Collection[str]) -> dict[str, list[str]]:
    """Return by dataset the newer snapshots that only ZFS knows, as far as they can be read."""
    pools = {storage: pool for storage, row in storage_options(api).items() if (pool := zfs.pool_of(row))}
    if not pools:
        return {}
    found = {}
    with suppress(ProxmoxError):  # a rollback that may work is tried
        for disk in disks_of(guest, api.get(f"{guest.path}/snapshot/{name}/config") or {}):
            if (storage := disk.partition(":")[0]) in pools:
                dataset = zfs.dataset_of(pools[storage], disk)
                found[dataset] = [other for other in zfs.newer_than(dataset, name) if other not in listed]
    return {dataset: names for dataset, names in found.items() if names}


def _destroy_command(dataset: str, names: Sequence[str]) -> str:
    """Return the command for the admin that removes snapshots; ``first%last`` means these two and all between."""
    chosen = names[0] if len(names) == 1 else f"{names[0]}%{names[-1]}"
    return f"'zfs destroy {dataset}@{chosen}'"


def _newest_only(api: Api, guest: Guest, name: str) -> list[str]:
    """Return the storages of a snapshot that only allow a rollback to the newest one, if they can be read."""
    try:
        used = storages_of(guest, api.get(f"{guest.path}/snapshot/{name}/config") or {})
        status = {item: api.get(f"nodes/{guest.node}/storage/{item}/status") or {} for item in used}
    except ProxmoxError:
        return []
    options = storage_options(api)
    return [
        item
        for item in used
        if StorageSetup.of({"storage": item, **status[item], **options.get(item, {})}).is_newest_only
    ]


def storage_options(api: Api) -> dict[str, Mapping[str, Any]]:
    """Return the configuration of each storage by its name; empty if it cannot be read."""
    try:
        return {str(row["storage"]): row for row in api.get("storage") or []}
    except ProxmoxError:
        return {}


def disks_of(guest: Guest, conf: Mapping[str, Any]) -> list[str]:
    """Return the volumes with their options that a snapshot holds; bind mounts and CD drives are none."""
    keys = ("rootfs", "mp") if guest.kind == "lxc" else ("scsi", "virtio", "sata", "ide", "efidisk", "tpmstate")
    volumes = [str(value) for key, value in conf.items() if key.rstrip("0123456789") in keys]
    return [volume for volume in volumes if ":" in volume.partition(",")[0] and "media=cdrom" not in volume.split(",")]


def storages_of(guest: Guest, conf: Mapping[str, Any]) -> list[str]:
    """Return the storages of a guest's disks from its configuration."""
    return sorted({volume.partition(":")[0] for volume in disks_of(guest, conf)})


def delete(api: Api, guest: Guest, name: str, *, seconds: float = SECONDS, pace: Pace = PACE) -> str:
    """Remove one of our snapshots and return the task's UPID, empty if it did not exist any more.

    Raises as :func:`create`.
    """
    _own(name)
    try:
        end = _run_task(api, guest, lambda: api.delete(f"{guest.path}/snapshot/{name}"), seconds, pace)
    except ProxmoxError as error:
        text = str(error.details.get("exit_status", error.details.get("reason", "")))
        if not _MISSING.search(text):
            raise
        return ""
    return end.upid.text


def name_for(purpose: str) -> str:
    """Return a name with our prefix. Raises ValidationFailed if it is invalid in Proxmox VE."""
    name = f"{PREFIX}{purpose}"
    if not purpose or _NAME.fullmatch(name) is None:
        max_length = MAX_NAME - len(PREFIX)
        raise ValidationFailed(
            f"A snapshot's purpose has 1 to {max_length} letters, digits, '_' and '-'.", field="purpose"
        )
    return name


def _own(name: str) -> None:
    if _NAME.fullmatch(name) is None or not name.startswith(PREFIX):
        raise ValidationFailed(
            f"'{name}' is not a snapshot of nanny-ops; their names begin with {PREFIX}.", field="name"
        )


def _run_task(api: Api, guest: Guest, order: Callable[[], Any], seconds: float, pace: Pace) -> TaskEnd:
    """Start a task when the guest is idle, follow it, and wait until the guest is idle again."""
    await_idle(api, guest, IDLE, pace=pace)
    end = follow(api, Upid.parse(order()), seconds, pace=pace)
    await_idle(api, guest, IDLE, pace=pace)
    return end
