"""Which guests a selection names, for one that is put away and so cannot follow them as a schedule does."""

from dataclasses import dataclass, field, replace

from nanny_ops.control.db.database import Tx
from nanny_ops.control.guests import schedule_numbers
from nanny_ops.control.guests.store import record_store
from nanny_ops.control.guests.store.word_store import Part
from nanny_ops.protocol.selection import Select


@dataclass(frozen=True)
class NamedGuests:
    """The ids of the guests behind each VMID, and of those that are named by their name. It is stored."""

    by_vmid: dict[int, list[str]] = field(default_factory=dict)
    by_name: list[str] = field(default_factory=list)


def of(tx: Tx, team_id: str, guests: Select) -> NamedGuests:
    """Return the guests that a selection names now."""
    names = {name.lower() for name in guests.names}
    known = record_store.names(tx, team_id) if names else []
    by_name = sorted(guest.id for guest in known if guest.name.lower() in names)
    return NamedGuests({vmid: _holders(tx, team_id, vmid) for vmid in guests.vmids}, by_name)


def follow(tx: Tx, team_id: str, part: Part, guests: Select, named: NamedGuests) -> Select:
    """Return a selection that names the same guests as it did, whichever VMIDs and names they have now."""
    for vmid, ids in named.by_vmid.items():
        if not set(ids).issubset(_holders(tx, team_id, vmid)):
            guests = schedule_numbers.with_ids(guests, vmid, ids)
    names = {name.lower() for name in guests.names}
    for guest in record_store.with_ids(tx, team_id, named.by_name):
        if guest.name.lower() in names:
            continue
        if part == "exclude":
            guests = replace(guests, guest_ids=[*guests.guest_ids, guest.id])
        else:  # a selected guest must match each field that is set
            guests = replace(guests, names=[*guests.names, guest.name])
    return schedule_numbers.with_numbers(tx, team_id, guests)


def _holders(tx: Tx, team_id: str, vmid: int) -> list[str]:
    return [record.id for record in record_store.with_vmid(tx, team_id, vmid)]
