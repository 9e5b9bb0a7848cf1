"""Carry a target's regressions from one check to the next: which go on, which have ended, and which are new."""

from dataclasses import replace
from datetime import datetime

from nanny_ops.machine.procedure.health.logs import symptoms
from nanny_ops.machine.procedure.regressions import changes, evidence
from nanny_ops.machine.procedure.regressions.period import KEPT, Period
from nanny_ops.machine.procedure.regressions.seen import Seen
from nanny_ops.machine.procedure.regressions.symptom import Symptom, seconds
from nanny_ops.machine.procedure.target_query import Commands
from nanny_ops.protocol.regression import (
    COUNTED,
    ENDED,
    FAILS,
    MAX_ENTRIES,
    OBSERVATION_PERIOD,
    UNUSED,
    Regression,
    SuspectedUpdate,
)

#: Symptoms whose evidence one check gathers; further ones wait for the next check.
MAX_SEARCHES = 10
#: Seconds without a failure after which a symptom ends, although no success has shown that; a job may be a monthly one.
_QUIET = {
    "process": symptoms.QUIET,
    "error_line": symptoms.QUIET,
    "request": OBSERVATION_PERIOD.total_seconds(),
    "job": KEPT.total_seconds(),
}


def updated(target: Commands, period: Period, seen: Seen, now: datetime, unread: list[str]) -> Period:
    """Return a period after a check; what the target does not answer is added to ``unread``."""
    period = changes.noted(period, seen.changes)
    present = {one.regression.key: one.regression for one in seen.symptoms}
    earlier = {one.key: one for one in period.regressions}
    known = {key: _followed(period, one, present.get(key), seen, now) for key, one in earlier.items()}
    new = [one for one in seen.symptoms if _needs_evidence(one.regression, earlier.get(one.regression.key), seen)]
    new.sort(key=lambda one: (one.regression.key in earlier, one.regression.signal == "error_line"))
    known |= {one.key: one for one in _with_evidence(target, period, new, seen, now, unread)}
    ordered = sorted(known.values(), key=lambda one: (not one.is_open, one.is_weak, -seconds(one.last_at)))
    patches = [patch.seen_in(seen.look) if seen.look else patch for patch in period.patches]
    return replace(period, regressions=ordered[:MAX_ENTRIES], patches=patches)


def _needs_evidence(present: Regression, known: Regression | None, seen: Seen) -> bool:
    if present.state != FAILS or present.service in seen.stopped:
        return False
    if known is None:
        return True
    # A peer that was away must not hide a fault of the update which shows once it is back.
    may_have_new_cause = known.signal in ("job", "request") and bool(known.other_cause) and not known.later_changes
    has_worked_between = known.is_weak and known.signal in COUNTED and present.since > known.last_at
    return present.last_at > known.last_at and (not known.is_open or may_have_new_cause or has_worked_between)


def _followed(period: Period, known: Regression, present: Regression | None, seen: Seen, now: datetime) -> Regression:
    """Return a regression of an earlier check in its present state; its beginning and its evidence stay."""
    if not known.is_open:
        return known
    if present is not None and present.state == FAILS:
        known = replace(known, text=present.text, last_at=present.last_at, count_since=present.count_since)
    known = replace(known, suspects=[_as_installed(period, one, seconds(known.last_at)) for one in known.suspects])
    return replace(known, state=_state(period, known, present, seen, now))


def _as_installed(period: Period, suspect: SuspectedUpdate, failed_at: float) -> SuspectedUpdate:
    """Return a suspect as it is now. A newer version with which the symptom has gone on takes its place."""
    for patch in period.patches:
        for update in patch.updates:
            if update.name == suspect.name and patch.ended < failed_at and changes.is_installed(period, update):
                return replace(update, why=suspect.why, has_worked=suspect.has_worked, is_cleared=suspect.is_cleared)
    if changes.is_installed(period, suspect):
        return replace(suspect, is_installed=True)
    replaced_at = period.changed_at.get(changes.bare(suspect.name), 0)
    is_downgraded = any(began <= replaced_at <= ended < failed_at for began, ended in period.downgrades)
    return replace(suspect, is_installed=False, is_cleared=is_downgraded)


def _state(period: Period, known: Regression, present: Regression | None, seen: Seen, now: datetime) -> str:
    time = seen.changes.time or now.timestamp()
    if known.service in seen.stopped or time - (seconds(known.since) or time) > KEPT.total_seconds():
        return ENDED
    if known.signal not in COUNTED:
        is_unsure = seen.look is None or not seen.unsettled.isdisjoint((known.subject, known.service))
        return FAILS if present is not None or is_unsure else ENDED
    if present is not None and present.state == ENDED:
        return ENDED
    last = seconds(known.last_at)
    if seen.has_read_logs and time - last > _QUIET[known.signal]:
        return ENDED
    return _after_replacement(period, known)


def _after_replacement(period: Period, known: Regression) -> str:
    """Return the state of a counted symptom by whether it has occurred since a suspect was replaced."""
    replaced = [period.changed_at.get(changes.bare(one.name), 0) for one in known.suspects if not one.is_installed]
    if max(replaced, default=0) < seconds(known.last_at) or not replaced:
        return FAILS
    # No success can show the end of a crash. The next one opens it again.
    has_no_successes = known.signal in ("process", "error_line")
    return ENDED if has_no_successes and not known.suspects[0].is_installed else UNUSED


def _with_evidence(
    target: Commands, period: Period, new: list[Symptom], seen: Seen, now: datetime, unread: list[str]
) -> list[Regression]:
    """Return the symptoms that have begun after a patch."""
    observed = [(one, patches) for one in new if (patches := evidence.candidates(period, one, now))]
    found = []
    for symptom, patches in observed[:MAX_SEARCHES]:
        if regression := evidence.gather(target, period, patches, symptom, seen):
            found.append(regression)
        else:
            unread.append(f"{symptom.regression.text} The updates that it uses could not be read.")
    return found
