"""Carry a target's regressions from one check to the next: which go on, which have ended, and which are new."""

from dataclasses import replace
from datetime import datetime

from nanny_ops.machine.procedure.health.container import CONTAINER
from nanny_ops.machine.procedure.health.logs import symptoms
from nanny_ops.machine.procedure.regressions import blame, changes
from nanny_ops.machine.procedure.regressions.period import KEPT, Period
from nanny_ops.machine.procedure.regressions.seen import Seen
from nanny_ops.machine.procedure.regressions.symptom import Symptom, seconds, stamp
from nanny_ops.machine.procedure.target_query import Commands
from nanny_ops.protocol.regression import (
    COUNTED,
    ENDED,
    FAILS,
    MAX_ENTRIES,
    OBSERVATION_PERIOD,
    UNUSED,
    LaterChange,
    Regression,
)

#: Searches for suspects in one check; each takes up to two calls into the target. Further symptoms wait for the next.
MAX_SEARCHES = 6
#: Seconds without a failure after which a symptom ends, although no success has shown that; a job may be a monthly one.
_QUIET = {
    "process": symptoms.QUIET,
    "error_line": symptoms.QUIET,
    "request": OBSERVATION_PERIOD.total_seconds(),
    "job": KEPT.total_seconds(),
}


def updated(target: Commands, period: Period, seen: Seen, now: datetime) -> Period:
    """Return a period after a check; the target is asked only for the suspects of new symptoms."""
    period = changes.noted(period, seen.changes)
    present = {one.regression.key: one.regression for one in seen.symptoms}
    known = {one.key: _followed(period, one, present.get(one.key), seen, now) for one in period.regressions}
    new = [one for one in seen.symptoms if _is_new(one.regression, known.get(one.regression.key), seen)]
    known |= {one.key: one for one in _explained(target, period, new, seen, now)}
    ordered = sorted(known.values(), key=lambda one: (not one.is_open, one.is_weak, -seconds(one.last_at)))
    return replace(period, regressions=ordered[:MAX_ENTRIES])


def _is_new(present: Regression, known: Regression | None, seen: Seen) -> bool:
    if present.state != FAILS or present.service in seen.stopped:
        return False
    return known is None or (not known.is_open and present.last_at > known.last_at)


def _followed(period: Period, known: Regression, present: Regression | None, seen: Seen, now: datetime) -> Regression:
    """Return a regression of an earlier check in its present state; its beginning and its suspects stay."""
    if not known.is_open:
        return known
    suspects = [replace(one, is_installed=changes.is_installed(period, one)) for one in known.suspects]
    known = replace(known, suspects=suspects)
    if present is not None and present.state == FAILS:
        has_failed_again = present.last_at > known.last_at
        if has_failed_again and not _stopped_servers(period, seen):
            known = replace(known, is_weak=known.is_weak and present.is_weak)
        known = replace(known, text=present.text, last_at=present.last_at, count_since=present.count_since)
    return replace(known, state=_state(period, known, present, seen, now))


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


def _explained(target: Commands, period: Period, new: list[Symptom], seen: Seen, now: datetime) -> list[Regression]:
    """Return the new symptoms that a patch may have caused; those of one signal and service share their suspects."""
    before = period.good_state.before
    searched: dict[tuple[str, str], Regression] = {}
    found = []
    for symptom in sorted(new, key=lambda one: one.regression.is_weak):
        regression = symptom.regression
        patches = blame.candidates(period, symptom, now)
        is_only_logged = regression.signal == "error_line"
        if not patches or (is_only_logged and not blame.uses_an_update(regression.service, patches, symptom.paths)):
            continue
        group = (regression.signal, regression.subject if regression.signal == "job" else regression.service)
        if like := searched.get(group):
            quote = regression.quote or like.quote
            regression = replace(regression, suspects=like.suspects, patch_id=like.patch_id, quote=quote)
        elif len(searched) < MAX_SEARCHES:
            regression = blame.explain(target, before, patches, symptom, seen)
            searched[group] = regression
        else:
            continue
        if regression.suspects or not is_only_logged:
            found.append(_with_later_changes(period, regression, seen))
    return found


def _with_later_changes(period: Period, regression: Regression, seen: Seen) -> Regression:
    """Add the admin's changes. A server that was stopped lets its clients fail, unless their error names an update."""
    later = changes.beside(period, seen.changes, regression)
    is_named = any(one.why == "named" for one in regression.suspects)
    stopped = [] if is_named else _stopped_servers(period, seen)
    return replace(regression, later_changes=[*stopped, *later], is_weak=regression.is_weak or bool(stopped))


def _has_lost_engine(seen: Seen) -> bool:
    """Return whether Docker has died or hangs; its containers then look as if they had been removed."""
    engine = seen.look.engine if seen.look else None
    return (engine is None or engine.started is None) and "docker.service" not in seen.stopped


def _stopped_servers(period: Period, seen: Seen) -> list[LaterChange]:
    """Return the stopped services that others in the target are likely to need."""
    found = []
    for name in blame.needed(period.good_state.before):
        if name in seen.stopped and not (name.startswith(CONTAINER) and _has_lost_engine(seen)):
            unit = seen.look.find(name) if seen.look else None
            found.append(LaterChange(kind="stop", name=name, at=stamp(unit.ended if unit else 0)))
    return found[: changes.MAX_NAMED]
