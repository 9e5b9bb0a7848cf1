"""Gather the facts on a new symptom. ``diagnosis.failure_cause`` says whether they are direct evidence."""

import signal
from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime

from nanny_ops.diagnosis import failure_cause
from nanny_ops.errors import MachineError
from nanny_ops.machine.procedure.health.container import CONTAINER
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.regressions import changes, own_files, search_scope, used_updates
from nanny_ops.machine.procedure.regressions.period import ObservedPatch, Period
from nanny_ops.machine.procedure.regressions.readings import Readings
from nanny_ops.machine.procedure.regressions.seen import Seen
from nanny_ops.machine.procedure.regressions.stops import STARTUP
from nanny_ops.machine.procedure.regressions.symptom import Symptom, bounded, seconds
from nanny_ops.protocol.image_name import as_package
from nanny_ops.protocol.regression import CRASHED, NOT_STARTED, Regression, SuspectedUpdate

#: Changes that are named beside one symptom.
MAX_CHANGES = 8
#: The signals that a program gets for a fault of its own.
_FAULTS = (signal.SIGSEGV, signal.SIGABRT, signal.SIGILL, signal.SIGBUS, signal.SIGFPE)
_UNREAD = "The changes since the patch could not be read."


def candidates(period: Period, symptom: Symptom, now: datetime) -> list[ObservedPatch]:
    """Return the patches that came before a symptom and were not undone, each with its updates that count."""
    since = seconds(symptom.regression.since) or now.timestamp()
    found = []
    for patch in period.installations:
        updates = [one for one in patch.updates if _was_installed(period, one, since)]
        if patch.began <= since and patch.is_observed(now) and (updates or patch.images or patch.applications):
            found.append(replace(patch, updates=updates))
    return found


def _was_installed(period: Period, update: SuspectedUpdate, time: float) -> bool:
    """Return whether an update is installed, or a later patch has replaced it only after a time."""
    until = [one for patch in period.installations if patch.began <= time for one in patch.updates]
    last = next((one for one in reversed(until) if one.name == update.name), update)
    if last.version != update.version and period.changed_at.get(changes.bare(update.name), 0) > time:
        return False  # it is back only since the downgrade of its successor
    later = [
        one for patch in period.installations if patch.began > time for one in patch.updates if one.name == update.name
    ]
    return any(changes.is_installed(period, one) for one in (update, *later))


def gather(
    readings: Readings, period: Period, patches: Sequence[ObservedPatch], symptom: Symptom, seen: Seen
) -> Regression:
    """Return a symptom with its facts, by a few calls into the target. Raises MachineError."""
    if not seen.changes.time or seen.changes.lacks_edits:
        raise MachineError(_UNREAD)
    good, service = period.good_state.before, symptom.regression.service
    look = seen.look or good
    found = search_scope.of(readings, good, patches[-1], symptom, seen)
    used = used_updates.find(readings, look, patches, found, [one.name for one in period.package_changes])
    known = {one.name: one for patch in patches for one in _updates(patch)}
    suspects = [replace(known[one.name], version=one.version, why=one.why) for one in used.updates]
    regression = replace(symptom.regression, quote=found.line or symptom.regression.quote, suspects=suspects)
    own = failure_cause.own_updates(regression)
    brought = [patch for patch in patches if any(one.patch_id == patch.id for one in own)]
    has_not_started = any(_has_not_started(period, look, service, patch) for patch in brought)
    since, changed = patches[0].began, seen.changes
    if has_not_started and (old := good.find(service)) and 0 < old.started < since:
        # Its first start with the update is also its first with each edit since its last start.
        since = int(old.started)
        changed = _changes_since(readings, since)
    files = own_files.read(readings, good, since, found.services, used.paths)
    later = own_files.edits(period, files.edited | own_files.settings(changed, found.services), since)
    later += own_files.replaced(period, look, found.services, used.packages, since)
    how_ended = CRASHED if _has_crashed(symptom, look, files) else NOT_STARTED if has_not_started else ""
    # A unit also has the files of other packages, such as the program of an ExecStartPre.
    is_own_program = service.startswith(CONTAINER) or any(changes.bare(one.name) in files.owners for one in own)
    # What could not be read may show another cause, such as an edit, another package or a full disk.
    has_gaps = files.lacks_edits or found.lacks_log or used.lacks_uses or not changed.versions
    regression = replace(
        regression,
        how_ended=how_ended if is_own_program else "",
        later_changes=sorted(later, key=lambda one: one.at)[:MAX_CHANGES],
        is_weak=has_gaps or regression.is_weak,
    )
    return _with_cause(period, bounded(regression))


def _updates(patch: ObservedPatch) -> list[SuspectedUpdate]:
    names = [*(as_package(image.image) for image in patch.images), *(one.name for one in patch.applications)]
    return [*(SuspectedUpdate(name=name, source=name, patch_id=patch.id) for name in names), *patch.updates]


def _changes_since(readings: Readings, time: int) -> changes.Changes:
    found = changes.read(readings.ask("Its settings", changes.query(time))[0])
    if not found.time or found.lacks_edits:
        raise MachineError(_UNREAD)
    return found


def _has_crashed(symptom: Symptom, look: Sample, files: own_files.OwnFiles) -> bool:
    """Return whether systemd or Docker has recorded a fault; a line in a log may be a client's text."""
    if symptom.result:
        return any(symptom.result == f"signal {one.name.removeprefix('SIG')}" for one in _FAULTS)
    unit = look.find(symptom.regression.service)
    if unit is None:
        return False
    if unit.name.startswith(CONTAINER):
        has_ended = not unit.is_up or symptom.regression.signal == "process"
        return has_ended and (unit.exit_status or files.exit_code) - 128 in _FAULTS
    return not unit.is_up and unit.result in ("core-dump", "signal") and unit.exit_status in _FAULTS


def _has_not_started(period: Period, look: Sample, service: str, patch: ObservedPatch) -> bool:
    """Return whether a service has failed at its start, and no check has seen it run with an update."""
    unit = look.find(service)
    if unit is None or unit.is_up or unit.result != "exit-code":
        return False
    is_unchecked = patch.is_foreign and max(period.checked_at, period.good_state.before.time) < patch.ended
    is_first_start = service in patch.not_restarted or (is_unchecked and unit.started <= patch.ended + STARTUP)
    return is_first_start and patch.began <= unit.started <= unit.ended <= unit.started + STARTUP


def _with_cause(period: Period, symptom: Regression) -> Regression:
    """Return a symptom with its patch, and with whether it lacks direct evidence."""
    cause = failure_cause.direct(symptom)
    faulty = cause.updates if cause else []
    earlier = [patch for patch in period.patches if patch.began <= seconds(symptom.since)] or period.patches[:1]
    # A foreign update has no order.
    closest = [one.patch_id for one in (faulty or symptom.suspects)[:1]]
    patch = next((one for one in earlier if one.id in closest), earlier[-1])
    return replace(symptom, patch_id=patch.id, is_weak=cause is None)
