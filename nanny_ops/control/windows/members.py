"""The guests of one window."""

from collections import Counter
from collections.abc import Sequence
from typing import NamedTuple

from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import selection
from nanny_ops.control.fleet.store.selection_store import GuestSummary
from nanny_ops.control.guests.store import record_store
from nanny_ops.control.support import validators
from nanny_ops.control.windows.store import Window
from nanny_ops.errors import ValidationFailed
from nanny_ops.protocol.window import WindowRequest


class Members(NamedTuple):
    """The names of the guests that a window has at present, and a warning for each tag that no guest has."""

    names: list[str]
    warnings: list[str]


def of(tx: Tx, window: Window) -> Members:
    """Return the guests of a window."""
    wanted = window.definition
    if not (wanted.guest_ids or wanted.tags):
        return Members([], [])
    tags, names, used = {tag.lower() for tag in wanted.tags}, [], set[str]()
    for guest in _present(tx, window.team_id):
        used.update(own := validators.tags(guest.tags))
        if guest.id in wanted.guest_ids or not tags.isdisjoint(own):
            names.append(guest.name)
    unused = [f"No guest has the tag {tag}; compare it with 'nanny-ops guest list'." for tag in sorted(tags - used)]
    return Members(sorted(names), unused)


def names_of(tx: Tx, window: WindowRequest) -> list[str]:
    """Return the guests that a window names by ID, each by a word that :func:`ids_of` understands."""
    guests = _present(tx, window.team_id)
    uses = Counter(guest.name for guest in guests)
    return sorted(one.name if uses[one.name] == 1 else one.id for one in guests if one.id in window.guest_ids)


def ids_of(tx: Tx, team_id: str, words: Sequence[str], before: Sequence[str]) -> list[str]:
    """Return the IDs of guests by name, VMID or ID. Raises ValidationFailed.

    Those ``before`` that are gone stay, since a restore may bring them back.
    """
    guests = _present(tx, team_id)
    found = [key for key in before if key not in {guest.id for guest in guests}]
    for word in words:
        fitting = [guest.id for guest in guests if word in {guest.id, guest.name, str(guest.vmid)}]
        if len(fitting) != 1:
            problem = "Several guests are called" if fitting else "There is no guest"
            raise ValidationFailed(f"guests: {problem} {word[:64]!r}; see the list of guests.", field="guests")
        found += fitting
    return list(dict.fromkeys(found))


def _present(tx: Tx, team_id: str) -> list[GuestSummary]:
    guests = (one.guest for one in selection.all_candidates(tx, team_id))
    return [guest for guest in guests if guest is not None and guest.gone_at is None and not guest.template]


def check(tx: Tx, team_id: str, new: WindowRequest, old: WindowRequest | None) -> None:
    """Raise ValidationFailed for a guest or a tag that cannot exist, which would protect nothing."""
    for tag in new.tags:
        if not tag.isprintable() or list(validators.tags(tag)) != [tag.lower()]:
            raise ValidationFailed(f"tags: {tag!r} is not a single tag; list each tag separately.", field="tags")
    added = set(new.guest_ids).difference(old.guest_ids if old else ())
    known = record_store.with_ids(tx, team_id, [key for key in added if key.isprintable()])
    if unknown := sorted(added.difference(guest.id for guest in known)):
        message = f"guest_ids: the team has no guest with the ID {unknown[0]!r}; GET /api/proxmox/guests lists the IDs."
        raise ValidationFailed(message, field="guest_ids")
