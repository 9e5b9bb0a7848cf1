"""The reminder before discarded data is removed. Its notice counts from its delivery, not from its event."""

from collections.abc import Callable
from dataclasses import replace
from datetime import datetime, timedelta

from nanny_ops.control.db.database import Tx
from nanny_ops.control.events import fleet_events
from nanny_ops.control.fleet.store import proxmox_store, snapshot_store
from nanny_ops.control.fleet.store.snapshot_store import Snapshot
from nanny_ops.control.snapshots.need import Need, removal_command
from nanny_ops.protocol.kept_state import NOTICE
from nanny_ops.protocol.text.local_times import moment

#: How often the sweep looks at a copy that is needed, and at one whose reminder is on its way.
REVIEW, DELIVERY = timedelta(hours=1), timedelta(seconds=30)
#: A reminder that is not known to have arrived by then is sent again.
RESEND = timedelta(days=1)
#: Returns whether the messages of a team since an instant have been delivered.
IsDelivered = Callable[[Tx, str, datetime], bool]


def advance(tx: Tx, row: Snapshot, need: Need, is_delivered: IsDelivered, now: datetime) -> Snapshot:
    """Return a needed copy after the next step of its reminder, which has no expiry until it is delivered."""
    if not need.limit:  # a later limit gets a reminder of its own
        return replace(row, reminded_at=None, review_at=now + REVIEW)
    if need.until is not None:
        return replace(row, review_at=min(need.until, now + REVIEW))
    if row.reminded_at is None or now - row.reminded_at > RESEND:
        _send(tx, row, need.limit, now)
        return replace(row, reminded_at=now, expires_at=None, review_at=now + DELIVERY)
    if is_delivered(tx, row.team_id, row.reminded_at):
        return replace(row, expires_at=now + NOTICE, review_at=now + REVIEW)
    return replace(row, review_at=now + DELIVERY)


def _send(tx: Tx, row: Snapshot, limit: str, now: datetime) -> None:
    reason = (
        f"The kept state {row.name} of {moment(row.made_at or row.created_at)} may be the only copy of data that a "
        f"rollback or a downgrade discarded. {limit} It will be removed {NOTICE.days} days after this reminder. "
        f"Copy the files that you need before then; 'nanny-ops snapshot show {row.id}' has the commands. "
        f"To remove it now, together with the guest's other snapshots of nanny-ops, run '{removal_command(tx, row)}'."
    )
    guest = snapshot_store.guests_of(tx, [row]).get((row.scope, row.vmid))
    change = fleet_events.Change(fleet_events.REMINDER, row.target.replace(":", "/"), detail={"reason": reason})
    if guest is not None:
        change = replace(change, id=guest.id, name=guest.name, node=guest.node)
    names = proxmox_store.cluster_names(tx, {row.scope})
    place = fleet_events.Place(row.team_id, row.scope, row.scope if names else None, names.get(row.scope, ""))
    fleet_events.emit(tx, place, [change], now)
