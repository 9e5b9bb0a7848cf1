"""Find the signs that an update has migrated data after a search reinstalled it.

It may have shown none in its patch, where the faulty update kept its service from starting. A sign counts only against
an update that is named like the data folder or its program: a false alarm about the faulty update would leave the guest
broken, while a missed sign leaves the data in the state that was kept before the downgrade.
"""

from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

import msgspec

from nanny_ops.machine.procedure.downgrade import record_file
from nanny_ops.machine.procedure.downgrade.migration import changes, data_files, signs
from nanny_ops.machine.procedure.downgrade.migration.data_files import Folder, Listing
from nanny_ops.machine.procedure.downgrade.record import FOLDER, Record
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.protocol import downgrade
from nanny_ops.protocol.downgrade import Downgrade


@dataclass(frozen=True)
class _Stored:
    search_id: str
    #: The updates that the search has reinstalled and not downgraded again, and the data files before its last step.
    reinstalled: list[str] = field(default_factory=list)
    listing: Listing = field(default_factory=dict)
    #: Whether the data files were listed at every step since the first of those updates was reinstalled.
    is_complete: bool = False


def note_before(context: JobContext, order: Downgrade) -> None:
    """List the data files before a step, if updates will be installed that the search may downgrade again."""
    if not _is_watched(context, order):
        return
    earlier = _read(context, order)
    names = sorted({*earlier.reinstalled, *order.restore}.difference(order.packages))
    listing = data_files.read(context) if names else {}
    is_complete = listing is not None and (context.journal.facts.is_data_compared or not earlier.reinstalled)
    stored = _Stored(order.search_id, names, earlier.listing if listing is None else listing, is_complete)
    try:
        record_file.write(_path(context), msgspec.json.encode(stored))
    except OSError as error:
        context.log(error)
        context.notes.append("The list of data files could not be stored, so a migration may go unnoticed.")


def review(context: JobContext, order: Downgrade) -> dict[str, str]:
    """Mark the reinstalled updates that have converted data since the last step; return the signs. Raises OSError."""
    stored = _read(context, order)
    if not _is_watched(context, order) or (now := data_files.read(context) if stored.listing else {}) is None:
        return {}
    context.journal.note(is_data_compared=stored.is_complete)
    recorded = [entry.update for entry in Record.of(context).read() if not entry.downgraded]
    updates, found = downgrade.named(recorded, stored.reinstalled), dict[str, str]()
    for path, before in stored.listing.items():
        if sign := changes.conversion(path, before, now.get(path, Folder())):
            found |= dict.fromkeys(signs.namesakes(path, now.get(path, before), updates), sign)
    for patch_id in {one.patch_id for one in updates if one.source in found}:
        signs.mark(context, patch_id, found)
    return found


def _is_watched(context: JobContext, order: Downgrade) -> bool:
    return context.job.vmid is not None and not order.allow_vendor


def _read(context: JobContext, order: Downgrade) -> _Stored:
    with suppress(OSError, msgspec.DecodeError):
        stored = msgspec.json.decode(_path(context).read_bytes(), type=_Stored)
        if stored.search_id == order.search_id:
            return stored
    return _Stored(order.search_id)


def _path(context: JobContext) -> Path:
    return context.directory.parent.parent / FOLDER / f"{context.job.vmid}.search-data"
