"""What a new definition of a schedule alters, by the hosts and guests of today."""

from collections.abc import Iterable
from dataclasses import replace
from datetime import datetime

from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import left_alone, selection
from nanny_ops.control.fleet.selection import Candidate
from nanny_ops.control.schedules.conflict import Targets
from nanny_ops.protocol.logic import plan_words, schedule_words
from nanny_ops.protocol.schedule import Schedule, ScheduleChanges, ScheduleRequest
from nanny_ops.protocol.selection import Select

Names = dict[tuple[str, str], str]


def between(tx: Tx, old: Schedule, new: Schedule, now: datetime) -> ScheduleChanges:
    """Compare two versions of a schedule; that reads the whole fleet of its team, so keep it out of the writer."""
    fleet = Targets(_patchable(tx, selection.all_candidates(tx, old.team_id), now))
    before = _selected(fleet, old)
    after = _selected(fleet, new)
    excluded = _selected(fleet, replace(old, exclude=Select())).keys() - before.keys()
    # A dry run patches nothing, so the change of the mode adds or removes all targets.
    is_patching = "apply" in (old.policy.mode, new.policy.mode)
    was_patched = {} if is_patching and old.policy.mode != "apply" else before
    is_patched = {} if is_patching and new.policy.mode != "apply" else after
    added = _names(is_patched, is_patched.keys() - was_patched.keys())
    removed = _names(was_patched, was_patched.keys() - is_patched.keys())
    verb = "patched" if is_patching else "checked"
    lines = []
    if added:
        lines.append(f"Now also {verb}: {plan_words.join(added)}.")
    if removed:
        lines.append(f"No longer {verb}: {plan_words.join(removed)}.")
    return ScheduleChanges(
        lines=[*lines, *schedule_words.differences(old, new)],
        added=added,
        removed=removed,
        no_longer_excluded=_names(after, excluded & after.keys()),
    )


def targets_of(tx: Tx, schedule: Schedule, now: datetime) -> tuple[list[str], list[str]]:
    """Return the names of the targets that a schedule covers, and of those that it excludes."""
    fleet = Targets(_patchable(tx, selection.all_candidates(tx, schedule.team_id), now))
    covered, chosen = _selected(fleet, schedule), _selected(fleet, replace(schedule, exclude=Select()))
    return _names(covered, covered), _names(chosen, chosen.keys() - covered.keys())


def _patchable(tx: Tx, candidates: list[Candidate], now: datetime) -> list[Candidate]:
    """Leave out the guests that are left alone, whatever a schedule says."""
    alone = left_alone.of_guests(tx, [one.guest.id for one in candidates if one.guest])
    return [
        one
        for one in candidates
        if one.guest is None or not (one.guest.id in alone or left_alone.exclusion_of(one.guest, now))
    ]


def _selected(fleet: Targets, request: ScheduleRequest) -> Names:
    return {candidate.place: candidate.name or candidate.target for candidate in fleet.of(request)}


def _names(names: Names, places: Iterable[tuple[str, str]]) -> list[str]:
    return sorted(names[place] for place in places)
