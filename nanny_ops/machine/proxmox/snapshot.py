"""Create, list, remove and roll back to snapshots with the nanny-ops prefix; others are never changed.

The name of a snapshot says whether it leaves out bind mounts. Its tasks are then root's, and not those of the API.
"""

import re
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from typing import Any

from nanny_ops.errors import (
    GuestLeftLocked,
    MachineError,
    ProxmoxError,
    ProxmoxForbidden,
    RollbackUnsafe,
    SnapshotHeld,
    SnapshotImpossible,
    SnapshotInTheWay,
    TaskFailed,
    ValidationFailed,
)
from nanny_ops.machine.proxmox import zfs
from nanny_ops.machine.proxmox.permissions import Permissions
from nanny_ops.machine.proxmox.power import Guest, await_idle, current, running_task
from nanny_ops.machine.proxmox.root import ROOT, RootApi
from nanny_ops.machine.proxmox.task import PACE, Api, Pace, TaskEnd, Upid, follow, has_ended
from nanny_ops.protocol.pve.protection import StorageSetup
from nanny_ops.protocol.snapshot import PREFIX, removal_command, rollback_command, skips_mounts
from nanny_ops.protocol.text.plural import first_of

#: Time limits in seconds of the task, and of the wait for the guest's locks afterwards. Proxmox VE itself allows an
#: hour for the snapshot of a qcow2 file.
SECONDS = 3600.0
IDLE = 120.0
#: Maximum length of a name and of a description in Proxmox VE.
MAX_NAME, MAX_DESCRIPTION = 40, 8192
#: Snapshots that a sentence names, and that one ``zfs destroy`` does.
NAMED, PER_COMMAND = 4, 12
#: Characters of all commands in the refusal of a rollback. A reason has a limit, and a command must never be cut.
MAX_COMMANDS = 2000
#: The locks that Proxmox VE leaves on a guest if the task that makes or removes a snapshot does not get to its end.
LOCKS = ("snapshot", "snapshot-delete")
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
    #: ``prepare`` or ``delete`` while a task makes or removes it, and after such a task has failed; else empty.
    state: str = ""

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
        Snapshot(
            name=str(row["name"]),
            made=int(row["snaptime"]),
            description=str(row.get("description", "")),
            parent=str(row.get("parent", "")),
            state=str(row.get("snapstate", "")),
        )
        for row in rows
        if "snaptime" in row
    ]
    return sorted(snapshots, key=lambda snapshot: (snapshot.made, snapshot.name))


def create(
    api: Api,
    guest: Guest,
    purpose: str,
    description: str = "",
    *,
    seconds: float = SECONDS,
    pace: Pace = PACE,
    root: RootApi = ROOT,
) -> Snapshot:
    """Create a snapshot without the guest's memory, wait until the guest is not locked any more, and return it.

    Raises SnapshotImpossible before anything is changed; ValidationFailed, GuestLocked, NoQuorum, TaskFailed,
    TaskUnfinished and what the client raises.
    """
    name = name_for(purpose)
    if skips_mounts(name):
        _check_privilege(api, guest)
        order = partial(root.bind_snapshot, "create", guest, name, f"{description}\n{_warning(guest, name)}")
    elif possible(api, guest):
        order = partial(api.post, f"{guest.path}/snapshot", snapname=name, description=description[:MAX_DESCRIPTION])
    else:
        raise SnapshotImpossible(f"A storage of {guest} does not support snapshots.")
    end = _run_task(api, task_reader(api, root, name), guest, order, seconds, pace)
    created = next((snapshot for snapshot in list_snapshots(api, guest) if snapshot.name == name), None)
    if created is None:
        raise TaskFailed(f"The Proxmox VE task succeeded, but {guest} has no snapshot {name}.", upid=end.upid)
    return replace(created, upid=end.upid.text)


def task_reader(api: Api, root: Api, name: str) -> Api:
    """Return the client that can follow the tasks of a snapshot; a token may not see those of root."""
    return root if skips_mounts(name) else api


def _warning(guest: Guest, name: str) -> str:
    return (
        f"It leaves out the bind mounts. Remove it only with '{removal_command('pct', guest.vmid, name)}'; "
        f"any other removal fails, and needs 'pct unlock {guest.vmid}'. "
        f"Roll back with '{rollback_command('pct', guest.vmid, name)}'."
    )


def _check_privilege(api: Api, guest: Guest) -> None:
    """Raise ProxmoxForbidden unless the token could do what root is about to do for it."""
    path = f"/vms/{guest.vmid}"
    if Permissions(api.get("access/permissions", path=path) or {}).missing(path, "VM.Snapshot"):
        raise ProxmoxForbidden(f"The API token for jobs lacks VM.Snapshot on {path}.")


def begin_rollback(api: Api, guest: Guest, name: str, root: RootApi = ROOT) -> Upid:
    """Start the task that stops a guest and rolls it back to one of our snapshots; later changes are lost.

    It leaves the guest stopped, since a start by the task itself could not be monitored. Raises ValidationFailed and
    what the client raises.
    """
    _own(name)
    if not skips_mounts(name):
        return Upid.parse(api.post(f"{guest.path}/snapshot/{name}/rollback"))
    _check_privilege(api, guest)
    try:
        return Upid.parse(root.bind_snapshot("rollback", guest, name))
    except SnapshotImpossible as error:  # no waiting mends that
        raise RollbackUnsafe(error.message) from error


def check_newest(api: Api, guest: Guest, name: str) -> None:
    """Raise SnapshotInTheWay if there are newer snapshots and a storage only allows a rollback to the newest.

    That includes the snapshots of ZFS that Proxmox VE does not list. If those cannot be read, the task itself fails.
    Raises ProxmoxError.
    """
    listed = list_snapshots(api, guest)
    created = next((snapshot.made for snapshot in listed if snapshot.name == name), None)
    newer = [
        snapshot.name
        for snapshot in listed
        if created is not None and (snapshot.made > created or snapshot.parent == name)
    ]
    said: list[str] = []
    commands: list[str] = []
    if newer and (storages := _newest_only(api, guest, name)):
        said.append(
            f"Storage {', '.join(storages)} can only be rolled back to the newest snapshot, but {', '.join(newer)} "
            f"came after {name}."
        )
        commands += [f"'{removal_command(guest.program, guest.vmid, other)}'" for other in reversed(newer)]
    unlisted = _unlisted_newer(api, guest, name, {snapshot.name for snapshot in listed})
    foreign = list(dict.fromkeys(other for names in unlisted.values() for other in names))
    if foreign:
        said.append(
            f"ZFS can only be rolled back to its newest snapshot, and has newer ones than {name} that Proxmox VE does "
            f"not list: {first_of(foreign, NAMED)}. nanny-ops removes no snapshot of another tool; pause that tool."
        )
        for dataset, names in unlisted.items():
            commands += _destroy_commands(dataset, names)
    if said:
        raise SnapshotInTheWay(" ".join([*said, _remedy(name, commands)]), newer=[*newer, *foreign])


def _remedy(name: str, commands: Sequence[str]) -> str:
    """Return the advice to run the commands, as many as fit, and then our rollback, which starts the guest again."""
    shown = list(commands)
    while len(shown) > 1 and len(", ".join(shown)) > MAX_COMMANDS:
        shown.pop()
    if len(shown) < len(commands):
        return f"Remove these ({', '.join(shown)}); 'nanny-ops snapshot rollback {name}' then names the next."
    return f"Remove each ({', '.join(shown)}), then 'nanny-ops snapshot rollback {name}'."


def _unlisted_newer(api: Api, guest: Guest, name: str, listed: Collection[str]) -> dict[str, list[str]]:
    """Return by dataset the newer snapshots that only ZFS knows, as far as they can be read."""
    found = {}
    with suppress(ProxmoxError):  # a rollback that may work is tried
        for dataset in _datasets(api, guest, name):
            found[dataset] = [other for other in zfs.newer_than(dataset, name) if other not in listed]
    return {dataset: names for dataset, names in found.items() if names}


def _datasets(api: Api, guest: Guest, name: str) -> list[str]:
    """Return the ZFS datasets of the disks that a snapshot holds. Raises ProxmoxError."""
    pools = {storage: pool for storage, row in storage_options(api).items() if (pool := zfs.pool_of(row))}
    if not pools:
        return []
    disks = disks_of(guest, api.get(f"{guest.path}/snapshot/{name}/config") or {})
    return [zfs.dataset_of(pools[storage], disk) for disk in disks if (storage := disk.partition(":")[0]) in pools]


def _destroy_commands(dataset: str, names: Sequence[str]) -> list[str]:
    """Return the commands for the admin that remove exactly these snapshots.

    A range, ``first%last``, would also take those between that Proxmox VE lists or that its replication needs.
    """
    commands = []
    for first in range(0, len(names), PER_COMMAND):
        argument = f"{dataset}@{','.join(names[first : first + PER_COMMAND])}"
        if " " in argument:  # the only character that ZFS allows and a shell reads
            argument = f'"{argument}"'
        commands.append(f"'zfs destroy {argument}'")
    return commands


def _newest_only(api: Api, guest: Guest, name: str) -> list[str]:
    """Return the storages of a snapshot that only allow a rollback to the newest one.

    Raises ProxmoxError if they cannot be read, since some plug-ins destroy the newer snapshots instead of refusing.
    """
    used = storages_of(guest, api.get(f"{guest.path}/snapshot/{name}/config") or {})
    status = {item: api.get(f"nodes/{guest.node}/storage/{item}/status") or {} for item in used}
    options = storage_options(api)
    return [
        item
        for item in used
        if StorageSetup.of({"storage": item, **status[item], **options.get(item, {})}).is_newest_only
    ]


def read_storage_options(api: Api) -> dict[str, Mapping[str, Any]]:
    """Return the configuration of each storage by its name. Raises ProxmoxError."""
    return {str(row["storage"]): row for row in api.get("storage") or []}


def storage_options(api: Api) -> dict[str, Mapping[str, Any]]:
    """Return the configuration of each storage by its name; empty if it cannot be read."""
    try:
        return read_storage_options(api)
    except ProxmoxError:
        return {}


def disks_of(guest: Guest, conf: Mapping[str, Any]) -> list[str]:
    """Return the volumes with their options that a snapshot holds; bind mounts, devices and CD drives are none."""
    keys = ("rootfs", "mp") if guest.kind == "lxc" else ("scsi", "virtio", "sata", "ide", "efidisk", "tpmstate")
    volumes = [str(value) for key, value in conf.items() if key.rstrip("0123456789") in keys]
    volumes = [volume for volume in volumes if not volume.startswith("/")]  # the path of a USB disk ends with "-0:0"
    return [volume for volume in volumes if ":" in volume.partition(",")[0] and "media=cdrom" not in volume.split(",")]


def storages_of(guest: Guest, conf: Mapping[str, Any]) -> list[str]:
    """Return the storages of a guest's disks from its configuration."""
    return sorted({volume.partition(":")[0] for volume in disks_of(guest, conf)})


def delete(
    api: Api,
    guest: Guest,
    name: str,
    *,
    seconds: float = SECONDS,
    pace: Pace = PACE,
    root: RootApi = ROOT,
    force: bool = False,
) -> str:
    """Remove one of our snapshots and return the task's UPID, empty if it did not exist any more.

    With ``force``, Proxmox VE forgets the snapshot even if a disk has none to remove. A failed task leaves the guest
    locked, so that it can neither start nor be backed up; ``root`` removes that lock.

    Raises SnapshotHeld before anything is changed, GuestLeftLocked if the lock may have stayed, and as :func:`create`.
    """
    _own(name)
    _check_not_held(api, guest, name)
    order = partial(_begin_removal, api, root, guest, name, force=force)
    try:
        end = _run_task(api, task_reader(api, root, name), guest, order, seconds, pace)
    except ProxmoxError as error:
        text = str(error.details.get("exit_status", error.details.get("reason", "")))
        if _MISSING.search(text):
            return ""
        if has_ended(error):
            _unlock_after(error, api, guest, name, root)
        elif "upid" in error.details:
            message = f"{error.message} The {guest} is locked until that task has succeeded. {_how_to_unlock(guest)}"
            raise GuestLeftLocked(message, **error.details) from error
        raise
    return end.upid.text


def _begin_removal(api: Api, root: RootApi, guest: Guest, name: str, *, force: bool) -> Any:
    """Start the task that removes a snapshot, and return its UPID."""
    if skips_mounts(name):
        _check_privilege(api, guest)
        is_incomplete = any(found.name == name and found.state for found in list_snapshots(api, guest))
        try:
            return root.bind_snapshot("force-delete" if force or is_incomplete else "delete", guest, name)
        except SnapshotImpossible:  # the API gets past the bind mounts too, but only by ignoring all errors
            force = True
    return api.delete(f"{guest.path}/snapshot/{name}", **({"force": 1} if force else {}))


def clear_own_lock(api: Api, guest: Guest, root: RootApi = ROOT, *, just_failed: str = "") -> bool:
    """Remove the lock that a failed or killed task has left with one of our snapshots; return whether there was one.

    A lock does not name its task, so it counts as ours only if all unfinished snapshots are, or if the removal of
    ``just_failed`` has just left that one unfinished. Raises MachineError.
    """
    if current(api, guest).get("lock") not in LOCKS:
        return False
    unfinished = {snapshot.name: snapshot.own for snapshot in list_snapshots(api, guest) if snapshot.state}
    are_all_ours = bool(unfinished) and all(unfinished.values())
    if not are_all_ours and just_failed not in unfinished:
        return False
    if running_task(root, guest):  # a token may not see the tasks of other users
        return False
    root.unlock(guest)
    return True


def _check_not_held(api: Api, guest: Guest, name: str) -> None:
    """Raise SnapshotHeld if ZFS would refuse the removal, which Proxmox VE finds only after it has begun."""
    held = []
    with suppress(ProxmoxError):  # a removal that may work is tried, since its lock can be removed
        held = [dataset for dataset in _datasets(api, guest, name) if zfs.is_held(dataset, name)]
    if held:
        raise SnapshotHeld(
            f"Snapshot {name} stays for now, since another tool holds it on ZFS; "
            f"'zfs holds {held[0]}@{name}' names that tool."
        )


def _unlock_after(failure: ProxmoxError, api: Api, guest: Guest, name: str, root: RootApi) -> None:
    """Remove the lock of a failed removal, if it has left one. Raises GuestLeftLocked."""
    if "lock" in failure.details:  # a task that has met a lock has set none
        return
    try:
        clear_own_lock(api, guest, root, just_failed=name)
        if current(api, guest).get("lock") != "snapshot-delete":
            return
        problem = ""
    except MachineError as error:
        problem = f" It could not be unlocked: {error.message}"
    raise GuestLeftLocked(
        f"The failed removal of a snapshot may have left the {guest} locked (snapshot-delete), so that it can neither "
        f"start nor be backed up. {_how_to_unlock(guest)} {failure.message}{problem}",
        **failure.details,
    ) from failure


def _how_to_unlock(guest: Guest) -> str:
    return (
        f"If the guest is locked and no Proxmox VE task is running for it, run '{guest.program} unlock {guest.vmid}'."
    )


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


def _run_task(api: Api, reader: Api, guest: Guest, order: Callable[[], Any], seconds: float, pace: Pace) -> TaskEnd:
    """Start a task when the guest is idle, follow it through ``reader``, and wait until the guest is idle again."""
    await_idle(api, guest, IDLE, pace=pace)
    end = follow(reader, Upid.parse(order()), seconds, pace=pace)
    await_idle(api, guest, IDLE, pace=pace)
    return end
