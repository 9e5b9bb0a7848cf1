"""The guests to tick in a schedule's form.

The form sends what was ticked when it was shown, and only the difference changes the selection. So a rule by tag, node
or pool survives, and so does an exclusion of a guest that the list lacks.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import datetime

from starlette.datastructures import FormData

from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import left_alone, selection
from nanny_ops.control.fleet.selection import Candidate
from nanny_ops.errors import ValidationFailed
from nanny_ops.protocol.schedule import ScheduleRequest
from nanny_ops.protocol.selection import Select

#: A larger fleet is selected by rules alone.
MAX_GUESTS = 500
#: The names of the boxes, and of the hidden field with the values of those that were shown with a tick.
FIELD, BEFORE = "guests", "guests_before"
#: The value of the box for guests that are added later; the others have the ID of their guest.
FUTURE = "future"


@dataclass(frozen=True)
class Choice:
    """A guest of the list, or a node, whose VMID is 0. A guest that is left alone has no box."""

    id: str
    vmid: int
    candidate: Candidate
    is_left_alone: bool


def choices(tx: Tx, team_id: str, request: ScheduleRequest, now: datetime) -> list[Choice]:
    """Return the guests of a team by name; none if the schedule selects hosts, or if there are too many."""
    if request.select.agents or "host" in request.select.kinds:
        return []
    candidates = selection.all_candidates(tx, team_id)
    guests = [(one.guest, one) for one in candidates if one.guest and not one.guest.template and not one.guest.gone_at]
    if len(guests) > MAX_GUESTS:
        return []
    appliances = left_alone.of_guests(tx, [guest.id for guest, _ in guests])
    found = []
    for guest, candidate in guests:
        is_appliance = guest.id in appliances and not request.policy.script_id
        is_excluded = left_alone.exclusion_of(guest, now) is not None
        found.append(Choice(guest.id, guest.vmid, candidate, is_appliance or is_excluded))
    return sorted(found, key=lambda choice: (choice.candidate.name.lower(), choice.vmid))


def ticked(guests: Sequence[Choice], select: Select, exclude: Select) -> list[str]:
    """Return the values of the boxes that show a selection."""
    matching = _matching(guests, select, exclude)
    values = [guest.id for guest in guests if guest.id in matching and not guest.is_left_alone]
    return values if _is_list(select) else [*values, FUTURE]


def has_rule(request: ScheduleRequest) -> bool:
    """Return whether a schedule selects or excludes by more than the VMIDs or nodes that ticks stand for."""
    parts = (request.select, request.exclude)
    if request.maintenance:
        return any(replace(part, kinds=[], nodes=[], agents=[]) != Select() for part in parts)
    return any(replace(part, vmids=[], guest_ids=[]) != Select() for part in parts)


def apply(sent: FormData, guests: Sequence[Choice], select: Select, exclude: Select) -> tuple[Select, Select]:
    """Return selection and exclusion with the ticks that were changed. Raises ValidationFailed."""
    if BEFORE not in sent or not guests:
        return select, exclude
    before = set(str(sent[BEFORE]).split())
    after = {str(value) for value in sent.getlist(FIELD)}
    if before == after:
        return select, exclude
    added = after - before
    removed = before - after
    wanted = (_matching(guests, select, exclude) | added) - removed
    left_out = _named(guests, exclude) - added
    if FUTURE in removed:
        select = _naming(guests, Select(clusters=select.clusters), wanted)
    elif FUTURE in added:
        select = replace(select, vmids=[], guest_ids=[])
        left_out |= _matching(guests, select, exclude) - wanted
    elif _is_list(select):
        select = _naming(guests, select, (_named(guests, select) | added) - removed)
    else:
        left_out |= removed
    exclude = _naming(guests, exclude, left_out)
    _check(guests, wanted, _matching(guests, select, exclude))
    return select, exclude


def _check(guests: Sequence[Choice], wanted: set[str], matching: set[str]) -> None:
    """Refuse ticks that the selection cannot express; an empty list of VMIDs would mean all guests."""
    if not any(guest.id in wanted for guest in guests):
        raise ValidationFailed("Select at least one guest.", field=FIELD)
    for guest in guests:
        if (guest.id in wanted) == (guest.id in matching):
            continue
        name = f"{guest.candidate.name} ({guest.vmid})"
        problem = f"A rule excludes {name}. Change the rule under 'Select by tag, name, pool or node'."
        raise ValidationFailed(problem, field=FIELD)


def _is_list(select: Select) -> bool:
    """Return whether a selection names its guests, so that it takes none that is added later."""
    return bool(select.vmids or select.guest_ids) and not select.ranges


def _matching(guests: Sequence[Choice], select: Select, exclude: Select) -> set[str]:
    found = selection.matching((guest.candidate for guest in guests), select, exclude)
    return {candidate.guest.id for candidate in found if candidate.guest}


def _named(guests: Sequence[Choice], part: Select) -> set[str]:
    return {guest.id for guest in guests if guest.vmid in part.vmids or guest.id in part.guest_ids}


def _naming(guests: Sequence[Choice], part: Select, ids: set[str]) -> Select:
    """Return a part that names just these guests of the list: by VMID, unless another cluster's guest has that too."""
    chosen = [guest for guest in guests if guest.id in ids]
    of_others = {guest.vmid for guest in guests if guest.id not in ids}
    vmids = dict.fromkeys([*part.vmids, *sorted(guest.vmid for guest in chosen)])
    listed = {guest.id for guest in guests}
    guest_ids = [key for key in part.guest_ids if key not in listed]
    guest_ids += [guest.id for guest in chosen if guest.vmid in of_others]
    return replace(part, vmids=[vmid for vmid in vmids if vmid not in of_others], guest_ids=guest_ids)
