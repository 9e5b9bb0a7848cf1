"""The one guest that a user means by a name, a VMID or an id."""

from collections.abc import Collection
from contextlib import suppress

from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.selection import MAX_ROWS
from nanny_ops.control.fleet.store import proxmox_store
from nanny_ops.control.fleet.store.proxmox_store import Guest, GuestFilter
from nanny_ops.errors import Conflict, NotFound, ValidationFailed
from nanny_ops.protocol.operation import parse_vmid
from nanny_ops.protocol.text.plural import first_of

#: Candidates in a sentence.
MAX_NAMED = 10


def find(tx: Tx, teams: Collection[str], word: str) -> Guest:
    """Return the guest of these teams with this id, exact name or VMID. Raises NotFound, and Conflict for several."""
    if guest := proxmox_store.guest(tx, word, teams):
        if guest.gone_at is not None:  # another guest may have its VMID by now
            raise Conflict(f"Guest {guest.vmid} ({guest.name}) no longer exists.", vmid=guest.vmid)
        return guest
    found = [one for one in _matching(tx, teams, GuestFilter(name=word, gone=False)) if one.name == word]
    if word.isdecimal():  # a word such as vm-100 is a name, and must not stand for another guest
        with suppress(ValidationFailed):
            numbered = _matching(tx, teams, GuestFilter(vmid=parse_vmid(word), gone=False))
            found += [one for one in numbered if one.name != word]
    return _only(found, word)


def by_vmid(tx: Tx, teams: Collection[str], vmid: int) -> Guest:
    """Return the guest of these teams with this VMID. Raises as :func:`find`."""
    return _only(_matching(tx, teams, GuestFilter(vmid=vmid, gone=False)), str(vmid))


def _matching(tx: Tx, teams: Collection[str], wanted: GuestFilter) -> list[Guest]:
    return proxmox_store.guest_page(tx, teams, MAX_ROWS, 0, wanted)[0]


def _only(found: list[Guest], word: str) -> Guest:
    if not found:
        raise NotFound(f"There is no guest '{word}'; GET /api/proxmox/guests lists the guests.")
    if len(found) > 1:
        places = first_of([f"{one.vmid} {one.name} on {one.node} ({one.id})" for one in found], MAX_NAMED)
        raise Conflict(
            f"Several guests are '{word}': {places}. Give the id of one in the field guest.",
            candidates=[{"id": one.id, "vmid": one.vmid, "name": one.name, "node": one.node} for one in found],
        )
    return found[0]
