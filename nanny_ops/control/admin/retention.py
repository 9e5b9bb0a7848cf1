"""Retention: deletion of old data."""

from datetime import datetime, timedelta

from nanny_ops.control.accounts.store import user_store
from nanny_ops.control.advisories.store import exposure_store
from nanny_ops.control.agents.store import enrollment_store, metrics_store
from nanny_ops.control.chat import threads
from nanny_ops.control.db.database import DELETE_BATCH, Tx
from nanny_ops.control.events.store import event_store
from nanny_ops.control.fleet.history import ROLLED_DAYS
from nanny_ops.control.fleet.inventory import RAW_DAYS, TASK_DAYS
from nanny_ops.control.fleet.rollup import day_number
from nanny_ops.control.fleet.snapshot import KEPT_DAYS
from nanny_ops.control.fleet.store import (
    inventory_store,
    package_set_store,
    snapshot_store,
    storage_store,
    task_store,
    usage_store,
)
from nanny_ops.control.guests import succession
from nanny_ops.control.investigations.store import drop_transcripts
from nanny_ops.control.llm import store as llm_store
from nanny_ops.control.notifications import store as notification_store
from nanny_ops.control.orders.store import retention_store
from nanny_ops.control.orders.store.output_store import Outputs
from nanny_ops.control.package_history.interface import compared_package_sets, delete_old_history
from nanny_ops.control.playbooks.play_report import MAX_ROWS
from nanny_ops.control.playbooks.store import play_report_store
from nanny_ops.control.rollouts.store import tested_store
from nanny_ops.control.schedules.store import schedule_run_store
from nanny_ops.control.settings import Settings
from nanny_ops.control.update_status.store import offered_store

#: Hours that a finished enrollment attempt is kept, so that a late poll gets a clear error.
DEVICE_CODE_HOURS = 24
#: Operations dropped in one transaction: each has files, and the writer serves others in between.
BATCH_SIZE = 100
#: Days that a storage is kept after its last report.
STORAGE_DAYS = 2
#: Days that sent and failed notifications are listed.
NOTIFICATION_DAYS = 30
#: Days that the runs of a schedule are kept.
SCHEDULE_RUN_DAYS = 400
#: Days that it is kept when a version was first offered, and hours that a set of packages outlives its last report.
OFFERED_DAYS, UNUSED_SET_HOURS = 730, 24


def delete_outputs(tx: Tx, outputs: Outputs, settings: Settings, now: datetime) -> int:
    """Delete the output of a bounded number of old orders; return their number."""
    if not settings.output_retention_days:
        return 0
    found = retention_store.with_outputs(tx, now - timedelta(days=settings.output_retention_days), BATCH_SIZE)
    for operation_id in found:  # before the commit, so that an interrupted deletion is repeated
        outputs.forget(operation_id)
    drop_transcripts(tx, found)
    retention_store.mark_outputs_dropped(tx, found, now)
    return len(found)


def delete_operations(tx: Tx, outputs: Outputs, settings: Settings, now: datetime) -> int:
    """Delete a bounded number of old orders with their outputs; return their number.

    The audit log keeps who ordered what, and the outcome.
    """
    found = retention_store.old_unlisted(tx, now - timedelta(days=1), BATCH_SIZE)
    if settings.operation_retention_days and not found:
        found = retention_store.old(tx, now - timedelta(days=settings.operation_retention_days), now, BATCH_SIZE)
    for operation_id in found:
        outputs.forget(operation_id)
    retention_store.drop(tx, found)
    return len(found)


def delete_old(tx: Tx, settings: Settings, now: datetime) -> bool:
    """Delete expired metrics, events, device codes and revoked tokens; return whether there may be more.

    After a long pause, or a shorter retention, millions are due: deleting in steps lets other writes run.
    """
    dropped = [
        usage_store.delete_old(tx, now - timedelta(days=RAW_DAYS)),
        usage_store.delete_days(tx, day_number(now) - ROLLED_DAYS),
        schedule_run_store.delete_old(tx, now - timedelta(days=SCHEDULE_RUN_DAYS)),
        llm_store.delete_old(tx, now),
        notification_store.delete_old(tx, now - timedelta(days=NOTIFICATION_DAYS)),
        task_store.delete_old(tx, now - timedelta(days=TASK_DAYS)),
        metrics_store.delete_old(tx, now - timedelta(hours=settings.metrics_retention_hours)),
        event_store.delete_old(tx, now - timedelta(hours=settings.event_retention_hours)),
    ]
    if settings.operation_retention_days:
        before = now - timedelta(days=settings.operation_retention_days)
        exposure_store.delete_old(tx, before)
        dropped.append(delete_old_history(tx, before))
    if settings.play_report_days:
        play_report_store.delete_old(tx, now - timedelta(days=settings.play_report_days))
    play_report_store.delete_excess(tx, MAX_ROWS)
    threads.delete_old(tx, settings, now)
    snapshot_store.delete_old(tx, now - timedelta(days=KEPT_DAYS))
    storage_store.delete_old(tx, now - timedelta(days=STORAGE_DAYS))
    abandoned = inventory_store.abandoned_scopes(tx, now - timedelta(days=inventory_store.ABANDONED_DAYS))
    for scope in abandoned:
        succession.before_deletion(tx, scope, now)
    inventory_store.delete_abandoned(tx, abandoned)
    offered_store.delete_old(tx, now - timedelta(days=OFFERED_DAYS))
    needed = tested_store.set_ids(tx) | compared_package_sets(tx)
    unused = package_set_store.delete_unused(tx, now - timedelta(hours=UNUSED_SET_HOURS), needed)
    enrollment_store.delete_expired_codes(tx, now - timedelta(hours=DEVICE_CODE_HOURS))
    user_store.delete_expired_tokens(tx, now)
    return max(dropped) >= DELETE_BATCH or unused >= package_set_store.CHUNK
