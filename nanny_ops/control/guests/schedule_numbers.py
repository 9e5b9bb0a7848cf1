"""A VMID in a schedule stands for the guest that had it, and follows that guest.

Before a VMID changes hands, schedules get the ids of its guests in its place. Afterwards an id becomes a VMID again
wherever that number says the same. So ids remain only for guests that have lost their VMID, or share it with a guest of
another cluster.
"""

from collections.abc import Collection
from dataclasses import replace
from functools import partial

from nanny_ops.control.db.database import Tx
from nanny_ops.control.guests.store import record_store, word_store
from nanny_ops.control.guests.store.record_store import Record
from nanny_ops.control.guests.store.word_store import Choice
from nanny_ops.protocol.selection import Select


def release(tx: Tx, team_id: str, vmid: int) -> None:
    """Prepare the schedules for a guest's leaving its VMID."""
    for choice in word_store.choices(tx, team_id):
        if vmid in choice.guests.vmids:
            _to_ids(tx, team_id, choice, vmid)


def share(tx: Tx, team_id: str, vmids: Collection[int]) -> dict[int, list[Record]]:
    """Prepare the schedules for further guests with these VMIDs; return the guests that the numbers stood for.

    A schedule for some nodes or clusters is left as it is, since it may have named the newcomer in advance.
    """
    meant = {}
    for choice in word_store.choices(tx, team_id):
        if not choice.is_local:
            for vmid in set(choice.guests.vmids).intersection(vmids):
                meant[vmid] = _to_ids(tx, team_id, choice, vmid)
    return meant


def settle(tx: Tx, team_id: str) -> None:
    """Write VMIDs in place of ids wherever they stand for the same guests."""
    for choice in word_store.choices(tx, team_id):
        if choice.guests.guest_ids:
            word_store.rewrite(tx, choice, partial(with_numbers, tx, team_id))


def _to_ids(tx: Tx, team_id: str, choice: Choice, vmid: int) -> list[Record]:
    holders = record_store.with_vmid(tx, team_id, vmid)
    if holders:
        word_store.rewrite(tx, choice, partial(with_ids, vmid=vmid, ids=[record.id for record in holders]))
    return holders


def with_ids(guests: Select, vmid: int, ids: Collection[str]) -> Select:
    """Return a selection with the ids of guests in place of their VMID."""
    if vmid not in guests.vmids:
        return guests
    vmids = [number for number in guests.vmids if number != vmid]
    return replace(guests, vmids=vmids, guest_ids=list(dict.fromkeys([*guests.guest_ids, *ids])))


def with_numbers(tx: Tx, team_id: str, guests: Select) -> Select:
    """Return a selection with VMIDs in place of the ids for which they say the same."""
    for vmid in sorted({record.vmid for record in record_store.with_ids(tx, team_id, guests.guest_ids)}):
        holders = {record.id for record in record_store.with_vmid(tx, team_id, vmid)}
        if holders and holders.issubset(guests.guest_ids):
            ids = [key for key in guests.guest_ids if key not in holders]
            guests = replace(guests, vmids=list(dict.fromkeys([*guests.vmids, vmid])), guest_ids=ids)
    return guests
