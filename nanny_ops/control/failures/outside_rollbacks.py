"""The rollbacks and restores in Proxmox VE that have undone a patch. They have no task, so they are recorded here."""

from collections.abc import Collection
from dataclasses import dataclass, replace
from datetime import datetime

import msgspec

from nanny_ops.control.db.database import Tx
from nanny_ops.control.failures import failure_history
from nanny_ops.control.failures.store import failure_history_store
from nanny_ops.control.failures.store.failure_history_store import OUTSIDE_ROLLBACKS as KEY
from nanny_ops.control.fleet.store import patch_status_store, proxmox_store
from nanny_ops.control.fleet.store.patch_status_store import PatchStatus
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.orders.store import order_store
from nanny_ops.protocol.logic import target_key
from nanny_ops.protocol.text import local_times
from nanny_ops.protocol.text.clock import from_seconds

#: Rollbacks that are kept of a guest.
MAX_KEPT = 10


@dataclass(frozen=True, kw_only=True)
class OutsideRollback:
    """A rollback or restore, with the earliest patch that it has undone and the start of that patch."""

    at: datetime
    patch_id: str
    since: datetime

    @property
    def data_loss(self) -> str:
        """Return the value of the field Data loss. The task list of Proxmox VE does not name the snapshot."""
        return (
            f"changes made {local_times.period(self.since, self.at)} were discarded by a rollback or restore in "
            "Proxmox VE, and earlier changes too if its snapshot or backup was older"
        )


def outside_rollbacks_of(status: PatchStatus) -> list[OutsideRollback]:
    """Return those of a guest, oldest first."""
    return msgspec.convert(status.body.get(KEY, []), list[OutsideRollback])


def outside_rollbacks_of_teams(tx: Tx, teams: Collection[str]) -> dict[TargetId, list[OutsideRollback]]:
    """Return those of all guests that have any."""
    stored = failure_history_store.outside_rollbacks(tx, teams)
    return {place: msgspec.convert(some, list[OutsideRollback]) for place, some in stored.items()}


def record(tx: Tx, place: TargetId, patch_id: str) -> OutsideRollback | None:
    """Record and return the new rollback that has undone a patch; None if Proxmox VE has listed none."""
    status, patch = patch_status_store.find(tx, *place), order_store.find(tx, patch_id)
    vmid = target_key.parse(place.key).vmid
    guest = proxmox_store.known_guest(tx, place.scope, int(vmid)) if vmid else None
    if status is None or patch is None or guest is None or guest.set_back_at is None:
        return None
    at = min(from_seconds((guest.signs or {}).get("since", 0)), guest.set_back_at)
    since, earlier = patch.started_at or patch.created_at, outside_rollbacks_of(status)
    # Proxmox VE also lists the rollback of a failed patch.
    if at <= max(since, failure_history.of(status).broken_at, *(one.at for one in earlier)):
        return None
    kept = [*earlier, OutsideRollback(at=at, patch_id=patch_id, since=since)][-MAX_KEPT:]
    patch_status_store.put(tx, replace(status, body={**status.body, KEY: msgspec.to_builtins(kept)}))
    return kept[-1]
