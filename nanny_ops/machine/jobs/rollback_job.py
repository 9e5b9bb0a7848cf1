"""Roll a guest back to a snapshot of nanny-ops, at most once, and start it again if it ran or is to run.

A second rollback would lose what the guest has written since the first, so after a killed supervisor only its task is
followed, and the start made up for.
"""

import contextlib
import os
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path

from nanny_ops.errors import (
    MachineError,
    ProxmoxError,
    ProxmoxForbidden,
    ProxmoxGone,
    ProxmoxUnreachable,
    RollbackInterrupted,
    RollbackUnsafe,
    SnapshotInTheWay,
    StateNotKept,
)
from nanny_ops.machine.interface.verbs import JobResult, ProxmoxAccess, RollbackJob
from nanny_ops.machine.launch import pending_start
from nanny_ops.machine.launch.pending_start import PendingStart
from nanny_ops.machine.procedure import access
from nanny_ops.machine.procedure.guest_rollback import LOCKED_MEANWHILE, GuestRollback, PoolShort, may_pass
from nanny_ops.machine.procedure.journal import Journal
from nanny_ops.machine.procedure.outside_state import guard
from nanny_ops.machine.procedure.pins import after_rollback as pins
from nanny_ops.machine.procedure.pve_guest import PveGuest, local_node
from nanny_ops.machine.procedure.snapshot_record import Records
from nanny_ops.machine.procedure.step_error import StepFailed, to_step_failed
from nanny_ops.machine.proxmox import ha, power, snapshot
from nanny_ops.machine.proxmox.power import Guest
from nanny_ops.machine.proxmox.root import ROOT, RootApi
from nanny_ops.machine.proxmox.task import Pace
from nanny_ops.machine.targets import target_lock
from nanny_ops.machine.targets.target import Target
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.order import REASON_CAP
from nanny_ops.protocol.pve import pending_changes
from nanny_ops.protocol.snapshot import maker_of

#: Seconds to wait for a lock or a task of the guest; after a backup the person should decide again.
BUSY = 30.0
#: Seconds that one attempt of the guest starter may take, with HA's rounds and its other requests.
STARTER = power.START + ha.ROUNDS + 120
UNCHANGED = "Nothing was changed."
WITHOUT_KEEPING = "Remove that cause, or save the data yourself and roll the guest back in Proxmox VE."


def await_starter(jobs_dir: Path, vmid: int, pace: Pace) -> None:
    """Wait for the pause between two attempts of the guest starter, which holds the guest during each.

    For a guest that does not start, those attempts take most of the time, and would block every rollback.
    """
    pending = _pending_start(jobs_dir, vmid)
    if pending is None:
        return
    until = pace.tick() + STARTER
    while pace.tick() < until:
        if target_lock.holders(target_lock.folder_of(jobs_dir)).get(str(vmid)) != pending.order_id:
            return
        pace.sleep(power.PAUSE)


def _pending_start(jobs_dir: Path, vmid: int) -> PendingStart | None:
    starts = pending_start.list_pending(pending_start.folder_of(jobs_dir))
    return next((start for start in starts if start.vmid == vmid), None)


@dataclass
class RollbackRun:
    """One running rollback order."""

    directory: Path
    job: RollbackJob
    journal: Journal
    connect: Callable[[ProxmoxAccess], access.ApiClient] = access.connect
    pace: Pace = field(default_factory=Pace)
    now: Callable[[], float] = time.time
    root: RootApi = ROOT
    #: Returns the guest as a place where programs run; its outside state and its pins need that.
    inside: Callable[[], Target] | None = None
    _pins: list[str] = field(default_factory=list, init=False)

    def execute(self, busy: str = "") -> JobResult:
        """Finish the order and return its result; ``busy`` is the reason if another job has the guest."""
        try:
            outcome, reason = self._execute(busy)
        except (StepFailed, MachineError) as error:
            problem = (error if isinstance(error, StepFailed) else to_step_failed(error)).problem
            outcome, reason = problem.outcome, problem.reason
            if self.journal.facts.rolled_back:
                outcome, reason = Outcome.TARGET_STOPPED, f"{self._done()} Whether it runs is unknown. {reason}"
            elif self.journal.facts.guest_ran is not None:
                outcome, reason = Outcome.UNKNOWN, f"The rollback was started, but its result is unknown. {reason}"
                if self.journal.facts.rollback_task:
                    reason = f"{reason} {LOCKED_MEANWHILE}"
            elif isinstance(error, ProxmoxUnreachable):
                outcome, reason = Outcome.BLOCKED, f"{reason} {UNCHANGED}"
        reason, kept, way_out = reason[:REASON_CAP], self.journal.facts.kept_states, self.journal.facts.way_out
        return JobResult(outcome=outcome.value, reason=reason, pins=self._pins, kept_states=kept, way_out=way_out)

    def _execute(self, busy: str) -> tuple[Outcome, str]:
        if busy:
            raise StepFailed(Outcome.BLOCKED, busy)
        if (credentials := access.read(self.directory.parent)) is None:
            message = "A rollback needs access to the Proxmox VE API, which is not set up for jobs here."
            raise StepFailed(Outcome.NO_PROXMOX, message)
        with contextlib.closing(self.connect(credentials.access)) as api:
            node = credentials.node or local_node(api, os.uname().nodename.partition(".")[0])
            steps = GuestRollback(
                pve=PveGuest(api, node, self.job.vmid, self.pace),
                name=self.job.snapshot,
                journal=self.journal,
                directory=self.directory,
                job_id=self.job.job_id,
                seconds=self.job.timeout_seconds,
                now=self.now,
                revives=self.job.start or _pending_start(self.directory.parent, self.job.vmid) is not None,
                is_requested=not self.job.is_unattended,
                backup_storage=self.job.backup_storage,
                root=self.root,
                pmxcfs=credentials.pmxcfs,
            )
            if self.journal.facts.guest_ran is not None:
                return self._resume(steps)
            guest = steps.pve.find()
            self._check(steps, guest)
            status = power.current(api, guest)
            is_wanted = steps.revives or ha.state(status) == "started"
            self.journal.note(guest_ran=is_wanted or status.get("status") != "stopped")
            return self._roll_back(steps)

    def _check(self, steps: GuestRollback, guest: Guest) -> None:
        """Find what would make the rollback fail, before the guest is stopped. Raises StepFailed, ProxmoxError."""
        try:
            self._check_maker(steps, guest)
            steps.check(BUSY)
            self._check_outside_state(steps)
        except ProxmoxError as error:
            if isinstance(error, ProxmoxGone):
                steps.pve.find()  # says where it has moved to
            advice = f" {WITHOUT_KEEPING}" if isinstance(error, StateNotKept) else ""
            outcome = _refusal(error, is_unattended=self.job.is_unattended)
            raise StepFailed(outcome, f"{error.message} {UNCHANGED}{advice}") from error

    def _check_outside_state(self, steps: GuestRollback) -> None:
        if not self.job.guards_state:
            return
        record = Records(self.directory.parent).named(self.job.vmid, steps.name)
        if obstacle := guard.obstacle_of_order(steps.pve, self.inside() if self.inside else None, record):
            raise RollbackUnsafe(obstacle)

    def _check_maker(self, steps: GuestRollback, guest: Guest) -> None:
        name = self.job.snapshot
        found = next((item for item in snapshot.list_snapshots(steps.pve.api, guest) if item.name == name), None)
        if found is None:
            raise StepFailed(Outcome.REFUSED, f"The {guest} has no snapshot {name} any more. {UNCHANGED}")
        recorded = {record.name: record.job_id for record in Records(self.directory.parent).of(guest.vmid)}
        if self.job.operation_id not in (maker_of(found.description), recorded.get(name)):
            raise StepFailed(Outcome.REFUSED, f"Nothing on the node shows that nanny-ops took {name}. {UNCHANGED}")

    def _roll_back(self, steps: GuestRollback) -> tuple[Outcome, str]:
        """Stop the guest, roll it back and start it. Raises ProxmoxError, StepFailed if the task's end is unknown."""
        try:
            steps.run(must_run=bool(self.journal.facts.guest_ran))
        except StepFailed as error:  # it has moved since the check
            if steps.has_task:
                raise
            return error.problem.outcome, f"{error.problem.reason} {UNCHANGED}"
        except RollbackInterrupted as error:
            self.journal.note(way_out=error.way_out)
            return Outcome.ROLLBACK_FAILED, f"The rollback to {steps.name} failed: {error.message}"
        except ProxmoxError as error:
            if steps.has_task:
                raise
            return self._restore_power(steps, *self._not_done(error))
        return self._restore_power(steps, Outcome.OK, self._done())

    def _resume(self, steps: GuestRollback) -> tuple[Outcome, str]:
        """Go on after a killed supervisor. Raises ProxmoxError, StepFailed."""
        if self.journal.facts.rolled_back:
            return self._restore_power(steps, Outcome.OK, self._done())
        if steps.has_task:
            return self._roll_back(steps)
        power.await_idle(steps.pve.api, steps.pve.find(), self.job.timeout_seconds, pace=self.pace)
        reason = "The job was interrupted and is not repeated; see the guest's tasks in Proxmox VE."
        return self._restore_power(steps, Outcome.UNKNOWN, reason)

    def _done(self) -> str:
        done = f"Guest {self.job.vmid} was rolled back to {self.job.snapshot}."
        if kept := self.journal.facts.kept_states:
            fate = "was destroyed by the storage, which had it" if kept[-1].is_lost else "is kept"
            done = f"{done} Its previous state {fate} as {kept[-1].name}."
        if changes := self.journal.facts.pending_changes:
            return f"{done} The rollback discarded the guest's pending changes ({pending_changes.listed(changes)})."
        return done

    def _not_done(self, error: ProxmoxError) -> tuple[Outcome, str]:
        """Return the result of a rollback that has failed after the check, without a task that may still run."""
        reason = f"Guest {self.job.vmid} was not rolled back: {error.message}"
        if isinstance(error, ProxmoxForbidden | StateNotKept):
            return Outcome.REFUSED, reason
        if isinstance(error, ProxmoxGone):
            return Outcome.TARGET_LOST, reason
        # A request without an answer may have started the task, and then must not be ordered again.
        if may_pass(error) and not isinstance(error, ProxmoxUnreachable):
            return Outcome.BLOCKED, reason
        return Outcome.ROLLBACK_FAILED, f"The rollback to {self.job.snapshot} failed: {error.message}"

    def _restore_power(self, steps: GuestRollback, outcome: Outcome, reason: str) -> tuple[Outcome, str]:
        """Start a guest that is to run, also after a failure; if that fails too, the guest starter goes on trying."""
        if not self.journal.facts.guest_ran:
            return outcome, f"{reason} The guest was stopped before the rollback, and stays stopped."
        try:
            node = steps.start(must_run=True).node
        except ProxmoxError as error:
            reason = f"{reason} The guest could not be started, and the start will be retried: {error.message}"
            return Outcome.TARGET_STOPPED if outcome is Outcome.OK else outcome, reason
        where = "" if node == steps.pve.node else f" on node {node}"
        reason = f"{reason} The guest is running{where}."
        if outcome is Outcome.OK and node == steps.pve.node and self.inside is not None:
            self._pins, remark = pins.settle(self.directory.parent, self.job, self.inside, self.pace)
            reason = f"{reason} {remark}".rstrip()
        return outcome, reason


def _refusal(error: ProxmoxError, *, is_unattended: bool) -> Outcome:
    """Return the outcome of a rollback that its check has prevented; a rollout repeats one that is ``blocked``."""
    if may_pass(error) and (is_unattended or not isinstance(error, PoolShort)):  # a person has to make room
        return Outcome.BLOCKED
    if isinstance(error, SnapshotInTheWay | RollbackUnsafe):
        return Outcome.REFUSED
    return to_step_failed(error).problem.outcome
