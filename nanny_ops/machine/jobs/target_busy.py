"""Check whether a target is busy: one job at a time, and none while its host reboots.

The check before a job is written counts every running job. A supervisor that holds the target's lock counts only work
that runs without the lock, such as an orphaned script; otherwise two supervisors that start at the same time would each
yield to the other.
"""

import time
from collections.abc import Callable
from pathlib import Path

from nanny_ops.errors import VerbRefused
from nanny_ops.machine.interface.verbs import (
    Job,
    JobPhase,
    PruneJob,
    ReadinessJob,
    RebootJob,
    RestartJob,
    RollbackJob,
    UnpinJob,
)
from nanny_ops.machine.jobs import job
from nanny_ops.machine.launch.job_store import JobEntry, list_open, read_order
from nanny_ops.machine.system import boot
from nanny_ops.protocol.operation import Outcome

#: Finds the jobs in a directory that block another job.
Find = Callable[[Path], list[JobEntry]]
_WORK = {
    RebootJob.kind: "reboot",
    PruneJob.kind: "removal of snapshots",
    RestartJob.kind: "restart",
    RollbackJob.kind: "rollback",
    ReadinessJob.kind: "readiness check",
    UnpinJob.kind: "pin update",
}


def running_jobs(jobs_dir: Path) -> list[JobEntry]:
    """Return the running jobs, from their first step on, including backups and hooks."""
    return [
        item
        for item in list_open(jobs_dir)
        if _reboots(jobs_dir, item, job.get_state(jobs_dir, item.job_id).phase is JobPhase.RUNNING)
    ]


def without_supervisor(jobs_dir: Path) -> list[JobEntry]:
    """Return the jobs whose script still runs although its supervisor was killed, and reboots in progress."""
    return [item for item in list_open(jobs_dir) if _reboots(jobs_dir, item, job.is_orphaned(jobs_dir, item.job_id))]


def require_free(jobs_dir: Path, order: Job, find: Find | None = None) -> None:
    """Raise VerbRefused if another job is running on the same target, or either job reboots the host.

    A snapshot removal waits for every unfinished job, which may still roll the guest back to a snapshot.
    """
    find = find or (list_open if isinstance(order, PruneJob) else running_jobs)
    for other in find(jobs_dir):
        reboots_host = (RebootJob.kind, None) in ((order.kind, order.vmid), (other.kind, other.vmid))
        if other.job_id != order.job_id and (reboots_host or other.vmid == order.vmid):
            target = "the host" if other.vmid is None else f"guest {other.vmid}"
            message = f"The {_WORK.get(other.kind, 'job')} {other.job_id} of {target} has not ended"
            raise VerbRefused(f"{message}; only one runs at a time.", outcome=Outcome.BLOCKED.value)


def recover_lost(jobs_dir: Path, order: Job, recover: Callable[[Path, str], object] = job.recover) -> None:
    """Recover jobs of the same target that lost their supervisor: in a guest their scripts may still be running."""
    for other in list_open(jobs_dir):
        same = other.job_id != order.job_id and other.vmid == order.vmid
        if same and job.get_state(jobs_dir, other.job_id).phase is JobPhase.LOST:
            recover(jobs_dir, other.job_id)


def _reboots(jobs_dir: Path, entry: JobEntry, runs: bool) -> bool:
    """Return whether a job is active according to ``runs``; for a started reboot that depends on its target.

    A host reboot kills its supervisor, and stays active until its time limit or until the host has booted again.
    After that boot it is active while a supervisor waits for the end of a kernel trial, which may reboot once more.
    """
    started = jobs_dir / entry.job_id / "started"
    if entry.kind != RebootJob.kind or not started.exists():
        return runs
    if runs and entry.vmid is None and _has_trial(started.parent):
        return True
    return started.read_text() == boot.identity() and time.time() < started.stat().st_mtime + entry.timeout_seconds


def _has_trial(directory: Path) -> bool:
    order = read_order(directory)
    return isinstance(order, RebootJob) and order.kernel_trial
