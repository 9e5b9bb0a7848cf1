"""Start, watch, stop and delete jobs for the daemon: each is checked against the policy and started once."""

import logging
import os
import re
import threading
import zlib
from collections.abc import Callable
from pathlib import Path

from nanny_ops.errors import DiskFull, MachineError, ValidationFailed, VerbRefused
from nanny_ops.helper.authorizer import Authorizer, check_id
from nanny_ops.machine.dispatch.perform_job import perform_job
from nanny_ops.machine.interface.verbs import DeleteJob, GetJob, Job, JobPhase, JobState, JobVerb, StartJob
from nanny_ops.machine.jobs.job import get_state
from nanny_ops.machine.migrations.earlier_jobs import adopt
from nanny_ops.machine.procedure import access

log = logging.getLogger(__name__)
#: Maximum number of job directories; each may hold two outputs.
MAX_JOBS = 256
#: Number of striped locks: verbs of one job are serialized and rarely wait for another job's.
LOCKS = 64
_TOKEN_ID = re.compile(r"[^!=\s]+@[^!=\s]+![^=\s]+(?==)")
_FINAL_PHASES = frozenset({JobPhase.DONE, JobPhase.LOST})
#: Modes that let the daemon read a job's two outputs, by name, and nothing else.
_FOLDER_MODE, _OUTPUT_MODE = 0o710, 0o640
#: Maximum number of IDs; the oldest are dropped.
CAP = 10_000


class CompletedJobs:
    """A file with one ID per line, replaced atomically."""

    def __init__(self, path: Path, cap: int = CAP) -> None:
        """Store the path without reading the file."""
        self._path, self._cap, self._lock = path, cap, threading.Lock()

    def __contains__(self, job_id: str) -> bool:
        """Return whether a job is recorded. Raises MachineError if the file cannot be read."""
        return job_id in self._read()

    def add(self, job_id: str) -> None:
        """Record a job and sync it to disk. Raises MachineError."""
        with self._lock:
            known = self._read()
            if job_id not in known:
                self._write([*known, job_id][-self._cap :])

    def _read(self) -> list[str]:
        try:
            return self._path.read_text("ascii").split()
        except FileNotFoundError:
            return []
        except (OSError, ValueError) as error:
            raise MachineError(f"{self._path} cannot be read: {error}") from error

    def _write(self, known: list[str]) -> None:
        draft = self._path.with_name(self._path.name + ".new")
        try:
            with draft.open("w") as file:
                file.write("\n".join(known) + "\n")
                file.flush()
                os.fsync(file.fileno())
            draft.replace(self._path)
        except OSError as error:
            raise MachineError(f"{self._path} cannot be written: {error.strerror}.") from error


class JobVerbs:
    """Executes verbs on the jobs in one directory; thread-safe."""

    def __init__(
        self,
        jobs_dir: Path,
        authorizer: Authorizer,
        completed: CompletedJobs,
        gid: int,
        perform: Callable[..., JobState] = perform_job,
    ) -> None:
        """Store the authorizer, the record of completed jobs, and the group that may read outputs."""
        self._jobs_dir, self._authorizer, self._completed, self._gid = jobs_dir, authorizer, completed, gid
        self._perform = perform
        self._locks = tuple(threading.Lock() for _ in range(LOCKS))

    def do(self, verb: JobVerb) -> JobState:
        """Execute one verb; blocks. Raises VerbRefused, MachineError."""
        job_id = verb.job_id
        check_id(job_id)
        try:
            if isinstance(verb, GetJob):
                return self._share(self._perform(verb, jobs_dir=self._jobs_dir))
            with self._locks[zlib.crc32(job_id.encode()) % LOCKS]:
                return self._share(self._change(verb, job_id))
        except ValidationFailed as error:
            raise VerbRefused(error.message) from error
        except OSError as error:
            raise MachineError(f"A job's files cannot be used: {error.strerror}.") from error

    def state_dir(self) -> Path:
        """Return the directory of the jobs folder, and of what outlives the jobs."""
        return self._jobs_dir.parent

    def token_id(self) -> str:
        """Return the ID of the jobs' API token, never its secret; empty if they have none. Raises MachineError."""
        stored = access.read(self._jobs_dir)
        found = stored and _TOKEN_ID.match(stored.access.token)
        return found[0] if found else ""

    def _change(self, verb: JobVerb, job_id: str) -> JobState:
        state = adopt(self._jobs_dir, job_id) or get_state(self._jobs_dir, job_id)
        if isinstance(verb, StartJob):
            return self._start(verb.job, state)
        if isinstance(verb, DeleteJob) and state.phase in _FINAL_PHASES:
            self._completed.add(job_id)
        log.info("event=verb_done verb=%s job=%s", type(verb).__name__, job_id)
        return self._perform(verb, jobs_dir=self._jobs_dir)

    def _start(self, job: Job, state: JobState) -> JobState:
        """Start a job unless it was already started; a running job is not authorized again."""
        if state.phase not in (JobPhase.ABSENT, JobPhase.READY):
            return state
        if job.job_id in self._completed:
            raise VerbRefused("This job has already run; it is not started again.")
        authorized = self._authorizer.authorize(job)
        if state.phase is JobPhase.ABSENT:
            self._find_room()
        target = "host" if job.vmid is None else str(job.vmid)
        log.info("event=job_begun job=%s kind=%s target=%s", job.job_id, job.kind, target)
        return self._perform(StartJob(job=authorized), jobs_dir=self._jobs_dir)

    def _find_room(self) -> None:
        if self._jobs_dir.exists() and sum(1 for _ in self._jobs_dir.iterdir()) >= MAX_JOBS:
            raise DiskFull(f"{MAX_JOBS} jobs have not been collected; no more are started.")

    def _share(self, state: JobState) -> JobState:
        if state.phase is not JobPhase.ABSENT:
            share(self._jobs_dir, state.job_id, self._gid)
        return state


def share(jobs_dir: Path, job_id: str, gid: int) -> None:
    """Let a group read a job's outputs, even after an interrupted start. Raises OSError."""
    folder = jobs_dir / job_id
    for path in (jobs_dir, folder):
        _grant_group(path, _FOLDER_MODE, gid)
    for name in ("stdout", "stderr"):
        _grant_group(folder / name, _OUTPUT_MODE, gid)


def _grant_group(path: Path, mode: int, gid: int) -> None:
    try:
        stat = path.lstat()
        if (stat.st_gid, stat.st_mode & 0o7777) != (gid, mode):
            os.chown(path, -1, gid, follow_symlinks=False)
            path.chmod(mode)
    except FileNotFoundError:
        return  # deleted meanwhile
