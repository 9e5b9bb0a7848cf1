"""Begin or extend a target's observation period with a patch whose updates stay installed."""

from collections.abc import Sequence
from dataclasses import replace

import msgspec

from nanny_ops.diagnosis import blame
from nanny_ops.errors import MachineError
from nanny_ops.machine.procedure import probe, target_query
from nanny_ops.machine.procedure.health import baseline as health_baseline
from nanny_ops.machine.procedure.health import difference, uses
from nanny_ops.machine.procedure.health.baseline import Baseline, BaselineStore
from nanny_ops.machine.procedure.health.logs.counts import Events
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.regressions import changes, events, faults, states, stops
from nanny_ops.machine.procedure.regressions.period import (
    KEPT,
    GoodDays,
    LeftContainer,
    ObservedPatch,
    Period,
    PeriodStore,
)
from nanny_ops.machine.system import atomic_file
from nanny_ops.protocol.patch import PackageChange
from nanny_ops.protocol.probe import Probe
from nanny_ops.protocol.regression import COUNTED, MAX_ENTRIES, SuspectedUpdate
from nanny_ops.protocol.text import clock

#: The probes that only read, and whose result does not depend on the time of day.
_PROBES = ("unit", "tcp", "http")
#: Seconds after a patch within which a boot is taken for its own.
REBOOT_WITHIN = 12 * 3600
#: The file in a job's folder that has the events before its patch.
_COUNTED = "events-before.json"


def before_patch(context: JobContext) -> None:
    """Count the events of the earlier days while nothing is changed, since the log of a container goes with it."""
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


def after_patch(context: JobContext, packages: Sequence[PackageChange]) -> None:
    """Keep the good state and the updates of a patch that stays installed, and report the services that use them."""
    facts = context.journal.facts
    if facts.watch_after is None or facts.rolled_back is not None:
        return
    if facts.out_of_sight or context.is_clone or context.cancelled:
        return
    baseline = BaselineStore.of(context).read(context.job.vmid, context.job.job_id) or health_baseline.of_job(context)
    if baseline is None:
        return
    try:
        period = extended(context, _stored(context), baseline, packages)
        if period is None:
            return
        if period.patches[-1].id == baseline.order_id:
            context.remember(service_updates=period.patches[-1].users)
        PeriodStore.of(context).write(replace(_with_told(context, period), probes=_probes(context, period)))
    except OSError as error:  # the result of the patch matters more
        context.log(error)
        context.notes.append(f"The target is not observed further, since the node cannot write: {error.strerror}.")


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


def extended(
    context: JobContext, earlier: Period | None, baseline: Baseline, packages: Sequence[PackageChange]
) -> Period | None:
    """Return a period with a further patch; one that only takes updates back, or changes nothing, adds none."""
    before = baseline.before
    if not before.time or (earlier and earlier.patches[-1].id == baseline.order_id):
        return earlier
    if earlier and earlier.system != before.served.system:
        earlier = None
    patch = _to_patch(context, baseline, packages)
    if earlier is not None:
        earlier = replace(earlier, good_days=events.with_own_work(earlier.good_days, [(patch.began, patch.ended)]))
    own = {changes.bare(one.name) for one in packages}
    if not (patch.updates or patch.images or patch.applications):
        if earlier is None or not own:
            return earlier
        (answer,) = target_query.run_queries(context.target, [changes.query(patch.began)])
        earlier = replace(earlier, downgrades=[*earlier.downgrades, (patch.began, patch.ended)][-MAX_ENTRIES:])
        earlier = replace(earlier, good_days=replace(earlier.good_days, faults=faults.of(earlier, patch.ended)))
        return changes.noted(earlier, changes.read(answer), own)
    known_faults = faults.of(earlier, patch.began) if earlier else []
    if earlier and not earlier.is_due(context.now()):
        earlier = None
    days = GoodDays(patch_id=patch.id, began=patch.began, ended=patch.ended, log_sizes=before.logs, faults=known_faults)
    days = events.with_events(days, faults.out_of_history(_counted_before(context), known_faults))
    queries = [changes.query(patch.began), uses.query(patch.began, uses.ALL, has_systemd=before.has_systemd)]
    listed, used = target_query.run_queries(context.target, queries)
    found = changes.read(listed)
    versions = {name: version for name, version in found.versions.items() if name in own}
    patch = replace(patch, versions=versions, users=uses.by_service(used, [one.name for one in patch.updates]))
    sourced = [replace(one, source=found.sources.get(changes.bare(one.name), "")) for one in patch.updates]
    patch = replace(patch, updates=sourced)
    good_state = replace(baseline, before=difference.without_quotes(before), last=None)
    period = Period(patches=[patch], good_state=good_state, good_days=days)
    return changes.noted(_joined(context, earlier, period) if earlier else period, found, own)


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
        images=baseline.images,
        applications=baseline.applications,
        not_restarted=[
            name for name, unit in last.units.items() if unit.pid and unit.is_up and 0 < unit.started < began
        ],
        containers={name: LeftContainer(one.id, one.image_id) for name, one in last.containers.items()},
    )


def _joined(context: JobContext, earlier: Period, new: Period) -> Period:
    """Return both periods as one. The state before the new patch becomes the good one only if it has lost nothing."""
    now = context.now()
    open_ones = [one for one in earlier.regressions if one.is_open and blame.judge(one).level != "note"]
    blamed = {suspect.patch_id for one in open_ones for suspect in one.suspects}
    patches = [patch for patch in earlier.patches if patch.is_observed(now) or patch.id in blamed]
    period = replace(earlier, patches=[*patches, *new.patches][-MAX_ENTRIES:])
    good, before = earlier.good_state.before, new.good_state.before
    is_outdated = before.time - good.time > KEPT.total_seconds()
    has_open_state = any(one.signal not in (*COUNTED, "probe") for one in open_ones)
    stopped = stops.on_purpose(context.target, good, before)
    losses = states.losses(earlier, before, stopped, health_baseline.unsteady(context, earlier.good_state))
    if is_outdated or not (has_open_state or losses):
        period = replace(period, good_state=new.good_state, told=[])
    has_open_count = any(one.signal in COUNTED and one.signal != "error_line" for one in open_ones)
    if not has_open_count and (days := _next_good_days(context, earlier, new)):
        return replace(period, good_days=days)
    return replace(period, good_days=replace(period.good_days, faults=new.good_days.faults))


def _next_good_days(context: JobContext, earlier: Period, new: Period) -> GoodDays | None:
    """Return the days before the new patch; None if something has begun to fail in them, as since the last check."""
    days = earlier.good_days
    if not any(patch.id == days.patch_id and patch.is_observed(context.now()) for patch in earlier.patches):
        return new.good_days
    (answer,) = target_query.run_queries(context.target, [events.query(days, new.good_state.before)])
    if not events.read(days, answer, earlier.patches).is_calm:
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
