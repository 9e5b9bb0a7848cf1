"""The updates that somebody else has installed, each run as a patch without a health check.

The package database says which version is installed, and since when. apt's history only adds the installer and the
earlier version, and only where it agrees with that database.
"""

from collections.abc import Collection, Iterator
from dataclasses import replace
from datetime import datetime, timedelta

from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.regressions import changes, events
from nanny_ops.machine.procedure.regressions.changes import Changes, Run
from nanny_ops.machine.procedure.regressions.period import OBSERVED, ObservedPatch, Period, running_since_before
from nanny_ops.machine.procedure.regressions.symptom import stamp
from nanny_ops.machine.procedure.version_order import is_newer
from nanny_ops.protocol.regression import MAX_ENTRIES, UNATTENDED, ForeignUpdate, SuspectedUpdate

#: Seconds that the scripts of a package are taken to run around its unpacking, if no log tells.
MARGIN = 10
#: Seconds between two steps of one run of unattended-upgrades, which calls dpkg for a few packages at a time.
STEP = 120


def noted(period: Period, found: Changes, look: Sample, now: datetime, own: Collection[str] = ()) -> Period:
    """Return a period with the foreign updates since its packages were last read; ``own`` is as in ``changes``."""
    runs = _joined(sorted(_runs(period, found, own), key=lambda run: run.began))
    new = [_to_patch(run, found, look, now) for run in runs]
    used = {suspect.patch_id for one in period.regressions if one.is_open for suspect in one.suspects}
    kept = [patch for patch in period.foreign if patch.is_observed(now) or patch.id in used]
    days = events.with_own_work(period.good_days, [(patch.began, patch.ended) for patch in new])
    return replace(period, foreign=[*kept, *new][-MAX_ENTRIES:], good_days=days)


def _runs(period: Period, found: Changes, own: Collection[str]) -> Iterator[Run]:
    """Yield a run for each package that has got a newer version."""
    for name, time in found.installed_at.items():
        version, earlier = found.versions.get(name), period.versions.get(name, "")
        if not version or version == earlier or name in own or period.was_patching(time):
            continue
        if not 0 <= found.time - time <= OBSERVED.total_seconds():
            continue
        logged = next((run for run in reversed(found.runs) if run.has_brought(name, version)), None)
        if logged and logged.installer == changes.OURS:  # a patch that was ordered without a health check
            continue
        if logged and logged.began - 1 <= time <= logged.ended:
            yield replace(logged, began=min(logged.began, time), upgrades={name: logged.upgrades[name]})
        elif earlier and is_newer(version, earlier):
            yield Run(time - MARGIN, min(time + MARGIN, found.time), upgrades={name: (earlier, version)})


def _joined(runs: list[Run]) -> list[Run]:
    joined: list[Run] = []
    for run in runs:
        gap = STEP if run.installer == UNATTENDED else 0
        last = joined[-1] if joined else None
        if last and (last.installer, last.user) == (run.installer, run.user) and run.began <= last.ended + gap:
            joined[-1] = replace(last, ended=max(last.ended, run.ended), upgrades=last.upgrades | run.upgrades)
        else:
            joined.append(run)
    return joined


def _to_patch(run: Run, found: Changes, look: Sample, now: datetime) -> ObservedPatch:
    key, updates = f"foreign-{run.began}", []
    for name, (old, new) in run.upgrades.items():
        origin = ForeignUpdate(installer=run.installer, user=run.user, at=stamp(found.installed_at[name]))
        update = SuspectedUpdate(name=name, version=new, old_version=old, patch_id=key, foreign=origin)
        updates.append(replace(update, source=found.sources.get(name, "")))
    return ObservedPatch(
        id=key,
        at=now - timedelta(seconds=found.time - run.ended),
        began=run.began,
        ended=run.ended,
        updates=updates,
        versions={one.name: one.version for one in updates},
        not_restarted=running_since_before(look, run.began),
    )
