"""Refuse schedules that fit no target, or that would patch a target while the window of another is open."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import replace
from datetime import datetime

from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import selection
from nanny_ops.control.fleet.selection import Candidate
from nanny_ops.control.schedules.store import schedule_store
from nanny_ops.control.schedules.store.schedule_store import Schedule
from nanny_ops.control.windows import occurrence
from nanny_ops.control.windows.occurrence import Occurrences
from nanny_ops.control.windows.store import Window
from nanny_ops.errors import Conflict, ValidationFailed
from nanny_ops.protocol.action import Action, Advice
from nanny_ops.protocol.schedule import ScheduleRequest
from nanny_ops.protocol.selection import Select


class Targets:
    """Hosts and guests, indexed so that thousands of selections of a few guests are quick."""

    def __init__(self, candidates: Sequence[Candidate]) -> None:
        """Index the candidates by VMID."""
        self._all, self._by_vmid = candidates, defaultdict[int, list[Candidate]](list)
        for candidate in candidates:
            if candidate.guest is not None:
                self._by_vmid[candidate.guest.vmid].append(candidate)

    def of(self, request: ScheduleRequest) -> Iterator[Candidate]:
        """Yield those that a schedule selects, whatever their status and updates are today."""
        wanted, unwanted = (replace(select, updates="") for select in selections(request))
        candidates = self._all
        if wanted.vmids and not (wanted.ranges or wanted.guest_ids):
            candidates = [candidate for vmid in wanted.vmids for candidate in self._by_vmid.get(vmid, ())]
        return selection.matching(candidates, wanted, unwanted)


def selections(request: ScheduleRequest) -> tuple[Select, Select]:
    """Return what a schedule selects and excludes; a node maintenance selects hosts."""
    if request.maintenance:
        return replace(request.select, kinds=["host"]), request.exclude
    return request.select, request.exclude


def check_schedule(tx: Tx, schedule: Schedule, now: datetime) -> None:
    """Raise ValidationFailed if the selection fits nothing, and Conflict with the name of another schedule."""
    targets = list(Targets(selection.all_candidates(tx, schedule.team_id)).of(schedule.definition))
    if not targets and not may_fit_once_started(tx, schedule.team_id, schedule.definition):
        raise ValidationFailed(
            Advice.of(
                "select: no target fits. A target must match every field, and hosts need the kind 'host'; compare "
                "names and tags with ",
                Action.LIST_GUESTS(),
                ".",
            ),
            field="select",
        )
    others = [other for other in schedule_store.filter_by(tx, team_id=schedule.team_id) if other.id != schedule.id]
    _check(tx, Targets(targets), occurrence.load(tx, schedule.window_id), others, now)


def check_window(tx: Tx, window: Window, changed: Occurrences, now: datetime) -> None:
    """Raise Conflict if a changed window would make one of its schedules collide with another."""
    users = schedule_store.filter_by(tx, window_id=window.id)
    # A new blackout is always accepted: it may be urgent, and it cannot cause an overlap.
    if not users or _only_adds_blackouts(occurrence.load(tx, window.id), changed):
        return
    fleet = Targets(selection.all_candidates(tx, window.team_id))
    targets = {candidate.place: candidate for user in users for candidate in fleet.of(user.definition)}
    others = [other for other in schedule_store.filter_by(tx, team_id=window.team_id) if other.window_id != window.id]
    _check(tx, Targets([*targets.values()]), changed, others, now)


def may_fit_once_started(tx: Tx, team_id: str, request: ScheduleRequest) -> bool:
    """Return whether a schedule without a known target may find one among the VMs whose system was never read."""
    return selection.may_match_once_started(selection.all_candidates(tx, team_id), *selections(request), request.policy)


def _only_adds_blackouts(old: Occurrences, new: Occurrences) -> bool:
    before, after = old.window, new.window
    kept = all(
        item in getattr(after.blackouts, name) for name, items in vars(before.blackouts).items() for item in items
    )
    return kept and all(
        getattr(after, name) == value
        for name, value in vars(before).items()
        if name not in {"blackouts", "description", "team_id", "guest_ids", "tags"}
    )


def _check(tx: Tx, targets: Targets, occurrences: Occurrences, others: Sequence[Schedule], now: datetime) -> None:
    apart: set[str] = set()
    for other in others:
        if other.window_id in apart or (shared := next(targets.of(other.definition), None)) is None:
            continue
        if (overlap := occurrences.find_overlap(occurrence.load(tx, other.window_id), now)) is not None:
            raise Conflict(
                f"The schedule '{other.name}' also patches {shared.name} ({shared.target}), and both windows are open "
                f"at {overlap.astimezone(occurrences.zone):%F %R %Z}; exclude the target or move a window.",
                schedule=other.name,
                schedule_id=other.id,
            )
        apart.add(other.window_id)
