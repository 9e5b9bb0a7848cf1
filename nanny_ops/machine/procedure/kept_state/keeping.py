"""Keep the state of a guest. Its record is written first, so that what a killed job leaves is found."""

from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from nanny_ops.errors import GuestLocked, NoQuorum, ProxmoxError, ProxmoxGone, ProxmoxUnreachable, StateNotKept
from nanny_ops.machine.procedure.journal import Journal
from nanny_ops.machine.procedure.kept_state import expiry, recovery
from nanny_ops.machine.procedure.kept_state.method import Plan, Site
from nanny_ops.machine.procedure.snapshot_record import BACKUPS, KEPT_STATES, Record, Records
from nanny_ops.machine.proxmox import backup, snapshot, zfs_stream
from nanny_ops.machine.proxmox.task import Upid
from nanny_ops.protocol import kept_state
from nanny_ops.protocol.kept_state import KEPT, MAX_STATES, STREAM, Change, KeptState
from nanny_ops.protocol.snapshot import BIND, PREFIX, maker_of
from nanny_ops.protocol.text import clock


@dataclass(frozen=True, kw_only=True)
class Keeper:
    """The job that keeps a state; ``now`` is in seconds since the epoch."""

    site: Site
    journal: Journal
    jobs_dir: Path
    job_id: str
    now: float


def keep(keeper: Keeper, plan: Plan, before: Change) -> KeptState:
    """Keep the state as it is now, and note it in the journal.

    Raises StateNotKept, or the ProxmoxError of an obstacle that may pass.
    """
    at, pve = datetime.fromtimestamp(keeper.now, UTC), keeper.site.pve
    suffix = STREAM if plan.method == "stream" else BIND if plan.skips_mounts else ""
    label = f"{KEPT}{at:%Y%m%d%H%M%S}-{int(pve.pace.random() * 65536) % 65536:04x}{suffix}"
    try:
        name = _back_up(keeper, plan, before) if plan.method == "backup" else _save(keeper, plan, label, before)
        state = KeptState(
            name=name, method=plan.method, before=before, made_at=clock.stamp(at), node=pve.node, base=plan.base
        )
        state = recovery.with_commands(state, plan, label)
        keeper.journal.note(kept_states=[*keeper.journal.facts.kept_states, state][-MAX_STATES:])
    except (GuestLocked, NoQuorum, ProxmoxGone, ProxmoxUnreachable):
        raise
    except (ProxmoxError, OSError) as error:
        why = error.message if isinstance(error, ProxmoxError) else f"A file cannot be written: {error.strerror}."
        raise StateNotKept(f"The guest's current state could not be kept. {why}") from error
    return state


def _save(keeper: Keeper, plan: Plan, name: str, before: Change) -> str:
    pve, records = keeper.site.pve, Records(keeper.jobs_dir, KEPT_STATES)
    folders = sorted({str(source.folder(name)) for source in plan.sources.values()})
    record = Record(vmid=pve.vmid, name=name, job_id=keeper.job_id, made=keeper.now, base=plan.base, folders=folders)
    records.add(record)
    if plan.method == "snapshot":
        text = kept_state.description(keeper.job_id, before)
        snapshot.create(pve.api, plan.guest, name.removeprefix(PREFIX), text, pace=pve.pace, root=keeper.site.root)
        return name
    try:
        zfs_stream.save(list(plan.sources.values()), plan.base, name)
    except (ProxmoxError, OSError):
        expiry.remove_stream(records, record)
        raise
    return name


def _back_up(keeper: Keeper, plan: Plan, before: Change) -> str:
    """Create a protected backup and return its volume. Raises ProxmoxError."""
    pve = keeper.site.pve
    with suppress(ProxmoxError):  # vzdump names the limit if that remains in the way
        of_patches = list(filter(_is_of_patch, backup.on_storage(pve.api, plan.guest, plan.backup_storage)))
        # The newest one has the guest as it was before the faulty patch, whichever job repairs that.
        last_good = backup.newest(of_patches, 0) or {}
        older = {entry["volid"] for entry in of_patches} - {last_good.get("volid")}
        records = Records(keeper.jobs_dir, BACKUPS)
        needed = [*(record.name for record in records.of(pve.vmid) if record.pinned), *records.unreadable(pve.vmid)]
        for volume in backup.in_the_way(
            pve.api, plan.guest, plan.backup_storage, lambda one: one["volid"] in older, needed
        ):
            backup.remove(pve.api, plan.guest, volume, seconds=snapshot.SECONDS, pace=pve.pace)
    note = kept_state.description(keeper.job_id, before)
    created = backup.dump(pve.api, plan.guest, plan.backup_storage, note=note, may_freeze=True, pace=pve.pace)
    listed = backup.on_storage(pve.api, plan.guest, plan.backup_storage)
    if (newest := backup.newest(listed, Upid.parse(created.upid).started)) is None:
        raise ProxmoxError(f"vzdump succeeded, but storage {plan.backup_storage} lists no new backup.")
    return str(newest["volid"])


def _is_of_patch(entry: dict[str, Any]) -> bool:
    note = str(entry.get("notes") or "")
    return bool(maker_of(note)) and not kept_state.is_description(note)
