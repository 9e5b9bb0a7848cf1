"""The files of the record: one on the node, and in a cluster a copy in the cluster file system.

That file system has no modes and no links, only 128 MiB, and is read-only without quorum. While corosync is in trouble,
a call to it can hang, and a patch records its updates before its health check.
"""

import contextlib
import errno
import threading
from collections.abc import Callable
from pathlib import Path
from queue import Empty, SimpleQueue
from typing import TypeVar

from nanny_ops.errors import MachineError
from nanny_ops.machine.procedure import access
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.proxmox import quorum
from nanny_ops.machine.proxmox.pmxcfs import PMXCFS
from nanny_ops.machine.system import atomic_file
from nanny_ops.protocol.downgrade import SAVED_FOR

T = TypeVar("T")

SHARED_FOLDER = "priv/nanny-ops-recent-updates"
#: Bytes of one copy and of all; a guest writes its own package lists.
MAX_SHARED, MAX_ALL_SHARED = 128 * 1024, 8 * 1024 * 1024
#: Seconds to wait for the cluster file system.
SECONDS = 20.0
#: The state directories of an installed helper, and of an agent that runs as root.
STATE_DIRS = ("/var/lib/nanny-agent-helper/", "/var/lib/nannyagent/")


def shared_path(context: JobContext) -> Path | None:
    """Return the path of the copy for a job's guest; None outside a cluster. Raises OSError."""
    jobs_dir, pmxcfs = context.directory.parent, context.pmxcfs
    with contextlib.suppress(MachineError):  # the context of a job without a plan has only the usual path
        if credentials := access.read(jobs_dir):
            pmxcfs = credentials.pmxcfs
    # A demo or a test may run on a real node, and its VMIDs are not that cluster's.
    if context.job.vmid is None or (pmxcfs == PMXCFS and not str(jobs_dir).startswith(STATE_DIRS)):
        return None
    if in_time(lambda: quorum.of_files(pmxcfs)) is None:
        return None
    return pmxcfs / SHARED_FOLDER / str(context.job.vmid)


def write_shared(path: Path, content: bytes) -> None:
    """Write the copy. One that does not fit is removed, since an outdated one allows too much. Raises OSError."""
    if len(content) > MAX_SHARED or in_time(lambda: write(path, content)) > MAX_ALL_SHARED:
        in_time(lambda: path.unlink(missing_ok=True))


def in_time(work: Callable[[], T]) -> T:
    """Return the result of calls to the cluster file system; a thread that hangs is left behind. Raises OSError."""
    results: SimpleQueue[T | OSError] = SimpleQueue()

    def attempt() -> None:
        try:
            results.put(work())
        except OSError as error:
            results.put(error)

    threading.Thread(target=attempt, daemon=True).start()
    try:
        result = results.get(timeout=SECONDS)
    except Empty:
        raise OSError(errno.ETIMEDOUT, "the cluster file system does not answer") from None
    if isinstance(result, OSError):
        raise result
    return result


def write(path: Path, content: bytes) -> int:
    """Write a file, remove the expired ones beside it, and return the bytes of all that stay. Raises OSError."""
    path.parent.mkdir(mode=0o700, exist_ok=True)
    atomic_file.replace(path, content)
    oldest, size = path.stat().st_mtime - SAVED_FOR.total_seconds(), 0
    for other in path.parent.iterdir():
        with contextlib.suppress(FileNotFoundError):  # the job of another target is at work too
            status = other.stat()
            if status.st_mtime < oldest:
                other.unlink()
            else:
                size += status.st_size
    return size
