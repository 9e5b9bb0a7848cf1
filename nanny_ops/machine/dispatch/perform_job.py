"""Execute job verbs: in the privileged helper, or in a daemon that runs as root."""

from dataclasses import replace
from pathlib import Path

from nanny_ops.machine.interface.verbs import (
    CancelJob,
    DecideJob,
    DeleteJob,
    GetJob,
    JobPhase,
    JobState,
    JobVerb,
    StartJob,
)
from nanny_ops.machine.jobs import job, target_busy
from nanny_ops.machine.launch import repair_decision
from nanny_ops.machine.migrations import earlier_jobs
from nanny_ops.machine.procedure.journal import Journal
from nanny_ops.protocol.patch_report import MAX_STEPS


def perform_job(verb: JobVerb, *, jobs_dir: Path) -> JobState:
    """Execute a verb and return the job's state; blocks. Raises MachineError, ValidationFailed, OSError."""
    if (earlier := earlier_jobs.adopt(jobs_dir, verb.job_id)) is not None:
        return earlier
    match verb:
        case StartJob(job=order):
            if job.get_state(jobs_dir, order.job_id).phase in (JobPhase.ABSENT, JobPhase.READY):
                target_busy.recover_lost(jobs_dir, order)
                target_busy.require_free(jobs_dir, order)
            state = job.start(jobs_dir, order)
            return job.recover(jobs_dir, order.job_id) if state.phase is JobPhase.LOST else state
        case GetJob(job_id=job_id):
            return _with_steps(job.recover(jobs_dir, job_id), jobs_dir / job_id)
        case CancelJob(job_id=job_id):
            return job.cancel(jobs_dir, job_id)
        case DecideJob(job_id=job_id, decision=decision):
            state = _with_steps(job.get_state(jobs_dir, job_id), jobs_dir / job_id)
            if state.repair_wait is not None and state.repair_wait.number == decision.number:
                repair_decision.write(jobs_dir / job_id, decision)
            return state
        case DeleteJob(job_id=job_id):
            return job.delete(jobs_dir, job_id)


def _with_steps(state: JobState, directory: Path) -> JobState:
    """Add the steps and the wait of a running job; there are none where its journal cannot be read."""
    if state.phase is not JobPhase.RUNNING:
        return state
    try:
        journal = Journal(directory)
    except OSError:
        return state
    wait = journal.facts.repair_wait
    remark = wait.headline() if wait else state.remark
    return replace(state, steps=journal.current_steps[:MAX_STEPS], repair_wait=wait, remark=remark)
