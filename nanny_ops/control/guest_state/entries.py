"""What the morning report would say today of the last attempt on each machine, unless that has simply passed."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import replace
from datetime import datetime
from typing import NamedTuple

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import patch_status
from nanny_ops.control.guest_state.attempt import Attempt, Mark
from nanny_ops.control.guest_state.history import History
from nanny_ops.control.holds.interface import ChosenHolds, Suspects
from nanny_ops.control.reports import held_back, results
from nanny_ops.control.reports import store as report_store
from nanny_ops.control.reports import subject as report_subject
from nanny_ops.control.reports.ends import entry as report_entry
from nanny_ops.control.reports.ends.entry import Entry
from nanny_ops.control.reports.store import Child
from nanny_ops.control.reports.subject import Subject
from nanny_ops.control.reports.target_item import verdict_of
from nanny_ops.errors import NotFound
from nanny_ops.protocol.patch_report import SOURCE_FAULTS
from nanny_ops.protocol.report import ReportTarget
from nanny_ops.protocol.views.updates import UpkeepRow

#: Warnings that end without a patch. The patch status knows whether they still hold, so the overview asks that.
_IN_PATCH_STATUS = frozenset({"reboot_required", "restart_required", "security_updates_left", *SOURCE_FAULTS})


class Told(NamedTuple):
    """An attempt, its entry in the report, and the present patch status of its machine."""

    attempt: Attempt
    entry: Entry
    status: UpkeepRow


def read(tx: Tx, person: Person, history: History, holds: ChosenHolds, now: datetime) -> list[Told]:
    """Return the entries, oldest first; a machine has two if a run has missed it since its last patch."""
    groups = defaultdict[tuple[str, str], list[Attempt]](list)
    for one in _attempts(tx, history):
        run = history.run_of(one) if one.parent_id else None
        groups[one.machine.team_id, run.id if run else one.parent_id].append(one)
    if not groups:
        return []
    ids = {one.machine.id for attempts in groups.values() for one in attempts}
    rows = patch_status.rows_of(tx, person.teams, ids, now)
    found = []
    for (team_id, key), attempts in groups.items():
        subject, children = _work(tx, person, team_id, key, attempts)
        pairs = list(_targets(tx, subject, children, attempts))
        status = {(target.target, target.name): rows[one.machine.id] for one, target in pairs}
        targets, held = [_as_of_today(tx, *pair) for pair in pairs], held_back.find(tx, subject)
        entries = report_entry.of_targets(tx, subject, targets, status, held, holds, now)
        for (one, _), entry in zip(pairs, entries, strict=True):
            found.append(Told(one, replace(entry, has_open_fixes=False), rows[one.machine.id]))
    return sorted(found, key=lambda told: told.attempt.at)


def _attempts(tx: Tx, history: History) -> Iterator[Attempt]:
    for one in history.last.values():
        if one.mark != Mark.RUNNING and (not one.is_flawless or _has_suspects(tx, one)):
            yield one
    planned = [one for one in history.omitted if history.is_rollout(one.parent_id) and one.mark != Mark.RUNNING]
    for key, one in {one.machine.id: one for one in sorted(planned, key=lambda one: one.at)}.items():
        if one.mark.is_trouble and (key not in history.last or history.last[key].at < one.at):
            yield one


def _has_suspects(tx: Tx, one: Attempt) -> bool:
    own = Suspects.of_team(tx, one.machine.team_id).histories.get(one.machine.place)
    return own is not None and bool(own.held)


def _work(tx: Tx, person: Person, team_id: str, key: str, attempts: Sequence[Attempt]) -> tuple[Subject, list[Child]]:
    try:
        subject = report_subject.get(tx, person, key, attempts[0].at)
    except NotFound:  # single orders have no report, and retention may delete a parent first
        orders = report_store.single_orders(tx, [one.order_id for one in attempts])
        return Subject("", team_id, "", attempts[0].at), orders
    places = {one.machine.place for one in attempts}
    targets = {one.machine.target if one.machine.vmid else "host" for one in attempts}
    children = report_store.children_on(tx, subject.parent_id, targets)
    subject = replace(subject, only=frozenset(target for _, target in places))
    return subject, [child for child in children if child.place in places]


def _targets(
    tx: Tx, subject: Subject, children: Sequence[Child], attempts: Sequence[Attempt]
) -> Iterator[tuple[Attempt, ReportTarget]]:
    targets, places = results.of_subject(tx, subject, children), {child.id: child.place for child in children}
    by_place = {places[target.order_id]: target for target in targets if target.order_id in places}
    by_name = {(target.target, target.name): target for target in targets if not target.order_id}
    for one in attempts:
        machine = one.machine
        name = machine.target if machine.vmid else "host", one.planned_name or machine.name
        if target := by_place.get(machine.place) or by_name.get(name):
            yield one, target


def _as_of_today(tx: Tx, one: Attempt, target: ReportTarget) -> ReportTarget:
    verdict = verdict_of(target)
    outdated = _IN_PATCH_STATUS - {"security_updates_left"} if _has_suspects(tx, one) else _IN_PATCH_STATUS
    return replace(target, verdict=verdict.without(*outdated))
