"""Check that the storages of a guest answer, and have room for its update and for the way back.

``df`` in a guest knows nothing of a thin pool or a sparse file below it, and a pool that fills up stops all its guests.
"""

from contextlib import suppress
from dataclasses import dataclass

from nanny_ops.errors import ProxmoxError
from nanny_ops.machine.procedure import start_check
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.pve_guest import PveGuest
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.proxmox import snapshot, thin_pool
from nanny_ops.machine.proxmox.guest import to_int
from nanny_ops.machine.proxmox.guest_location import Guest
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.pve import protection
from nanny_ops.protocol.pve.protection import StorageSetup
from nanny_ops.protocol.pve.thin_pool import ThinPool
from nanny_ops.protocol.pve.volume import MIN_FREE_BYTES, can_skip_mounts

#: Free bytes from which a storage is taken to have room for any update, so that the script is not told of it.
AMPLE = 32 * 1024**3


@dataclass(frozen=True)
class Room:
    """The free and the total bytes of a storage; both are 0 if it is not active."""

    free: int
    total: int
    is_active: bool = True


def check(context: JobContext, pve: PveGuest) -> None:
    """Raise StepFailed if a storage of the guest is offline or nearly full. Raises ProxmoxError."""
    guest = pve.find()
    conf, options = pve.api.get(f"{guest.path}/config"), snapshot.storage_options(pve.api)
    gets_snapshot = will_get_snapshot(context, pve)
    written = protection.system_storages(guest.kind, conf)
    free_for_update = []
    for name in snapshot.storages_of(guest, conf):
        room = read(context, pve, name)
        if room is None:
            continue
        if not room.is_active:
            raise _not_ready(start_check.describe_inactive(guest, name))
        setup = StorageSetup.of(options.get(name, {"storage": name}))
        needed = setup.room_for_patch(guest.kind, room.total, is_written=name in written, has_snapshot=gets_snapshot)
        if room.free < needed:
            raise _no_room(
                context,
                f"Storage {name} has {room.free >> 20} MiB left, but a patch of the {guest} needs {needed >> 20} MiB. "
                "Free some space there, or enlarge the storage.",
            )
        if needed and name in written:
            free_for_update.append(room.free)
    _check_thin_pools(context, pve, guest, written, gets_snapshot=gets_snapshot)
    if free_for_update and min(free_for_update) < AMPLE:
        context.journal.note(storage_free=min(free_for_update))


def will_get_snapshot(context: JobContext, pve: PveGuest) -> bool:
    """Return whether the order asks for a snapshot, and the guest's disks allow one. Raises ProxmoxError."""
    if not context.plan.protect.endswith("snapshot"):
        return False
    return snapshot.possible(pve.api, pve.find()) or may_skip_mounts(context, pve)


def may_skip_mounts(context: JobContext, pve: PveGuest) -> bool:
    """Return whether the guest has bind mounts that its snapshot may leave out. Raises ProxmoxError."""
    return context.plan.bind_snapshots and can_skip_mounts(pve.api.get(f"{pve.find().path}/config", current=1))


def read(context: JobContext, pve: PveGuest, storage: str) -> Room | None:
    """Return the room on a storage; None, with a note, if it is unknown."""
    with suppress(ProxmoxError):
        state = start_check.read_storage(pve.api, context.root, Guest(pve.node, context.job.guest, pve.vmid), storage)
        if not state.is_active:
            return Room(0, 0, is_active=False)
        if state.free is not None:
            return Room(state.free, state.total)
    with suppress(ProxmoxError):
        for row in pve.api.get("cluster/resources", type="storage"):
            if (row.get("node"), row.get("storage")) == (pve.node, storage) and (total := to_int(row.get("maxdisk"))):
                return Room(max(0, total - to_int(row.get("disk"))), total)
    note = f"The free space of storage {storage} is unknown."
    if note not in context.notes:
        context.notes.append(note)
    return None


def snapshot_shortage(pve: PveGuest, guest: Guest, pool: ThinPool) -> str:
    """Return why LVM may refuse a snapshot, or the rollback after an update, and the remedy. Raises ProxmoxError."""
    if not pool.has_metadata_for_patch:
        return f"{pool.metadata_level} {pool.metadata_remedy}"
    if above_already := thin_pool.threshold_shortage(pool):
        return above_already
    # A pool that passes the threshold during the update is enlarged by LVM, if its volume group has room.
    above_soon = thin_pool.threshold_shortage(pool, MIN_FREE_BYTES)
    if above_soon and not thin_pool.can_grow(pve.api, guest, pool, MIN_FREE_BYTES):
        return above_soon
    return ""


def _check_thin_pools(
    context: JobContext, pve: PveGuest, guest: Guest, written: list[str], *, gets_snapshot: bool
) -> None:
    try:
        for pool in thin_pool.pools_of(pve.api, guest):
            if gets_snapshot and (shortage := snapshot_shortage(pve, guest, pool)):
                raise _no_room(context, f"The {guest} could not be rolled back. {shortage}")
            if pool.metadata_stops_patch(is_written=pool.storage in written, has_snapshot=gets_snapshot):
                raise _no_room(context, f"{pool.metadata_level} {pool.metadata_remedy}")
    except ProxmoxError as error:
        if gets_snapshot:
            raise _not_ready(f"Whether the {guest} could be rolled back is unknown: {error.message}") from error
        context.notes.append(f"The metadata of its thin pools is unknown: {error.message}")


def _no_room(context: JobContext, reason: str) -> StepFailed:
    # Programs know required protection that lacks room by the outcome 'unprotected'.
    outcome = Outcome.UNPROTECTED if context.plan.protect.startswith("require") else Outcome.DISK_FULL
    return StepFailed(outcome, f"{reason} Nothing was changed.", says_unchanged=True, end=StepEnd.NO_WAY_BACK)


def _not_ready(reason: str) -> StepFailed:
    return StepFailed(
        Outcome.BLOCKED, f"{reason} Nothing was changed.", says_unchanged=True, end=StepEnd.NODE_NOT_READY
    )
