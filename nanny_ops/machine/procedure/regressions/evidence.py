"""Gather the evidence on a new symptom. ``diagnosis.blame`` judges it."""

from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime

from nanny_ops.diagnosis import blame
from nanny_ops.diagnosis.sources import error_causes
from nanny_ops.machine.procedure.health.look import Look
from nanny_ops.machine.procedure.regressions import changes, leads, other_causes, used_updates
from nanny_ops.machine.procedure.regressions.period import ObservedPatch, Period
from nanny_ops.machine.procedure.regressions.seen import Seen
from nanny_ops.machine.procedure.regressions.symptom import Symptom, bounded, seconds
from nanny_ops.machine.procedure.target_query import Commands
from nanny_ops.protocol.image_name import as_package
from nanny_ops.protocol.regression import COUNTED, Regression, SuspectedUpdate

#: Changes that are named beside one symptom.
MAX_CHANGES = 8
#: Seconds after which a service that logs no successes is taken to have been used; from Saturday they cover Monday.
FIRST_USE = 3 * 86_400


def candidates(period: Period, symptom: Symptom, now: datetime) -> list[ObservedPatch]:
    """Return the patches that came before a symptom and were not undone, each with its updates that count."""
    since = seconds(symptom.regression.since) or now.timestamp()
    found = []
    for patch in period.patches:
        updates = [one for one in patch.updates if _was_installed(period, one, since)]
        if patch.began <= since and patch.is_observed(now) and (updates or patch.images or patch.applications):
            found.append(replace(patch, updates=updates))
    return found


def _was_installed(period: Period, update: SuspectedUpdate, time: float) -> bool:
    """Return whether an update is installed, or a later patch has replaced it only after a time."""
    later = [one for patch in period.patches if patch.began > time for one in patch.updates if one.name == update.name]
    return any(changes.is_installed(period, one) for one in (update, *later))


def gather(
    target: Commands, period: Period, patches: Sequence[ObservedPatch], symptom: Symptom, seen: Seen
) -> Regression | None:
    """Return a symptom with its evidence, by up to three calls into the target; None if that has not answered."""
    good = period.good_state.before
    look = seen.look or good
    found = leads.of(target, good, patches[-1], symptom, seen)
    used = used_updates.find(target, look, patches, found)
    if not used.is_read:
        return None
    untried = [patch for patch in patches if not _has_worked(symptom, patch, found.services, look)]
    # A change that the subject has outlived before a patch explains nothing after it.
    patched_at = (untried or patches)[0].began
    circumstances = other_causes.Circumstances(
        period=period,
        seen=seen,
        symptom=symptom,
        leads=found,
        around=other_causes.look_around(target, patched_at, found, used.paths),
        packages=used.packages,
        patched_at=patched_at,
    )
    known = {one.name: replace(one, has_worked=patch not in untried) for patch in patches for one in _updates(patch)}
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
    return bounded(replace(regression, patch_id=patch_id, is_weak=judged.level != "regression"))


def _updates(patch: ObservedPatch) -> list[SuspectedUpdate]:
    names = [*(as_package(image.image) for image in patch.images), *(one.name for one in patch.applications)]
    return [*(SuspectedUpdate(name=name, source=name, patch_id=patch.id) for name in names), *patch.updates]


def _has_worked(symptom: Symptom, patch: ObservedPatch, services: Sequence[str], look: Look) -> bool:
    """Return whether a subject had worked with a patch. A service that kept running loads it only at its next start."""
    began = seconds(symptom.regression.since)
    units = (look.find(name) for name in services if name in patch.not_restarted)
    loaded_at = max((unit.started for unit in units if unit and patch.ended < unit.started <= began), default=0)
    signal, in_use_since = symptom.regression.signal, max(patch.ended, loaded_at)
    if signal not in COUNTED:
        return not loaded_at  # the health check of the patch has seen each state
    if signal in ("process", "error_line") and began > in_use_since + FIRST_USE:
        return True
    return symptom.worked_at >= in_use_since
