"""Roll a guest back to a snapshot of nanny-ops, at most once, and start it again if it ran.

A second rollback would lose what the guest has written since the first, so after a killed supervisor only the start is
made up for.
"""

import contextlib
import os
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path

from nanny_ops.errors import MachineError, ProxmoxError, ProxmoxForbidden, SnapshotInTheWay
from nanny_ops.machine import pending_start
from nanny_ops.machine.pending_start import PendingStart
from nanny_ops.machine.procedure import access, preflight
from nanny_ops.machine.procedure.journal import Journal
from nanny_ops.machine.procedure.pve_guest import PveGuest, local_node
from nanny_ops.machine.procedure.snapshot_record import Records
from nanny_ops.machine.procedure.step_error import StepFailed, to_step_failed
from nanny_ops.machine.proxmox import ha, power, snapshot
from nanny_ops.machine.proxmox.power import Guest
from nanny_ops.machine.proxmox.task import Pace
from nanny_ops.machine.verbs import JobResult, ProxmoxAccess, RollbackJob
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.order import REASON_CAP
from nanny_ops.protocol.snapshot import maker_of

#: Seconds to wait for a lock or a task of the guest; after a backup the person should decide again.
BUSY = 30.0
#: States in which the HA manager does nothing with a guest by itself.
HA_AT_REST = ("", "started", "stopped", "disabled", "ignored")
#: Seconds within which the job's own request to stop an HA guest is made.
HA_STOP = 60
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
            if "ran" in self.journal.facts:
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
            if "ran" in self.journal.facts:
                outcome, reason = self._resume(pve, guest)
            else:
                preflight.check_quorum(api, credentials.pmxcfs)
                self._check(pve, guest)
                outcome, reason = self._roll_back(pve, guest)
            return self._restore_power(pve, guest, outcome, reason)

    def _check(self, pve: PveGuest, guest: Guest) -> None:
        """Find what Proxmox VE would refuse, before the guest is stopped. Raises StepFailed, ProxmoxError."""
        name = self.job.snapshot
        found = next((item for item in snapshot.list_snapshots(pve.api, guest) if item.name == name), None)
        if found is None:
            raise StepFailed(Outcome.REFUSED, f"The {guest} has no snapshot {name} any more. {UNCHANGED}")
        recorded = {record.name: record.job_id for record in Records(self.directory.parent).of(guest.vmid)}
        if self.job.operation_id not in (maker_of(found.description), recorded.get(name)):
            raise StepFailed(Outcome.REFUSED, f"Nothing on the node shows that nanny-ops made {name}. {UNCHANGED}")
        try:
            snapshot.check_newest(pve.api, guest, name)
            power.await_idle(pve.api, guest, BUSY, pace=self.pace)
            ha.check(guest, status := power.current(pve.api, guest))
        except SnapshotInTheWay as error:
            raise StepFailed(Outcome.REFUSED, f"{error.message} {UNCHANGED}") from error
        except ProxmoxError as error:
            raise StepFailed(to_step_failed(error).problem.outcome, f"{error.message} {UNCHANGED}") from error
        if ha.state(status) not in HA_AT_REST:
            reason = f"The HA manager is at work on the {guest} ({ha.state(status)})."
            raise StepFailed(Outcome.BLOCKED, f"{reason} {UNCHANGED}")

    def _roll_back(self, pve: PveGuest, guest: Guest) -> tuple[Outcome, str]:
        """Stop the guest and roll it back. Raises ProxmoxError before anything is changed."""
        name, status = self.job.snapshot, power.current(pve.api, guest)
        ran = status.get("status") != "stopped"
        if ran:
            self._note_start(guest, HA_STOP if ha.manages(status) else 0)
        self.journal.note(ran=ran)
        try:
            # The task stops the guest behind the back of HA, which would try to start it and then relocate it.
            if ran and ha.manages(status):
                power.stop(pve.api, guest, pace=self.pace)
            snapshot.rollback(pve.api, guest, name, run_after=False, seconds=self.job.timeout_seconds, pace=self.pace)
        except ProxmoxForbidden as error:
            return Outcome.REFUSED, f"The {guest} was not rolled back: {error.message}"
        except ProxmoxError as error:
            return Outcome.ROLLBACK_FAILED, f"The rollback to {name} failed: {error.message}"
        self.journal.note(rolled_back=True)
        return Outcome.OK, f"The {guest} was rolled back to {name}."

    def _resume(self, pve: PveGuest, guest: Guest) -> tuple[Outcome, str]:
        """Wait for the task of a killed supervisor. Raises ProxmoxError."""
        if self.journal.facts.get("rolled_back"):
            return Outcome.OK, f"The {guest} was rolled back to {self.job.snapshot}."
        power.await_idle(pve.api, guest, self.job.timeout_seconds, pace=self.pace)
        return Outcome.UNKNOWN, "The job was interrupted and is not repeated; see the guest's tasks in Proxmox VE."

    def _restore_power(self, pve: PveGuest, guest: Guest, outcome: Outcome, reason: str) -> tuple[Outcome, str]:
        """Start a guest that ran, also after a failure; if that fails too, the guest starter goes on trying."""
        if not self.journal.facts["ran"]:
            return outcome, f"{reason} It was stopped, and stays so."
        try:
            power.start(pve.api, guest, pace=self.pace)
        except ProxmoxError as error:
            self._note_start(guest, 0)
            reason = f"{reason} It could not be started, which is tried again: {error.message}"
            return Outcome.TARGET_STOPPED if outcome is Outcome.OK else outcome, reason
        pending_start.remove(pending_start.folder_of(self.directory.parent), guest.vmid)
        return outcome, f"{reason} It is running."

    def _note_start(self, guest: Guest, own_seconds: int) -> None:
        """Record that the guest has to run; a stop within ``own_seconds`` is this job's."""
        since = self.now() + own_seconds
        pending = PendingStart(vmid=guest.vmid, kind=self.job.guest, order_id=self.job.job_id, since=since)
        pending_start.add(pending_start.folder_of(self.directory.parent), pending)
