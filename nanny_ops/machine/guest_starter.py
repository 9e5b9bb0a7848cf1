"""The process that restarts guests left stopped by an order, as soon as possible.

Usage: ``python -m nanny_ops.machine.guest_starter FOLDER [--in-unit]``. It exits when no guest is left.
"""

import contextlib
import fcntl
import logging
import os
import sys
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from pathlib import Path

from nanny_ops.errors import ProxmoxError, ProxmoxGone, VerbRefused
from nanny_ops.machine.launch import pending_start
from nanny_ops.machine.launch.job_store import FOLDER
from nanny_ops.machine.launch.pending_start import PendingStart
from nanny_ops.machine.proxmox import power, quorum
from nanny_ops.machine.proxmox.guest_location import HERE, Guest
from nanny_ops.machine.proxmox.pvesh import Pvesh
from nanny_ops.machine.proxmox.start_history import STOP_TASKS
from nanny_ops.machine.proxmox.task import PACE, Api, Pace
from nanny_ops.machine.run import daemonize
from nanny_ops.machine.targets import target_lock

log = logging.getLogger("nanny_ops.machine.guest_starter")  # whose __name__ is __main__
#: Seconds between rounds; each check costs a second of CPU, so the interval grows over time.
PAUSE, LATER_PAUSE, SOON = 10.0, 60.0, 600.0
#: Seconds during which a running guest may still complete a requested shutdown.
SHUTDOWN_GRACE = 3600.0
#: Attempts, one second apart, to get the single-instance lock, which an exiting process may still hold.
TRIES = 30


@dataclass(frozen=True)
class Starter:
    """Starts the guests of one folder."""

    folder: Path
    api: Api = field(default_factory=Pvesh)
    now: Callable[[], float] = time.time
    pace: Pace = PACE

    def run(self) -> None:
        """Continue until each guest runs, is gone, or has been retried for :data:`pending_start.RETRY_SECONDS`."""
        while pending := pending_start.list_pending(self.folder):
            for item in pending:
                self._handle(item)
            newest = max(item.since for item in pending)
            if pending_start.list_pending(self.folder):
                self.pace.sleep(PAUSE if self.now() - newest < SOON else LATER_PAUSE)

    def _handle(self, start: PendingStart) -> None:
        try:
            # The check takes seconds; holding the lock meanwhile would cause users' orders to be refused.
            done = "" if self._has_to_wait(start) else self._start_locked(start)
        except VerbRefused:  # an order is running on it, perhaps the one that stopped it
            return
        except ProxmoxGone:
            done = "it is not on this node any more"
        except ProxmoxError as error:
            log.warning("event=start_failed vmid=%d reason=%r", start.vmid, error.message)
            done = ""
        if not done and self.now() - start.since > pending_start.RETRY_SECONDS:
            done = "it could not be started for too long"
        if done:
            log.info("event=start_over vmid=%d order=%s reason=%r", start.vmid, start.order_id, done)
            pending_start.remove(self.folder, start.vmid)

    def _has_to_wait(self, start: PendingStart) -> bool:
        """Return whether to wait: the guest may still shut down, is locked, or the cluster has no quorum."""
        status = power.current(self.api, Guest(HERE, start.kind, start.vmid))
        if status.get("status") == "running":
            return self.now() - start.since < SHUTDOWN_GRACE
        return status.get("lock", "mounted") != "mounted" or not quorum.is_quorate(self.api)

    def _start_locked(self, start: PendingStart) -> str:
        with target_lock.for_job(self.folder.with_name(FOLDER), start.order_id, start.vmid):
            return self._start(start)

    def _start(self, start: PendingStart) -> str:
        """Start a guest if possible; return why nothing is left to do, or an empty string to retry."""
        guest = Guest(HERE, start.kind, start.vmid)
        status = power.current(self.api, guest)
        if status.get("template"):
            return "it is a template now"
        if status.get("status") == "running":
            return "" if self.now() - start.since < SHUTDOWN_GRACE else "it runs"
        if self._stopped_since(start):
            return "somebody else has stopped it since"
        power.start(self.api, guest, pace=self.pace)
        return "it is started"

    def _stopped_since(self, start: PendingStart) -> bool:
        """Return whether a task stopped the guest after the order ended; it should then stay stopped."""
        tasks = self.api.get(f"nodes/{HERE}/tasks", vmid=start.vmid, since=int(start.since) + 1, source="all") or []
        return any(task.get("type") in STOP_TASKS for task in tasks)


@contextlib.contextmanager
def lock_instance(folder: Path, sleep: Callable[[float], None] = time.sleep) -> Iterator[bool]:
    """Take a directory's single-instance lock until exit, and return whether that succeeded."""
    folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    descriptor = os.open(folder / "lock", os.O_RDWR | os.O_CREAT | os.O_CLOEXEC | os.O_NOFOLLOW, 0o600)
    try:
        yield _try_lock(descriptor, sleep)
    finally:
        os.close(descriptor)


def _try_lock(descriptor: int, sleep: Callable[[float], None]) -> bool:
    for _ in range(TRIES):
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            sleep(1.0)
        else:
            return True
    return False


def main(argv: list[str]) -> int:
    """Detach from the caller, unless running in a separate unit, and start guests."""
    logging.basicConfig(stream=sys.stderr, level="INFO", format="%(levelname)s %(name)s %(message)s")
    if argv[2:] != ["--in-unit"]:
        daemonize()
    with lock_instance(Path(argv[1])) as only:
        if only:
            Starter(Path(argv[1])).run()
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv))
