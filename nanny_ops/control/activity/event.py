"""Fleet events for users."""

from typing import Any

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.db.database import Tx
from nanny_ops.control.events.fleet_events import KINDS, subject
from nanny_ops.control.events.store import event_store
from nanny_ops.control.fleet.store import proxmox_store
from nanny_ops.control.orders.replay import REPLAY, MissedEvent, Replay
from nanny_ops.protocol.agents.realtime import Gap


def page(
    tx: Tx, person: Person, limit: int, offset: int, kind: str, about: str, behind: int, guest_id: str = ""
) -> tuple[list[dict[str, Any]], int]:
    """Return a page of the events of a user's teams, newest first, and the total.

    ``kind`` is the kind of an event, or a noun that is the prefix of several kinds.
    """
    subjects = [subject(team) for team in person.teams]
    kinds = [item for item in KINDS if item == kind or item.startswith(f"{kind}.")]
    guest = proxmox_store.guest(tx, guest_id, person.teams) if guest_id else None
    if guest_id and guest is None:
        return [], 0
    only = [event_store.of_guest(guest)] if guest else []
    found, total = event_store.page(tx, subjects, limit, offset, kinds=kinds, about=about, behind=behind, only=only)
    return [{"seq": event.seq, **event.payload["record"]} for event in found], total


def missed(tx: Tx, person: Person, last_seen: int | None) -> Replay:
    """Return the events after ``last_seen`` (none without it), or a gap if there are too many or some were deleted.

    There is no current state to send instead: after a gap a client reads the lists again.
    """
    first, upto = event_store.bounds(tx)
    if last_seen is None:
        return Replay([], upto)
    subjects = [subject(team) for team in person.teams]
    if first - 1 <= last_seen <= upto:
        found = event_store.after(tx, last_seen, REPLAY + 1, subjects=subjects)
        if len(found) <= REPLAY:
            return Replay([MissedEvent(event.seq, event.payload) for event in found], upto)
    return Replay([], upto, Gap(last_seen=last_seen, resumes_after=upto))
