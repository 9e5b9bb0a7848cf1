"""The store of jobs of every kind: one directory each, with the order, its scripts, a lock and the result.

``order.json`` and its scripts appear together by one rename. The supervisor process holds a lock on ``lock`` for its
lifetime, and writes ``result.json`` by one rename before releasing it.
"""

import contextlib
import errno
import fcntl
import hashlib
import json
import os
import re
import secrets
import shutil
import time
from collections.abc import Iterator, Mapping
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Any

import msgspec

from nanny_ops.errors import DiskFull, MachineError, ValidationFailed
from nanny_ops.machine.interface.verbs import JOBS, Job, JobResult, ScriptJob
from nanny_ops.machine.launch import retired_options

#: Folder of the jobs in the state directory of the agent or its helper.
FOLDER = "jobs"
#: A job's result, and the partial result that a supervisor writes before that.
RESULT, PARTIAL = "result.json", "partial.json"
_JOB_ID = re.compile(r"[A-Za-z0-9_-][A-Za-z0-9_.-]{0,127}")
#: Bytes reserved so that a result can be written when the disk is full.
RESERVE = 65536
#: Attempts to get the lock, and seconds between them: a status check holds it for microseconds.
LOCK_TRIES, LOCK_PAUSE = 50, 0.02
#: Seconds after which a half-written directory counts as abandoned.
LEFTOVER = 3600.0


@dataclass(frozen=True)
class JobEntry:
    """What is known of a job without reading its scripts."""

    job_id: str
    kind: str
    vmid: int | None
    timeout_seconds: int


@dataclass(frozen=True)
class SealedJob:
    """A job as it was read from its directory."""

    job: Job
    #: The SHA-256 of the bytes that ``job`` was read from. Another release would write the same job with other fields,
    #: so the seal of a stored job must never be computed from ``job``.
    seal: str
    #: The options that a later release has set in the order, and that ``job`` lacks.
    unknown_options: tuple[str, ...] = ()


def seal(job: Job) -> str:
    """Return the SHA-256 of the order that :func:`write_order` stores; it has the script's SHA-256 and its signers."""
    return hashlib.sha256(_written(job)).hexdigest()


def read_sealed(directory: Path) -> SealedJob:
    """Read a job's order and scripts back, each once, so that what is checked is also what runs."""
    content = (directory / "order.json").read_bytes()
    values: dict[str, Any] = json.loads(content)
    kind = JOBS[values.pop("kind", ScriptJob.kind)]
    if kind is ScriptJob:
        values["script"] = (directory / "script").read_bytes()
        hooks = ((values.get("plan") or {}).get("hooks")) or []
        for number, hook in enumerate(hooks):
            hook["script"] = (directory / f"hook-{number}").read_bytes()
        retired_options.remove(values)
    job: Job = msgspec.convert(values, kind)
    return SealedJob(job, hashlib.sha256(content).hexdigest(), tuple(_unknown_options(values, asdict(job))))


def read_order(directory: Path) -> Job:
    """Read a job back without its seal, for a caller that does not run it."""
    return read_sealed(directory).job


def read_claim(directory: Path) -> str:
    """Return the claim under which a job was begun; empty where its order cannot be read."""
    try:
        return str(json.loads((directory / "order.json").read_bytes()).get("claim", ""))
    except (OSError, ValueError, AttributeError):
        return ""


def is_written(directory: Path, job: Job) -> bool:
    """Return whether exactly this order is in a directory."""
    try:
        return (directory / "order.json").read_bytes() == _written(job)
    except OSError:
        return False


def write_order(jobs_dir: Path, job: Job, more: Mapping[str, bytes] | None = None) -> None:
    """Write a job's directory atomically, including the files in ``more``. Raises DiskFull, MachineError."""
    draft = jobs_dir / f".new-{job.job_id[:64]}-{secrets.token_hex(4)}"
    try:
        if not jobs_dir.exists():
            jobs_dir.mkdir(mode=0o700, parents=True, exist_ok=True)
            sync(jobs_dir.parent)
        _sweep(jobs_dir)
        draft.mkdir(mode=0o700)
        _fill(draft, {**_scripts(job), "order.json": _written(job), "reserve": bytes(RESERVE), **(more or {})})
        draft.rename(directory_of(jobs_dir, job.job_id))
        sync(jobs_dir)
    except OSError as error:
        shutil.rmtree(draft, ignore_errors=True)
        if error.errno in (errno.EEXIST, errno.ENOTEMPTY):
            return  # another call has just written the same job
        if _is_full(error):
            raise DiskFull("No space is left for a job's files.", path=str(jobs_dir)) from error
        raise MachineError(f"A job could not be written to {jobs_dir}: {error.strerror}.") from error


def read_result(directory: Path, name: str = RESULT) -> JobResult | None:
    """Return a job's result, or with :data:`PARTIAL` what it had done so far; None where there is none."""
    try:
        return msgspec.json.decode((directory / name).read_bytes(), type=JobResult)
    except FileNotFoundError:
        return None


def write_result(directory: Path, result: JobResult) -> None:
    """Write a job's final result; on a full disk, without its packages and report."""
    (directory / "reserve").unlink(missing_ok=True)
    try:
        _place(directory, result)
    except OSError as error:
        if not _is_full(error):
            raise
        reason = "No space is left for the result."
        _place(directory, replace(result, outcome="disk_full", reason=reason, packages=[], report=None, baseline=""))


def write_partial(directory: Path, result: JobResult) -> None:
    """Store a job's progress for the next supervisor, in case this one is killed. Raises OSError."""
    _place(directory, result, PARTIAL)


def list_open(jobs_dir: Path) -> list[JobEntry]:
    """Return the jobs without a result. Raises OSError, ValueError for a corrupt order."""
    if not jobs_dir.is_dir():
        return []
    folders = [folder for folder in sorted(jobs_dir.iterdir()) if not folder.name.startswith(".")]
    entries = [
        _entry(folder) for folder in folders if not (folder / RESULT).exists()
    ]  # most have one, and this is cheap
    return [entry for entry in entries if entry is not None]


@contextlib.contextmanager
def supervised(directory: Path) -> Iterator[bool]:
    """Hold a job's lock, or yield False if another supervisor does. The lock is not inherited by programs."""
    descriptor = os.open(directory / "lock", os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
    try:
        yield _try_lock(descriptor)
    finally:
        os.close(descriptor)


def is_held(directory: Path) -> bool:
    """Return whether a supervisor has a job; the lock is tried in shared mode, so that two checks do not collide."""
    try:
        descriptor = os.open(directory / "lock", os.O_RDONLY | os.O_CLOEXEC)
    except FileNotFoundError:
        return False
    try:
        fcntl.flock(descriptor, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except BlockingIOError:
        return True
    else:
        return False
    finally:
        os.close(descriptor)


def sync(path: Path) -> None:
    """Sync a file or directory to disk."""
    descriptor = os.open(path, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def directory_of(jobs_dir: Path, job_id: str) -> Path:
    """Return a job's directory. Raises ValidationFailed for an id that could name anything else."""
    if not _JOB_ID.fullmatch(job_id):
        raise ValidationFailed("A job's id has 1 to 128 letters, digits, '_', '-' and '.', and no leading dot.")
    return jobs_dir / job_id


def _written(job: Job) -> bytes:
    """Return the order without its scripts, which are beside it and are named by their SHA-256."""
    order = {"kind": job.kind, **asdict(job)}
    if isinstance(job, ScriptJob):
        for holder in (order, *(order["plan"]["hooks"] if job.plan else ())):
            del holder["script"]
    return json.dumps(order, sort_keys=True).encode()


def _unknown_options(stored: Any, known: Any) -> Iterator[str]:
    """Yield the keys, at any depth, that only ``stored`` has; one with an empty value asks for nothing."""
    if isinstance(stored, dict) and isinstance(known, dict):
        for name, value in stored.items():
            if name in known:
                yield from _unknown_options(value, known[name])
            elif value:
                yield name
    elif isinstance(stored, list) and isinstance(known, list | tuple):
        for stored_item, known_item in zip(stored, known, strict=True):
            yield from _unknown_options(stored_item, known_item)


def _scripts(job: Job) -> dict[str, bytes]:
    if not isinstance(job, ScriptJob):
        return {}
    hooks = job.plan.hooks if job.plan else []
    return {"script": job.script} | {f"hook-{number}": hook.script for number, hook in enumerate(hooks)}


def _entry(directory: Path) -> JobEntry | None:
    try:
        order = json.loads((directory / "order.json").read_bytes())
    except (FileNotFoundError, NotADirectoryError):  # deleted meanwhile
        return None
    kind = order.get("kind", ScriptJob.kind)
    return JobEntry(directory.name, kind, order.get("vmid"), int(order.get("timeout_seconds", 0)))


def _fill(folder: Path, files: dict[str, bytes]) -> None:
    for name, content in files.items():
        path = folder / name
        path.touch(mode=0o600)
        path.write_bytes(content)
        sync(path)
    for name in ("stdout", "stderr", "lock"):
        (folder / name).touch(mode=0o600)
    sync(folder)


def _sweep(jobs_dir: Path) -> None:
    """Remove what a crash has left half written or half removed."""
    for pattern in (".new-*", ".old-*"):
        for leftover in jobs_dir.glob(pattern):
            with contextlib.suppress(FileNotFoundError):
                if time.time() - leftover.stat().st_mtime > LEFTOVER:
                    shutil.rmtree(leftover, ignore_errors=True)


def _try_lock(descriptor: int) -> bool:
    for _ in range(LOCK_TRIES):
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            time.sleep(LOCK_PAUSE)
        else:
            return True
    return False


def _place(directory: Path, result: JobResult, name: str = RESULT) -> None:
    draft = directory / "result.new"
    with draft.open("w") as file:
        json.dump(asdict(result), file)
        file.flush()
        os.fsync(file.fileno())
    draft.rename(directory / name)
    sync(directory)


def _is_full(error: OSError) -> bool:
    return error.errno in (errno.ENOSPC, errno.EDQUOT)
