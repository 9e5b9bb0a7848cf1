"""Begin or extend a target's observation period with a patch that was not undone."""

from collections.abc import Sequence
from dataclasses import replace

import msgspec

from nanny_ops.errors import MachineError
from nanny_ops.machine.procedure import probe, target_query
from nanny_ops.machine.procedure.health import baseline as health_baseline
from nanny_ops.machine.procedure.health import difference, uses
from nanny_ops.machine.procedure.health.baseline import Baseline, BaselineStore
from nanny_ops.machine.procedure.health.logs.counts import Events
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.regressions import changes, events, faults, foreign, retest, states, stops
from nanny_ops.machine.procedure.regressions.period import (
    KEPT,
    OBSERVED,
    GoodDays,
    LeftContainer,
    ObservedPatch,
    Period,
    PeriodStore,
    running_since_before,
)
from nanny_ops.machine.system import atomic_file
from nanny_ops.protocol.application import ImageUpdate
from nanny_ops.protocol.image_name import as_package
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.patch import PackageChange
from nanny_ops.protocol.probe import Probe
from nanny_ops.protocol.regression import COUNTED, MAX_ENTRIES, RegressionCheck, SuspectedUpdate
from nanny_ops.protocol.text import clock

#: The probes that only read, and whose result does not depend on the time of day.
_PROBES = ("unit", "tcp", "http")
#: Seconds after a patch within which a boot is taken for its own.
REBOOT_WITHIN = 12 * 3600
#: The file in a job's folder that has the events before its patch.
_COUNTED = "events-before.json"


def before_patch(context: JobContext) -> None:
    """Count the events of the earlier days while nothing is changed, since the log of a container goes with it."""
    if context.plan.downgrade is not None and not context.is_clone:
        retest.before_downgrade(context)
    baseline = health_baseline.of_job(context)
    if baseline is None or not baseline.before.time or context.is_clone or context.plan.downgrade is not None:
        return
    before = baseline.before
    days = GoodDays(patch_id=baseline.order_id, began=before.time, ended=before.time, log_sizes=before.logs)
    (answer,) = target_query.run_queries(context.target, [events.query(days, before)])
    counted = events.read(days, answer)
    try:
        if counted.is_read:
            atomic_file.replace(context.directory / _COUNTED, msgspec.json.encode(counted.good_days.events))
    except OSError as error:  # the first check then counts what the logs still have
        context.log(error)


def _counted_before(context: JobContext) -> list[Events]:
    try:
        return msgspec.json.decode((context.directory / _COUNTED).read_bytes(), type=list[Events])
    except (OSError, msgspec.DecodeError):
        return []


def after_patch(context: JobContext, packages: Sequence[PackageChange], *, updates_itself: bool) -> None:
    """Keep the good state and the updates of a patch that stays installed, and report the services that use them."""
    facts = context.journal.facts
    if (facts.watch_after is None and not _is_idle(context)) or facts.rolled_back is not None:
        return
    if facts.out_of_sight or context.is_clone or context.cancelled:
        return
    baseline = BaselineStore.of(context).read(context.job.vmid, context.job.job_id) or health_baseline.of_job(context)
    if baseline is None:
        return
    try:
        period = extended(context, _stored(context), baseline, packages, updates_itself=updates_itself)
        if period is None:
            return
        if period.patches[-1].id == baseline.order_id:
            context.remember(service_updates=period.patches[-1].users)
        PeriodStore.of(context).write(replace(_with_told(context, period), probes=_probes(context, period)))
        if _is_idle(context) and period.patches[-1].id == baseline.order_id:
            context.remember(regression_check=RegressionCheck(patch_ids=[baseline.order_id]))
    except OSError as error:  # the result of the patch matters more
        context.log(error)
        context.notes.append(
            f"The target is no longer monitored, because the node could not write its record: {error.strerror}."
        )


def _is_idle(context: JobContext) -> bool:
    """Return whether the job is a patch that has found nothing to install."""
    is_patch = not context.job.dry_run and context.plan.downgrade is None
    return is_patch and context.journal.facts.end == StepEnd.NOTHING_TO_DO.value


def after_later_check(context: JobContext) -> None:
    """Count the reboot of a patch as a part of it, and leave to its rollout what a later health check has found."""
    period = _stored(context)
    baseline = BaselineStore.of(context).read(context.job.vmid, context.plan.verifies)
    if period is None or baseline is None or period.patches[-1].id != baseline.order_id:
        return
    patch, last = period.patches[-1], baseline.last
    if last is not None and last.boot != patch.boot and last.time - patch.ended < REBOOT_WITHIN:
        period = replace(
            period, patches=[*period.patches[:-1], replace(patch, ended=last.time, boot=last.boot, not_restarted=[])]
        )
        period = replace(period, good_days=events.with_own_work(period.good_days, [(patch.ended, last.time)]))
    try:
        PeriodStore.of(context).write(_with_told(context, period))
    except OSError as error:
        context.log(error)


def after_undo(context: JobContext, packages: Sequence[PackageChange], patch_id: str) -> None:
    """Add the downgrades of an earlier patch, or the next check would take them for the work of somebody else."""
    earlier, baseline = _stored(context), BaselineStore.of(context).read(context.job.vmid, patch_id)
    if earlier is None or baseline is None or baseline.last is None:
        return
    span = Baseline(order_id=context.job.job_id, before=baseline.last, last=baseline.last)
    try:
        if (period := extended(context, earlier, span, packages)) is not None:
            PeriodStore.of(context).write(period)
    except OSError as error:
        context.log(error)


def extended(
    context: JobContext,
    earlier: Period | None,
    baseline: Baseline,
    packages: Sequence[PackageChange],
    *,
    updates_itself: bool = False,
) -> Period | None:
    """Return a period with a further patch.

    One that only takes updates back adds none. Nor does one that changes nothing, unless others update its target.
    """
    before = baseline.before
    if not before.time or (earlier and earlier.patches[-1].id == baseline.order_id):
        return earlier
    if earlier and earlier.system != before.served.system:
        earlier = None
    patch = _to_patch(context, baseline, packages)
    if earlier is not None:
        earlier = replace(earlier, good_days=events.with_own_work(earlier.good_days, [(patch.began, patch.ended)]))
    own = {changes.bare(one.name) for one in packages}
    if earlier is not None and context.plan.downgrade is not None and baseline.images:
        earlier = _without_images(earlier, patch, baseline.images)
        own |= {as_package(one.image) for one in baseline.images}
    if not (patch.has_updates or _is_idle(context) or (earlier and own)):
        return earlier
    patch, found = _with_packages(context, baseline, patch, own)
    if earlier is not None:
        earlier = foreign.noted(earlier, _without(found, patch), baseline.last or before, context.now(), own)
    if earlier is not None and own and not patch.has_updates:
        earlier = replace(earlier, downgrades=[*earlier.downgrades, (patch.began, patch.ended)][-MAX_ENTRIES:])
        earlier = replace(earlier, good_days=replace(earlier.good_days, faults=faults.of(earlier, patch.ended)))
        # The ledger knows a downgraded package by its time, which apk and pacman do not tell.
        times = found.installed_at | dict.fromkeys(own, patch.ended)
        return changes.noted(earlier, replace(found, installed_at=times), own)
    known_faults = faults.of(earlier, patch.began) if earlier else []
    days = GoodDays(patch_id=patch.id, began=patch.began, ended=patch.ended, log_sizes=before.logs, faults=known_faults)
    days = events.with_events(days, faults.out_of_history(_counted_before(context), known_faults))
    good_state = replace(baseline, before=difference.without_quotes(before), last=None)
    period = Period(patches=[patch], good_state=good_state, good_days=days)
    is_wanted = patch.has_updates or updates_itself
    if earlier is None or not earlier.is_due(context.now()):
        period = _with_last_week(context, foreign.noted(period, found, baseline.last or before, context.now(), own))
        return changes.noted(period, found, own) if is_wanted or period.foreign else earlier
    return changes.noted(_joined(context, earlier, period), found, own) if is_wanted or earlier.foreign else earlier


def _without_images(period: Period, downgrade: ObservedPatch, restored: Sequence[ImageUpdate]) -> Period:
    """Return a period without the images that a downgrade has taken back, and with the containers that it has left."""
    gone = {(one.image, one.old_image_id) for one in restored}
    patches = [
        replace(patch, images=[one for one in patch.images if (one.image, one.image_id) not in gone])
        for patch in period.patches
    ]
    own = {
        name: container
        for name, container in downgrade.containers.items()
        if any(one.image_id.startswith(container.image_id) for one in restored)
    }
    patches[-1] = replace(patches[-1], containers=patches[-1].containers | own)
    changed_at = {as_package(one.image): downgrade.ended for one in restored}
    return replace(period, patches=patches, changed_at=period.changed_at | changed_at)


def _with_packages(
    context: JobContext, baseline: Baseline, patch: ObservedPatch, own: set[str]
) -> tuple[ObservedPatch, changes.Changes]:
    """Return a patch with the sources and the users of its updates, and the changes of the last week."""
    queries = [changes.query(patch.began - int(OBSERVED.total_seconds()))]
    if patch.has_updates:
        queries.append(uses.query(own, uses.ALL, has_systemd=baseline.before.has_systemd))
    listed, *used = target_query.run_queries(context.target, queries)
    found = changes.read(listed)
    versions = {name: version for name, version in found.versions.items() if name in own}
    users = uses.by_service(used[0], [one.name for one in patch.updates]) if used else []
    sourced = [replace(one, source=found.sources.get(changes.bare(one.name), "")) for one in patch.updates]
    return replace(patch, versions=versions, users=users, updates=sourced), found


def _without(found: changes.Changes, patch: ObservedPatch) -> changes.Changes:
    """Return the changes without the packages that a patch or its hooks have installed."""
    times = {name: time for name, time in found.installed_at.items() if not patch.began <= time <= patch.ended}
    return replace(found, installed_at=times)


def _with_last_week(context: JobContext, new: Period) -> Period:
    """Return a first period whose good days end at an earlier foreign update, if something has begun to fail since."""
    if not new.foreign:
        return new
    first, patch = new.foreign[0], new.patches[0]
    days = replace(new.good_days, patch_id=first.id, began=first.began, ended=first.ended, events=[], log_sizes={})
    days = events.with_own_work(days, [(patch.began, patch.ended)])
    (answer,) = target_query.run_queries(context.target, [events.query(days, new.good_state.before)])
    counted = events.read(days, answer, new.installations)
    if counted.good_days.events and not counted.is_calm:
        known = {one.key for one in counted.good_days.events}  # the log of a recreated container is gone by now
        sound = [one for one in new.good_days.events if one.key not in known and not one.counts.bad]
        return replace(new, good_days=events.with_events(counted.good_days, sound))
    if not counted.is_read:
        context.notes.append(
            "The logs could not be compared with the days before the updates that were installed outside nanny-ops."
        )
    # An upgrade by hand may be a part of setting the target up, whose edits would then explain each later symptom.
    return replace(new, foreign=[one for one in new.foreign if one.is_unattended])


def _to_patch(context: JobContext, baseline: Baseline, packages: Sequence[PackageChange]) -> ObservedPatch:
    last = baseline.last or baseline.before
    facts, began = context.journal.facts, baseline.before.time
    if facts.downgrade_runs and facts.began:  # each has moved the baseline's clock to its own end
        began = min(began, last.time - clock.age_seconds(clock.parse_stamp(facts.began), context.now()))
    kept = [one for one in packages if not any(update.has(one.name) for update in facts.downgraded)]
    updates = [
        SuspectedUpdate(name=one.name, version=one.version, old_version=one.old_version, patch_id=baseline.order_id)
        for one in kept
        if one.action != "downgrade" and context.plan.downgrade is None
    ]
    return ObservedPatch(
        id=baseline.order_id,
        at=context.now(),
        began=began,
        ended=last.time,
        boot=last.boot,
        updates=updates,
        images=baseline.images if context.plan.downgrade is None else [],
        applications=baseline.applications,
        not_restarted=running_since_before(last, began),
        containers={name: LeftContainer(one.id, one.image_id) for name, one in last.containers.items()},
    )


def _joined(context: JobContext, earlier: Period, new: Period) -> Period:
    """Return both periods as one. The state before the new patch becomes the good one only if it has lost nothing."""
    now = context.now()
    open_ones = [one for one in earlier.regressions if one.is_open and not one.is_unsteady]
    used = {suspect.patch_id for one in open_ones for suspect in one.suspects}
    patches = [patch for patch in earlier.patches if patch.is_observed(now) or patch.id in used]
    period = replace(earlier, patches=[*patches, *new.patches][-MAX_ENTRIES:])
    good, before = earlier.good_state.before, new.good_state.before
    is_outdated = before.time - good.time > KEPT.total_seconds()
    has_open_state = any(one.signal not in (*COUNTED, "probe") for one in open_ones)
    try:
        stopped = stops.on_purpose(context.target, good, before)
    except MachineError:  # the good state then stays, and the next check asks again
        stopped = set()
    losses = states.losses(earlier, before, stopped, health_baseline.unsteady(context, earlier.good_state))
    if not has_open_state and (is_outdated or not losses):  # else the next check would not miss what is lost
        period = replace(period, good_state=new.good_state, told=[])
    has_open_count = any(one.signal in COUNTED and one.signal != "error_line" for one in open_ones)
    if not has_open_count and (days := _next_good_days(context, earlier, new)):
        return replace(period, good_days=days)
    return replace(period, good_days=replace(period.good_days, faults=new.good_days.faults))


def _next_good_days(context: JobContext, earlier: Period, new: Period) -> GoodDays | None:
    """Return the days before the new patch; None if something has begun to fail in them, as since the last check."""
    days = earlier.good_days
    if not any(patch.id == days.patch_id and patch.is_observed(context.now()) for patch in earlier.installations):
        return new.good_days
    (answer,) = target_query.run_queries(context.target, [events.query(days, new.good_state.before)])
    if not events.read(days, answer, earlier.installations).is_calm:
        return None
    return events.with_events(new.good_days, days.events)


def _with_told(context: JobContext, period: Period) -> Period:
    lost = [change.name for change in context.journal.facts.changes_after or () if change.lost]
    open_ones = {one.subject for one in period.regressions if one.is_open}
    return replace(period, told=sorted({*period.told, *lost} - open_ones))


def _probes(context: JobContext, period: Period) -> list[Probe]:
    """Return the patch's probes that have passed at some time; a patch without any leaves those of the last one."""
    passed = {result.name for result in context.probes if result.stage == "after" and result.healthy}
    planned = [one for one in context.plan.probes if one.kind in _PROBES]
    if not planned:
        return period.probes
    return [one for one in planned if probe.display_name(one) in passed or one in period.probes]


def _stored(context: JobContext) -> Period | None:
    try:
        return PeriodStore.of(context).read()
    except MachineError as error:
        context.log(error)
        return None
