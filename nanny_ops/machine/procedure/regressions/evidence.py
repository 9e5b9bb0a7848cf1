"""Gather the evidence on a new symptom. ``diagnosis.blame`` judges it."""

from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime
from typing import Literal

from nanny_ops.diagnosis import blame
from nanny_ops.diagnosis.sources import error_causes
from nanny_ops.errors import MachineError
from nanny_ops.machine.procedure.health.look import Look
from nanny_ops.machine.procedure.regressions import changes, leads, other_causes, used_updates
from nanny_ops.machine.procedure.regressions.period import ObservedPatch, Period
from nanny_ops.machine.procedure.regressions.readings import Readings
from nanny_ops.machine.procedure.regressions.seen import Seen
from nanny_ops.machine.procedure.regressions.symptom import Symptom, bounded, seconds
from nanny_ops.protocol.image_name import as_package
from nanny_ops.protocol.regression import COUNTED, Regression, SuspectedUpdate

#: Changes that are named beside one symptom.
MAX_CHANGES = 8
#: Seconds after which a service that logs no successes is taken to have been used; from Saturday they cover Monday.
FIRST_USE = 3 * 86_400
#: Seconds after a start or an update within which the end of a service belongs to it.
AT_START = 300
#: How the first use of a patch's updates went; without an observation it is ``assumed`` to have worked.
FirstUse = Literal["failed", "worked", "assumed"]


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
    """Return a symptom with its evidence, by up to three calls into the target. Raises MachineError."""
    if not seen.changes.time or seen.changes.lacks_edits:
        raise MachineError("The changes since the patch could not be read.")
    good = period.good_state.before
    look = seen.look or good
    found = leads.of(readings, good, patches[-1], symptom, seen)
    used = used_updates.find(readings, look, patches, found, [one.name for one in period.package_changes])
    first_use = {patch.id: _first_use(period, symptom, patch, found.services, look) for patch in patches}
    # A guest that updates itself has runs on most days, of which few concern this service.
    names = {one.name for one in used.updates}
    patches = [one for one in patches if not one.is_foreign or names.intersection(one.versions)] or patches
    untried = [patch for patch in patches if first_use[patch.id] == "failed"]
    # A change that the subject has outlived before a patch explains nothing after it.
    patched_at = (untried or patches)[0].began
    circumstances = other_causes.Circumstances(
        period=period,
        seen=seen,
        symptom=symptom,
        leads=found,
        around=other_causes.look_around(readings, good, patched_at, found, used.paths),
        packages=used.packages,
        patched_at=patched_at,
    )
    known = {one.name: _after_use(one, first_use[patch.id]) for patch in patches for one in _updates(patch)}
    quote = found.clue.line if found.clue else symptom.regression.quote
    regression = replace(
        symptom.regression,
        quote=quote,
        is_defect=error_causes.is_defect(quote),
        suspects=[replace(known[one.name], version=one.version, why=one.why) for one in used.updates],
        later_changes=circumstances.later_changes()[:MAX_CHANGES],
    )
    if not regression.other_cause and (cause := circumstances.cause()):
        regression = replace(regression, other_cause=cause.text, is_cause_certain=cause.is_certain)
    judged = blame.judge(regression)
    patch_id = judged.suspects[0].patch_id if judged.suspects else patches[-1].id
    if all(patch.id != patch_id for patch in period.patches):  # a foreign update has no order
        earlier = [patch for patch in period.patches if patch.began <= seconds(regression.since)]
        patch_id = (earlier[-1] if earlier else period.patches[0]).id
    return bounded(replace(regression, patch_id=patch_id, is_weak=judged.level != "regression"))


def _updates(patch: ObservedPatch) -> list[SuspectedUpdate]:
    names = [*(as_package(image.image) for image in patch.images), *(one.name for one in patch.applications)]
    return [*(SuspectedUpdate(name=name, source=name, patch_id=patch.id) for name in names), *patch.updates]


def _after_use(update: SuspectedUpdate, use: FirstUse) -> SuspectedUpdate:
    return replace(update, has_worked=use != "failed", is_assumed=use == "assumed")


def _first_use(period: Period, symptom: Symptom, patch: ObservedPatch, services: Sequence[str], look: Look) -> FirstUse:
    """Return whether a subject had worked with a patch. A service that kept running loads it only at its next start."""
    began = seconds(symptom.regression.since)
    units = (look.find(name) for name in services if name in patch.not_restarted)
    loaded_at = max((unit.started for unit in units if unit and patch.ended < unit.started <= began), default=0)
    signal, in_use_since = symptom.regression.signal, max(patch.ended, loaded_at)
    if signal in COUNTED:
        if symptom.worked_at >= in_use_since:
            # Only Docker's restarts have no counts, and their time of the last success is a guess.
            return "worked" if symptom.regression.count_since else "assumed"
        is_late = signal in ("process", "error_line") and began > in_use_since + FIRST_USE
        return "assumed" if is_late else "failed"
    if loaded_at:
        return "failed"
    if patch.is_foreign and max(period.checked_at, period.good_state.before.time) < patch.ended:
        return "failed" if any(_fails_since_start(look, name, patch) for name in services) else "assumed"
    # A health check or a regression check has seen each state, though perhaps with the earlier code.
    return "worked" if set(services).isdisjoint(patch.not_restarted) else "assumed"


def _fails_since_start(look: Look, service: str, patch: ObservedPatch) -> bool:
    """Return whether a service has loaded an update, and has not run with it for long before an end."""
    unit = look.find(service)
    if unit is None:
        return False
    if unit.is_up:
        return unit.started >= patch.began
    return patch.began <= unit.ended <= max(unit.started, patch.ended) + AT_START
