"""Target locks, held by the process that works on a target for as long as it does, regardless of who started it.

They are stored next to the jobs directory. ``machine.lock`` is shared by all jobs and exclusive for a host reboot.
``host.lock`` and the per-guest locks have one holder, which writes its order's ID into the file. The kernel releases
them when the holder exits for any reason; child programs do not inherit them.
"""

import contextlib
import fcntl
import os
import time
from collections.abc import Iterator
from pathlib import Path

from nanny_ops.errors import VerbRefused
from nanny_ops.protocol.operation import Outcome

MACHINE, HOST = "machine", "host"
#: Attempts and seconds between them: a status check holds a lock for microseconds.
TRIES, PAUSE = 50, 0.02
#: Bytes of a holder's name that are read.
CAP = 256


def folder_of(jobs_dir: Path) -> Path:
    """Return the directory of the target locks, next to the jobs directory."""
    return jobs_dir.with_name("targets")


@contextlib.contextmanager
def for_job(jobs_dir: Path, job_id: str, vmid: int | None) -> Iterator[None]:
    """Hold a job's target. Raises VerbRefused with the holder's name where another process does, OSError."""
    with _held(jobs_dir, MACHINE, job_id, shared=True), _held(jobs_dir, _name(vmid), job_id):
        yield


@contextlib.contextmanager
def for_reboot(jobs_dir: Path, reboot_id: str, vmid: int | None) -> Iterator[None]:
    """Lock a reboot's target; for the host, all targets. Raises VerbRefused as above, OSError."""
    if vmid is None:
        with _held(jobs_dir, MACHINE, reboot_id):
            yield
    else:
        with for_job(jobs_dir, reboot_id, vmid):
            yield


def _name(vmid: int | None) -> str:
    return HOST if vmid is None else str(vmid)


@contextlib.contextmanager
def _held(jobs_dir: Path, name: str, order_id: str, *, shared: bool = False) -> Iterator[None]:
    folder = folder_of(jobs_dir)
    folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    descriptor = os.open(folder / f"{name}.lock", os.O_RDWR | os.O_CREAT | os.O_CLOEXEC | os.O_NOFOLLOW, 0o600)
    try:
        if not _try_lock(descriptor, fcntl.LOCK_SH if shared else fcntl.LOCK_EX):
            raise _refusal(folder, name)
        if not shared:
            with contextlib.suppress(OSError):  # on a full disk it is held without a name
                os.ftruncate(descriptor, 0)
                os.pwrite(descriptor, order_id.encode(), 0)
        yield
    finally:
        os.close(descriptor)


def _try_lock(descriptor: int, mode: int) -> bool:
    for _ in range(TRIES):
        try:
            fcntl.flock(descriptor, mode | fcntl.LOCK_NB)
        except BlockingIOError:
            time.sleep(PAUSE)
        else:
            return True
    return False


def _refusal(folder: Path, name: str) -> VerbRefused:
    by_name = holders(folder)
    label = {MACHINE: "this machine", HOST: "the host"}.get(name, f"guest {name}")
    subject = by_name.get(name) or ", ".join(sorted(set(by_name.values()))) or "another task"
    return VerbRefused(f"{subject} is running on {label}; only one runs at a time.", outcome=Outcome.BLOCKED.value)


def holders(folder: Path) -> dict[str, str]:
    """Return which order holds which target; one that has only just taken it may still be without a name."""
    by_name = {path.stem: _holder(path) for path in sorted(folder.glob("*.lock"))}
    return {name: holder for name, holder in by_name.items() if holder}


def _holder(path: Path) -> str:
    descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except BlockingIOError:
        return os.pread(descriptor, CAP, 0).decode("utf-8", "replace")
    else:
        return ""
    finally:
        os.close(descriptor)
