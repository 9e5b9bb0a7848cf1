"""Reboot this host or a guest once, and wait until its boot marker changes or the time limit is reached.

The old marker is journaled and ``started`` is written before the shutdown. A host reboot kills this process; the next
one finds both after the boot and only compares the markers.
"""

import logging
import os
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from pathlib import Path

from nanny_ops.errors import GuestLeftStopped, MachineError, ProxmoxError, VerbRefused
from nanny_ops.machine.drain import gate
from nanny_ops.machine.drain.cluster_access import ClusterAccess
from nanny_ops.machine.interface.verbs import JobResult, RebootJob
from nanny_ops.machine.launch import pending_start
from nanny_ops.machine.launch.pending_start import PendingStart
from nanny_ops.machine.procedure.journal import Journal
from nanny_ops.machine.proxmox import power
from nanny_ops.machine.proxmox.guest_location import HERE, Guest
from nanny_ops.machine.proxmox.pvesh import Pvesh
from nanny_ops.machine.proxmox.task import PACE, Api, Pace
from nanny_ops.machine.run import ProcessResult, run
from nanny_ops.machine.system import atomic_file, boot, boot_marker
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.text import clock

log = logging.getLogger(__name__)
#: Seconds between checks of the boot marker, and past the order's time limit until the host's reboot command times out.
POLL, MARGIN = 5.0, 30
#: Seconds of an order's time limit reserved for the start, and the minimum for the shutdown.
START_UP, SHUT_DOWN = 60, 20
#: Maximum length of the reason shown to logged-in users.
MAX_WALL_MESSAGE = 200
STARTS_LATER = "It is started again as soon as that is possible."
STILL_RUNNING = "It was not forced off. If it still shuts down, it is started again."
HOST_INHIBITED = "Something on it may block reboots, such as molly-guard or an inhibitor."
NOT_SHUT_DOWN = "It has not shut down yet, and is not forced off."
Run = Callable[..., ProcessResult]
Mark = Callable[..., str]


@dataclass
class RebootRun:
    """One running reboot order; ``environ`` provides the PATH."""

    directory: Path
    job: RebootJob
    journal: Journal
    environ: Mapping[str, str]
    run: Run = run
    now: Callable[[], datetime] = clock.now
    pace: Pace = PACE
    mark: Mark = boot_marker.mark
    #: Starts guests that were left stopped.
    start_later: Callable[[Path], object] = pending_start.resume
    #: The problem with the reboot, if any, and whether the guest was left stopped.
    problem: str = field(default="", init=False)
    stopped: bool = field(default=False, init=False)

    def __post_init__(self) -> None:
        """Keep only the PATH of the caller's environment."""
        self.environ = {"PATH": self.environ.get("PATH", os.defpath), "LC_ALL": "C", "HOME": "/root"}
        self.jobs_dir = self.directory.parent
        self.problem = self.journal.facts.reboot_problem
        self.stopped = self.journal.facts.left_stopped

    def execute(self, release: Callable[[], None] = lambda: None) -> JobResult:
        """Reboot the target at most once, however often this is called, and return the result.

        ``release`` unlocks the target for the guest starter.
        """
        before = self.journal.facts.boot_marker
        if before is None:
            try:
                before = self._marker()
                self.journal.note(boot_marker=before)
            except MachineError as error:
                outcome = error.details.get("outcome") if isinstance(error, VerbRefused) else None
                return JobResult(outcome=outcome or Outcome.AGENT_ERROR.value, reason=error.message)
        if not self._started.exists():
            self._reboot_host() if self.job.vmid is None else self._reboot_guest(self.job.vmid)
            self.journal.note(reboot_problem=self.problem, left_stopped=self.stopped)
        release()
        if not self._started.exists():
            return JobResult(outcome=Outcome.BLOCKED.value, reason=self.problem)
        if self.job.vmid is not None:
            self.start_later(pending_start.folder_of(self.jobs_dir))
        return self._await_boot(before)

    @property
    def _started(self) -> Path:
        return self.directory / "started"

    def _marker(self) -> str:
        kind = boot_marker.HOST if self.job.vmid is None else self.job.guest
        return self.mark(kind, self.job.vmid, run=self.run, environ=self.environ)

    def _begin(self) -> None:
        atomic_file.replace(self._started, boot.identity().encode())

    def _reboot_host(self) -> None:
        if self.job.keep_quorum:
            try:
                cluster = ClusterAccess(Pvesh(self.run, self.environ), self.environ, self.run)
                gate.require_node_spare(cluster, allow_quorum_loss=self.job.allow_quorum_loss)
            except (MachineError, OSError) as error:
                self.problem = f"{error} Nothing was started."
                return
        self._begin()
        argv = ["systemctl", "reboot", f"--message=nanny-ops: {_wall_message(self.job)}"]
        try:
            result = self.run(argv, timeout=self.job.timeout_seconds + MARGIN, env=self.environ, cwd="/", cap=65536)
        except (MachineError, OSError) as error:
            self.problem = str(error)
        else:
            self.problem = _problem(result)

    def _reboot_guest(self, vmid: int) -> None:
        """Reboot a guest; it is recorded as a pending start from its shutdown until it runs again."""
        api: Api = Pvesh(self.run, self.environ)
        guest, folder = Guest(HERE, self.job.guest, vmid), pending_start.folder_of(self.jobs_dir)

        def note(since: float) -> None:
            pending_start.add(
                folder, PendingStart(vmid=vmid, kind=self.job.guest, order_id=self.job.job_id, since=since)
            )

        def begun() -> None:
            note(time.time() + self.job.timeout_seconds)  # tasks of this time may be ours, should we be killed
            self._begin()

        seconds = shutdown_seconds(self.job)
        try:
            power.reboot(api, guest, timeout=seconds, force=self.job.force, pace=self.pace, on_start=begun)
        except ProxmoxError as error:
            if not self._started.exists():
                self.problem = f"{error.message} Nothing was started."
                return
            note(time.time())  # from now on, a stop by anybody else is intentional
            self.stopped = isinstance(error, GuestLeftStopped)
            self.problem = f"{plain(error.message[:500])} {STARTS_LATER if self.stopped else STILL_RUNNING}"
        else:
            pending_start.remove(folder, vmid)

    def _await_boot(self, before: str) -> JobResult:
        """Wait for a new boot marker; a problem ends the wait, unless the guest may still be started in time."""
        start_time = clock.parse_stamp(self.journal.facts.began)
        while True:
            after = self._marker_or_none()
            proved = bool(after) and after != before
            over = self.now() >= start_time + timedelta(seconds=self.job.timeout_seconds)
            if proved or over or (self.problem and not self.stopped):
                break
            self.pace.sleep(POLL)
        outcome, reason = self._evaluate(before, after)
        return JobResult(outcome=outcome.value, reason=reason, before=before, after=after)

    def _marker_or_none(self) -> str:
        try:
            return self._marker()
        except MachineError:  # unknown while it is down
            return ""

    def _evaluate(self, before: str, after: str) -> tuple[Outcome, str]:
        name = "its boot id" if self.job.vmid is None else "the start of its first process"
        if after and after != before:
            return Outcome.OK, f"It has rebooted: {name} is {after} and was {before}."
        if self.stopped and not after:
            return Outcome.TARGET_STOPPED, self.problem
        if after:
            reason = self.problem or (HOST_INHIBITED if self.job.vmid is None else NOT_SHUT_DOWN)
            return Outcome.NOT_REBOOTED, f"It did not reboot: {name} is still {after}. {reason}"
        if self.problem:
            return Outcome.NOT_REBOOTED, f"It did not reboot: {self.problem}"
        message = f"It was asked to reboot and did not come up again within {self.job.timeout_seconds} s."
        return Outcome.TARGET_LOST, message


def shutdown_seconds(job: RebootJob) -> int:
    """Return a guest's shutdown timeout: the order's time limit minus the time reserved for the start."""
    return max(SHUT_DOWN, job.timeout_seconds - START_UP)


def _problem(result: ProcessResult) -> str:
    if result.timed_out:
        return f"{result.argv[0]} did not come back in time."
    if result.exit_code == 0:
        return ""
    stderr = result.stderr.decode("utf-8", "replace").strip().splitlines()[-1:]
    return f"{' '.join(result.argv[:2])} ended with exit code {result.exit_code}: {plain(' '.join(stderr)[:300])}"


def _wall_message(job: RebootJob) -> str:
    text = "".join(letter if letter.isprintable() else " " for letter in job.reason)
    return f"{text[:MAX_WALL_MESSAGE] or 'no reason was given'} ({job.job_id})"
