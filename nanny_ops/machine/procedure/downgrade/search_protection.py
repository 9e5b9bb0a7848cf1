"""One snapshot or backup serves all steps of an admin's search; the node remembers which job has made it."""

from dataclasses import dataclass
from datetime import timedelta
from pathlib import Path

import msgspec

from nanny_ops.errors import ProxmoxError
from nanny_ops.machine.procedure import protection
from nanny_ops.machine.procedure.downgrade import record_file
from nanny_ops.machine.procedure.downgrade.record import FOLDER
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.proxmox import backup, snapshot
from nanny_ops.protocol.patch_report import Protection
from nanny_ops.protocol.text import clock

#: A search that lasts longer gets a new snapshot or backup. The sender names the search, so its ID is no bound.
VALID_FOR = timedelta(hours=24)


@dataclass(frozen=True)
class _Stored:
    search_id: str
    protection: Protection


def protect(context: JobContext) -> str:
    """Protect a job's guest; a step uses the snapshot or backup of its search. Raises as ``protection.protect``."""
    order = context.plan.downgrade
    search_id = order.search_id if order is not None and order.is_search_step else ""
    if not search_id or context.plan.protect == "none":
        return protection.protect(context)
    if (earlier := _of_search(context, search_id)) is not None:
        context.journal.note(protection=earlier)
        return f"An earlier step of this search created the {earlier.kind} {earlier.name}."
    reason = protection.protect(context)
    made = context.journal.facts.protection
    if made is not None and made.kind != "none" and made.ours:
        record_file.write(_path(context), msgspec.json.encode(_Stored(search_id, made)))
    return reason


def _of_search(context: JobContext, search_id: str) -> Protection | None:
    try:
        stored = msgspec.json.decode(_path(context).read_bytes(), type=_Stored)
    except (OSError, msgspec.DecodeError):
        return None
    made_at = clock.parse_reported(stored.protection.made_at)
    if stored.search_id != search_id or made_at is None or abs(context.now() - made_at) > VALID_FOR:
        return None
    return stored.protection if _exists(context, stored.protection) else None


def _exists(context: JobContext, made: Protection) -> bool:
    if (pve := context.pve) is None:
        return False
    try:
        if made.kind == "snapshot":
            return any(one.name == made.name for one in snapshot.list_snapshots(pve.api, pve.find()))
        return any(one["volid"] == made.name for one in backup.on_storage(pve.api, pve.find(), made.storage))
    except ProxmoxError as error:  # the attempt to create a new one reports the cause
        context.log(error)
        return False


def _path(context: JobContext) -> Path:
    return context.directory.parent.parent / FOLDER / f"{context.job.vmid}.search"
