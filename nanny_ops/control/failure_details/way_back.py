"""The way back that a patch has left for its guest, as it is today."""

from collections import defaultdict
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Any, NamedTuple

import msgspec

from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.store import snapshot_store
from nanny_ops.control.fleet.store.snapshot_store import Snapshot
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.update_status import status_update
from nanny_ops.protocol.logic import target_key
from nanny_ops.protocol.pve.guest import GuestTasks
from nanny_ops.protocol.verdict import DOWN, TargetVerdict


@dataclass(frozen=True, kw_only=True)
class WayBack:
    """The snapshot or the backup from before a patch, if that still exists."""

    snapshot: str = ""
    has_backup: bool = False
    #: Whether the guest has gone back since, by an order or in Proxmox VE.
    is_taken: bool = False


class HarmfulPatch(NamedTuple):
    """A patch that has left its target broken."""

    order_id: str
    verdict: TargetVerdict
    ended_at: datetime

    def is_undone_by(self, row: Snapshot) -> bool:
        """Return whether a snapshot or backup is its own, or the one that is kept in place of those of all tries."""
        search = self.verdict.search
        return row.operation_id == self.order_id or (search is not None and row.name == search.snapshot)


def of_patch(tx: Tx, patch: StoredOrder, verdict: TargetVerdict) -> WayBack:
    """Return the way back from one patch; none if its target needs none."""
    if verdict.level not in DOWN:
        return WayBack()
    place = status_update.place(tx, patch)
    return of_patches(tx, {place: HarmfulPatch(patch.id, verdict, patch.finished_at or patch.created_at)})[place]


def of_patches(tx: Tx, patches: Mapping[TargetId, HarmfulPatch]) -> dict[TargetId, WayBack]:
    """Return the way back from one patch of each target, with two queries for a cluster."""
    rows = _rows(tx, patches)
    guests = snapshot_store.guests_of(tx, rows)
    found = dict.fromkeys(patches, WayBack())
    for row in rows:  # the newest one decides, since it discards least
        place, guest = TargetId(row.scope, row.target), guests.get((row.scope, row.vmid))
        if _is_taken(row, patches[place], guest.body if guest else {}):
            found[place] = WayBack(is_taken=True)
        elif row.state in snapshot_store.MANAGED_STATES:
            found[place] = WayBack(snapshot=row.name) if row.kind == "snapshot" else WayBack(has_backup=True)
    return found


def _rows(tx: Tx, patches: Mapping[TargetId, HarmfulPatch]) -> list[Snapshot]:
    vmids = defaultdict[str, list[int]](list)
    for scope, target in patches:
        if vmid := target_key.parse(target).vmid:
            vmids[scope].append(int(vmid))
    rows = [row for scope, some in vmids.items() for row in snapshot_store.of_guests(tx, scope, some)]
    return [row for row in rows if (patch := patches.get(TargetId(row.scope, row.target))) and patch.is_undone_by(row)]


def _is_taken(row: Snapshot, patch: HarmfulPatch, guest: Mapping[str, Any]) -> bool:
    if row.state == "rolled_back" and (row.operation_id == patch.order_id or row.state_at > patch.ended_at):
        return True
    tasks = msgspec.convert(guest.get("last_tasks") or {}, GuestTasks)
    return tasks.last_at > patch.ended_at.timestamp()
