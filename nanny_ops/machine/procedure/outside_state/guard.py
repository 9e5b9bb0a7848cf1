"""Decide whether a guest may go back unattended: old programs must not meet data that new ones have migrated.

The files are noted before the patch, since a server that has crashed holds none open. Their stamps are kept in the
record of the snapshot, so that a rollback after a reboot can compare them too.
"""

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from typing import Any

from nanny_ops.errors import ProxmoxError
from nanny_ops.machine.procedure.applications import update
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.outside_state import files, sources
from nanny_ops.machine.procedure.pve_guest import PveGuest
from nanny_ops.machine.procedure.snapshot_record import Record
from nanny_ops.machine.procedure.step_error import StepFailed, to_step_failed
from nanny_ops.machine.proxmox.bind_mounts.config import BindMount, mounts_of
from nanny_ops.machine.targets.target import Target
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.outside_state import MAX_NAMED, OutsideState, why_no_rollback


def note_before(context: JobContext) -> None:
    """Record the state outside the job's snapshot, and the sources of bind mounts. Raises StepFailed, OSError."""
    record = _record_of(context)
    if record is None or context.pve is None:
        return
    mounts, stamps = _find(context, context.pve)
    if stamps or mounts:
        context.records.add(replace(record, stamps=stamps, sources=sources.note(context.target, mounts)))
    if stamps:
        context.journal.note(outside_state=OutsideState(files=_named(list(stamps))))


def has_state(context: JobContext) -> bool:
    """Return whether the guest has state that no snapshot or backup includes. Raises StepFailed.

    A job without a snapshot of its own has noted nothing, and searches now.
    """
    if context.pve is None or _record_of(context) is not None:
        return context.journal.facts.outside_state is not None
    return bool(_find(context, context.pve)[1])


def _find(context: JobContext, pve: PveGuest) -> tuple[list[BindMount], dict[str, str]]:
    """Return the bind mounts, and the stamps of the state on those and on shares. Raises StepFailed."""
    try:
        guest = pve.find()
        conf = pve.api.get(f"{guest.path}/config", current=1)
    except ProxmoxError as error:
        raise StepFailed(to_step_failed(error).problem.outcome, error.message, end=StepEnd.NODE_NOT_READY) from error
    mounts = mounts_of(conf)
    writable = [mount.path for mount in mounts if mount.is_writable]
    stamps: dict[str, str] = {}
    if writable or _may_mount_shares(guest.kind, conf):
        paths, is_complete = files.find(context.target, mounts)
        stamps = dict.fromkeys(paths, files.UNREADABLE) | files.stamps_in_guest(context.target, paths)
        if not is_complete:
            stamps |= dict.fromkeys(writable, files.UNREADABLE)
    return list(mounts), stamps


def review(context: JobContext) -> None:
    """Compare the noted files with their present state, for the report and for :func:`obstacle`."""
    facts = context.journal.facts
    # A rollback that was begun has passed this guard, and the old programs may write again.
    if facts.outside_state is None or facts.rollback_task or facts.rolled_back or context.pve is None:
        return
    record = _record_of(context)
    if record is None:
        context.remember(outside_state=replace(facts.outside_state, unknown=facts.outside_state.files))
    else:
        context.remember(outside_state=_compare(record, _read(context.pve, context.target, record)))


def obstacle(context: JobContext) -> str:
    """Return why a patch job must not roll its guest back; empty if it may."""
    review(context)
    return why_no_rollback(
        update.outside_data(context), context.journal.facts.outside_state, context.plan.served_storages
    )


def obstacle_of_order(pve: PveGuest, target: Target | None, record: Record | None) -> str:
    """Return why a guest must not go back to the snapshot of an ended job; empty if it may.

    Only a guest reaches its own shares. If it has not come back from its reboot, they count as its job has last
    seen them, which was unchanged; otherwise no rollback would have been ordered.
    """
    if record is None:
        return "The guest is not rolled back, because the record of its data outside the snapshot is on another node."
    return why_no_rollback([], _compare(record, record.stamps | _read(pve, target, record)))


def _read(pve: PveGuest, target: Target | None, record: Record) -> dict[str, str]:
    """Return the present stamps of those noted files that the guest, or else the node, can reach."""
    paths = list(record.stamps)
    if target is not None and (stamps := files.stamps_in_guest(target, paths)):
        return stamps
    mounts: list[BindMount] | None = None
    with suppress(ProxmoxError, StepFailed):
        mounts = mounts_of(pve.api.get(f"{pve.anywhere().path}/config", current=1))
    return dict.fromkeys(paths, files.UNREADABLE) if mounts is None else files.stamps_on_node(mounts, paths)


def _compare(record: Record, now: Mapping[str, str]) -> OutsideState:
    changed, unknown = [], []
    for path, before in record.stamps.items():
        after = now.get(path, files.UNREADABLE)
        if files.UNREADABLE in (before, after):
            unknown.append(path)
        elif after != before:
            changed.append(path)
    return OutsideState(files=_named(list(record.stamps)), changed=_named(changed), unknown=_named(unknown))


def _named(paths: list[str]) -> list[str]:
    return list(dict.fromkeys(plain(path.removesuffix(files.WAL))[: files.MAX_PATH] for path in paths))[:MAX_NAMED]


def _may_mount_shares(kind: str, conf: Mapping[str, Any]) -> bool:
    """Return whether a guest can mount a share; the kernel allows no unprivileged container that."""
    return kind == "qemu" or str(conf.get("unprivileged", 0)) != "1"


def _record_of(context: JobContext) -> Record | None:
    protection = context.journal.facts.protection
    if protection is None or protection.kind != "snapshot" or context.job.vmid is None:
        return None
    return context.records.named(context.job.vmid, protection.name)
