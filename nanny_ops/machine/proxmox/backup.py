"""Create backups by vzdump without suspending a guest unexpectedly.

If the storage of a container does not support snapshots, vzdump silently uses the mode ``suspend`` instead of
``snapshot``: it copies the running container, then suspends it for a second copy. Unless that is allowed, the storage
is checked first, and the log of the backup is monitored.
"""

import re
from collections.abc import Callable, Collection
from dataclasses import dataclass, replace
from typing import Any, Literal

from nanny_ops.errors import BackupFreezes, BackupLimit, ProxmoxError, TaskFailed
from nanny_ops.machine.proxmox import snapshot, task
from nanny_ops.machine.proxmox.guest import is_unfinished, to_int
from nanny_ops.machine.proxmox.power import Guest, await_idle
from nanny_ops.machine.proxmox.task import PACE, Api, Pace, Upid, abort, follow
from nanny_ops.protocol.snapshot import backup_name

Mode = Literal["snapshot", "suspend", "stop"]
#: Time limit in seconds of a backup, and of the wait for the guest's lock afterwards.
SECONDS, IDLE = 4 * 3600.0, 120.0
_MODE = re.compile(r"backup mode: (\w+)")
_FALL_BACK = re.compile(r"trying '(\w+)' mode instead")
_ARCHIVE = re.compile(r"creating (?:vzdump|Proxmox Backup Server) archive '([^']+)'")
_FAILED = re.compile(r"ERROR: Backup of VM \d+ failed - (.+)")
_FROZEN = "suspending guest"
_LIMITED = "protected backups per guest is limited"
#: Protected backups of a guest on a storage without ``max-protected-backups``, unless the caller administers it.
MAX_PROTECTED = 5


@dataclass(frozen=True)
class Backup:
    """A successful backup with its actual mode and its archive."""

    guest: Guest
    mode: str
    archive: str
    frozen: bool
    warnings: int = 0
    #: The task that created it.
    upid: str = ""


def dump(
    api: Api,
    guest: Guest,
    storage: str,
    *,
    mode: Mode = "snapshot",
    note: str = "",
    may_freeze: bool = False,
    seconds: float = SECONDS,
    pace: Pace = PACE,
    watch: Callable[[], None] = lambda: None,
    cancelled: type[Exception] = BackupFreezes,
) -> Backup:
    """Back a guest up to a storage and return the result.

    Without ``may_freeze`` a backup in mode ``snapshot`` that would freeze the guest is refused before it begins, or
    aborted when its log says so; so is one while ``watch`` raises ``cancelled``. No older backup is removed. One
    with a ``note`` is protected too, so that it takes no place in the storage's retention. Raises both of these,
    BackupLimit, TaskFailed with vzdump's own reason, TaskUnfinished and what the client raises.
    """
    careful = mode == "snapshot" and not may_freeze
    if careful and guest.kind == "lxc" and not snapshot.possible(api, guest):
        raise BackupFreezes(f"A storage of {guest} does not support snapshots; its backup would suspend the guest.")
    order = {"vmid": guest.vmid, "storage": storage, "mode": mode, "compress": "zstd", "remove": 0}
    if note:
        order |= {"protected": 1, "notes-template": note}
    upid = Upid.parse(api.post(f"nodes/{guest.node}/vzdump", **order))

    def check_log() -> None:
        watch()
        if careful:
            _watch(api, upid, guest)

    try:
        end = follow(api, upid, seconds, pace=pace, watch=check_log)
    except (BackupFreezes, cancelled):
        abort(api, upid, pace=pace)
        raise
    except TaskFailed as error:
        raise _add_cause(error, guest) from error
    await_idle(api, guest, IDLE, pace=pace)
    return replace(read_log(guest, mode, end.log, end.warnings), upid=upid.text)


def on_storage(api: Api, guest: Guest, storage: str) -> list[dict[str, Any]]:
    """Return a guest's backups on a storage, without those of a guest of the other kind with the same ID."""
    listed = api.get(f"nodes/{guest.node}/storage/{storage}/content", content="backup", vmid=guest.vmid) or []
    return [
        entry
        for entry in listed
        if to_int(entry.get("vmid")) == guest.vmid and entry.get("subtype", guest.kind) == guest.kind
    ]


def newest(backups: list[dict[str, Any]], since: float) -> dict[str, Any] | None:
    """Return the newest backup since a time that is finished, is not empty and has not failed a verification."""
    valid = [
        entry
        for entry in backups
        if int(entry.get("ctime", 0)) >= since
        and int(entry.get("size", 0)) > 0
        and not is_unfinished(entry)
        and (entry.get("verification") or {}).get("state", "ok") == "ok"
    ]
    return max(valid, key=lambda entry: int(entry["ctime"]), default=None)


def in_the_way(
    api: Api, guest: Guest, storage: str, is_ours: Callable[[dict[str, Any]], bool], needed: Collection[str] = ()
) -> list[str]:
    """Return the volumes of ours that must go so that the guest may get another protected backup on a storage.

    The oldest of ours stays, since it may be the only one from before a series of failures. So do the ``needed``
    ones. If the others do not make enough room, none is returned. Raises ProxmoxError.
    """
    most = int(snapshot.storage_options(api).get(storage, {}).get("max-protected-backups", MAX_PROTECTED))
    protected = [entry for entry in on_storage(api, guest, storage) if entry.get("protected")]
    ours = sorted(filter(is_ours, protected), key=lambda entry: to_int(entry.get("ctime")))
    excess = len(protected) + 1 - most
    others = [volume for entry in ours[1:] if backup_name(volume := str(entry["volid"])) not in needed]
    return others[:excess] if most > 0 and 0 < excess <= len(others) else []


def remove(api: Api, guest: Guest, volume: str, *, seconds: float, pace: Pace = PACE) -> str:
    """Lift the protection of a backup and delete it; return the task's UPID. Raises ProxmoxError.

    If the deletion is refused, as by a Backup Server's own roles, the backup is left to the storage's retention.
    """
    path = f"nodes/{guest.node}/storage/{volume.partition(':')[0]}/content/{volume}"
    api.put(path, protected=0)
    return follow(api, Upid.parse(api.delete(path)), seconds, pace=pace).upid.text


def read_log(guest: Guest, requested: Mode, lines: list[str], warnings: int = 0) -> Backup:
    """Parse the log of a backup; the last mode in it is the actual one."""
    text = "\n".join(lines)
    modes, archive = _MODE.findall(text), _ARCHIVE.search(text)
    mode = modes[-1] if modes else requested
    return Backup(guest, mode, archive[1] if archive else "", _FROZEN in text, warnings)


def _watch(api: Api, upid: Upid, guest: Guest) -> None:
    """Raise BackupFreezes if the log reports another mode; a log that cannot be read is read again later."""
    try:
        text = "\n".join(task.log(api, upid))
    except ProxmoxError:
        return
    if match := _FALL_BACK.search(text):
        raise BackupFreezes(
            f"The backup of {guest} was aborted, because vzdump switched to mode '{match[1]}'.", mode=match[1]
        )


def _add_cause(error: TaskFailed, guest: Guest) -> ProxmoxError:
    """Add the cause from the log to a failure, since the exit status is only ``job errors``."""
    reason = next((match[1] for line in error.details.get("log", ()) if (match := _FAILED.search(line))), "")
    if _LIMITED in reason:
        remedy = "Remove a protected backup of this guest, or raise max-protected-backups of the storage."
        return BackupLimit(f"The backup of {guest} failed: {reason}. {remedy}", **error.details)
    return TaskFailed(f"The backup of {guest} failed: {reason or error.message}", **error.details)
