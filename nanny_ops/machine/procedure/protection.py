"""Protect a guest by a snapshot or a recent backup before a change, and remove old snapshots afterwards.

The job ends before its script if the plan requires protection and that is not possible. It also ends if a preferred
snapshot fails for a cause that passes, or for a nearly full storage.
"""

from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from typing import Any

from nanny_ops.errors import (
    GuestLeftLocked,
    GuestLocked,
    NoQuorum,
    ProxmoxError,
    ProxmoxUnreachable,
    SnapshotHeld,
    SnapshotImpossible,
    TaskUnfinished,
)
from nanny_ops.machine.procedure import preflight, protection_check, start_check, storage_room
from nanny_ops.machine.procedure.job_context import JobContext, Skip
from nanny_ops.machine.procedure.kept_state import expiry
from nanny_ops.machine.procedure.pve_guest import PveGuest
from nanny_ops.machine.procedure.snapshot_record import BACKUPS, Record, Records
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.proxmox import backup, power, restore_advice, snapshot
from nanny_ops.machine.proxmox.pmxcfs import Pmxcfs
from nanny_ops.machine.proxmox.task import Upid, has_ended
from nanny_ops.protocol import kept_state
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.patch_order import ANY_AGE, ANY_COUNT
from nanny_ops.protocol.patch_report import MAX_PATHS, Protection
from nanny_ops.protocol.pve.volume import backup_gap
from nanny_ops.protocol.snapshot import BIND, backup_name, backup_note, description, maker_of
from nanny_ops.protocol.text import clock
from nanny_ops.protocol.text.plural import counted

#: Reason for a snapshot whose creation was interrupted.
INTERRUPTED = "The job was interrupted while the snapshot was being created; whether it exists is unknown."
_HOST = "Proxmox VE cannot take snapshots or backups of a host."


def protect(context: JobContext) -> str:
    """Create the snapshot or backup of the plan.

    Raises StepFailed and OSError, and Skip if none is requested, or none is possible and the plan allows that.
    """
    requested = context.plan.protect
    if requested == "none" or context.job.dry_run:
        raise Skip("The task requests no snapshot or backup." if requested == "none" else "A dry run changes nothing.")
    why_not = _HOST if context.job.vmid is None else context.no_pve
    if context.pve is None:
        return _continue_unprotected(context, why_not)
    try:
        return _back_up(context, context.pve) if requested == "require-backup" else _snapshot(context, context.pve)
    except ProxmoxError as error:
        _check_left_free(context, context.pve, error)
        _check_cause(context, context.pve, error)
        if requested == "prefer-snapshot" and context.plan.backup_storage:
            return _back_up_instead(context, context.pve, error.message)
        return _continue_unprotected(context, error.message, upid=_task_of(error))


def _check_left_free(context: JobContext, pve: PveGuest, error: ProxmoxError) -> None:
    """Raise StepFailed unless the guest is known to be free after a failure; a task at work may have frozen it."""
    if not context.journal.facts.protecting:
        return
    if not isinstance(error, TaskUnfinished):
        with suppress(ProxmoxError):
            power.await_idle(pve.api, pve.find(), snapshot.SECONDS if _may_run(error) else 0, pace=context.pace)
            context.journal.note(protecting=False)
            return
    context.journal.note(protection=Protection(why_not=error.message, upid=_task_of(error)))
    context.journal.note(left_busy=True)
    raise StepFailed(
        Outcome.UNPROTECTED,
        f"{error.message} Guest {pve.vmid} may still be locked or frozen; look at its tasks in Proxmox VE. "
        "Nothing was changed.",
        says_unchanged=True,
        end=_end_of_busy(pve, error),
    )


def _end_of_busy(pve: PveGuest, error: ProxmoxError) -> StepEnd | None:
    """Return the end for a guest that may be busy; None if a task or a lock of this job needs a person."""
    if isinstance(error, ProxmoxUnreachable):
        return StepEnd.NODE_NOT_READY
    with suppress(ProxmoxError):
        if isinstance(error, GuestLocked) and pve.status().get("lock") != "snapshot":
            return StepEnd.LOCKED
    return None


def _check_cause(context: JobContext, pve: PveGuest, error: ProxmoxError) -> None:
    """Raise StepFailed if the protection has failed for a cause that no patch may go past.

    What passes is waited for, since a patch that is tried again a little later gets its protection.
    """
    context.journal.note(protection=Protection(why_not=error.message, upid=_task_of(error)))
    if end := _passing_cause(error):
        raise StepFailed(Outcome.UNPROTECTED, f"{error.message} Nothing was changed.", says_unchanged=True, end=end)
    with suppress(ProxmoxError):  # the first error is the one to report
        storage_room.check(context, pve)  # it also notices a guest that has just moved


def _passing_cause(error: ProxmoxError) -> StepEnd | None:
    """Return the end for an error that is likely to pass by itself, else None."""
    if isinstance(error, GuestLocked):
        return StepEnd.LOCKED
    if isinstance(error, (ProxmoxUnreachable, NoQuorum)):
        return StepEnd.NODE_NOT_READY
    said = f"{error.details.get('exit_status')} {error.details.get('reason')}"
    if error.details.get("is_offline") or start_check.OFFLINE.search(said):
        return StepEnd.NODE_NOT_READY
    return None


def _may_run(error: ProxmoxError) -> bool:
    """Return whether a task may be running after an error: it was lost from sight, or its request got no answer."""
    return not has_ended(error) and (bool(_task_of(error)) or isinstance(error, ProxmoxUnreachable))


def _task_of(error: ProxmoxError) -> str:
    task = error.details.get("upid")
    return task.text if isinstance(task, Upid) else ""


def _back_up_instead(context: JobContext, pve: PveGuest, why_no_snapshot: str) -> str:
    """Create a backup in place of a snapshot; a recent one counts only if that fails. Raises StepFailed, Skip."""
    try:
        done = _create_backup(context, pve)
    except ProxmoxError as error:
        _check_left_free(context, pve, error)
        why_no_snapshot = f"{why_no_snapshot} No backup could be created: {error.message}"
        done = ""
        with suppress(ProxmoxError):  # the failure of the new backup is the one to report
            done = _use_recent_backup(context, pve, why_not=f"No backup could be created: {error.message}")
        if not done:
            return _continue_unprotected(context, why_no_snapshot, upid=_task_of(error))
    context.journal.note(protection_remark=f"No snapshot was possible. {done}")
    context.notes.append(f"A backup replaces the snapshot, but is not restored automatically. {why_no_snapshot}")
    return f"{why_no_snapshot} {done}"


def get_protection(context: JobContext) -> Protection | None:
    """Return the snapshot or backup of the job, None if none was requested.

    A requested snapshot is named even if it is unknown whether it exists, as after a killed supervisor.
    """
    facts = context.journal.facts
    if facts.protection is None and facts.snapshot is None:
        return None
    protection = facts.protection or Protection(why_not=INTERRUPTED)
    if facts.snapshot and protection.kind == "none":
        return replace(protection, name=facts.snapshot, ours=True, kept=facts.snapshot not in facts.removed_snapshots)
    return protection


def release(context: JobContext, *, needless: bool) -> str:
    """Remove old snapshots of successful jobs, and this job's own if it was ``needless``. Raises StepFailed."""
    if context.pve is None or context.job.vmid is None:
        raise Skip("There are no snapshots to remove.")
    if context.journal.facts.left_busy:
        raise Skip("The guest may still be busy.")
    for record in context.records.of(context.job.vmid):
        # That of a release upgrade must outlast the next patches; the control plane removes it when it expires.
        if record.job_id == context.job.job_id and context.plan.release_upgrade is None:
            context.records.add(replace(record, pinned=False))
    pve, guest = context.pve, context.pve.find()
    existing = {item.name: item for item in snapshot.list_snapshots(pve.api, guest)}
    recorded, removed = context.records.of(context.job.vmid), 0
    _note_strays(context, existing, {record.name for record in recorded})
    for record in recorded:
        if record.name not in existing:
            context.records.remove(record)
    remaining = [record for record in recorded if record.name in existing]
    _remove_leftovers(context)
    for record in _stale(context, remaining, needless):
        try:
            expiry.check_not_needed(context.directory.parent, pve.vmid, record.name)
            snapshot.delete(pve.api, guest, record.name, pace=context.pace, root=context.root)
        except SnapshotHeld as error:
            context.notes.append(error.message)
            continue
        except GuestLeftLocked as error:
            context.remember(lock_left=error.message[:4096])
            raise
        context.records.remove(record)
        removed += 1
        _note_removed(context, record.name)
    return f"{counted(removed, 'snapshot')} of nanny-ops removed, {len(remaining) - removed} kept."


def _remove_leftovers(context: JobContext) -> None:
    if context.plan.keep_snapshot_hours < ANY_AGE:
        jobs_dir, now = context.directory.parent, context.now().timestamp()
        expiry.remove_unreadable_streams(jobs_dir, Pmxcfs(context.pmxcfs).vmids(), now)
        expiry.remove_old_pending_changes(jobs_dir, now)


def _stale(context: JobContext, remaining: list[Record], needless: bool) -> list[Record]:
    """Return the snapshots to remove: this job's own first if nothing was changed, else the oldest first."""
    now, plan = context.now().timestamp(), context.plan
    own = [record for record in remaining if record.job_id == context.job.job_id]
    others = [record for record in remaining if record not in own and not record.pinned]
    stale = []
    if needless:
        stale += own
    elif plan.keep_snapshots < ANY_COUNT:
        kept = others + own
        stale += kept[: max(0, len(kept) - plan.keep_snapshots)]
    if plan.keep_snapshot_hours < ANY_AGE:
        stale += [record for record in others if now - record.made > plan.keep_snapshot_hours * 3600]
    return [record for record in remaining if record in stale and record.name not in plan.needed_copies]


def _snapshot(context: JobContext, pve: PveGuest) -> str:
    """Create a snapshot; its name is recorded before the request to Proxmox VE is sent. Raises ProxmoxError."""
    guest = pve.find()
    is_ordinary = snapshot.possible(pve.api, guest)
    if not is_ordinary and not storage_room.may_skip_mounts(context, pve):
        raise SnapshotImpossible(f"A storage of {guest} does not support snapshots.{preflight.why_no_snapshot(pve)}")
    protection_check.before_snapshot(context, pve)
    now = context.now().astimezone(UTC)
    purpose = f"{now:%Y%m%d%H%M%S}-{_random_suffix(context)}" + ("" if is_ordinary else BIND)
    record = Record(vmid=pve.vmid, name=snapshot.name_for(purpose), job_id=context.job.job_id, made=now.timestamp())
    context.records.add(replace(record, pinned=True))
    context.journal.note(snapshot=record.name, protecting=True)
    created = snapshot.create(pve.api, guest, purpose, _description(context, now), pace=context.pace, root=context.root)
    at = clock.stamp(datetime.fromtimestamp(created.made, UTC))
    protection = Protection(kind="snapshot", name=created.name, made_at=at, ours=True, upid=created.upid)
    context.journal.note(protection=protection)
    return f"Snapshot {created.name} was created."


def _description(context: JobContext, now: datetime) -> str:
    """Return the description of the job's snapshot; the plan's age limit is never below the snapshot's lifetime."""
    plan = context.plan
    change = "release upgrade" if plan.release_upgrade else "downgrade" if plan.downgrade else "patch"
    expires_at = now + timedelta(hours=plan.keep_snapshot_hours) if plan.keep_snapshot_hours < ANY_AGE else None
    return description(context.job.job_id, change, expires_at)


def _random_suffix(context: JobContext) -> str:
    """Return four random hex digits, to distinguish jobs of the same second."""
    return f"{int(context.pace.random() * 65536) % 65536:04x}"


def _back_up(context: JobContext, pve: PveGuest) -> str:
    """Find a valid recent backup, or create one. Raises StepFailed, ProxmoxError."""
    if recent := _use_recent_backup(context, pve):
        return recent
    if not context.plan.backup_storage:
        hours = context.plan.backup_max_age_hours
        where = " outside the guest itself" if context.plan.served_storages else ""
        missing = f"There is no backup from the last {counted(hours, 'hour')}{where}"
        reason = f"{missing}, and the task names no storage for a new one"
        return _continue_unprotected(context, f"{reason} (backup_storage, --backup-storage).")
    return _create_backup(context, pve)


def _use_recent_backup(context: JobContext, pve: PveGuest, *, why_not: str = "") -> str:
    """Take a recent backup as the protection; empty if there is none. Raises ProxmoxError."""
    newest = _find_backup(context, pve) if context.plan.backup_max_age_hours else None
    if newest is None:
        return ""
    gap = _note_backup(context, pve, newest, Protection(why_not=why_not))
    return f"Backup {newest['volid']} is recent enough. {gap}".strip()


def _create_backup(context: JobContext, pve: PveGuest) -> str:
    """Create a backup on the storage of the plan. Raises StepFailed, ProxmoxError."""
    protection_check.before_backup(context, pve)
    is_temporary = not context.plan.keep_backups
    if is_temporary:
        _make_room(context, pve)
    context.journal.note(protecting=True)
    created = backup.dump(
        pve.api,
        pve.find(),
        context.plan.backup_storage,
        note=backup_note(context.job.job_id) if is_temporary else "",
        may_freeze=True,
        pace=context.pace,
        watch=context.check_cancelled,
        cancelled=StepFailed,
    )
    newest = backup.newest(
        backup.on_storage(pve.api, pve.find(), context.plan.backup_storage), Upid.parse(created.upid).started
    )
    if newest is None:
        message = f"vzdump succeeded, but storage {context.plan.backup_storage} lists no new backup."
        raise ProxmoxError(message, upid=Upid.parse(created.upid))
    name, made = backup_name(str(newest["volid"])), float(newest["ctime"])
    if is_temporary:  # vzdump only warns if it cannot write the note
        Records(context.directory.parent, BACKUPS).add(
            Record(vmid=pve.vmid, name=name, job_id=context.job.job_id, made=made)
        )
    gap = _note_backup(context, pve, newest, Protection(ours=True, upid=created.upid))
    remark = (
        " The guest was suspended meanwhile, because its storage does not support snapshots." if created.frozen else ""
    )
    return f"Backup {newest['volid']} was created.{remark} {gap}".strip()


def _make_room(context: JobContext, pve: PveGuest) -> None:
    """Remove backups of ours if the guest has as many protected ones as the storage allows."""
    guest, records = pve.find(), Records(context.directory.parent, BACKUPS)
    recorded = {record.name: record for record in records.of(pve.vmid)}
    for record in recorded.values():  # a later rollback makes room too, and its order has no such list
        if record.pinned != (is_needed := record.name in context.plan.needed_copies):
            records.add(replace(record, pinned=is_needed))

    def is_ours(entry: dict[str, Any]) -> bool:
        if kept_state.is_description(str(entry.get("notes"))):
            return False
        return bool(maker_of(str(entry["notes"]))) if entry.get("notes") else backup_name(entry["volid"]) in recorded

    try:
        for volume in backup.in_the_way(
            pve.api, guest, context.plan.backup_storage, is_ours, context.plan.needed_copies
        ):
            backup.remove(pve.api, guest, volume, seconds=snapshot.SECONDS, pace=context.pace)
            context.notes.append(f"Backup {volume} of an earlier patch was removed, to make room for a new one.")
            _note_removed(context, name := backup_name(volume))
            if name in recorded:
                records.remove(recorded[name])
    except ProxmoxError as error:  # a backup that has only lost its protection is out of the way too
        context.notes.append(f"Earlier backups of nanny-ops could not be listed or removed: {error.message}")


def _find_backup(context: JobContext, pve: PveGuest) -> dict[str, Any] | None:
    """Return the newest backup within the maximum age of the plan, on any storage of this node."""
    storages: list[dict[str, Any]] = pve.api.get(f"nodes/{pve.node}/storage", content="backup", enabled=1) or []
    backups: list[dict[str, Any]] = []
    for storage in storages:
        if storage["storage"] in context.plan.served_storages:  # a restore would first stop the server of its backup
            continue
        try:
            backups += backup.on_storage(pve.api, pve.find(), storage["storage"])
        except ProxmoxError as error:  # a restore could not read the backups of an offline storage either
            context.notes.append(f"Storage {storage.get('storage')} could not be searched for backups: {error.message}")
    cutoff = context.now().timestamp() - context.plan.backup_max_age_hours * 3600
    # A kept state is that of a broken guest.
    return backup.newest([one for one in backups if not kept_state.is_description(str(one.get("notes")))], cutoff)


def _continue_unprotected(context: JobContext, reason: str, *, upid: str = "") -> str:
    """Raise StepFailed if the plan requires protection, else Skip to continue without it."""
    context.journal.note(protection=Protection(why_not=reason, upid=upid))
    if context.plan.protect.startswith("require"):
        raise StepFailed(
            Outcome.UNPROTECTED,
            f"The task requires protection ({context.plan.protect}): {reason} Nothing was changed.",
            says_unchanged=True,
            end=StepEnd.NO_WAY_BACK,
        )
    context.notes.append(f"The target was patched without a snapshot or backup: {reason}")
    raise Skip(f"Continued without protection: {reason}")


def _note_backup(context: JobContext, pve: PveGuest, entry: dict[str, Any], origin: Protection) -> str:
    """Record a backup as the protection, with its ``origin``; return which data of the guest is not in it."""
    volume = str(entry["volid"])
    created_at = _stamp(entry["ctime"])
    backup = replace(origin, kind="backup", name=volume, storage=volume.partition(":")[0], made_at=created_at)
    context.journal.note(protection=backup)
    try:
        guest = pve.find()
        conf = pve.api.get(f"{guest.path}/config")
    except ProxmoxError:
        gap = "Whether mounted data is in the backup is unknown."
    else:
        gap = backup_gap(conf)
        command, losses = restore_advice.command(guest, conf, volume), restore_advice.losses(guest, conf)
        backup = replace(backup, restore_command=command, restore_losses=losses[:1000])
    context.journal.note(protection=backup, protection_remark=gap)
    return gap


def _note_removed(context: JobContext, name: str) -> None:
    protection = context.journal.facts.protection
    removed = [*context.journal.facts.removed_snapshots, name][-MAX_PATHS:]
    context.journal.note(removed_snapshots=removed)
    if protection is not None and protection.name == name:
        context.journal.note(protection=replace(protection, kept=False))


def _note_strays(context: JobContext, existing: dict[str, snapshot.Snapshot], recorded: set[str]) -> None:
    strays = [name for name, item in existing.items() if item.own and name not in recorded]
    strays = [name for name in strays if not kept_state.is_kept_state(name)]
    if strays:
        context.journal.note(strays=strays[:MAX_PATHS])


def _stamp(seconds: Any) -> str:
    return clock.stamp(datetime.fromtimestamp(int(seconds), UTC))
