"""Carry a target's regressions from one check to the next: which go on, which have ended, and which are new."""

from dataclasses import replace
from datetime import datetime

from nanny_ops.errors import MachineError
from nanny_ops.machine.procedure.health.logs import symptoms
from nanny_ops.machine.procedure.regressions import changes, evidence, following, old_versions, search_scope
from nanny_ops.machine.procedure.regressions.period import KEPT, Period
from nanny_ops.machine.procedure.regressions.readings import Readings
from nanny_ops.machine.procedure.regressions.seen import Seen
from nanny_ops.machine.procedure.regressions.symptom import Symptom, seconds
from nanny_ops.machine.procedure.target_query import Commands
from nanny_ops.protocol.regression import (
    COUNTED,
    ENDED,
    FAILS,
    MAX_ENTRIES,
    OBSERVATION_PERIOD,
    OF_THE_WEB,
    Regression,
    SuspectedUpdate,
)
from nanny_ops.protocol.text.plural import counted

#: Symptoms whose evidence one check gathers; further ones wait for the next check.
MAX_SEARCHES = 10
#: The ties of packages whose replacement takes effect without a restart of the service.
_NOT_LOADED = ("called", "script", "server")
#: Seconds without a failure after which a symptom ends, although no success has shown that; a job may be a monthly one.
_QUIET = {
    "process": symptoms.QUIET,
    "error_line": symptoms.QUIET,
    "request": OBSERVATION_PERIOD.total_seconds(),
    "job": KEPT.total_seconds(),
}


def updated(target: Commands, period: Period, seen: Seen, now: datetime, unread: list[str]) -> Period:
    """Return a period after a check; what the target does not answer is added to ``unread``."""
    period = _with_restarts(changes.noted(period, seen.changes), seen)
    present = {one.regression.key: one.regression for one in seen.symptoms}
    earlier = {one.key: one for one in period.regressions}
    known = {key: _followed(period, one, present.get(key), seen, now) for key, one in earlier.items()}
    failing = [one for one in seen.symptoms if one.regression.state == FAILS]
    failing = [one for one in failing if one.regression.service not in seen.stopped]
    new = [found for one in failing if (found := _as_new(period, one, earlier.get(one.regression.key)))]
    new = [one for one in new if one.regression.key not in earlier.keys() & seen.tested]
    new.sort(key=lambda one: (one.regression.key in earlier, one.regression.signal == "error_line"))
    readings, waiting = Readings(target), list[str]()
    gathered = {one.key: one for one in _with_evidence(readings, period, new, seen, now, waiting)}
    known |= gathered
    put_off = {one.regression.key for one in new}.difference(gathered)
    unread += waiting
    ordered = sorted(known.values(), key=lambda one: (not one.is_open, one.is_weak, -seconds(one.last_at)))
    kept = [old_versions.looked_up(readings, period, one) for one in ordered[:MAX_ENTRIES]]
    ended_at = {one.key: period.ended_at.get(one.key) or _end_of(period, one) for one in kept if not one.is_open}
    kinds = _error_kinds(period, kept, [one for one in failing if one.regression.key not in put_off])
    period = replace(period, regressions=kept, ended_at=ended_at, error_kinds=kinds)
    if seen.look is None or waiting:  # the next check must not take a waiting symptom's service to have worked
        return period
    patches, foreign = ([patch.seen_in(seen.look) for patch in some] for some in (period.patches, period.foreign))
    return replace(period, patches=patches, foreign=foreign, checked_at=seen.look.time)


def _end_of(period: Period, ended: Regression) -> int:
    """Return until when a symptom may have gone on after the last check that has seen it."""
    replaced = (period.changed_at.get(changes.bare(one.name), 0) for one in ended.suspects if not one.is_installed)
    return max([int(seconds(ended.last_at)), *replaced])


def _started_at(period: Period, known: Regression, seen: Seen) -> int | None:
    """Return the latest start among the services of a symptom; None for a job, and unless all of them run."""
    if seen.look is None or known.signal == "job":
        return None
    backends = search_scope.backends(period.good_state.before, known.service) if known.signal in OF_THE_WEB else []
    units = [seen.look.find(name) for name in (known.service, *backends)]
    starts = [unit.started if unit and unit.pid and unit.is_up else 0 for unit in units]
    return int(max(starts)) if all(starts) else None


def _with_restarts(period: Period, seen: Seen) -> Period:
    """Return a period in which a version that had kept running counts as replaced only at its service's restart."""
    changed_at = dict(period.changed_at)
    for known in period.regressions:
        for name in (changes.bare(one.name) for one in known.suspects if one.still_runs and known.is_open):
            changed_at[name] = max(changed_at.get(name, 0), _started_at(period, known, seen) or 0)
    return replace(period, changed_at=changed_at)


def _error_kinds(period: Period, kept: list[Regression], failing: list[Symptom]) -> dict[str, list[str]]:
    """Return the kinds of errors of each open symptom, so that errors which alternate are reported once each."""
    kinds = {one.key: period.error_kinds.get(one.key, []) for one in kept if one.is_open}
    for one in failing:
        if (key := one.regression.key) in kinds and one.error_kind not in kinds[key]:
            kinds[key] = [*kinds[key], one.error_kind][-MAX_ENTRIES:]
    return kinds


def _as_new(period: Period, symptom: Symptom, known: Regression | None) -> Symptom | None:
    """Return a failing symptom if it is a new failure; None if it only continues the known one."""
    present = symptom.regression
    if known is None:
        return symptom
    if present.last_at <= known.last_at:
        return None
    if not known.is_open:
        return _as_return(period, symptom, known)
    if known.is_weak and known.signal in COUNTED and present.since > known.last_at:  # it has worked in between
        return symptom
    kinds = period.error_kinds.get(known.key)  # None if they are unknown
    if kinds and symptom.error_kind not in kinds:
        # The logs do not say when the error changed.
        return replace(symptom, regression=replace(present, since=present.last_at))
    return None


def _as_return(period: Period, symptom: Symptom, known: Regression) -> Symptom:
    """Date a symptom that is back after a further foreign update of a suspect; no success divides counted crashes."""
    present = symptom.regression
    if present.since > known.last_at:
        return symptom
    between = [patch for patch in period.foreign if seconds(known.last_at) < patch.began <= seconds(present.last_at)]
    if any(changes.bare(one.name) in patch.versions for patch in between for one in known.suspects):
        return replace(symptom, regression=replace(present, since=present.last_at))
    return symptom


def _followed(period: Period, known: Regression, present: Regression | None, seen: Seen, now: datetime) -> Regression:
    """Return a regression of an earlier check in its present state; its beginning and its evidence stay."""
    if present is not None and present.worked_at > known.worked_at:
        known = replace(known, worked_at=present.worked_at)
    if not known.is_open:
        return known
    if present is not None:
        known = replace(known, missing_successes=present.missing_successes)
    if present is not None and present.state == FAILS:
        known = replace(known, text=present.text, last_at=present.last_at, count_since=present.count_since)
        failures = present.failures if known.signal in COUNTED else known.failures + 1
        known = replace(known, failures=failures, fails_every_request=present.fails_every_request)
    failed_at, started_at = seconds(known.last_at), _started_at(period, known, seen)
    known = replace(known, suspects=[_as_installed(period, one, failed_at, started_at) for one in known.suspects])
    return replace(known, state=_state(period, known, present, seen, now))


def _as_installed(
    period: Period, suspect: SuspectedUpdate, failed_at: float, started_at: int | None
) -> SuspectedUpdate:
    """Return a suspect as it is now. A newer version with which the symptom has gone on takes its place."""
    began = next((patch.began for patch in period.installations if patch.id == suspect.patch_id), 0)
    # A downgrade may bring the version of an earlier patch back, which has not failed.
    for patch in (one for one in period.installations if one.began >= began):
        for update in patch.updates:
            if update.name == suspect.name and patch.ended < failed_at and changes.is_installed(period, update):
                return replace(update, why=suspect.why, is_cleared=suspect.is_cleared)
    if changes.is_installed(period, suspect):
        return replace(suspect, is_installed=True, is_superseded=False, still_runs=False)
    replaced_at = period.changed_at.get(changes.bare(suspect.name), 0)
    downgrades = [(began, ended) for began, ended in period.downgrades if began <= replaced_at <= ended]
    earliest = downgrades[0][0] if downgrades else replaced_at
    still_runs = suspect.why not in _NOT_LOADED and started_at is not None and started_at < earliest
    return replace(
        suspect,
        is_installed=False,
        is_superseded=changes.is_superseded(period, suspect),
        still_runs=still_runs,
        is_cleared=not still_runs and any(ended < failed_at for _, ended in downgrades),
    )


def _state(period: Period, known: Regression, present: Regression | None, seen: Seen, now: datetime) -> str:
    time = seen.changes.time or now.timestamp()
    may_expire = known.signal == "error_line" or known.key in seen.accepted
    if known.service in seen.stopped or (may_expire and time - (seconds(known.since) or time) > KEPT.total_seconds()):
        return ENDED
    if known.signal not in COUNTED:
        is_unsure = seen.look is None or not seen.unsettled.isdisjoint((known.subject, known.service))
        return FAILS if present is not None or is_unsure else ENDED
    if present is not None and present.state == ENDED:
        return ENDED
    last = seconds(known.last_at)
    if seen.has_read_logs and time - last > _QUIET[known.signal]:
        return ENDED
    return following.after_downgrade(period, known, time if seen.has_read_logs else 0)


def _with_evidence(
    readings: Readings, period: Period, new: list[Symptom], seen: Seen, now: datetime, unread: list[str]
) -> list[Regression]:
    """Return the symptoms that have begun after a patch."""
    observed = [(one, patches) for one in new if (patches := evidence.candidates(period, one, now))]
    found = []
    for symptom, patches in observed[:MAX_SEARCHES]:
        try:
            found.append(evidence.gather(readings, period, patches, symptom, seen))
        except MachineError as error:
            unread.append(f"{symptom.regression.text} {error.message}")
    if rest := observed[MAX_SEARCHES:]:
        unread.insert(0, f"The next regression check will examine {counted(len(rest), 'further symptom')}.")
    return found
