"""Schedules and their runs as the API shows them."""

import shlex
from dataclasses import replace
from datetime import datetime
from typing import cast

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.schedule import INDEFINITELY
from nanny_ops.control.fleet import selection, selection_warning
from nanny_ops.control.fleet.store import selection_store
from nanny_ops.control.guests.store import record_store
from nanny_ops.control.pause import store as pause_store
from nanny_ops.control.pause.store import StoredPause
from nanny_ops.control.schedules import forecast as schedule_forecast
from nanny_ops.control.schedules import own_window, snapshot_clash, work
from nanny_ops.control.schedules import span as schedule_span
from nanny_ops.control.schedules.store import schedule_run_store, schedule_store
from nanny_ops.control.support.name_list import join_names
from nanny_ops.control.windows import occurrence, rhythm
from nanny_ops.protocol.logic.remedy import lacks_protection
from nanny_ops.protocol.schedule import RunState, Schedule, ScheduleRequest, ScheduleRun
from nanny_ops.protocol.text.clock import parse_stamp, stamp, stamp_optional


def page(tx: Tx, person: Person, limit: int, offset: int, name: str, now: datetime) -> tuple[list[Schedule], int]:
    """Return a page of schedules by name, and the total."""
    found, total = schedule_store.page(tx, person.teams, limit, offset, name)
    return [to_response(tx, schedule, now) for schedule in found], total


def page_of_runs(tx: Tx, schedule: schedule_store.Schedule, limit: int, offset: int) -> tuple[list[ScheduleRun], int]:
    """Return a page of runs, newest first, and the total."""
    found, total = schedule_run_store.page(tx, schedule.id, limit, offset)
    return [_to_run(tx, run) for run in found], total


def to_response(tx: Tx, schedule: schedule_store.Schedule, now: datetime) -> Schedule:
    """Return a schedule with its next occurrence and its last run."""
    occurrences, last = occurrence.load(tx, schedule.window_id), schedule_run_store.last(tx, schedule.id)
    following = next(schedule_span.planned(schedule, occurrences, now), None)
    paused, is_own = schedule_span.is_paused(schedule, now), own_window.is_own(occurrences.window)
    current = occurrences.current(now)
    active = following or (last and last.is_open) or next(occurrences.upcoming(now), None)
    return Schedule(
        **vars(replace(schedule.definition, window=occurrences.window.name)),
        id=schedule.id,
        window_id=schedule.window_id,
        time_zone=occurrences.zone.key,
        state="paused" if paused else "active" if active else "finished",
        paused_until=None if schedule.paused_until == INDEFINITELY else stamp_optional(schedule.paused_until),
        skip_at=stamp_optional(schedule_span.skipped_start(schedule, occurrences, now)),
        next=occurrences.to_response(following) if following else None,
        last_run=_to_run(tx, last) if last else None,
        missed=schedule.missed,
        created_by=schedule.created_by,
        created_at=stamp(schedule.created_at),
        updated_at=stamp(schedule.updated_at),
        unprotected=_is_unprotected(schedule.definition),
        starts_now=bool(current and not paused and not (last and last.end_at > current.start)),
        rhythm=rhythm.of(occurrences.window, now).words,
        time=occurrences.window.cron if is_own else "",
        duration_seconds=occurrences.window.duration_seconds if is_own else 0,
        guest_names=_guest_names(tx, schedule),
    )


def pause_over_next_run(tx: Tx, shown: Schedule, now: datetime) -> StoredPause | None:
    """Return the pause of all changes if it lasts beyond the start of a schedule's next run."""
    if shown.policy.mode != "apply" or shown.next is None:
        return None
    pause = pause_store.of_team(tx, shown.team_id, now)
    return pause if pause and (pause.until is None or pause.until > parse_stamp(shown.next.start)) else None


def with_forecast(tx: Tx, shown: Schedule, now: datetime) -> Schedule:
    """Return a schedule with its warnings; that reads the whole fleet of its team, so keep it out of the writer."""
    unmatched = selection_warning.find(tx, shown.team_id, shown.select, shown.exclude)
    clashes = snapshot_clash.warnings(tx, shown, now)
    paused = [f"{pause.text} The next run is skipped."] if (pause := pause_over_next_run(tx, shown, now)) else []
    return replace(shown, warnings=paused + unmatched + clashes + schedule_forecast.of_schedule(tx, shown, now))


def with_name_checked(tx: Tx, shown: Schedule, now: datetime) -> Schedule:
    """Return a schedule with a further warning if its name says another rhythm; the overview does not repeat that."""
    misnamed = rhythm.contradiction(shown.name, rhythm.of(occurrence.load(tx, shown.window_id).window, now))
    return replace(shown, warnings=[misnamed, *(shown.warnings or ())]) if misnamed else shown


def with_gains(schedule: schedule_store.Schedule, shown: Schedule) -> Schedule:
    """Return a schedule with warnings about what a migration has changed; a change of the schedule removes them."""
    words = {"protect": "a snapshot or backup", "probes": "the health check", "downgrades": "automatic downgrades"}
    notes = []
    if gained := join_names([words[name] for name in schedule.request.get("gained", ())]):
        notes.append(
            f"The upgrade of nanny-ops added {gained} to this schedule. Its targets, times and reboots are unchanged."
        )
    if schedule.request.get("declined_downgrades"):
        notes.append(
            "Automatic downgrades were switched off for this schedule, so it saves no packages since the upgrade of "
            "nanny-ops. A downgrade keeps the data that a rollback discards; to allow downgrades, run "
            f"'{shlex.join(['nanny-ops', 'schedule', 'change', shown.name, '--save-packages'])}'."
        )
    return replace(shown, warnings=[*(shown.warnings or ()), *notes]) if notes else shown


def _is_unprotected(terms: ScheduleRequest) -> bool:
    """Leave out a schedule of hosts, which can have no snapshot."""
    has_guests = terms.maintenance is None and set(selection.kinds_of(terms.select)) != {"host"}
    return has_guests and lacks_protection(terms.policy.mode, terms.policy.protect)


def _guest_names(tx: Tx, schedule: schedule_store.Schedule) -> dict[str, str]:
    """Return the names by VMID and by id; guests of several clusters may share a VMID."""
    wanted, unwanted = schedule.definition.select, schedule.definition.exclude
    by_id = {
        record.id: f"{record.name} (gone)" if record.gone_at else f"{record.label} on {record.node}"
        for record in record_store.with_ids(tx, schedule.team_id, [*wanted.guest_ids, *unwanted.guest_ids])
    }
    vmids = {*wanted.vmids, *unwanted.vmids}
    if not vmids:
        return by_id
    names: dict[str, list[str]] = {}
    for guest in selection_store.guest_summaries(tx, [schedule.team_id], vmids=vmids):
        if guest.name:
            names.setdefault(str(guest.vmid), []).append(guest.name)
    return {vmid: "/".join(some) for vmid, some in names.items()} | by_id


def _to_run(tx: Tx, run: schedule_run_store.Run) -> ScheduleRun:
    result, remarks, troubles = work.result(tx, run)
    return ScheduleRun(
        id=run.id,
        schedule_id=run.schedule_id,
        trigger="manual" if run.occurrence is None else "window",
        start=stamp(run.start_at),
        end=stamp(run.end_at),
        state=cast("RunState", run.public_state),
        reason=run.reason,
        result=result,
        remarks=remarks,
        troubles=troubles,
        **work.order_ids(run),
    )
