"""Reboot this host or a guest once, and wait until its boot marker changes or the time limit is reached.

The old marker is journaled and ``started`` is written before the shutdown. A host reboot kills this process; the next
one finds both after the boot and only compares the markers. A guest is shut down only if it could start again,
and runs no job; :mod:`nanny_ops.machine.jobs.guest_return` waits for it afterwards, and names the end. Without
``force``, a host or a VM is not rebooted if its next boot lacks what the running one uses, nor after our own patch if
that cannot be checked. Nor is a node that its cluster cannot spare. :mod:`nanny_ops.machine.jobs.trial_boot` adds the
trial of a new kernel.
"""

import logging
import os
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any

from nanny_ops.errors import GuestLeftStopped, GuestStopped, MachineError, ProxmoxError, ProxmoxGone, VerbRefused
from nanny_ops.machine.drain import reboot_check
from nanny_ops.machine.drain.cluster_access import ClusterAccess
from nanny_ops.machine.interface.verbs import JobResult, RebootJob
from nanny_ops.machine.jobs import vm_boot
from nanny_ops.machine.jobs.guest_return import RETRY_PAUSE, Ending, GuestReturn
from nanny_ops.machine.jobs.trial_boot import TrialBoot
from nanny_ops.machine.kernel_trial.node import Node
from nanny_ops.machine.launch import pending_start
from nanny_ops.machine.launch.pending_start import PendingStart
from nanny_ops.machine.procedure import start_check
from nanny_ops.machine.procedure.journal import Journal
from nanny_ops.machine.procedure.next_boot import NextBoot
from nanny_ops.machine.proxmox import pending as pending_settings
from nanny_ops.machine.proxmox import power, storage_server
from nanny_ops.machine.proxmox.guest_location import HERE, Guest
from nanny_ops.machine.proxmox.pvesh import Pvesh
from nanny_ops.machine.proxmox.row import PARSE_ERRORS
from nanny_ops.machine.proxmox.task import PACE, Api, Pace
from nanny_ops.machine.run import ProcessResult, run
from nanny_ops.machine.system import atomic_file, boot, boot_marker
from nanny_ops.machine.system.neighbour import Neighbours
from nanny_ops.protocol.logic import node_reboot
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.pve import pending_changes
from nanny_ops.protocol.reboot import JOB_WAIT
from nanny_ops.protocol.text import clock
from nanny_ops.protocol.text.plural import first_of

log = logging.getLogger(__name__)
#: Seconds between checks of the boot marker, and past the order's time limit until the host's reboot command times out.
POLL, MARGIN = 5.0, 30
#: Seconds of an order's time limit reserved for the start, and the minimum for the shutdown.
START_UP, SHUT_DOWN = 60, 20
#: Seconds between two looks for the jobs of a guest, and the jobs that a reason names.
JOB_POLL, NAMED_JOBS = 10.0, 5
#: Maximum length of the reason shown to logged-in users.
MAX_WALL_MESSAGE = 200
STILL_RUNNING = "The guest was not forced off. If it shuts down later, it is started again."
HOST_INHIBITED = "Something on the host may block reboots, such as molly-guard or a systemd inhibitor."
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
    neighbours: Neighbours = field(default_factory=Neighbours)
    #: Returns the API of this node, given ``run`` and ``environ``.
    connect: Callable[[Run, Mapping[str, str]], Api] = Pvesh
    check_next_boot: Callable[[], NextBoot] = NextBoot
    #: Returns the jobs in progress in a guest. Raises MachineError.
    read_jobs: Callable[[], list[str]] = list
    #: The way to this node's cluster; by default its own programs.
    cluster: ClusterAccess | None = None
    #: The node whose new kernel gets a trial boot.
    node: Node = field(default_factory=Node)
    #: The problem with the reboot of a host, if any.
    problem: str = field(default="", init=False)

    def __post_init__(self) -> None:
        """Keep only the PATH of the caller's environment."""
        self.environ = {"PATH": self.environ.get("PATH", os.defpath), "LC_ALL": "C", "HOME": "/root"}
        self.api = self.connect(self.run, self.environ)
        self._starts = pending_start.folder_of(self.directory.parent)
        self.problem = self.journal.facts.reboot_problem

    def execute(self, release: Callable[[], None] = lambda: None) -> JobResult:
        """Reboot the target at most once, however often this is called, and return the result.

        ``release`` unlocks the target for the guest starter.
        """
        guest = None if self.job.vmid is None else Guest(HERE, self.job.guest, self.job.vmid)
        before = self.journal.facts.boot_marker
        if before is None:
            try:
                before = self._marker()
                self.journal.note(boot_marker=before)
            except MachineError as error:
                return self._without_marker(guest, error)
        if guest is not None:
            return self._execute_for_guest(guest, before, release)
        trial = self._trial
        if not self._started.exists() and not trial.has_booted():
            if refusal := self._refusal_by_checks():
                return trial.complete(refusal)
            trial.begin()
            self._reboot_host()
            self.journal.note(reboot_problem=self.problem)
        release()
        return trial.complete(self._await_host(before))

    @property
    def _started(self) -> Path:
        return self.directory / "started"

    @property
    def _trial(self) -> TrialBoot:
        return TrialBoot(self.job, self.journal, self.node, self.pace)

    def _marker(self) -> str:
        kind = boot_marker.HOST if self.job.vmid is None else self.job.guest
        return self.mark(kind, self.job.vmid, run=self.run, environ=self.environ)

    def _begin(self) -> None:
        atomic_file.replace(self._started, boot.identity().encode())

    def _refusal_by_checks(self) -> JobResult | None:
        """Return the result for a target that must not be rebooted; it has both answers, since force skips both."""
        cluster = self.cluster or ClusterAccess(Pvesh(self.run, self.environ), self.environ, self.run)
        next_boot = self._next_boot_problem()
        objection = self._trial.objection() or reboot_check.objection_to(self.job, cluster)
        if next_boot.end is None and not objection:
            return None
        target = f"{os.uname().nodename} --host" if self.job.vmid is None else str(self.job.vmid)
        # A rollout or a maintenance should wait for its cluster.
        advice = "Nothing was started." if objection and self.job.after_patch else node_reboot.how_to_force(target)
        reason = " ".join(filter(None, [objection, next_boot.text, advice]))
        return JobResult(outcome=Outcome.BLOCKED.value, reason=reason, end=next_boot.end or "")

    def _next_boot_problem(self) -> NextBoot:
        found = NextBoot() if self.job.force else self.check_next_boot()
        # A VM that hangs cannot be checked, and is just what an admin reboots.
        if found.end is None or (found.end is StepEnd.NEXT_BOOT_UNREAD and not self.job.after_patch):
            if found.text:
                self.journal.note(next_boot_remark=found.text)
            return NextBoot()
        return found

    def _reboot_host(self) -> None:
        self._begin()
        argv = ["systemctl", "reboot", f"--message=nanny-ops: {_wall_message(self.job)}"]
        try:
            result = self.run(argv, timeout=self.job.timeout_seconds + MARGIN, env=self.environ, cwd="/", cap=65536)
        except (MachineError, OSError) as error:
            self.problem = str(error)
        else:
            self.problem = _problem(result)

    def _await_host(self, before: str) -> JobResult:
        """Wait for a new boot marker; a problem ends the wait."""
        start_time = clock.parse_stamp(self.journal.facts.began)
        while (after := self._marker_or_none()) in ("", before):
            if self.problem or self.now() >= start_time + timedelta(seconds=self.job.timeout_seconds):
                reason = f"The host did not reboot: its boot id is still {before}. {self.problem or HOST_INHIBITED}"
                return JobResult(outcome=Outcome.NOT_REBOOTED.value, reason=reason, before=before, after=after)
            self.pace.sleep(POLL)
        remark = self.journal.facts.next_boot_remark
        reason = f"The target rebooted: its boot id changed from {before} to {after}. {remark}".strip()
        return JobResult(outcome=Outcome.OK.value, reason=reason, before=before, after=after)

    def _without_marker(self, guest: Guest | None, error: MachineError) -> JobResult:
        """Return the result for a target whose boot marker cannot be read, and which is therefore not touched."""
        outcome = error.details.get("outcome") if isinstance(error, VerbRefused) else None
        result = JobResult(outcome=outcome or Outcome.AGENT_ERROR.value, reason=error.message)
        if guest is None or outcome == Outcome.NO_PROXMOX:
            return result
        if outcome == Outcome.TARGET_STOPPED:
            return replace(result, end=StepEnd.NOT_RUNNING)
        try:
            power.ready(self.api, guest)  # it may have moved, or be frozen by its backup
        except ProxmoxError as pve_error:
            refusal = self._refusal(guest, pve_error)
            if refusal.end:
                return replace(refusal, outcome=result.outcome, reason=f"{result.reason} {refusal.reason}")
        return result

    def _refusal(self, guest: Guest, error: ProxmoxError) -> JobResult:
        """Return the result for a guest that was not asked to shut down."""
        reason = error.message
        end: StepEnd | None = StepEnd.NODE_NOT_READY
        if isinstance(error, GuestStopped):
            end = StepEnd.NOT_RUNNING
        elif error.details.get("lock"):
            end = StepEnd.LOCKED
        elif error.details.get("is_missing"):
            end = StepEnd.NEXT_BOOT_UNSAFE
        elif isinstance(error, ProxmoxGone):
            try:
                reason = f"The {guest} has moved to {power.locate(self.api, guest).node}."
                end = StepEnd.MOVED
            except ProxmoxGone:
                end = None
            except ProxmoxError as locate_error:
                reason = f"{reason} {locate_error.message}"
        reason, lock = f"{reason} Nothing was started.", str(error.details.get("lock") or "")
        return JobResult(outcome=Outcome.BLOCKED.value, reason=reason, end=end or "", lock=lock)

    def _execute_for_guest(self, guest: Guest, before: str, release: Callable[[], None]) -> JobResult:
        if not self._started.exists() and (refusal := self._await_jobs()):
            return refusal
        began = clock.parse_stamp(self.journal.facts.began)
        left = self.job.timeout_seconds - max(0.0, (self.now() - began).total_seconds())
        until = self.pace.tick() + left  # from here on, a jump of the clock does not shorten the wait
        if not self._started.exists() or self._was_never_asked(guest, before):
            try:
                status = self._require_ready(guest)
                if refusal := self._refusal_by_checks():
                    return refusal
                self._require_no_backup()
                self._reboot_guest(guest, status)
            except ProxmoxError as error:
                return self._refusal(guest, error)
        release()
        facts = self.journal.facts
        ending = GuestReturn(
            api=self.api,
            guest=guest,
            pace=self.pace,
            before=before,
            marker=self._marker_or_none,
            since=int(began.timestamp()) + 1,
            seconds=self.job.timeout_seconds,
            until=until,
            problem=facts.reboot_problem,
            went_down=facts.rebooted or facts.left_stopped,
            boot=vm_boot.BootWatch(self.api, facts.vm_signs, self.neighbours, self.pace) if facts.vm_signs else None,
        ).wait()
        self._hand_over(guest, ending)
        end = ending.end or ""
        reason = f"{ending.reason} {facts.next_boot_remark}".strip()
        applied = [] if ending.outcome is Outcome.NOT_REBOOTED else facts.pending_changes
        if applied and not self.job.after_patch:  # after a patch, the report names them
            reason = f"{reason} The reboot applied the guest's pending changes ({pending_changes.listed(applied)})."
        return JobResult(
            outcome=ending.outcome.value,
            reason=reason,
            before=before,
            after=ending.after,
            end=end,
            applied_changes=applied,
        )

    def _await_jobs(self) -> JobResult | None:
        """Return the result for a guest whose jobs do not end in time. A rollout does its own waiting."""
        until = self.pace.tick() + (0 if self.job.after_patch else JOB_WAIT)
        has_waited = False
        while jobs := self._jobs():
            if self.pace.tick() >= until:
                advice = "" if self.job.after_patch else " Repeat the reboot later, or add --force."
                reason = f"A reboot would cut off a job in progress: {first_of(jobs, NAMED_JOBS)}.{advice}"
                return JobResult(outcome=Outcome.BLOCKED.value, reason=reason, end=StepEnd.NODE_NOT_READY)
            self.pace.sleep(JOB_POLL)
            has_waited = True
        if has_waited:
            self.journal.note(began=clock.stamp(self.now()))
        return None

    def _jobs(self) -> list[str]:
        try:
            return [] if self.job.force else self.read_jobs()
        except MachineError as error:  # a guest that hangs, or has no guest agent, must still be able to reboot
            log.warning("event=jobs_unread reason=%r", error.message)
            return []

    def _was_never_asked(self, guest: Guest, before: str) -> bool:
        """Return whether an earlier supervisor was killed before its request has reached Proxmox VE."""
        facts = self.journal.facts
        if facts.rebooted or facts.left_stopped or facts.reboot_problem:
            return False
        try:
            if power.busy(self.api, guest):
                return False
            self._require_ready(guest)  # this also fails while HA has a request to stop the guest
        except ProxmoxError:
            return False
        return self._marker_or_none() == before

    def _require_ready(self, guest: Guest) -> Mapping[str, Any]:
        """Return the status of a guest that Proxmox VE could start again. Raises ProxmoxError."""
        status = power.ready(self.api, guest)
        # In any other state, HA would not keep it running after the reboot.
        if obstacle := start_check.ha_obstacle(self.api, self.api, guest, status, states=("started",)):
            raise ProxmoxError(obstacle)
        start_check.check_node(self.api, guest)
        return status

    def _require_no_backup(self) -> None:
        """Check that no backup writes to a storage which the guest serves. Raises ProxmoxError."""
        if not self.job.served_storages:
            return
        try:
            backup = storage_server.running_backup(self.api, self.job.served_storages)
        except (MachineError, *PARSE_ERRORS) as error:
            raise ProxmoxError(f"It is unknown whether a backup writes to this guest: {error}") from error
        if backup:
            raise ProxmoxError(backup, lock="backup")

    def _reboot_guest(self, guest: Guest, status: Mapping[str, Any]) -> None:
        """Reboot a guest, and journal how far that got. Raises ProxmoxError if nothing was begun."""
        if changes := pending_settings.read(self.api, guest):
            self.journal.note(pending_changes=changes)
        if guest.kind == "qemu":
            self.journal.note(vm_signs=vm_boot.read_signs(self.api, guest, status, self.neighbours))

        def begun() -> None:
            # Tasks of this time may be ours, should we be killed.
            self._note_start(guest, since=time.time() + self.job.timeout_seconds)
            self._begin()

        try:
            power.reboot(
                self.api,
                guest,
                timeout=shutdown_seconds(self.job),
                force=self.job.force,
                start_seconds=RETRY_PAUSE,
                pace=self.pace,
                on_start=begun,
            )
        except GuestLeftStopped as error:
            self.journal.note(reboot_problem=plain(error.message[:500]), left_stopped=True)
        except ProxmoxError as error:
            if not self._started.exists():
                raise
            if error.details.get("was_shut_down"):  # and its state is unknown, or somebody else has started it
                self.journal.note(reboot_problem=plain(error.message[:500]), left_stopped=True)
                return
            # A backup or a migration began just after the check, and the shutdown was refused.
            if error.details.get("lock") or isinstance(error, GuestStopped):
                pending_start.remove(self._starts, guest.vmid)
                raise
            self.journal.note(reboot_problem=f"{plain(error.message[:500])} {STILL_RUNNING}")
        else:
            self.journal.note(rebooted=True)

    def _note_start(self, guest: Guest, *, since: float) -> None:
        """Record that the guest has to run; a stop after ``since`` is somebody else's, and is respected."""
        pending = PendingStart(vmid=guest.vmid, kind=guest.kind, order_id=self.job.job_id, since=since)
        pending_start.add(self._starts, pending)

    def _hand_over(self, guest: Guest, ending: Ending) -> None:
        """Leave a guest that should run to the guest starter, and remove the record of any other."""
        if not ending.needs_starter:
            pending_start.remove(self._starts, guest.vmid)
            return
        self._note_start(guest, since=time.time())
        self.start_later(self._starts)

    def _marker_or_none(self) -> str:
        try:
            return self._marker()
        except MachineError:  # unknown while it is down
            return ""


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
