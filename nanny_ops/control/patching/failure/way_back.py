"""The way back that a patch has left for its guest, as it is today."""

from collections import defaultdict
from collections.abc import Mapping
from dataclasses import dataclass

from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.store import snapshot_store
from nanny_ops.control.patching.estimate import Place
from nanny_ops.protocol.logic import target_key


@dataclass(frozen=True, kw_only=True)
class WayBack:
    """The snapshot or the backup from before a patch, if that still exists."""

    snapshot: str = ""
    has_backup: bool = False
    #: Whether the guest has gone back since, by an order or in Proxmox VE.
    is_taken: bool = False


def of_patches(tx: Tx, patches: Mapping[Place, str]) -> dict[Place, WayBack]:
    """Return the way back from one patch of each target, with two queries for a cluster."""
    vmids = defaultdict[str, list[int]](list)
    for scope, target in patches:
        if vmid := target_key.parse(target).vmid:
            vmids[scope].append(int(vmid))
    rows = [row for scope, some in vmids.items() for row in snapshot_store.of_guests(tx, scope, some)]
    rows = [row for row in rows if row.operation_id and row.operation_id == patches.get((row.scope, row.target))]
    guests = snapshot_store.guests_of(tx, rows)
    found = dict.fromkeys(patches, WayBack())
    for row in rows:
        guest, place = guests.get((row.scope, row.vmid)), (row.scope, row.target)
        if row.state == "rolled_back" or (guest and guest.set_back_at and guest.set_back_at > row.created_at):
            found[place] = WayBack(is_taken=True)
        elif row.state in snapshot_store.MANAGED_STATES:
            found[place] = WayBack(snapshot=row.name) if row.kind == "snapshot" else WayBack(has_backup=True)
    return found
