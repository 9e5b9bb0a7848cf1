"""Roll a guest back to a snapshot of nanny-ops, at most once, and start it again if it ran.

A second rollback would lose what the guest has written since the first, so after a killed supervisor only its task is
followed, and the start made up for.
"""

import contextlib
import os
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path

from nanny_ops.errors import MachineError, ProxmoxError, ProxmoxForbidden, SnapshotInTheWay
from nanny_ops.machine.interface.verbs import JobResult, ProxmoxAccess, RollbackJob
from nanny_ops.machine.procedure import access, preflight
from nanny_ops.machine.procedure.guest_rollback import GuestRollback
from nanny_ops.machine.procedure.journal import Journal
from nanny_ops.machine.procedure.pve_guest import PveGuest, local_node
from nanny_ops.machine.procedure.snapshot_record import Records
from nanny_ops.machine.procedure.step_error import StepFailed, to_step_failed
from nanny_ops.machine.proxmox import power, snapshot
from nanny_ops.machine.proxmox.power import Guest
from nanny_ops.machine.proxmox.task import Pace
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.order import REASON_CAP
from nanny_ops.protocol.snapshot import maker_of

#: Seconds to wait for a lock or a task of the guest; after a backup the person should decide again.
BUSY = 30.0
UNCHANGED = "Nothing was changed."


@dataclass
class RollbackRun:
    """One running rollback order."""

    directory: Path
    job: RollbackJob
    journal: Journal
    connect: Callable[[ProxmoxAccess], access.ApiClient] = access.connect
    pace: Pace = field(default_factory=Pace)
    now: Callable[[], float] = time.time

    def execute(self, busy: str = "") -> JobResult:
        """Finish the order and return its result; ``busy`` is the reason if another job has the guest."""
        try:
            outcome, reason = self._execute(busy)
        except (StepFailed, MachineError) as error:
            problem = (error if isinstance(error, StepFailed) else to_step_failed(error)).problem
            outcome, reason = problem.outcome, problem.reason
            if self.journal.facts.guest_ran is not None:
                outcome, reason = Outcome.UNKNOWN, f"The rollback was begun, and its end is unknown. {reason}"
        return JobResult(outcome=outcome.value, reason=reason[:REASON_CAP])

    def _execute(self, busy: str) -> tuple[Outcome, str]:
        if busy:
            raise StepFailed(Outcome.BLOCKED, busy)
        if (credentials := access.read(self.directory.parent)) is None:
            message = "A rollback needs access to the Proxmox VE API, which is not set up for jobs here."
            raise StepFailed(Outcome.NO_PROXMOX, message)
        with contextlib.closing(self.connect(credentials.access)) as api:
            node = credentials.node or local_node(api, os.uname().nodename.partition(".")[0])
            pve = PveGuest(api, node, self.job.vmid, self.pace)
            guest = pve.find()
            steps = GuestRollback(
                pve=pve,
                name=self.job.snapshot,
                journal=self.journal,
                directory=self.directory,
                job_id=self.job.job_id,
                seconds=self.job.timeout_seconds,
                now=self.now,
            )
            if self.journal.facts.guest_ran is not None:
                outcome, reason = self._resume(steps, guest)
            else:
                preflight.check_quorum(api, credentials.pmxcfs)
                self._check(steps, guest)
                self.journal.note(guest_ran=power.current(api, guest).get("status") != "stopped")
                outcome, reason = self._roll_back(steps, guest)
            return self._restore_power(steps, outcome, reason)

    def _check(self, steps: GuestRollback, guest: Guest) -> None:
        """Find what Proxmox VE would refuse, before the guest is stopped. Raises StepFailed, ProxmoxError."""
        name = self.job.snapshot
        found = next((item for item in snapshot.list_snapshots(steps.pve.api, guest) if item.name == name), None)
        if found is None:
            raise StepFailed(Outcome.REFUSED, f"The {guest} has no snapshot {name} any more. {UNCHANGED}")
        recorded = {record.name: record.job_id for record in Records(self.directory.parent).of(guest.vmid)}
        if self.job.operation_id not in (maker_of(found.description), recorded.get(name)):
            raise StepFailed(Outcome.REFUSED, f"Nothing on the node shows that nanny-ops made {name}. {UNCHANGED}")
        try:
            steps.check(BUSY)
        except SnapshotInTheWay as error:
            raise StepFailed(Outcome.REFUSED, f"{error.message} {UNCHANGED}") from error
        except ProxmoxError as error:
            raise StepFailed(to_step_failed(error).problem.outcome, f"{error.message} {UNCHANGED}") from error

    def _roll_back(self, steps: GuestRollback, guest: Guest) -> tuple[Outcome, str]:
        """Stop the guest and roll it back. Raises ProxmoxError if the end of the task is unknown."""
        try:
            steps.run(must_run=bool(self.journal.facts.guest_ran))
        except ProxmoxError as error:
            if steps.has_task:
                raise
            if isinstance(error, ProxmoxForbidden):
                return Outcome.REFUSED, f"The {guest} was not rolled back: {error.message}"
            return Outcome.ROLLBACK_FAILED, f"The rollback to {steps.name} failed: {error.message}"
        return Outcome.OK, f"The {guest} was rolled back to {steps.name}."

    def _resume(self, steps: GuestRollback, guest: Guest) -> tuple[Outcome, str]:
        """Wait for the task of a killed supervisor. Raises ProxmoxError."""
        if self.journal.facts.rolled_back:
            return Outcome.OK, f"The {guest} was rolled back to {steps.name}."
        if steps.has_task:
            return self._roll_back(steps, guest)
        power.await_idle(steps.pve.api, guest, self.job.timeout_seconds, pace=self.pace)
        return Outcome.UNKNOWN, "The job was interrupted and is not repeated; see the guest's tasks in Proxmox VE."

    def _restore_power(self, steps: GuestRollback, outcome: Outcome, reason: str) -> tuple[Outcome, str]:
        """Start a guest that ran, also after a failure; if that fails too, the guest starter goes on trying."""
        if not self.journal.facts.guest_ran:
            return outcome, f"{reason} It was stopped, and stays so."
        try:
            steps.start(must_run=True)
        except ProxmoxError as error:
            reason = f"{reason} It could not be started, which is tried again: {error.message}"
            return Outcome.TARGET_STOPPED if outcome is Outcome.OK else outcome, reason
        return outcome, f"{reason} It is running."
