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
from nanny_ops.protocol.patch_batch import Select
from nanny_ops.protocol.schedule import ScheduleRequest

#: A larger fleet is selected by rules alone.
MAX_GUESTS = 500
#: The names of the boxes, and of the hidden field with the values of those that were shown with a tick.
FIELD, BEFORE = "guests", "guests_before"
#: The value of the box for guests that are added later; the others have the ID of their guest.
FUTURE = "future"


@dataclass(frozen=True)
class Choice:
    """A guest of the list. One that is left alone has no box."""

    id: str
    vmid: int
    candidate: Candidate
    is_left_alone: bool


def choices(tx: Tx, team_id: str, request: ScheduleRequest, now: datetime) -> list[Choice]:
    """Return the guests of a team by name; none if the schedule selects hosts, or if there are too many."""
    if request.maintenance or request.select.agents or "host" in request.select.kinds:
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
    """Return whether a schedule selects or excludes by more than the VMIDs that ticks stand for."""
    return any(replace(part, vmids=[]) != Select() for part in (request.select, request.exclude))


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
    exclude = replace(exclude, vmids=_without(exclude.vmids, _vmids(guests, added)))
    if FUTURE in removed:
        select = Select(vmids=_vmids(guests, wanted), clusters=select.clusters)
    elif FUTURE in added:
        select = replace(select, vmids=[])
        unwanted = _matching(guests, select, exclude) - wanted
        exclude = replace(exclude, vmids=_with(exclude.vmids, _vmids(guests, unwanted)))
    elif _is_list(select):
        kept = _without(select.vmids, _vmids(guests, removed))
        select = replace(select, vmids=_with(kept, _vmids(guests, added)))
    else:
        exclude = replace(exclude, vmids=_with(exclude.vmids, _vmids(guests, removed)))
    _check(guests, wanted, _matching(guests, select, exclude))
    return select, exclude


def _check(guests: Sequence[Choice], wanted: set[str], matching: set[str]) -> None:
    """Refuse ticks that the selection cannot express; an empty list of VMIDs would mean all guests."""
    if not any(guest.id in wanted for guest in guests):
        raise ValidationFailed("Tick at least one guest.", field=FIELD)
    for guest in guests:
        if (guest.id in wanted) == (guest.id in matching):
            continue
        name = f"{guest.candidate.name} ({guest.vmid})"
        if sum(other.vmid == guest.vmid for other in guests) > 1:
            problem = f"A guest of another cluster has the same VMID as {name}. Choose between them by tag or node."
        else:
            problem = f"A rule leaves {name} out. Change it under 'Select by tag, name, pool or node'."
        raise ValidationFailed(problem, field=FIELD)


def _is_list(select: Select) -> bool:
    """Return whether a selection names its guests, so that it takes none that is added later."""
    return bool(select.vmids) and not select.ranges


def _matching(guests: Sequence[Choice], select: Select, exclude: Select) -> set[str]:
    found = selection.matching((guest.candidate for guest in guests), select, exclude)
    return {candidate.guest.id for candidate in found if candidate.guest}


def _vmids(guests: Sequence[Choice], ids: set[str]) -> list[int]:
    return sorted({guest.vmid for guest in guests if guest.id in ids})


def _with(vmids: list[int], more: list[int]) -> list[int]:
    return list(dict.fromkeys([*vmids, *more]))


def _without(vmids: list[int], fewer: list[int]) -> list[int]:
    return [vmid for vmid in vmids if vmid not in fewer]
