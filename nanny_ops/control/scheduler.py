"""Periodic tasks: expiry and retention. The services decide what is due; APScheduler only triggers them."""

import asyncio
import logging
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from functools import partial

import structlog
from apscheduler.schedulers.asyncio import AsyncIOScheduler

from nanny_ops.control.admin import dependency, retention, runtime_setting
from nanny_ops.control.agents.store import duplicate_store
from nanny_ops.control.applications.refresh import Refresher
from nanny_ops.control.assistant.fleet_watch import FleetWatch
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.fleet import node_claim, node_watch, rollup
from nanny_ops.control.fleet.own_address import AddressWatch
from nanny_ops.control.fleet.own_reading import OwnReading
from nanny_ops.control.fleet.store import inventory_store, usage_store
from nanny_ops.control.fleet.store.usage_store import Progress
from nanny_ops.control.holds.interface import update_due_pins
from nanny_ops.control.installation.watch import InstallationWatch
from nanny_ops.control.investigations import trigger
from nanny_ops.control.losses import store as loss_store
from nanny_ops.control.notifications import cve_report as cve_message
from nanny_ops.control.notifications import heartbeat
from nanny_ops.control.notifications.rule import has_delivered_reminder
from nanny_ops.control.observation.interface import (
    REGRESSION_CHECK_INTERVAL,
    announce_failures,
    find_due_regression_checks,
    find_teams_with_new_failures,
    place_regression_check,
)
from nanny_ops.control.orders import breaker, leases, lifecycle, relocation
from nanny_ops.control.orders.capacity import bounds_of
from nanny_ops.control.orders.store.breaker_store import open_count
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.orders.store.output_store import Outputs
from nanny_ops.control.reboots.interface import LATE_REBOOT_REPORT, announce_overdue_reboots
from nanny_ops.control.rollouts import approval, removal_window
from nanny_ops.control.schedules import tick as schedule_tick
from nanny_ops.control.settings import Settings
from nanny_ops.control.snapshots import prune
from nanny_ops.control.support.process_metrics import ProcessMetrics
from nanny_ops.control.support.pulse import Pulse
from nanny_ops.control.update_status import scheduled_scan
from nanny_ops.control.update_status.interface import announce_waiting_fixes, find_teams_with_new_fixes
from nanny_ops.control.updaters.refresh import ReleaseChecks
from nanny_ops.errors import NannyError
from nanny_ops.protocol.logic.timers import Every, restart_if_set_back
from nanny_ops.protocol.text.clock import now

log = structlog.get_logger()
#: Seconds between two sweeps for expired operations, and for old rows.
EXPIRY_INTERVAL = 5
#: Seconds between two checks for silent agents, and for hours of usage to roll up.
FLEET_INTERVAL = 60
RETENTION_INTERVAL = 600
#: Seconds for which the writer is left to others between two steps of a long retention run.
RETENTION_PAUSE = 0.1
#: Maximum number of cluster-hours that one tick rolls up.
ROLLUP_BATCH = 500
#: Seconds after which a partial result upload that no longer grows counts as abandoned.
ABANDONED = 3600
#: Seconds between two looks at the system clock.
CLOCK_INTERVAL = 5


@dataclass(frozen=True)
class Ticker:
    """The dependencies of the periodic tasks."""

    database: Database
    settings: Settings
    counts: ProcessMetrics
    #: Ends and returns orders whose result follows from other reports; runs before orders expire.
    complete: Callable[[Tx, datetime], list[StoredOrder]]
    clock: Callable[[], datetime] = now
    #: Beats after each sweep of the schedules; ``/health`` and heartbeats read it.
    schedule_pulse: Pulse = field(default_factory=Pulse)
    own_reading: OwnReading = field(default_factory=OwnReading)


def make(ticker: Ticker, *sweeps: Callable[[], Awaitable[None]]) -> AsyncIOScheduler:
    """Return the scheduler, not yet started; ``sweeps`` run as often as the one for expired orders."""
    scheduler = AsyncIOScheduler(job_defaults={"coalesce": True, "max_instances": 1, "misfire_grace_time": None})
    logging.getLogger("apscheduler.executors.default").addFilter(_is_not_cancellation)
    first = now() + timedelta(seconds=1)
    scheduler.add_job(_guarded(lambda: _expire(ticker)), Every(EXPIRY_INTERVAL), next_run_time=first)
    scheduler.add_job(_guarded(lambda: _retain(ticker)), Every(RETENTION_INTERVAL), next_run_time=first)
    sweeps += (partial(_investigate_patches, ticker), partial(_schedule_scans, ticker, of_new=True))
    sweeps += (partial(_advance_schedules, ticker),)
    sweeps += (Refresher(ticker.database, ticker.settings, ticker.clock).tick,)
    sweeps += (ReleaseChecks(ticker.database, ticker.settings, ticker.clock).tick,)
    if not ticker.database.sqlite:  # another control plane may have changed them
        sweeps += (partial(runtime_setting.refresh, ticker.database, ticker.settings),)
    for sweep in sweeps:
        scheduler.add_job(_guarded(sweep), Every(EXPIRY_INTERVAL), next_run_time=first)
    for tick in (
        _mark_unreported,
        _drop_lapsed_approvals,
        _roll_up,
        _schedule_scans,
        _remove_snapshots,
        _update_pins,
        _refresh_calendars,
        _investigate_scheduled,
        _announce_fixes,
        _announce_regressions,
        _send_cve_reports,
    ):
        job = _guarded(partial(tick, ticker))
        scheduler.add_job(job, Every(FLEET_INTERVAL), next_run_time=first)
    scheduler.add_job(_guarded(partial(_check_regressions, ticker)), Every(REGRESSION_CHECK_INTERVAL))
    scheduler.add_job(_guarded(partial(_watch_nodes, ticker)), Every(node_watch.INTERVAL))
    scheduler.add_job(_guarded(partial(_call_heartbeats, ticker)), Every(heartbeat.TICK))
    # Not at the start: the control plane may have been down with the host, whose result is then still to come.
    scheduler.add_job(_guarded(partial(_watch_reboots, ticker)), Every(LATE_REBOOT_REPORT.total_seconds()))
    watch = FleetWatch(ticker.database, ticker.settings, ticker.clock)
    scheduler.add_job(_guarded(watch.tick), Every(FLEET_INTERVAL))
    address = AddressWatch(ticker.database, ticker.settings, ticker.clock)
    scheduler.add_job(_guarded(address.tick), Every(FLEET_INTERVAL), next_run_time=first)
    storage_problem = partial(dependency.storage_problem, ticker.database, ticker.settings)
    installation = InstallationWatch(ticker.database, ticker.settings, ticker.clock, storage_problem)
    scheduler.add_job(_guarded(installation.tick), Every(FLEET_INTERVAL), next_run_time=first)
    return scheduler


async def follow_clock(scheduler: AsyncIOScheduler) -> float:
    """Run the tasks now if the system clock was set back, and return the seconds until the next look.

    Call this from a loop that sleeps by the monotonic clock.
    """
    if restarted := restart_if_set_back(scheduler, now()):
        log.warning("clock set back, timers restarted", timers=restarted)
    return CLOCK_INTERVAL


async def _advance_schedules(ticker: Ticker) -> None:
    if not ticker.own_reading.wait_reason:
        await schedule_tick.advance_schedules(ticker.database, ticker.clock)
    ticker.schedule_pulse.beat()


async def _call_heartbeats(ticker: Ticker) -> None:
    """Call them from the same timers as the schedules, so that they stop if these do."""
    own_problem = partial(dependency.own_problem, ticker.database, ticker.settings, ticker.schedule_pulse)
    await heartbeat.call_due(ticker.database, ticker.clock, own_problem)


async def _expire(ticker: Ticker) -> None:
    for proved in await ticker.database.write(lambda tx: ticker.complete(tx, ticker.clock())):
        lifecycle.count_end(ticker.counts, proved)
    for lost in await ticker.database.write(lambda tx: relocation.sweep(tx, ticker.clock())):
        lifecycle.count_end(ticker.counts, lost)
    while expired := await ticker.database.write(lambda tx: leases.sweep(tx, ticker.clock())):
        for ended in expired:
            lifecycle.count_end(ticker.counts, ended)
    for _ in await ticker.database.write(lambda tx: breaker.sweep(tx, bounds_of(ticker.settings).rest, ticker.clock())):
        ticker.counts.rests.inc()
    await ticker.database.write(lambda tx: node_claim.sweep(tx, ticker.clock()))
    ticker.counts.duplicates.set(await ticker.database.read(lambda tx: duplicate_store.count(tx, ticker.clock())))
    ticker.counts.resting.set(await ticker.database.read(open_count))
    while silent := await ticker.database.write(lambda tx: leases.mark_expired(tx, ticker.clock())):
        for order in silent:
            ticker.counts.silences.labels(order.kind).inc()


async def _retain(ticker: Ticker) -> None:
    more = True
    while more:
        more = await ticker.database.write_background(
            lambda tx: retention.delete_old(tx, ticker.settings, ticker.clock())
        )
        await asyncio.sleep(RETENTION_PAUSE)
    await ticker.database.write_background(lambda tx: loss_store.delete_old(tx, ticker.clock()))
    await _prune(ticker)
    still_since = ticker.clock() - timedelta(seconds=ABANDONED)
    await asyncio.to_thread(Outputs(ticker.settings.data_dir).sweep, still_since.timestamp())


async def _prune(ticker: Ticker) -> None:
    """Delete old operations in steps; control planes skip rows that another one has locked."""
    outputs, settings = Outputs(ticker.settings.data_dir), ticker.settings
    steps: dict[str, Callable[[Tx], int]] = {
        "outputs": lambda tx: retention.delete_outputs(tx, outputs, settings, ticker.clock()),
        "operations": lambda tx: retention.delete_operations(tx, outputs, settings, ticker.clock()),
    }
    for name, step in steps.items():
        while dropped := await ticker.database.write_background(step):
            ticker.counts.pruned.labels(name).inc(dropped)
            log.info("old rows dropped", what=name, number=dropped)
            await asyncio.sleep(RETENTION_PAUSE)


async def _mark_unreported(ticker: Ticker) -> None:
    if await ticker.database.read(lambda tx: inventory_store.has_unmarked(tx, ticker.clock())):
        await ticker.database.write_background(lambda tx: inventory_store.mark_unreported(tx, ticker.clock()))


async def _watch_nodes(ticker: Ticker) -> None:
    if await ticker.database.read(lambda tx: node_watch.find_due(tx, ticker.clock())):
        await ticker.database.write(lambda tx: node_watch.ask(tx, ticker.clock()))


async def _watch_reboots(ticker: Ticker) -> None:
    await ticker.database.write(lambda tx: announce_overdue_reboots(tx, ticker.clock()))


async def _announce_fixes(ticker: Ticker) -> None:
    for team_id in await ticker.database.read(lambda tx: find_teams_with_new_fixes(tx, ticker.clock())):
        await ticker.database.write(partial(announce_waiting_fixes, team_id=team_id, now=ticker.clock()))


async def _announce_regressions(ticker: Ticker) -> None:
    for team_id in await ticker.database.read(lambda tx: find_teams_with_new_failures(tx, ticker.clock())):
        await ticker.database.write(partial(announce_failures, team_id=team_id, now=ticker.clock()))


async def _check_regressions(ticker: Ticker) -> None:
    if not ticker.settings.survey_hours:
        return
    for due in await ticker.database.read(partial(find_due_regression_checks, now=ticker.clock())):
        await ticker.database.write_background(partial(place_regression_check, due=due, now=ticker.clock()))


async def _send_cve_reports(ticker: Ticker) -> None:
    """Make the reports in a reader, since that of a large fleet takes seconds."""
    now = ticker.clock()
    for due in await ticker.database.read(lambda tx: cve_message.find_due(tx, now)):
        made = await ticker.database.read(partial(cve_message.compose, due=due, settings=ticker.settings, now=now))
        await ticker.database.write(partial(cve_message.enqueue, due=due, made=made, now=now))


async def _drop_lapsed_approvals(ticker: Ticker) -> None:
    await ticker.database.write(lambda tx: approval.drop_lapsed(tx, ticker.clock()))


async def _refresh_calendars(ticker: Ticker) -> None:
    await schedule_tick.refresh_calendars(ticker.database, ticker.clock)


async def _schedule_scans(ticker: Ticker, *, of_new: bool = False) -> None:
    if ticker.settings.survey_hours:
        interval = timedelta(hours=ticker.settings.survey_hours)
        due = await ticker.database.read(
            lambda tx: scheduled_scan.find_due(tx, interval, ticker.clock(), of_new=of_new)
        )
        for target in due:
            await ticker.database.write_background(partial(scheduled_scan.place, due=[target], now=ticker.clock()))


async def _investigate_patches(ticker: Ticker) -> None:
    if ticker.settings.investigation_after_patch != "off":
        await _investigate(ticker, lambda tx: list(trigger.after_patches(tx, ticker.clock())))


async def _investigate_scheduled(ticker: Ticker) -> None:
    if ticker.settings.investigation_schedule_hours:
        await _investigate(ticker, lambda tx: list(trigger.scheduled(tx, ticker.settings, ticker.clock())))


async def _investigate(ticker: Ticker, find_due: Callable[[Tx], list[trigger.Trigger]]) -> None:
    if due := await ticker.database.read(find_due):
        await ticker.database.write(lambda tx: trigger.place(tx, due, ticker.settings, ticker.clock()))


async def _remove_snapshots(ticker: Ticker) -> None:
    if ticker.settings.snapshot_prune != "on" or ticker.own_reading.wait_reason:
        return
    if await ticker.database.read(lambda tx: prune.is_due(tx, ticker.clock())):
        await ticker.database.write(
            lambda tx: prune.sweep(
                tx, ticker.clock(), window_of=removal_window.of_patch, is_delivered=has_delivered_reminder
            )
        )


async def _update_pins(ticker: Ticker) -> None:
    await update_due_pins(ticker.database, ticker.clock())


async def _roll_up(ticker: Ticker) -> None:
    """Compute outside the writer, and release the writer between steps."""
    for _ in range(ROLLUP_BATCH):
        now = ticker.clock()
        progress = await ticker.database.read(partial(rollup.due, now=now))
        if progress is None:
            return
        await _roll_up_hour(ticker, progress, now)


async def _roll_up_hour(ticker: Ticker, progress: Progress, now: datetime) -> None:
    rows = await ticker.database.read(lambda tx: rollup.compute(tx, progress))
    for step in rollup.steps(rows):
        await ticker.database.write_background(partial(usage_store.put_days, rows=step))
    until = await ticker.database.read(lambda tx: rollup.next_hour(tx, progress, now))
    await ticker.database.write(lambda tx: usage_store.advance(tx, progress, until))


def _is_not_cancellation(record: logging.LogRecord) -> bool:
    """Filter the traceback that APScheduler logs for each tick that its own shutdown cancels."""
    return not (record.exc_info and record.exc_info[0] is asyncio.CancelledError)


def _guarded(tick: Callable[[], Awaitable[None]]) -> Callable[[], Awaitable[None]]:
    async def run() -> None:
        try:
            await tick()
        except NannyError as error:
            log.warning("tick failed", reason=error.message)

    return run
